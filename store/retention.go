package store

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"go.uber.org/zap"
)

// Retention says when old segments are deleted. Ratios are percent of the partition.
type Retention struct {
	Keep         time.Duration // fileReservedTime
	Hours        []int         // deleteWhen: hours of the day at which expired segments go
	MaxUsed      int           // diskMaxUsedSpaceRatio: above it expired segments go at any hour
	CleanForced  int           // diskSpaceCleanForciblyRatio: above it the oldest go whatever their age
	WarningLevel int           // diskSpaceWarningLevelRatio: above it sends are refused
	Force        bool          // cleanFileForciblyEnable
	Batch        int           // deleteFileBatchMax
	Interval     time.Duration // cleanResourceInterval
}

// decision is what one pass of retention does.
type decision struct {
	remove  bool // delete expired segments
	force   bool // delete the oldest whatever their age
	full    bool // refuse sends
	notFull bool // take sends again
}

// decide applies the ratios. used is the fuller of the two partitions, in percent, rounded up.
func (r *Retention) decide(used int, hour int, manual bool) decision {
	return decision{
		remove:  manual || slices.Contains(r.Hours, hour) || used > r.MaxUsed,
		force:   r.Force && used > r.CleanForced,
		full:    used > r.WarningLevel,
		notFull: used <= min(r.WarningLevel, max(r.CleanForced, r.WarningLevel-5)),
	}
}

// retention deletes old segments and watches the disk.
func (s *Store) retention(ctx context.Context) error {
	tick := s.clk.NewTicker(max(s.cfg.Retention.Interval, 10*time.Millisecond))
	defer tick.Stop()
	manual := false // A request to delete expired segments outlasts the wait for pins and checks.
	for {
		var err error
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
			err = s.Clean(manual)
			s.restoreReserve()
		case <-s.Pins.Retention:
			err = s.Clean(manual)
		case what := <-s.cleaning:
			manual = manual || what == CleanExpired
			err = s.cleanNow(what)
		}
		manual = manual && (s.Pins.Local().Below > 0 || s.awaitsCheck())
		if err != nil {
			s.log.Error("old messages could not be deleted", zap.Error(err))
		}
	}
}

// Cleaning is something that retention can be asked to do at once.
type Cleaning int

// What can be asked for.
const (
	CleanExpired Cleaning = iota // delete expired segments regardless of the hour
	CleanQueues                  // delete units of consume queues whose messages are gone
)

// WantClean asks retention to do something now, and does not wait for it. What is asked for while much else is, is left to the
// next pass.
func (s *Store) WantClean(c Cleaning) {
	select {
	case s.cleaning <- c:
	default:
	}
}

// cleanNow does what was asked for. As in Java, many batches of segments may go by one request, not only one.
func (s *Store) cleanNow(c Cleaning) error {
	if c == CleanQueues {
		return s.dropExpired()
	}
	for range manualPasses {
		before := s.Log.Min()
		if err := s.Clean(true); err != nil || s.Log.Min() == before {
			return err
		}
	}
	return nil
}

const manualPasses = 20 // CleanCommitLogService.MAX_MANUAL_DELETE_FILE_TIMES

// Clean makes one pass: it deletes what may go (with manual regardless of the hour) and sets or clears the state of a full disk.
// While the disk is too full the oldest segments go one by one, as many as a batch may have.
func (s *Store) Clean(manual bool) error {
	err := s.refreshPins()
	r, before := &s.live.Load().retention, s.Log.Min()
	d := s.decideNow(r, manual)
	for i := 0; i < max(1, r.Batch) && (d.remove || d.force); i++ {
		deleted, failure := s.deleteOld(d, r)
		again := deleted && d.force && failure == nil
		if err, d = errors.Join(err, failure), s.decideNow(r, manual); !again {
			break
		}
	}
	s.postRoom(d, s.Log.Min() > before)
	return err
}

// decideNow measures the disks, and sets or clears the state of a full disk.
func (s *Store) decideNow(r *Retention, manual bool) decision {
	log, rest := s.DiskUsed()
	used := max(log, rest)
	d := r.decide(used, s.clk.Now().Hour(), manual || s.anyLogDiskAbove(r.MaxUsed))
	d.force = d.force || r.Force && s.cramped(r)
	s.noteDisk(d, used, r.WarningLevel)
	return d
}

// noteDisk refuses sends, or takes them again.
func (s *Store) noteDisk(d decision, used, limit int) {
	switch {
	case d.full && s.fullSince.CompareAndSwap(0, s.clk.NowMs()):
		s.log.Error("disk almost full: sends are refused, unless a replica takes over; free space, or lower fileReservedTime or diskSpaceCleanForciblyRatio", zap.Int("usedPercent", used), zap.Int("limit", limit))
	case d.notFull && s.fullSince.Swap(0) != 0:
		s.log.Info("disk has room again: sends are taken", zap.Int("usedPercent", used))
	}
}

// SetHeld says who knows from which log offset on segments are still being sent, MaxInt64 if none are. They do not expire meanwhile; what
// has to go for lack of space goes all the same. f must not call the store. Call SetHeld before Run.
func (s *Store) SetHeld(f func() int64) { s.held = f }

func (s *Store) heldFrom() int64 {
	if s.held == nil {
		return math.MaxInt64
	}
	return s.held()
}

// deleteOld deletes the oldest segments: those whose messages are older than Keep, or by force one of any age. What goes has been
// saved (S4). It tells whether anything went.
func (s *Store) deleteOld(d decision, r *Retention) (deleted bool, err error) {
	before := s.Log.Min()
	to, err := s.releasePinned(s.due(d, r), d.force)
	if to <= before {
		return false, err
	}
	if to, err = s.releaseLocal(to, d.force); err != nil || to <= before {
		return false, err
	}
	if s.kept().hard < to {
		// On a full disk, the segments that an earlier checkpoint covers make room for the next one.
		err := s.saveForDeletion()
		if to = min(to, s.segmentBase(s.kept().hard)); to <= before {
			return false, err
		}
	}
	low, err := s.Log.RemoveBefore(to, r.Batch)
	err = errors.Join(err, s.dropExpired())
	if low > before && s.MinPhyOffset() <= before {
		s.log.Info("local copies of cold segments deleted", zap.Int64("logMin", low))
	} else if low > before {
		s.log.Info("old messages deleted", zap.Int64("logMin", low), zap.Bool("forced", d.force))
	}
	return low > before, err
}

// due returns the offset below which a decision deletes the log, unless it is pinned.
func (s *Store) due(d decision, r *Retention) int64 {
	segs := s.Log.Segments()
	if !d.remove && !d.force {
		return segs[0].Base
	}
	to := min(s.expired(r), s.heldFrom())
	if to <= segs[0].Base && d.force && len(segs) > 1 {
		return segs[1].Base
	}
	return to
}

// expired returns the start of the first segment that is not old enough to go, or a batch behind the start. A segment's age is
// that of the next segment's first message, which is no older than its own last.
func (s *Store) expired(r *Retention) int64 {
	segs := s.Log.Segments()
	limit := s.clk.NowMs() - r.Keep.Milliseconds()
	to := segs[0].Base
	for i := 1; i < len(segs) && i <= r.Batch; i++ {
		t := s.Log.FirstStoreTime(segs[i].Base)
		if t == 0 || t > limit || segs[i].Base > s.Dispatched() {
			break
		}
		to = segs[i].Base
	}
	return to
}
