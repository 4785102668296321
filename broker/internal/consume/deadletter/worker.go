package deadletter

import (
	"time"

	"github.com/castor-mq/castor/broker/internal/consume/account"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/queue"
)

// A worker is a consumer group that consumes a topic of dead letters. One that was created automatically is none,
// because it may only have looked at them.

// workerPatience is the time that a worker has for a letter and its commit. Without it, a steady stream of
// letters would always have open ones.
const workerPatience = time.Minute

// unattended counts the letters of a group that are neither in some ranges nor a worker's.
func (s *Service) unattended(group string, handled ranges) (n int64) {
	topic := message.DLQPrefix + group
	offsets := s.Tables.OffsetsOfTopic(topic)
	for _, q := range s.queues(group) {
		low, end := s.bounds(q)
		open := ranges{{QueueID: q.ID, Begin: low, End: end}}
		for _, o := range offsets {
			if o.QueueID == q.ID && s.Meta.IsDefinedGroup(o.Group) {
				for _, r := range s.taken(account.Key{Group: o.Group, Topic: topic, QueueID: q.ID}, q, o.Offset) {
					open = open.without(r)
				}
			}
		}
		for _, r := range open {
			n += r.End - r.Begin
			for _, marked := range handled.within(q.ID, r.Begin, r.End) {
				n -= marked.End - marked.Begin
			}
		}
	}
	return n
}

// taken returns the letters that a worker with an offset has consumed or is about to. It has not consumed those
// that it was moved past, as by a start at the end of the queue.
func (s *Service) taken(k account.Key, q *queue.Queue, offset int64) ranges {
	low, end := s.bounds(q)
	reached := min(max(offset, low), end)
	if reached < end && s.Clock.NowMs()-s.Store.EstimateTimeAt(q, reached) < workerPatience.Milliseconds() {
		reached = end
	}
	list := ranges{{QueueID: q.ID, Begin: low, End: reached}}
	for _, skip := range s.Account.Skips(k) {
		list = list.without(Range{QueueID: q.ID, Begin: skip.Begin, End: skip.End})
	}
	return list.within(q.ID, low, end)
}
