package store

import (
	"cmp"
	"errors"
	"math"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/copies"
	"github.com/castor-mq/castor/store/index"
	"github.com/castor-mq/castor/store/internal/units"
	"github.com/castor-mq/castor/store/keywalk"
	"github.com/castor-mq/castor/store/queue"
)

// Unread messages that were copied out of their segment are read like the survivors of a compacted
// topic. A queue begins with the row of copies that reaches its first unit, or with an earlier row that is
// still unread. The messages between those rows have expired.

// copyIndexSuffix follows a topic's name in the keys of its copies. Their times are those of the copying.
const copyIndexSuffix = "#copies"

func (s *Store) copiedSpan(q *queue.Queue, offset int64) (from, to int64) {
	if s.Copies == nil {
		return 0, 0
	}
	return s.Copies.Span(q.Topic, q.ID, offset)
}

// nextStored returns the first offset from a given one on that has a copy or is still in the log. Its error is
// that of MinOffset.
func (s *Store) nextStored(q *queue.Queue, offset int64) (int64, error) {
	low, err := s.cold.FirstStored(q)
	if s.Copies == nil || low <= offset {
		return max(low, offset), err
	}
	if from, to := s.copiedSpan(q, low-1); from < to {
		low = max(from, offset)
	}
	return min(low, s.Copies.Next(q.Topic, q.ID, offset)), err
}

func (s *Store) isCopied(q *queue.Queue, offset int64) bool {
	from, to := s.copiedSpan(q, offset)
	return from < to
}

// survives reports whether the message at an offset may be readable without its segment.
func (s *Store) survives(q *queue.Queue, offset int64) bool {
	return s.isCompacted(q) || s.isCopied(q, offset)
}

// hasOnlySurvivorsBelow reports whether the messages below an offset have left the log, and some may be
// readable without it. A search of the units passes them, also those that are deleted during that search.
func (s *Store) hasOnlySurvivorsBelow(q *queue.Queue, offset int64) bool {
	u, err := q.At(offset - 1)
	isDeleted := err == nil && !u.Filler() && s.Deleted(u.Phy)
	if offset > q.Min() && !isDeleted {
		return false
	}
	first, _ := s.nextStored(q, 0)
	return s.survives(q, min(first, offset-1)) || s.survives(q, offset-1)
}

// eachSurvivor is Compactor.Survivors for any queue. It returns the offsets of the lost copies that it has passed.
func (s *Store) eachSurvivor(q *queue.Queue, from, below int64, f func(*message.View) bool) (lost []int64, err error) {
	if s.isCompacted(q) {
		return nil, s.projections.Compactor.Survivors(q.Topic, q.ID, from, f)
	}
	var v message.View
	var buf []byte
	for offset := from; offset < below; offset++ {
		if buf, err = s.Copies.ReadCopy(q.Topic, q.ID, offset, buf[:0], &v); errors.Is(err, copies.ErrLost) {
			lost = append(lost, offset)
		} else if err != nil || !f(&v) {
			return lost, err
		}
	}
	return lost, nil
}

// offsetIn returns the offset of a record in q. That of a light message queue is among its properties.
func offsetIn(q *queue.Queue, v *message.View) int64 {
	if q.IsView() {
		return rocketmq.OffsetInLMQ(v, q.Topic)
	}
	return v.QueueOffset()
}

// putCopyKeys adds the keys of the unread or delayed message in a record of copies.Topic to the
// index.
func putCopyKeys(keys *index.Index, at int64, v *message.View) {
	var original message.View
	if !copies.Original(v.Body(), &original) {
		return
	}
	topic := string(original.Topic())
	t := topicEntry{
		hash: index.HashTopic(topic + copyIndexSuffix),
		tags: index.HashTopic(topic + rocketmq.TagIndexSuffix + copyIndexSuffix),
	}
	props := units.PropsOf(original.Properties())
	t.putKeys(keys, at, v, &props)
}

// copiesShift is taken from the log offset of a copy to give its place in a walk, after all of the log.
const copiesShift = 1 << 62

// walkKeys searches the keys of the log, and then those of the copies. Each message is one hit, with
// the log offset at which it was first stored.
func (s *Store) walkKeys(q keywalk.Query, f func(keywalk.Step) bool) error {
	seen := map[int64]bool{}
	more := true
	visit := func(step keywalk.Step) bool {
		step.Hit = step.Hit && !seen[step.Phy]
		if step.Hit {
			seen[step.Phy] = true
		}
		more = f(step)
		return more
	}
	err := s.cold.WalkKeys(q, visit)
	if !more || s.Copies == nil {
		return err
	}
	copied := keywalk.Query{Keys: q.Keys, BeginMs: q.BeginMs, EndMs: math.MaxInt64}
	copied.Before = min(q.Before, 0) + copiesShift
	hasCopies := s.Copies.CopiedTopics()
	for _, topic := range q.Topics {
		if hasCopies[topic] {
			copied.Topics = append(copied.Topics, topic+copyIndexSuffix)
		}
	}
	var v, original message.View
	failure := s.Index.Walk(copied, func(entry keywalk.Step) bool {
		if entry.At < s.Log.Min() || len(copied.Topics) == 0 {
			return false
		}
		step := keywalk.Step{At: entry.At - copiesShift}
		if !entry.Hit {
			return visit(step)
		}
		if _, failure := s.Record(entry.Phy, nil, &v); failure != nil {
			err = cmp.Or(err, failure)
		} else if string(v.Topic()) == copies.Topic && copies.Original(v.Body(), &original) {
			step.Hit = q.BeginMs <= original.StoreTimestamp() && original.StoreTimestamp() <= q.EndMs
			step.Phy = original.PhyOffset()
		}
		return visit(step)
	})
	return cmp.Or(err, failure)
}
