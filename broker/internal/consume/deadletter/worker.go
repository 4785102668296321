package deadletter

import (
	"slices"
	"time"

	"github.com/castor-mq/castor/broker/internal/consume/account"
	"github.com/castor-mq/castor/store/queue"
)

// A worker is a consumer group that consumes a topic of dead letters. One that was created automatically is none,
// because it may only have looked at them.

// workerTimeout is the time that a worker has for a letter and its commit. Without it, a steady stream of
// letters would always have open ones.
const workerTimeout = time.Minute

// unattended returns the letters in [begin, end) of a queue that are neither in some ranges nor a worker's.
func (s *Service) unattended(q *queue.Queue, begin, end int64, handled ranges) ranges {
	for _, o := range s.Tables.OffsetsOfTopic(q.Topic) {
		if o.QueueID == q.ID && s.Meta.IsDefinedGroup(o.Group) {
			worker := account.Key{Group: o.Group, Topic: q.Topic, QueueID: q.ID}
			handled = slices.Concat(handled, s.taken(worker, q, o.Offset))
		}
	}
	open := ranges{{QueueID: q.ID, Begin: begin, End: end}}
	for _, r := range handled {
		open = open.without(r)
	}
	return open.within(q.ID, begin, end)
}

// taken returns the letters that a worker with an offset has consumed or is about to. It has not consumed those
// that it was moved past, as by a start at the end of the queue.
func (s *Service) taken(k account.Key, q *queue.Queue, offset int64) ranges {
	low, end := s.bounds(q)
	reached := min(max(offset, low), end)
	if reached < end && s.Clock.NowMs()-s.Store.KnownTimeAt(q, reached) < workerTimeout.Milliseconds() {
		reached = end
	}
	list := ranges{{QueueID: q.ID, End: min(offset, low)}, {QueueID: q.ID, Begin: low, End: reached}}
	for _, skip := range s.Account.Skips(k) {
		list = list.without(Range{QueueID: q.ID, Begin: skip.Begin, End: skip.End})
	}
	return list.within(q.ID, 0, end)
}
