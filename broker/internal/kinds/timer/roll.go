package timer

import (
	"cmp"
	"context"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kinds/timer/index"
	"github.com/castor-mq/castor/internal/base/clock"
)

// diskShare is the reciprocal of the part of the log's capacity that pending timers may take.
const diskShare = 3

// Pinned implements kind.Mover.
func (s *Service) Pinned() int64 { return s.deps.State.Pinned() }

// PinnedBytes implements kind.Mover.
func (s *Service) PinnedBytes() int64 { return s.deps.State.footprint().bytes }

// Vacate implements kind.Mover. Deliveries and recalls take place between its batches.
func (s *Service) Vacate(ctx context.Context, t *journal.Term, below int64) (err error) {
	for cursor := (index.Key{}); cursor != index.End && s.Pinned() < below; {
		next, failure := s.rollBatch(t, cursor, below)
		if next == cursor && !clock.Sleep(ctx, s.deps.Clock, backlogWaitMs*time.Millisecond) {
			return ctx.Err()
		}
		cursor = next
		err = cmp.Or(err, failure)
	}
	return err
}

func (s *Service) rollBatch(t *journal.Term, from index.Key, below int64) (next index.Key, _ error) {
	defer s.deps.Journal.Flush()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.deps.Journal.Accepting() != t {
		return index.End, brokerapi.ErrNotMaster
	}
	return s.scheduler.roll(from, below)
}
