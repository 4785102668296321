package meta

import (
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/state"
)

// builtinTopics lists the topics that the broker creates for itself.
func (c *Catalog) builtinTopics() []*body.TopicConfig {
	cfg := c.deps.Config()
	usableIf := func(enabled bool) int32 {
		if enabled {
			return rocketmq.PermInherit | rocketmq.PermReadWrite
		}
		return rocketmq.PermInherit
	}
	list := []*body.TopicConfig{
		newTopic(rocketmq.SelfTestTopic, 1, rocketmq.PermReadWrite),
		newTopic(rocketmq.BenchmarkTopic, 1024, rocketmq.PermReadWrite),
		newTopic(cfg.BrokerClusterName, 16, usableIf(cfg.ClusterTopicEnable)),
		newTopic(cfg.BrokerName, 1, usableIf(cfg.BrokerTopicEnable)),
		newTopic(rocketmq.OffsetMovedTopic, 1, rocketmq.PermReadWrite),
		newTopic(rocketmq.ScheduleTopic, int32(c.deps.Store.MaxDelayLevel()), rocketmq.PermReadWrite),
		newTopic(cfg.BrokerClusterName+rocketmq.ReplySuffix, 1, rocketmq.PermReadWrite),
		newTopic(rocketmq.MemberPrefix+cfg.BrokerName, 1, rocketmq.PermInherit),
		newTopic(rocketmq.HalfTopic, 1, rocketmq.PermReadWrite),
		newTopic(rocketmq.OpTopic, 1, rocketmq.PermReadWrite),
	}
	if cfg.AutoCreateTopicEnable {
		list = append(list, newTopic(rocketmq.AutoCreateTopic, cfg.DefaultTopicQueueNums, usableIf(true)))
	}
	if cfg.TimerWheelEnable {
		list = append(list, newTopic(rocketmq.TimerTopic, 1, rocketmq.PermReadWrite))
	}
	if cfg.TraceTopicEnable {
		list = append(list, newTopic(cfg.MsgTraceTopicName, 1, rocketmq.PermReadWrite))
	}
	return list
}

// CreateSystem creates the missing system topics and groups. It does not notify listeners.
// Every new master calls it.
func (c *Catalog) CreateSystem() error {
	c.settleAll()
	term := c.deps.Journal.Active()
	var changes []state.Change
	for _, t := range c.builtinTopics() {
		old := c.Topic(t.TopicName)
		hasOutdatedPerm := old != nil && old.Perm != t.Perm && t.TopicName != rocketmq.AutoCreateTopic
		if old == nil || hasOutdatedPerm {
			changes = append(changes, state.TopicPut(t))
		}
	}
	for _, name := range rocketmq.BuiltinGroups {
		if c.Group(name) == nil {
			g := DefaultGroup(name)
			changes = append(changes, state.GroupPut(&g))
		}
	}
	err := term.Commit(changes...)
	// The default must not undo a size that an operator has given the template.
	if err == nil && c.deps.Config().DefaultTopicQueueNums != defaultTemplateQueues {
		err = c.ResizeTemplate()
	}
	if err == nil {
		c.systemCreated.Store(true)
	}
	return err
}

// defaultTemplateQueues is the default of defaultTopicQueueNums.
const defaultTemplateQueues = 8

// ResizeTemplate gives rocketmq.AutoCreateTopic defaultTopicQueueNums queues. It does not notify listeners.
func (c *Catalog) ResizeTemplate() error {
	term := c.deps.Journal.Active()
	old := c.Topic(rocketmq.AutoCreateTopic)
	queues := c.deps.Config().DefaultTopicQueueNums
	hasThatSize := old != nil && old.ReadQueueNums == queues && old.WriteQueueNums == queues
	if old == nil || hasThatSize {
		return nil
	}
	resized := *old
	resized.ReadQueueNums = queues
	resized.WriteQueueNums = queues
	return term.Commit(state.TopicPut(&resized))
}

// IsSystemTopic reports whether a topic is protected from administration.
func (c *Catalog) IsSystemTopic(name string) bool {
	return c.system[name] || rocketmq.TopicIs(name, rocketmq.Protected)
}

// SystemTopics returns the sorted names of the system topics, including those not created yet.
func (c *Catalog) SystemTopics() []string {
	names := slices.AppendSeq([]string{rocketmq.AutoCreateTopic}, maps.Keys(c.system))
	for _, t := range rocketmq.Topics {
		if t.Traits&rocketmq.Staging != 0 {
			names = append(names, t.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// IsInternalTopic reports whether a topic holds Castor's own records, which clients never see.
func IsInternalTopic(name string) bool { return strings.HasPrefix(name, rocketmq.InternalPrefix) }
