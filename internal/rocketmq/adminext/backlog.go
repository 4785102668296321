package adminext

const (
	// LateMs is the age from which an unconsumed message is late. Java clients commit every 5 s.
	LateMs = 15_000
	// StuckMs is the time after which a queue whose oldest message stays unconsumed is stuck.
	StuckMs = 30_000
	// TrendStepMs is the time between two points of a trend.
	TrendStepMs = 10_000
	// UnknownAge is the age of a message whose store time could not be read.
	UnknownAge = -1
	// MaxStuckKeys bounds the keys that one broker names for a consumer group.
	MaxStuckKeys = 5
)

// BacklogQuery is the body of GET_BACKLOGS. Without a body the response has all groups.
type BacklogQuery struct {
	// Groups selects some groups. Empty means all but those of servers and tools.
	Groups []string `json:"groups"`
	// Queues asks for every queue of each group.
	Queues bool `json:"queues"`
}

// Backlogs is the response to GET_BACKLOGS.
type Backlogs struct {
	Groups []Backlog `json:"groups"`
}

// Backlog is the work that one consumer group has left on one broker.
type Backlog struct {
	Group string `json:"group"`
	// Denied is set if the caller may know only the name.
	Denied bool `json:"denied,omitempty"`
	// Topics omits retry topics.
	Topics  []string `json:"topics,omitempty"`
	Clients int      `json:"clients,omitempty"`
	// Unlisted means that a consumer without heartbeats, such as castor consume, has committed within LateMs.
	Unlisted bool `json:"unlisted,omitempty"`

	Broadcast bool `json:"broadcast,omitempty"`
	Disagree  bool `json:"disagree,omitempty"` // The clients have different subscriptions.
	Disabled  bool `json:"disabled,omitempty"`
	// Unreadable is a topic with lag that its permission, brokerPermission or a read ban closes to the group.
	Unreadable string `json:"unreadable,omitempty"`
	// Quota is the subject of a quota on reads that is used up.
	Quota     string `json:"quota,omitempty"`
	ColdReads bool   `json:"coldReads,omitempty"` // The limit on cold reads delays the group.
	// Excused is set if the group's lag raises no alert.
	Excused bool `json:"excused,omitempty"`
	// Automatic is set if the query names the group, and no operator has created or changed it.
	Automatic bool `json:"automatic,omitempty"`

	// Lag counts the messages of Topics that are not committed or acknowledged.
	Lag int64 `json:"lag,omitempty"`
	// Uncommitted is the part of Lag that consumers have read and may still work on. Untaken is the part in
	// queues that no member asks for. Neither makes a queue late.
	Uncommitted int64 `json:"uncommitted,omitempty"`
	Untaken     int64 `json:"untaken,omitempty"`
	// Holds is the part of Untaken that its topics keep for the group.
	Holds int64 `json:"holds,omitempty"`
	// Retries counts the failed messages that wait for their delay or in a retry topic.
	Retries int64 `json:"retries,omitempty"`
	// MoreRetries is set if the broker has not examined all delayed messages yet.
	MoreRetries bool `json:"moreRetries,omitempty"`
	// Postponed counts the unacknowledged POP messages of queues in which a client has changed an
	// invisible time. It does that both to retry a message and to go on with it.
	Postponed int64 `json:"postponed,omitempty"`
	// AgeMs is the age of the oldest message of Lag, or UnknownAge.
	AgeMs int64 `json:"ageMs,omitempty"`

	// Failing counts the messages that have failed since nearly all do. It is 0 unless that has lasted.
	Failing int64 `json:"failing,omitempty"`
	// Unmatched counts by topic the messages that the group's filter has rejected since its last match, if they
	// are many. Only a query for the queues has it.
	Unmatched map[string]int64 `json:"unmatched,omitempty"`

	// Rates is nil until the broker has sampled the group.
	Rates *Rates `json:"rates,omitempty"`
	// Trend has earlier values of Lag and ends with the present one. It is empty if they are all equal.
	Trend []int64 `json:"trend,omitempty"`

	// These count the queues of Topics: all, those with a late message, and the stuck ones.
	QueueCount  int `json:"queueCount,omitempty"`
	LateQueues  int `json:"lateQueues,omitempty"`
	StuckQueues int `json:"stuckQueues,omitempty"`
	// TracksResets is set if the broker says in AwaitsReset which resets its consumers have not followed.
	TracksResets bool `json:"tracksResets,omitempty"`
	// Queues has all queues if the query asks for them. Otherwise it has one that is stuck and one that awaits
	// a reset, if there are any.
	Queues []QueueBacklog `json:"queues,omitempty"`

	// In a group that orders by key, StuckKeyCount counts the keys whose first message has been
	// unacknowledged for StuckMs, and BehindStuckKeys their other messages. StuckKeys names some.
	StuckKeyCount   int        `json:"stuckKeyCount,omitempty"`
	BehindStuckKeys int64      `json:"behindStuckKeys,omitempty"`
	StuckKeys       []StuckKey `json:"stuckKeys,omitempty"`
	// FullQueues counts the queues that deliver no further keys, because too many messages wait in them.
	// LongestKeys names, for some of them, the key that has the most messages. It need not be stuck.
	FullQueues  int        `json:"fullQueues,omitempty"`
	LongestKeys []StuckKey `json:"longestKeys,omitempty"`
}

// StuckKey is the first message of a sharding key that is stuck, or that fills its queue.
type StuckKey struct {
	Topic   string `json:"topic"`
	QueueID int32  `json:"queueId"`
	Offset  int64  `json:"offset"`
	// Key is empty if the message has none, if it cannot be read, or if the caller may not read the topic.
	Key     string `json:"key"`
	Waiting int    `json:"waiting"` // The messages behind it.
	Retries int64  `json:"retries"`
	SinceMs int64  `json:"sinceMs"` // The time of its first delivery, or 0.
}

// Rates are messages per second during the last minute, or since the group has begun or resumed its work.
type Rates struct {
	Produced  float64 `json:"in,omitempty"`
	Completed float64 `json:"done,omitempty"` // Committed or acknowledged, and not failed.
	Failed    float64 `json:"failed,omitempty"`
	// Early means that they cover less than LateMs, in which a consumer may not have committed yet.
	Early bool `json:"early,omitempty"`
}

// QueueBacklog is a group's position in one queue. A lite group has the one id -1.
type QueueBacklog struct {
	Topic    string `json:"topic"`
	ID       int32  `json:"id"`
	Retry    bool   `json:"retry,omitempty"`
	Offset   int64  `json:"offset"` // Of the oldest unconsumed message.
	Lag      int64  `json:"lag"`
	InFlight int64  `json:"inFlight"`
	AgeMs    int64  `json:"ageMs"`
	StillMs  int64  `json:"stillMs"` // For how long there has been lag at this Offset.
	// MaxOffset is that of the queue's next message. Earlier releases leave it out.
	MaxOffset int64 `json:"maxOffset,omitempty"`
	// AwaitsReset is set while no consumer has followed a reset to Offset.
	AwaitsReset bool `json:"awaitsReset,omitempty"`
	// IgnoresReset is set if the consumer has lately gone on at offsets of its own, which has ended a reset.
	IgnoresReset bool `json:"ignoresReset,omitempty"`
}
