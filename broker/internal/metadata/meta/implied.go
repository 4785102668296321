package meta

import (
	"cmp"
	"strings"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

// LMQs and their groups have configurations that their names imply. These are never stored, so they
// are in no list and no route, and reading an LMQ leaves nothing behind.
//
// Java: LmqTopicConfigManager, LmqSubscriptionGroupManager.

// IsImplied reports whether a topic exists by its name alone. There can be millions of those, so no
// service may keep anything for one that is merely read. A topic that an earlier release has stored
// under such a name is an ordinary one.
func (c *Catalog) IsImplied(name string) bool { return rocketmq.IsLMQ(name) && !c.IsStored(name) }

// FitsProperty reports whether the name of an LMQ can be the value of a property. A pending message
// and a retry name their topic in one, where a separator would add properties that nobody has checked.
func FitsProperty(name string) bool { return !strings.ContainsAny(name, "\x00\x01\x02") }

// impliedTopic returns the configuration of an LMQ, or nil. A lite topic has its parent's permission.
func (c *Catalog) impliedTopic(name string) *body.TopicConfig {
	if !rocketmq.IsLMQ(name) || len(name) > MaxNameLen || !FitsProperty(name) {
		return nil
	}
	t := newTopic(name, 1, rocketmq.PermReadWrite)
	if parent, ok := c.deps.Tables.Topic(rocketmq.GoverningTopic(name)); ok {
		t.Perm &= parent.Perm
	}
	return t
}

// impliedGroup returns the configuration of a group that needs no creation, or nil. Its name may have
// any characters, because rocketmq-mqtt commits under the ids of its clients.
func impliedGroup(name string) *body.SubscriptionGroupConfig {
	if !rocketmq.IsLMQGroup(name) || len(name) > MaxNameLen {
		return nil
	}
	g := DefaultGroup(strings.Clone(name))
	return &g
}

// IsImpliedGroup reports whether a group exists by its name alone.
func (c *Catalog) IsImpliedGroup(name string) bool {
	if !rocketmq.IsLMQGroup(name) {
		return false
	}
	_, stored := c.deps.Tables.Group(name)
	return !stored
}

// AdmitRetries returns the reason why a group gets no new topic for retries, or nil. An implied group
// has passed neither the check of its name nor the limit of AdmitCreation.
func (c *Catalog) AdmitRetries(group string) error {
	if !c.IsImpliedGroup(group) {
		return nil
	}
	expected := c.created.expectedSum.Load()
	if expected+int64(c.deps.Tables.TopicsAndGroups()) >= c.limit() && !c.IsStored(message.RetryPrefix+group) {
		return code.New(code.SystemBusy, "the retries of %.255q would exceed the limit of %d topics and groups",
			group, c.limit())
	}
	return ValidateGroup(group)
}

// AdmitPopped returns the reason why a group may not begin to pop a topic while POP keeps positions in
// this many queues, or nil. Only implied names need that, because the others are bounded by their creation.
func (c *Catalog) AdmitPopped(group, topic string, queues int) error {
	limit := c.MaxNames / 2 // A position takes twice nameBytes.
	if int64(queues) < limit {
		return nil
	}
	if c.IsImplied(topic) || c.IsImpliedGroup(group) {
		return code.New(code.LMQQuotaExceeded, "%.255q cannot pop %.255q: groups have popped %d queues, the limit; "+
			"delete unused LMQs or groups", group, topic, limit)
	}
	return nil
}

// StatsName returns the name under which a topic or a group is counted. Unless enableLmqStats is
// set, all LMQs share one, and so do their groups and the retry topics of each group.
func StatsName(c *conf.Broker, tables *state.Tables, name string) string {
	if !strings.HasPrefix(name, "%") {
		return name
	}
	at := strings.Index(name, rocketmq.LMQPrefix)
	if at < 0 || c.EnableLmqStats {
		return name
	}
	_, isTopic := tables.Topic(name[at:])
	_, isGroup := tables.Group(name[at:])
	if isTopic || isGroup {
		return name
	}
	return name[:at+len(rocketmq.LMQPrefix)]
}

// StatsName calls the function of that name with the catalog's configuration and tables.
func (c *Catalog) StatsName(name string) string {
	return StatsName(c.deps.Config(), c.deps.Tables, name)
}

// ListedAs returns the names under which a report lists a consumer group and its topic. All LMQs share
// one name, and so do their implied groups. The queue of a lite topic is listed as its parent.
func (c *Catalog) ListedAs(group, topic string) (string, string) {
	if !c.IsImplied(topic) {
		return group, topic
	}
	if c.IsImpliedGroup(group) {
		group = rocketmq.LMQPrefix
	}
	parent, _, _ := rocketmq.SplitLiteQueue(topic)
	return group, cmp.Or(parent, rocketmq.LMQPrefix)
}
