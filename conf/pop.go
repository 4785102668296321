package conf

// Pop are the keys of POP consumption.
type Pop struct {
	// Number of other members whose queues a POP consumer also reads, unless setConsumeMode has set
	// it. 0 or less: all queues.
	DefaultPopShareQueueNum int32 `conf:"defaultPopShareQueueNum" default:"-1" apply:"hot" scope:"group"`
	// Start a new consumer group at the first message of a queue if that message is recent.
	InitPopOffsetByCheckMsgInMem bool `conf:"initPopOffsetByCheckMsgInMem" default:"true" apply:"hot" scope:"group"`
	// Most waiting pops of one consumer group, topic and queue id.
	PopPollingSize int32 `conf:"popPollingSize" default:"1024" apply:"hot" scope:"group" harm:"lower,refuses"`
	// Most waiting pops and notifications in all.
	MaxPopPollingSize int64 `conf:"maxPopPollingSize" default:"100000" apply:"hot" scope:"group" harm:"lower,refuses"`
	// Apply popInflightMessageThreshold.
	EnablePopMessageThreshold bool `conf:"enablePopMessageThreshold" default:"false" apply:"hot" scope:"group"`
	// Number of a consumer group's unacknowledged messages in a queue above which it gets no more
	// from there.
	PopInflightMessageThreshold int64 `conf:"popInflightMessageThreshold" default:"10000" apply:"hot" scope:"group" harm:"lower"`
	// Apply the filter expression of a notification.
	UseMessageFilterForNotification bool `conf:"useMessageFilterForNotification" default:"true" apply:"hot" scope:"group"`
	// Name retry topics %RETRY%group+topic instead of %RETRY%group_topic.
	EnableRetryTopicV2 bool `conf:"enableRetryTopicV2" default:"false" apply:"hot" scope:"group"`
	// With enableRetryTopicV2, also read the retry topics that have the old name.
	RetrieveMessageFromPopRetryTopicV1 bool `conf:"retrieveMessageFromPopRetryTopicV1" default:"true" apply:"hot" scope:"group" harm:"false,refuses,either"`
	// Send retries under the name of the retry topic instead of the original one.
	PopResponseReturnActualRetryTopic bool `conf:"popResponseReturnActualRetryTopic" default:"false" apply:"hot" scope:"group"`
	// Refuse an ack or a change after the invisible time has ended, as Apache's proxy does.
	PopRefuseLateAck bool `conf:"popRefuseLateAck" default:"false" apply:"hot" scope:"group"`
	// Percentage of pops that read retries before new messages.
	PopFromRetryProbability int32 `conf:"popFromRetryProbability" default:"20" apply:"hot" scope:"group"`
	// The same percentage for priority topics.
	PopFromRetryProbabilityForPriority int32 `conf:"popFromRetryProbabilityForPriority" default:"0" apply:"hot" scope:"group"`
	// A higher number is a higher priority.
	PriorityOrderAsc bool `conf:"priorityOrderAsc" default:"true" apply:"hot" scope:"group"`
	// Give a retry topic one queue for each queue of its topic, so that retries keep their
	// priority.
	UseSeparateRetryQueue bool `conf:"useSeparateRetryQueue" default:"false" apply:"hot" scope:"group"`
}
