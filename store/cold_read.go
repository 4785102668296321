package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/castor-mq/castor/store/cold"
	"github.com/castor-mq/castor/store/internal/coldtier"
	"github.com/castor-mq/castor/store/internal/units"
	"github.com/castor-mq/castor/store/queue"
)

var (
	// ErrArchived is the ErrCold of a read that needs cold storage.
	ErrArchived = fmt.Errorf("%w, but in cold storage", ErrCold)
	// ErrColdUnavailable means that a message may be in cold storage or on other replicas, and cannot be read now.
	ErrColdUnavailable error = cold.ErrUnavailable
)

// archivedReadBudget is the time after which a read of cold storage returns its progress so far.
const archivedReadBudget = 500 * time.Millisecond

// MinOffset returns the offset of the first message of q, which may be nil, that is stored and not
// hidden. It also returns ErrColdUnavailable if earlier messages may still be restored from cold
// storage, so lower offsets must not count as expired.
func (s *Store) MinOffset(q *queue.Queue) (int64, error) {
	if q == nil {
		return 0, nil
	}
	low, err := s.nextStored(q, 0)
	expired, emptied := s.State.Hidden(q.Topic, q.ID)
	hasLostOldest := low > 0 || expired > 0
	if hasLostOldest && s.isCompacted(q) { // Survivors can lie at any offset.
		return min(emptied, q.Max()), nil
	}
	if hidden := min(max(expired, emptied), q.Max()); hidden >= low {
		return hidden, nil
	}
	return low, err
}

// SettleMin makes MinOffset exact for q, which may be nil. After a deletion of segments that concerns many queues,
// that offset is too low until the queue has been searched. SettleMin may block.
func (s *Store) SettleMin(q *queue.Queue) {
	if s.cold.IsUnsettled(q) {
		s.pacer.Do(context.Background(), func() { _ = s.cold.Settle(q) }) // The background search reports a failure.
	}
}

// Unit is like q.At, but leaves out hidden messages, and returns ErrColdUnavailable for a unit that
// may not be restored yet.
func (s *Store) Unit(q *queue.Queue, offset int64) (queue.Unit, error) {
	if low, err := s.MinOffset(q); offset < low {
		return queue.Unit{}, cmp.Or(err, queue.ErrRange)
	}
	u, err := q.At(offset)
	leftLog := errors.Is(err, queue.ErrRange)
	if err == nil {
		leftLog = u.Phy < s.Log.Min()
	}
	if leftLog && s.survives(q, offset) {
		if kept, failure := s.survivorUnit(q, offset); err != nil || failure == nil {
			return kept, failure
		}
	}
	if err == nil && u.Size == units.ForgottenSize && !s.Deleted(u.Phy) {
		return queue.Unit{}, s.cold.RestoreAgain()
	}
	if err == nil && u.Size == coldtier.UnrestoredSize {
		return queue.Unit{}, cold.ErrBadObject
	}
	return u, err
}

// takeArchived is take for a message in cold storage or on other replicas. It reads the message
// into the plan at once.
func (s *Store) takeArchived(p *Plan, q *queue.Queue, k pick, f Filter) (full bool, err error) {
	now := s.clk.Now()
	isGone := s.cold.Archived(k.Phy) == nil && !s.cold.Lacks(k.Phy)
	switch {
	case isGone || len(p.picks) > 0:
		return true, nil // A segment was deleted during the read.
	case p.archiveDeadline.IsZero():
		p.archiveDeadline = now.Add(archivedReadBudget)
		p.firstArchived = k.Phy
	case now.After(p.archiveDeadline):
		return true, nil
	}
	return p.takeLoaded(s, q, k, f, false)
}

// readAhead prepares the read that follows a plan of cold messages.
func (s *Store) readAhead(p *Plan) {
	if segment := s.cold.Archived(p.LastPhy); segment != nil && p.Next < p.Max {
		s.cold.Reader.ReadAhead(segment, p.firstArchived, p.LastPhy, p.Count)
	}
}

// EstimateTimeAt is like TimeAt, but estimates the time of a cold message instead of reading it.
func (s *Store) EstimateTimeAt(q *queue.Queue, offset int64) int64 { return s.timeAt(q, offset, true) }

// OldestTime returns the store time in ms of the first record in either tier, or 0.
func (s *Store) OldestTime() int64 {
	if segment := s.cold.Archived(s.MinPhyOffset()); segment != nil {
		return segment.MinTimeMs
	}
	return s.Log.FirstStoreTime(s.Log.Min())
}
