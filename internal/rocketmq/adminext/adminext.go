// Package adminext defines the bodies and fields of Castor's own administration requests, and its
// extensions of Apache RocketMQ's requests to brokers and controllers.
package adminext

import "time"

// Election is a change of a group's master.
type Election struct {
	TimeMs      int64  `json:"timeMs"`
	Group       string `json:"group"`
	MasterEpoch int32  `json:"masterEpoch"`
	Master      string `json:"master"` // An address, or empty if no replica was eligible.
	Reason      string `json:"reason"`
	Planned     bool   `json:"planned"`
	Unclean     bool   `json:"unclean"` // Acknowledged messages may have been lost.
	// Accepted means that an operator has agreed to that loss.
	Accepted bool `json:"accepted,omitempty"`
}

// CountUnclean returns how many of a group's elections in the last hour may have lost acknowledged
// messages, although no operator had agreed to that.
func CountUnclean(elections []Election, group string, nowMs int64) (n int) {
	for _, e := range elections {
		if e.Group == group && e.Unclean && !e.Accepted && nowMs-e.TimeMs <= time.Hour.Milliseconds() {
			n++
		}
	}
	return n
}

// Elections is the response to GET_RECENT_ELECTIONS.
type Elections struct {
	Elections []Election `json:"elections"`
}

// MaxPending is the greatest length of a PendingList.
const MaxPending = 200

// Pending is a stored message that consumers cannot see yet.
type Pending struct {
	Topic         string `json:"topic"`
	ID            string `json:"id"`
	Position      int64  `json:"position"` // In the CommitLog.
	TimeMs        int64  `json:"timeMs"`   // When a timer is due, or when a transaction began.
	ProducerGroup string `json:"producerGroup"`
	Checks        int64  `json:"checks"`
}

// PendingList is the response to LIST_PENDING_TIMERS and LIST_OPEN_TRANSACTIONS. The body of these
// requests is a topic name, or empty for all topics.
type PendingList struct {
	Total    int64     `json:"total"`
	Messages []Pending `json:"messages"` // The earliest ones.
}

// PerTopicField in GET_BROKER_CONSUME_STATS asks for one row per group and topic, which holds the
// sums over the queues. In GET_TOPIC_STATS_INFO it asks only for the time of the topic's last message, which is
// UnknownAge until the broker has it in memory. Other brokers ignore it.
const PerTopicField = "castorPerTopic"

// OneGroupField in GET_ALL_SUBSCRIPTIONGROUP_CONFIG asks only for the consumer group that it names, without its read
// bans. Unlike GET_SUBSCRIPTIONGROUP_CONFIG, that never creates the group. Other brokers ignore it.
const OneGroupField = "castorOneGroup"
