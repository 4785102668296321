package offset

import (
	"errors"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/queue"
)

// recentBytes is the distance from the end of the log within which a message counts as recent.
// Java asks the page cache instead.
const recentBytes = 4 << 30

var errNotFound = code.New(code.QueryNotFound, "Not found, V3_0_6_SNAPSHOT maybe this group consumer boot first")

// QueryOffset implements brokerapi.Offsets.
func (s *Service) QueryOffset(call brokerapi.Call, q brokerapi.OffsetQuery, done brokerapi.Completion[int64]) error {
	if q.Group == "" || q.Topic == "" {
		return brokerapi.MissingField("consumerGroup, topic") // Clients would act on QUERY_NOT_FOUND.
	}
	if s.awaitCommit(q, done) {
		return nil
	}
	if offset, ok := s.Committed(q.GroupQueue); ok {
		done.Done(&offset, nil)
		return nil
	}
	if q.OrStart {
		if start, _, known := s.StartOf(q.GroupQueue); known {
			done.Done(&start, nil)
			return nil
		}
	}
	if q.CommittedOnly {
		return code.New(code.QueryNotFound, "Not found, do not set to zero, maybe this group boot first")
	}
	if s.Meta.Topic(q.Topic) == nil {
		return errNotFound
	}
	offset, found, err := s.firstOffset(q.GroupQueue, call.MayBlock)
	if err != nil {
		return err
	}
	if !found {
		s.expectStart(q.GroupQueue, call.Owner())
		s.enterPresentQueue(q.GroupQueue)
		return errNotFound
	}
	if offset > 0 && s.inheritsDoubt(q.GroupQueue) {
		s.enterPresentQueue(q.GroupQueue)
	}
	done.Done(&offset, nil)
	return nil
}

// firstOffset returns where a group without an offset starts in a queue. Unless it is found, the client
// chooses: the beginning, the end, or a time.
func (s *Service) firstOffset(k Key, mayBlock bool) (offset int64, found bool, _ error) {
	q := s.Queues.Get(k.Topic, k.QueueID)
	start, whole, known := s.StartOf(k)
	owedWholeQueue := known && whole
	if owedWholeQueue || q == nil || q.Max() == 0 {
		return start, true, nil
	}
	if s.isNamed(k.Group, k.Topic) {
		return s.OwedFrom(k), true, nil
	}
	var from body.ConsumeFromWhere
	if s.Members != nil {
		from = s.Members.StartsFrom(k.Group)
	}
	if from == body.ConsumeFromTimestamp {
		return 0, false, nil
	}
	if from != body.ConsumeFromLastOffset || !s.Config().StartNewGroupsAtEnd {
		zero, err := s.StartsAtZero(q, mayBlock)
		if errors.Is(err, store.ErrColdUnavailable) {
			// A 4.x Java client takes any refusal for "no offset", so the answer cannot be put off. The
			// start of the log stands in for the queue's first message.
			zero = s.Store.Dispatched()-s.Store.MinPhyOffset() <= recentBytes
			err = nil
		}
		if zero || err != nil {
			return 0, zero, err
		}
	}
	// Some pull consumers state the last offset, wherever they want to start.
	isKept := s.FirstKept != nil && s.FirstKept(k.Topic) != nil
	owed := s.OwedFrom(k)
	takesOwed := func() bool { return isKept || s.Members.Pushes(k.Group) }
	if from == body.ConsumeFromLastOffset && owed < q.Max() && takesOwed() {
		start = owed
		known = true
	}
	if known && from == body.ConsumeFromLastOffset {
		s.RecordStart(k, start)
		return start, true, nil
	}
	return 0, false, nil
}

// Committed returns the confirmed offset at which a group continues. A pending reset overrides it.
func (s *Service) Committed(k Key) (offset int64, ok bool) {
	if offset, ok = s.Tables.Reset(k.Group, k.Topic, k.QueueID); ok {
		return offset, true
	}
	if offset, ok = s.localOffset(k); ok {
		return offset, true
	}
	return s.Stored(k)
}

// StartsAtZero reports whether a group without an offset starts at the beginning of q, which may be
// nil. That is the case if the queue's first message is recent, or if it never held one: a client
// that had to ask for the end of the queue would skip a message sent in the meantime.
func (s *Service) StartsAtZero(q *queue.Queue, mayBlock bool) (bool, error) {
	return startsAtZero(s.Store, s.CommitLog, q, mayBlock)
}

// awaitCommit attaches a query to the newest unconfirmed commit of its queue, if there is one.
func (s *Service) awaitCommit(q brokerapi.OffsetQuery, done brokerapi.Completion[int64]) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.newestBatchLocked(q.GroupQueue)
	if b == nil {
		return false
	}
	b.queries = append(b.queries, waitingQuery{q.Clone(), q.AllowStale, done})
	return true
}

// Bounds implements brokerapi.Offsets.
func (s *Service) Bounds(topic string, queueID int32) (minOffset, maxOffset int64) {
	if q := s.Queues.Get(topic, queueID); q != nil {
		minOffset, _ = s.Store.MinOffset(q)
		return minOffset, q.Max()
	}
	return 0, 0
}

// MinOffset returns the first offset of a queue, and an error if that may still move down.
func (s *Service) MinOffset(topic string, queueID int32) (int64, error) {
	return s.Store.MinOffset(s.Queues.Get(topic, queueID))
}

// SettledMin is a MinOffset that is exact just after a deletion of segments too. It may block.
func (s *Service) SettledMin(topic string, queueID int32) (int64, error) {
	s.Store.SettleMin(s.Queues.Get(topic, queueID))
	return s.MinOffset(topic, queueID)
}

// SearchOffset implements brokerapi.Offsets.
func (s *Service) SearchOffset(topic string, queueID int32, timestampMs int64, upper bool) (int64, error) {
	side := store.Lower
	if upper {
		side = store.Upper
	}
	return s.visibleByTime(s.Queues.Get(topic, queueID), timestampMs, side)
}

// visibleByTime searches the messages of q, which may be nil, that are not hidden.
func (s *Service) visibleByTime(q *queue.Queue, timestampMs int64, side store.Boundary) (int64, error) {
	offset, err := s.Store.OffsetByTime(q, timestampMs, side)
	low, _ := s.Store.MinOffset(q) // The search has failed, if that matters.
	return max(offset, low), err
}

// EarliestTime implements brokerapi.Offsets.
func (s *Service) EarliestTime(topic string, queueID int32) int64 {
	return s.Store.EarliestTime(s.Queues.Get(topic, queueID))
}
