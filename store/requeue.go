package store

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"strings"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/store/cold"
	"github.com/castor-mq/castor/store/internal/units"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// The deletion of a topic drops its queues, but its messages stay in the log until their segments
// expire. To bring them back, the master searches the log for them and logs their queue units. Each
// replica puts those units into the queues when it dispatches that record.
//
// So the queues remain a function of the log that is read from start to end. A replay, a new replica
// and a backup need no further rule, and no message is copied: it keeps its id and its store time.

const (
	// maxUnitsBytes is the size from which a record of units is complete.
	maxUnitsBytes = 64 << 10
	// maxLostUnits bounds the messages in a row that a restored queue lacks. It covers a lost segment.
	maxLostUnits = 1 << 24
)

// DeletedQueue describes a queue at the deletion of its topic.
type DeletedQueue struct {
	ID int32
	// From is a boundary of records in the log, below which the queue has no message.
	From int64
	// End is the offset that its next message would have got.
	End int64
}

// Requeue searches parts of the log for the messages that queues of a deleted topic had, and returns
// their number. It gives propose the state records that put them back, in order, with the log offset
// that the search has reached. A record may be empty, and is valid only during the call.
//
// The topic must have no queues when the first record is applied, and nobody may append to it until
// the last one is. The records need format level 5.
func (s *Store) Requeue(
	ctx context.Context, topic string, ranges state.LogRanges, queues []DeletedQueue,
	propose func(record []byte, reached int64) error,
) (messages int64, _ error) {
	r := requeuer{topic: topic, queues: map[int32]*requeued{}, propose: propose}
	r.limit = int(min(maxUnitsBytes, s.Log.SegmentSize()/8))
	from := int64(math.MaxInt64)
	for _, q := range queues {
		r.queues[q.ID] = &requeued{DeletedQueue: q}
		from = min(from, q.From)
	}
	search := s.cold.NewSearch(topic)
	for _, part := range ranges {
		r.reached = max(part.From, from)
		for r.reached < part.To && r.err == nil {
			next, err := search.Step(ctx, r.reached, part.To, r.add)
			if err != nil || ctx.Err() != nil {
				return 0, cmp.Or(ctx.Err(), err)
			}
			r.reached = min(next, part.To)
			r.report(nil)
		}
	}
	for _, q := range queues {
		r.finish(r.queues[q.ID])
		messages += r.queues[q.ID].messages
	}
	r.flush()
	return messages, r.err
}

// SearchLog calls found with the log offset of each message of a topic in parts of the log, in order.
func (s *Store) SearchLog(ctx context.Context, topic string, in state.LogRanges, found func(phy int64) error) error {
	search := s.cold.NewSearch(topic)
	var err, failure error
	for _, part := range in {
		for at := part.From; at < part.To && err == nil; err = cmp.Or(ctx.Err(), failure, err) {
			at, err = search.Step(ctx, at, part.To, func(e *cold.Entry) {
				if failure == nil {
					failure = found(e.Phy)
				}
			})
		}
	}
	return err
}

// requeued is a queue whose messages are being found.
type requeued struct {
	DeletedQueue
	// Invariant: list holds the units of the offsets [first, next), which are not proposed yet.
	first, next int64
	list        units.List
	messages    int64
}

// requeuer turns the messages that a search finds into records of state.QueueUnits.
type requeuer struct {
	topic   string
	queues  map[int32]*requeued
	propose func(record []byte, reached int64) error
	limit   int
	reached int64

	open   []*requeued // These may have units in their lists.
	record []byte      // It holds the lists that are closed.
	size   int         // It is about the size that record would have with the open lists.
	err    error       // It is the first error of propose.
}

