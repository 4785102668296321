package store

import (
	"context"
	"time"

	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/store/queue"
)

// This file gives reports the figures of queues. Package lookup says why they do not wait for the disk.

// recentMs is the age up to which the time of a message is not worth remembering, because its readers move on.
const recentMs = 60_000

type figureKind uint8

const (
	timeAtOffset figureKind = iota
	offsetAtTime
	offsetAtPhy
)

// figure names a result that stays true for one life of a queue.
type figure struct {
	queue    *queue.Queue
	life     int
	kind     figureKind
	argument int64
}

func (s *Store) readFigure(f figure) (value int64) {
	var err error
	switch f.kind {
	case timeAtOffset:
		value = s.EstimateTimeAt(f.queue, f.argument)
	case offsetAtTime:
		value, err = s.OffsetByTime(f.queue, f.argument, Lower)
	case offsetAtPhy:
		value, err = f.queue.Search(func(u queue.Unit) (bool, error) { return u.Phy >= f.argument, nil })
	}
	if err != nil {
		return -1
	}
	return value
}

// KnownTimeAt is EstimateTimeAt for a report on many queues. It returns 0 while the time has yet to be read.
// It waits for the disk only for the first few messages, and for those of a view.
func (s *Store) KnownTimeAt(q *queue.Queue, offset int64) int64 {
	if q == nil || q.IsView() {
		return s.EstimateTimeAt(q, offset)
	}
	if ms := q.LastTime(offset); ms > 0 && offset >= q.Min() {
		return ms
	}
	f := figure{q, q.Life(), timeAtOffset, offset}
	ms, _, isListed := s.figures.Recall(f)
	if !isListed {
		var estimate int64
		if ms, estimate = s.cachedTime(f); ms == 0 {
			ms, _ = s.figures.Get(f)
		}
		if ms == 0 {
			return estimate
		}
	}
	// The caller or the queue may have yet to learn of a deletion. Such a message is older than all others.
	first, _ := q.LogBounds()
	mayBeDeleted := ms < 0 && first < s.Log.Min()
	if isGone := offset < q.Min() || mayBeDeleted; ms <= 0 && isGone && !s.survives(q, offset) {
		return s.OldestTime()
	}
	return ms
}

// cachedTime returns the time of a message if it is in memory, and otherwise 0. A consumer that replays old
// messages has moved on before Run reads the time, so it gets an estimate from its segment or its last message.
func (s *Store) cachedTime(f figure) (ms, estimate int64) {
	u, ok := f.queue.CachedAt(f.argument)
	if !ok {
		return 0, 0
	}
	nowMs := s.clk.NowMs()
	from, to := s.Log.CachedTimes(u.Phy)
	if from == to && from > 0 {
		if nowMs-from > recentMs {
			s.figures.Put(f, from)
		}
		return from, 0
	}
	if from > 0 && from < to && to-from < (nowMs-to)/10 {
		return 0, to
	}
	if before, ok := f.queue.CachedAt(f.argument - 1); ok {
		if from, to = s.Log.CachedTimes(before.Phy); from == to {
			return 0, to
		}
	}
	return 0, 0
}

// PacedTimeAt is TimeAt for a tool that may ask for every queue in turn. It leaves room at the disk for the log.
func (s *Store) PacedTimeAt(q *queue.Queue, offset int64) (ms int64) {
	if !s.isInLog(q, offset) {
		s.tierPacer.DoAwaited(func() { ms = s.TimeAt(q, offset) })
		return ms
	}
	if ms = q.LastTime(offset); ms > 0 {
		return ms
	}
	return s.figures.Await(figure{q, q.Life(), timeAtOffset, offset})
}

// isInLog reports whether a message is known to be in the local log. It may read its unit from the disk.
func (s *Store) isInLog(q *queue.Queue, offset int64) bool {
	if q.IsView() {
		return false
	}
	if first, _ := q.LogBounds(); first >= s.Log.Min() {
		return true
	}
	var u queue.Unit
	var err error
	s.pacer.DoAwaited(func() { u, err = q.At(offset) })
	return err == nil && !u.Filler() && u.Phy >= s.Log.Min()
}

// KnownOffsetByPhy returns the first offset, from a given one on, whose message is not below a log offset.
// Until the disk has been searched, it returns Max and false.
func (s *Store) KnownOffsetByPhy(q *queue.Queue, from, phy int64) (offset int64, isKnown bool) {
	end := q.Max()
	switch first, last := q.LogBounds(); {
	case first >= phy:
		return max(from, q.Min()), true
	case last < phy:
		return end, true
	}
	return s.knownOffset(figure{q, q.Life(), offsetAtPhy, phy}, from, func() bool {
		u, ok := q.CachedAt(from)
		return ok && u.Phy >= phy
	})
}

// KnownOffsetByTime is like KnownOffsetByPhy for a store time.
func (s *Store) KnownOffsetByTime(q *queue.Queue, from, ms int64) (offset int64, isKnown bool) {
	if ms > s.clk.NowMs() {
		return q.Max(), true
	}
	return s.knownOffset(figure{q, q.Life(), offsetAtTime, ms}, from, func() bool {
		return s.KnownTimeAt(q, from) >= max(ms, 1)
	})
}

// knownOffset needs no search if the message at from has reached the argument, as with a reader that keeps up.
func (s *Store) knownOffset(f figure, from int64, hasReached func() bool) (offset int64, isKnown bool) {
	if _, _, isListed := s.figures.Recall(f); !isListed && hasReached() {
		return from, true
	}
	if offset, isKnown = s.figures.Get(f); !isKnown || offset < 0 {
		return f.queue.Max(), false
	}
	return max(from, offset), true
}

// readSegmentTimes keeps the first time of each segment in memory, until ctx ends.
func (s *Store) readSegmentTimes(ctx context.Context) error {
	for range lifecycle.Ticks(ctx, s.clk, time.Minute, nil) {
		for _, segment := range s.Log.Segments() {
			if !s.pacer.Do(ctx, func() { s.Log.FirstStoreTime(segment.Base) }) {
				break
			}
		}
	}
	return nil
}
