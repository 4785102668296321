package unread

import (
	"cmp"
	"fmt"
	"math"

	"github.com/castor-mq/castor/broker/internal/kind/waiting"
	"github.com/castor-mq/castor/broker/internal/retention/grace"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/state"
)

// JavaConverter implements store.JavaConverter.
type JavaConverter struct {
	Table       *waiting.Table
	OldestLease func(group, topic string, queueID int32) int64
}

// ImportJava does nothing, because a Java broker keeps no unread messages.
func (JavaConverter) ImportJava(*store.Store) error { return nil }

// ExportJava refuses a store with unread messages that only copies hold, which a Java broker does not read.
func (c JavaConverter) ExportJava(s *store.Store, _ string) error {
	for _, topic := range keptIn(s.State) {
		names := []string{topic}
		for _, group := range keepersOf(s.State, topic) {
			names = append(names, groupTopics(group, topic)...)
		}
		for _, name := range names {
			if c.wouldLose(s, name) {
				return fmt.Errorf("an export would lose the kept messages of %s; consume them, or turn off %s of %s",
					name, schema.KeepUnread, topic)
			}
		}
	}
	return nil
}

func (c JavaConverter) wouldLose(s *store.Store, topic string) bool {
	groups := keepersOf(s.State, topic)
	for _, q := range queuesOf(s.Queues, topic) {
		from := int64(math.MaxInt64)
		if len(groups) == 0 {
			from = 0
		}
		for _, group := range groups {
			offset, _ := s.State.Offset(group, topic, q.ID)
			if reset, pending := s.State.Reset(group, topic, q.ID); pending {
				offset = reset
			}
			from = min(from, offset, c.OldestLease(group, topic, q.ID))
		}
		if c.Table.HasOnlyCopies(q, from, s.MinPhyOffset) {
			return true
		}
	}
	return false
}

func keepersOf(tables *state.Tables, topic string) []string {
	t, _ := tables.Topic(topic)
	return keepersIn(tables, topic, cmp.Or(grace.Keeping(t), grace.AnyReader))
}
