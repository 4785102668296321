// Package relocate frees the segments that a replica wants to delete, but that hold messages which
// are not due yet. Such messages pin their segment. The master has their services copy them to the
// end of the log, and only the confirmed copies lift the pin, so a failover in between loses
// nothing.
//
// Package pins describes how the replicas ask for that. Package expiry has the overview of when a
// message may be deleted.
package relocate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kinds/kind"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/storage/projection/pins"
)

// retryInterval is the pause after a failure.
const retryInterval = 500 * time.Millisecond

// Service implements journal.MasterService.
type Service struct {
	Board   *pins.Board
	Journal *journal.Journal
	Log     *zap.Logger
	Movers  []kind.Mover
	// LogEnd returns the offset after the last appended record.
	LogEnd func() int64
}

// RunMaster implements journal.MasterService.
func (s *Service) RunMaster(ctx context.Context, t *journal.Term) error {
	step := func(ctx context.Context) (time.Duration, error) {
		end := s.LogEnd()
		if err := s.Step(ctx, t); err != nil {
			return retryInterval, err
		}
		// A follower's report allows sends up to a fixed offset, a few segments ahead. If the copies
		// passed that offset before the next report, sends would be refused although the follower has
		// freed as many segments meanwhile. So at most one segment is copied for each report.
		if s.LogEnd() > end {
			clock.Pause(ctx, pins.ReportPause)
		}
		return journal.Idle, nil
	}
	return t.Run(ctx, journal.Job{
		Step: step, Wake: s.Board.Relocation,
		Log: s.Log.Warn,
		Failure: "pending timer, delayed, transactional or popped messages cannot be copied out of the oldest " +
			"CommitLog segment, so that segment cannot be deleted; retrying",
	})
}

// Step lifts the pins that are waited for, and wakes retention.
func (s *Service) Step(ctx context.Context, t *journal.Term) (err error) {
	var pinnedBytes int64
	for _, m := range s.Movers {
		pinnedBytes += m.PinnedBytes()
	}
	below := s.Board.Wanted(s.LogEnd(), pinnedBytes)
	if below <= s.Board.Floor.Load() {
		return nil
	}
	for _, m := range s.Movers {
		err = errors.Join(err, m.Vacate(ctx, t, below))
	}
	s.Journal.AwaitApplied(ctx, s.LogEnd())
	if err == nil && slices.ContainsFunc(s.Movers, func(m kind.Mover) bool { return m.Pinned() < below }) {
		err = errors.New("the segment is still pinned by pending messages, such as timer or half messages")
	}
	if err != nil {
		return fmt.Errorf("free the CommitLog below offset %d: %w", below, err)
	}
	s.Board.Retention.Send()
	return nil
}