// add takes the next message of the topic.
func (r *requeuer) add(e *cold.Entry) {
	q := r.queues[e.Queue.ID]
	if q == nil || e.Phy < q.From {
		return
	}
	if e.QueueOffset != 0 && e.QueueOffset < q.next { // The first record that claims an offset has it.
		return
	}
	if e.QueueOffset == 0 { // Earlier messages were those of a topic that had the name before.
		q.messages = 0
	}
	if e.QueueOffset != q.next {
		r.closeList(q)
	}
	if len(q.list.Data) == 0 {
		q.first = e.QueueOffset
		r.open = append(r.open, q)
		r.size += len(r.topic) + 32
	}
	before := len(q.list.Data)
	for range e.Messages {
		q.list.Add(queue.Unit{Phy: e.Phy, Size: int32(e.Size), Tags: e.TagsHash})
	}
	q.next = e.QueueOffset + e.Messages
	q.messages += e.Messages
	r.grow(len(q.list.Data) - before)
}

// finish makes a queue end where it did, also if its last messages have expired or are lost.
func (r *requeuer) finish(q *requeued) {
	r.closeList(q)
	if q.next < q.End {
		r.record = state.Append(r.record, state.QueueUnits(r.topic, q.ID, q.End, ""))
		r.grow(len(r.topic) + 32)
	}
}

func (r *requeuer) closeList(q *requeued) {
	if len(q.list.Data) > 0 {
		r.record = state.Append(r.record, state.QueueUnits(r.topic, q.ID, q.first, string(q.list.Data)))
	}
	q.list = units.List{}
}

func (r *requeuer) grow(bytes int) {
	r.size += bytes
	if r.size >= r.limit {
		r.flush()
	}
}

func (r *requeuer) flush() {
	for _, q := range r.open {
		r.closeList(q)
	}
	r.report(r.record)
	r.open = r.open[:0]
	r.record = r.record[:0]
	r.size = 0
}

func (r *requeuer) report(record []byte) {
	if r.err == nil {
		r.err = r.propose(record, r.reached)
	}
}

// eachUnitList calls f for the changes of a record of state.QueueUnits that will lie at or above a log offset.
func (s *Store) eachUnitList(record []byte, at int64, f func(q *queue.Queue, first int64, list []queue.Unit)) error {
	if !state.StartsWith(record, state.KindQueueUnits) {
		return nil
	}
	return state.Each(record, func(c state.Change) error {
		list, err := units.DecodeList([]byte(c.Data), at)
		if err != nil {
			return err
		}
		q := s.Queues.GetOrCreate(strings.Clone(c.Topic), c.QueueID)
		if q == nil || c.Kind != state.KindQueueUnits || c.Offset < 0 {
			return fmt.Errorf("%w commit log record: cannot add its consume queue entries (%v) to queue %d of %q",
				state.ErrMalformed, c.Kind, c.QueueID, c.Topic)
		}
		f(q, c.Offset, list)
		return nil
	})
}

// countUnits makes the next message of each queue follow the units that a record is about to put.
func (s *Store) countUnits(record []byte) error {
	return s.eachUnitList(record, s.Log.End(), func(q *queue.Queue, first int64, list []queue.Unit) {
		s.Log.SetNext(&q.Next, first+int64(len(list)))
	})
}

// putUnits makes a queue continue with a list of units at an offset. An empty list only sets its end.
func (s *Store) putUnits(q *queue.Queue, first int64, list []queue.Unit) {
	q.Cut(first) // After a crash, the files can hold any part of the later units.
	var err error
	switch empty := q.Min() == q.Max(); {
	case empty && len(list) == 0 && q.Max() < first:
		err = s.Queues.Preset(q.Topic, q.ID, first, units.Unknown)
	case !empty && first-q.Max() <= maxLostUnits:
		for q.Max() < first && err == nil {
			err = q.Put(q.Max(), queue.Gap)
		}
	}
	for i := 0; i < len(list) && err == nil; i++ {
		err = q.Put(first+int64(i), list[i])
	}
	if err != nil {
		s.log.Warn("messages of a restored topic could not be put into their consume queue; "+
			"consumers will not get them", zap.String("topic", q.Topic),
			zap.Int32("queue", q.ID), zap.Int64("queueOffset", first), zap.Error(err))
	}
}
