package grace

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/state"
)

// AnyReader is the result of Keeping for a topic that names no readers.
const AnyReader = "*"

// Keeping returns for whom a topic keeps messages: nobody, AnyReader, or the value of schema.KeepFor. It is
// the value in a Change of schema.KeepUnread. t may be nil.
func Keeping(t *body.TopicConfig) string {
	if t == nil || !schema.KeepsUnread(t.Attributes) {
		return ""
	}
	return cmp.Or(t.Attributes[schema.KeepFor], AnyReader)
}

// lifetimes has the attributes that limit the age of messages. A value below 1 stands for no limit.
var lifetimes = map[string]func(*body.TopicConfig) int64{
	schema.Reserve: meta.ReserveHours, schema.LiteExpiration: meta.LiteMinutes,
}

// Harms reports whether a topic lets messages go that it would have kept before a change of an attribute.
func (c Change) Harms(t *body.TopicConfig) bool {
	if lifetime := lifetimes[c.Name]; lifetime != nil {
		return c.longer(lifetime(t)) != lifetime(t)
	}
	present := strings.Split(Keeping(t), schema.GroupSeparator)
	isDropped := func(reader string) bool { return reader != "" && !slices.Contains(present, reader) }
	return c.Name == schema.KeepUnread && slices.ContainsFunc(strings.Split(c.Former, schema.GroupSeparator), isDropped)
}

// longer returns the longer of a lifetime and the former one.
func (c Change) longer(lifetime int64) int64 {
	former, _ := strconv.ParseInt(c.Former, 10, 64)
	if former <= 0 || lifetime <= 0 {
		return min(lifetime, 0)
	}
	return max(former, lifetime)
}

// NoteTopic records the harmful changes of a topic. The caller logs the result before the next configuration.
func (s *Service) NoteTopic(old, next *body.TopicConfig) (rows []state.Change) {
	changes := []Change{s.newChange(schema.KeepUnread, old.TopicName, Keeping(old))}
	for _, name := range slices.Sorted(maps.Keys(lifetimes)) {
		changes = append(changes, s.newChange(name, old.TopicName, strconv.FormatInt(lifetimes[name](old), 10)))
	}
	changes = slices.DeleteFunc(changes, func(c Change) bool {
		// A topic without a retention of its own has that of cold storage, which can be shorter.
		isLifted := c.Name == schema.Reserve && meta.ReserveHours(next) < meta.ReserveHours(old)
		return !c.Harms(next) && !isLifted
	})
	if len(changes) > 0 && !s.usesLog() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.local.Changes = append(s.local.Changes, changes...)
		s.isDirty = true
		s.saveLocked()
		return nil
	}
	for _, c := range changes {
		rows = append(rows, c.row())
	}
	return rows
}

// Lifetime returns the value of schema.Reserve or schema.LiteExpiration without the harm of some changes.
func Lifetime(t *body.TopicConfig, attribute string, changes []Change) int64 {
	lifetime := lifetimes[attribute](t)
	for _, c := range changes {
		if c.Topic == t.TopicName && c.Name == attribute {
			lifetime = c.longer(lifetime)
		}
	}
	return lifetime
}
