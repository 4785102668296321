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
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/store/projection/pins"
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
	// Unread is the one of Movers that copies unread messages.
	Unread kind.Mover
	// DeletesForSpace returns cleanFileForciblyEnable.
	DeletesForSpace func() bool
}

// RunMaster implements journal.MasterService.
func (s *Service) RunMaster(ctx context.Context, t *journal.Term) error {
	step := func(ctx context.Context) (time.Duration, error) {
		if err := s.Step(ctx, t); err != nil {
			return retryInterval, err
		}
		// A follower's report allows sends up to a fixed offset, a few segments ahead. If the copies
		// passed that offset before the next report, sends would be refused although the follower has
		// freed as many segments meanwhile. So at most one segment is copied for each report. A step that
		// finds no room pauses too, because it asks for a pass of retention, which wakes it again.
		clock.Pause(ctx, pins.ReportPause)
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
	below := s.Board.Wanted(s.LogEnd(), s.PinnedBytes()+s.Board.Kept())
	if below <= s.Board.Floor.Load() {
		return s.copyAhead(ctx, t)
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

// PinnedBytes returns the size of the pinned messages, apart from unread ones.
func (s *Service) PinnedBytes() (bytes int64) {
	for _, m := range s.Movers {
		bytes += m.PinnedBytes()
	}
	return bytes
}

// copyAhead copies the unread messages of one segment before a disk needs it. Segments that are full of
// them free no space, so others must be ready for deletion meanwhile, or sends would fill the disk.
func (s *Service) copyAhead(ctx context.Context, t *journal.Term) error {
	unread := s.Board.Kept()
	capacity := s.Board.Capacity()
	end := s.LogEnd()
	size := s.Journal.SegmentSize()
	// Deletion for space begins at about 15/16 of the capacity. The lead lets sends be twice as fast as copies.
	due := end - capacity + capacity/16 + min(2*unread, capacity/3)
	// Copies would soon be due again. Those of owed messages count, because Vacate copies them too.
	isTooMuch := s.Board.Unread.Load() > capacity/4 || s.Board.KeptOrOwed() > capacity/2
	if unread < size || isTooMuch || due <= s.Board.Floor.Load() || !s.DeletesForSpace() {
		return nil
	}
	pinned := s.Unread.Pinned()
	if pinned >= due-due%size || !s.Board.MayDeliver(end) {
		return nil
	}
	if err := s.Unread.Vacate(ctx, t, pinned-pinned%size+size); err != nil {
		return fmt.Errorf("copy the unread messages at offset %d: %w", pinned, err)
	}
	s.Journal.AwaitApplied(ctx, s.LogEnd())
	s.Board.Retention.Send()
	return nil
}
