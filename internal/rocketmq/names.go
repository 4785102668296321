package rocketmq

import (
	"slices"
	"strings"

	"github.com/castor-mq/castor/message"
)

// Names of system topics, and their prefixes (Java: TopicValidator, MixAll).
const (
	AutoCreateTopic  = "TBW102"
	BenchmarkTopic   = "BenchmarkTest"
	SelfTestTopic    = "SELF_TEST_TOPIC"
	OffsetMovedTopic = "OFFSET_MOVED_EVENT"
	TraceTopic       = "RMQ_SYS_TRACE_TOPIC"
	ScheduleTopic    = "SCHEDULE_TOPIC_XXXX"
	TimerTopic       = "rmq_sys_wheel_timer"
	HalfTopic        = "RMQ_SYS_TRANS_HALF_TOPIC"
	OpTopic          = "RMQ_SYS_TRANS_OP_HALF_TOPIC"
	CheckMaxTopic    = "TRANS_CHECK_MAX_TIME_TOPIC"
	RocksDBHalfTopic = "RMQ_SYS_ROCKSDB_TRANS_HALF_TOPIC"

	RevivePrefix   = "rmq_sys_REVIVE_LOG_"
	MemberPrefix   = "rmq_sys_SYNC_BROKER_MEMBER_"
	InternalPrefix = "rmq_sys_castor_" // These topics hold Castor's own records, which clients never see.
	// StateTopic is the topic whose records carry changes of the state.
	StateTopic  = InternalPrefix + "state"
	ReplySuffix = "_REPLY_TOPIC" // It follows the name of a cluster.
)

// OpEnd is the tag of a record in OpTopic that ends transactions without a delivery.
const OpEnd = "end"

// LMQPrefix begins the name of a light message queue.
const LMQPrefix = "%LMQ%"

// TagIndexSuffix follows the topic in the index entries of tags (Java: IndexService).
const TagIndexSuffix = "#T"

// OutboxTopic holds the messages that a retiring group is handing to other groups.
const OutboxTopic = InternalPrefix + "outbox"

// MaxStaticQueues bounds the logical queues of a static topic, and its physical queues on one group.
// It is stored format, because the ids of a topic's outboxes begin there.
const MaxStaticQueues = 1 << 15

// Trait is a set of rules that apply to a system topic.
type Trait uint8

const (
	// System topics belong to no application. Tools hide them, and a take-over keeps their records.
	System Trait = 1 << iota
	// Protected topics cannot be changed or deleted.
	Protected
	// NoGRPC topics are refused by the proxy's gRPC service.
	NoGRPC
	// NoSends topics are written by the broker alone.
	NoSends
	// Staging topics hold the pending messages of all other topics, and so of all users.
	Staging
	// Undecided topics hold messages that consumers must not see unless they are committed.
	Undecided
	// Progress topics hold decisions, which an acting master may write.
	Progress

	reserved = System | Protected | NoGRPC
)

// Topic is a row of Topics.
type Topic struct {
	Name   string
	Prefix bool
	Traits Trait
}

// Topics lists the system topics whose names are fixed. The first row that matches applies.
var Topics = []Topic{
	{Name: AutoCreateTopic, Traits: reserved},
	{Name: BenchmarkTopic, Traits: reserved},
	{Name: SelfTestTopic, Traits: reserved | NoSends},
	{Name: OffsetMovedTopic, Traits: reserved | NoSends},
	{Name: TraceTopic, Traits: System | NoGRPC},
	{Name: ScheduleTopic, Traits: reserved | NoSends | Staging},
	{Name: TimerTopic, Traits: reserved | NoSends | Staging},
	{Name: HalfTopic, Traits: reserved | NoSends | Staging | Undecided},
	{Name: CheckMaxTopic, Traits: reserved | NoSends | Staging | Undecided},
	{Name: OpTopic, Traits: reserved | NoSends | Progress},
	{Name: RocksDBHalfTopic, Traits: System | NoGRPC},
	{Name: "RMQ_SYS_ROCKSDB_TRANS_OP_HALF_TOPIC", Traits: System | NoGRPC},
	{Name: RevivePrefix, Prefix: true, Traits: reserved | NoSends},
	{Name: InternalPrefix, Prefix: true, Traits: reserved | NoSends},
	{Name: MemberPrefix, Prefix: true, Traits: reserved},
	{Name: "rmq_sys_", Prefix: true, Traits: reserved},
	{Name: "RMQ_SYS_", Prefix: true, Traits: System},
	{Name: LMQPrefix, Prefix: true, Traits: System},
}

// topicsByInitial holds the rows of Topics by the first byte of their names, because each send asks.
var topicsByInitial = func() (rows [256][]Topic) {
	for _, t := range Topics {
		rows[t.Name[0]] = append(rows[t.Name[0]], t)
	}
	return rows
}()

// TopicIs reports whether a topic has all the given traits.
func TopicIs(name string, traits Trait) bool {
	if name == "" {
		return false
	}
	for _, t := range topicsByInitial[name[0]] {
		matchesPrefix := t.Prefix && strings.HasPrefix(name, t.Name)
		if matchesPrefix || name == t.Name {
			return t.Traits&traits == traits
		}
	}
	return false
}

// IsGroupTopic reports whether a topic holds a consumer group's retries or dead letters.
func IsGroupTopic(name string) bool {
	return message.IsRetryTopic(name) || strings.HasPrefix(name, message.DLQPrefix)
}

// IsBatchCQ reports whether a Java broker would pack the batches of a topic with these attributes.
func IsBatchCQ(attributes map[string]string) bool { return attributes["queue.type"] == "BatchCQ" }

// Names of system groups (Java: MixAll).
const (
	SystemGroupPrefix = "CID_RMQ_SYS_"
	TransactionGroup  = SystemGroupPrefix + "TRANS"
	ReviveGroup       = SystemGroupPrefix + "REVIVE_GROUP"
	ToolsGroup        = "TOOLS_CONSUMER"
)

// ToolsProducer is the producer group of Castor's tools.
const ToolsProducer = "TOOLS_PRODUCER"

// BuiltinGroups lists the consumer groups that every broker creates.
var BuiltinGroups = []string{
	ToolsGroup, TransactionGroup, "FILTERSRV_CONSUMER", "SELF_TEST_C_GROUP", "CID_ONS-HTTP-PROXY", "CID_ONSAPI_PULL",
	"CID_ONSAPI_PERMISSION", "CID_ONSAPI_OWNER",
}

// SystemGroups lists the consumer groups of servers and tools, beside those with SystemGroupPrefix.
var SystemGroups = append([]string{"DEFAULT_CONSUMER", "SCHEDULE_CONSUMER", "__MONITOR_CONSUMER"}, BuiltinGroups...)

// IsSystemGroup reports whether a consumer group belongs to a server or a tool.
func IsSystemGroup(name string) bool {
	return strings.HasPrefix(name, SystemGroupPrefix) || slices.Contains(SystemGroups, name)
}
