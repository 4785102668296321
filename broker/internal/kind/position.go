package kind

import (
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/store/queue"
)

// ProgressFunc returns the positions of a consumer group in a topic, ordered by queue id, or none if
// there is no such topic. It may block on the disk.
type ProgressFunc func(group, topic string) []Position

// Unacked counts the unacknowledged messages that a group's offsets have passed, in a topic and its
// retry topics.
func (f ProgressFunc) Unacked(group, topic string) (count int64) {
	for _, source := range []receipt.Source{receipt.Original, receipt.RetryV1, receipt.RetryV2} {
		for _, p := range f(group, source.Topic(group, topic)) {
			count += p.PassedLeases
		}
	}
	return count
}

// Position says how far a consumer group has come in one queue, whether it pulls, pops or reads lite
// topics. consumerProgress, the lag metrics, the backlog report and a retirement all show this one result.
type Position struct {
	// QueueID is -1 for a position that sums up the lite topics of a parent.
	QueueID int32
	// Unlisted is set for a queue beyond the topic's read queues. Apache's tools do not show it, but
	// a retirement waits for it.
	Unlisted bool
	// InTransit is set for an outbox, whose messages are on their way to another broker group.
	InTransit bool
	// Unsubscribed is set if the group's present or last members do not ask for the queue. They subscribe
	// only to other topics, or have assigned themselves other queues.
	Unsubscribed bool
	// Started is set once the group has an offset in the queue.
	Started bool
	// Queue is nil for a sum, and before the first message.
	Queue *queue.Queue

	// Consumers can get the messages in [Min, End). If Err is set, Min is unknown.
	Min, End int64
	Err      error
	// Committed is the group's offset or 0, moved past what its filter has rejected from there on.
	// It can lie outside [Min, End].
	Committed int64
	// Pulled is the offset of the group's next pull on this replica, or negative.
	Pulled int64
	// Owed is the first offset that the group is to receive and has not. It can lie outside [Min, End].
	Owed int64
	// Delayed counts the group's retries that wait for their delay. They are not in the queue yet.
	Delayed int64

	// Leased counts the popped messages that are not acknowledged. If there are any, they lie in
	// [OldestLease, Popped). Committed has passed PassedLeases of them.
	Leased, PassedLeases int64
	OldestLease, Popped  int64
	// The leased messages below AskedBelow are within a time that their consumers have asked for.
	AskedBelow int64

	// StoredMs estimates the store time of the message at an offset of Queue. For a sum it returns that
	// of the oldest unconsumed message. The result is positive if it is known. See store.KnownTimeAt.
	StoredMs func(q *queue.Queue, offset int64) int64
}

// Unconsumed returns the offsets of the oldest message that is not consumed and of the next one to be
// delivered, and how many are delivered but not consumed. The lag is inFlight + End - next.
func (p *Position) Unconsumed() (oldest, next, inFlight int64) {
	oldest = min(max(p.Committed, p.Min), p.End)
	if p.Leased > 0 {
		return p.OldestLease, min(max(p.Popped, oldest), p.End), p.Leased
	}
	next = min(max(p.Pulled, oldest), p.End)
	return oldest, next, next - oldest
}

// Remaining returns the lag, which is the number of messages that the group can still consume.
func (p *Position) Remaining() int64 {
	_, next, inFlight := p.Unconsumed()
	return inFlight + p.End - next + p.Delayed
}

// Expired returns the range of messages that have left the queue before the group has received them.
func (p *Position) Expired() (begin, end int64) {
	if p.Err != nil || p.InTransit {
		return 0, 0
	}
	return max(p.Owed, p.Popped), p.Min
}
