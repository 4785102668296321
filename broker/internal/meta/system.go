package meta

import (
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/state"
)

// Names of system topics (Java: TopicValidator, MixAll).
const (
	AutoCreateTopic = "TBW102"
	HalfTopic       = "RMQ_SYS_TRANS_HALF_TOPIC"
	OpTopic         = "RMQ_SYS_TRANS_OP_HALF_TOPIC"
	CheckMaxTopic   = "TRANS_CHECK_MAX_TIME_TOPIC"
	TimerTopic      = "rmq_sys_wheel_timer"
	SystemPrefix    = "rmq_sys_"
	RevivePrefix    = "rmq_sys_REVIVE_LOG_"

	selfTestTopic    = "SELF_TEST_TOPIC"
	offsetMovedTopic = "OFFSET_MOVED_EVENT"
	memberPrefix     = "rmq_sys_SYNC_BROKER_MEMBER_"
	replySuffix      = "_REPLY_TOPIC"
)

// SystemGroups lists the consumer groups that every broker has.
var SystemGroups = []string{
	"TOOLS_CONSUMER", "FILTERSRV_CONSUMER", "SELF_TEST_C_GROUP", "CID_ONS-HTTP-PROXY", "CID_ONSAPI_PULL",
	"CID_ONSAPI_PERMISSION", "CID_ONSAPI_OWNER", "CID_RMQ_SYS_TRANS",
}

// builtinTopics lists the topics that the broker creates for itself.
func (c *Catalog) builtinTopics() []*body.TopicConfig {
	cfg := c.deps.Config()
	usableIf := func(enabled bool) int32 {
		if enabled {
			return PermInherit | PermReadWrite
		}
		return PermInherit
	}
	list := []*body.TopicConfig{
		newTopic(selfTestTopic, 1, PermReadWrite),
		newTopic("BenchmarkTest", 1024, PermReadWrite),
		newTopic(cfg.BrokerClusterName, 16, usableIf(cfg.ClusterTopicEnable)),
		newTopic(cfg.BrokerName, 1, usableIf(cfg.BrokerTopicEnable)),
		newTopic(offsetMovedTopic, 1, PermReadWrite),
		newTopic(store.ScheduleTopic, int32(c.deps.Store.MaxDelayLevel()), PermReadWrite),
		newTopic(cfg.BrokerClusterName+replySuffix, 1, PermReadWrite),
		newTopic(memberPrefix+cfg.BrokerName, 1, PermInherit),
		newTopic(HalfTopic, 1, PermReadWrite),
		newTopic(OpTopic, 1, PermReadWrite),
	}
	if cfg.AutoCreateTopicEnable {
		list = append(list, newTopic(AutoCreateTopic, cfg.DefaultTopicQueueNums, PermInherit|PermReadWrite))
	}
	if cfg.TraceTopicEnable {
		list = append(list, newTopic(cfg.MsgTraceTopicName, 1, PermReadWrite))
	}
	return list
}

// CreateSystem creates the missing system topics and groups. It does not notify listeners.
func (c *Catalog) CreateSystem() error {
	term := c.deps.Journal.Active()
	var changes []state.Change
	for _, t := range c.builtinTopics() {
		if old := c.Topic(t.TopicName); old == nil || old.Perm != t.Perm && t.TopicName != AutoCreateTopic {
			changes = append(changes, state.TopicPut(t))
		}
	}
	for _, name := range SystemGroups {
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

// ResizeTemplate gives AutoCreateTopic defaultTopicQueueNums queues. It does not notify listeners.
func (c *Catalog) ResizeTemplate() error {
	term := c.deps.Journal.Active()
	old, queues := c.Topic(AutoCreateTopic), c.deps.Config().DefaultTopicQueueNums
	if old == nil || old.ReadQueueNums == queues && old.WriteQueueNums == queues {
		return nil
	}
	resized := *old
	resized.ReadQueueNums, resized.WriteQueueNums = queues, queues
	return term.Commit(state.TopicPut(&resized))
}

// IsSystemTopic reports whether a topic is protected from administration.
func (c *Catalog) IsSystemTopic(name string) bool {
	return c.system[name] || name == CheckMaxTopic || name == AutoCreateTopic || strings.HasPrefix(name, SystemPrefix)
}

// SystemTopics returns the sorted names of the system topics, including those not created yet.
func (c *Catalog) SystemTopics() []string {
	names := slices.AppendSeq([]string{CheckMaxTopic, AutoCreateTopic, TimerTopic}, maps.Keys(c.system))
	slices.Sort(names)
	return slices.Compact(names)
}

// IsInternalTopic reports whether a topic holds Castor's own records, which clients never see.
func IsInternalTopic(name string) bool { return strings.HasPrefix(name, state.InternalPrefix) }

// SendForbidden reports whether only the broker itself may write to a topic.
func SendForbidden(name string) bool {
	switch name {
	case store.ScheduleTopic, HalfTopic, OpTopic, CheckMaxTopic, selfTestTopic, offsetMovedTopic, TimerTopic:
		return true
	}
	return strings.HasPrefix(name, RevivePrefix) || IsInternalTopic(name)
}
