package retention

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/store/internal/checkpoint"
	"github.com/castor-mq/castor/store/internal/coldtier"
	"github.com/castor-mq/castor/store/internal/derived"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/internal/logdir"
	"github.com/castor-mq/castor/store/internal/tracked"
	"github.com/castor-mq/castor/store/projection/pins"
	"github.com/castor-mq/castor/store/removal"
)

// Policy says when old segments are deleted. Ratios are percent of the partition.
type Policy struct {
	Keep         time.Duration // fileReservedTime
	Hours        []int         // deleteWhen: hours of the day at which expired segments go
	MaxUsed      int           // diskMaxUsedSpaceRatio: above it expired segments go at any hour
	CleanForced  int           // diskSpaceCleanForciblyRatio: above it the oldest go whatever their age
	WarningLevel int           // diskSpaceWarningLevelRatio: above it sends are refused
	Force        bool          // cleanFileForciblyEnable is not false
	OnlySpare    bool          // It is not true either, so a lack of space deletes only below pins.Board.Spare.
	Batch        int           // deleteFileBatchMax
	Interval     time.Duration // cleanResourceInterval
}

// Deps is what a Cleaner works with.
type Deps struct {
	*layout.Dir
	Log     *tracked.Log
	Folders *logdir.Set // Of the log.
	Pins    *pins.Board
	Derived *derived.Files
	Cold    *coldtier.Tier
	// Fetched is sent when a run of fetches has added segments to the log.
	Fetched lifecycle.Signal
}

// Cleaner runs the retention of one log. It is safe for concurrent use after Open.
type Cleaner struct {
	Deps
	// Policy must be set before Open, and may be replaced at any time.
	Policy atomic.Pointer[Policy]
	// Held returns the offset from which the log is being copied to a backup or a new replica.
	// Those segments are deleted only for lack of space. Held may be nil, and does not change
	// during Run.
	Held func() int64
	// Milder returns the policy that applies to unread messages until a deadline, which is 0 if no change
	// waits. It may be nil, and does not change during Run.
	Milder func() (_ Policy, untilMs int64)
	// FullSince is the time in ms at which the disk passed Policy.WarningLevel, or 0 if it has
	// room.
	FullSince atomic.Int64

	requests chan request
	fetchNow lifecycle.Signal
	// lackingTimes holds the store times at the ends of the oldest lacking segments, by log offset.
	// Invariant: a stored map is not changed.
	lackingTimes atomic.Pointer[map[int64]int64]
	// freedNothing is set if the last pass was forced, deleted nothing and waited for no pin.
	freedNothing atomic.Bool
	// grantAwaited is when a forced pass first found the oldest segment without a grant, or nil.
	grantAwaited atomic.Pointer[time.Time]
}

// Open fills the reserve, measures the disks and posts their room. It deletes nothing.
func (c *Cleaner) Open(deps Deps) {
	c.Deps = deps
	c.requests = make(chan request, 4)
	c.fetchNow = lifecycle.NewSignal()
	c.RestoreReserve(c.Folders)
	c.decideNow(c.Policy.Load(), 0)
	c.Pins.Incomplete.Store(c.HasFile(incompleteFile))
	c.postRoom(Decision{}, c.Policy.Load(), false)
	c.postExpiry(Decision{}, c.Policy.Load())
}

// Decision is what one pass of retention does.
type Decision struct {
	Remove  bool // Segments that are old enough are deleted now.
	Force   bool // The oldest segment is deleted whatever its age.
	full    bool // Sends are refused from now on.
	notFull bool // Sends are accepted again.
	// lowOnSpace lets a replica of a group delete by its own age policy, because with a full disk
	// it may never receive the record in which the master logs the expiry.
	lowOnSpace bool
	// requested is the offset up to which expired segments go without Remove, or 0.
	requested int64
}

// decide applies the ratios. used is the fuller of the two partitions, in percent, rounded up.
func (r *Policy) decide(used int, hour int, anyHour bool) Decision {
	return Decision{
		Remove:  anyHour || slices.Contains(r.Hours, hour) || used > r.MaxUsed,
		Force:   r.Force && used > r.CleanForced,
		full:    used > r.WarningLevel,
		notFull: used <= limits.DiskResume(r.WarningLevel, r.CleanForced),
	}
}

// Run makes a pass at every interval, and whenever one is asked for, until ctx ends.
func (c *Cleaner) Run(ctx context.Context, interval time.Duration) error {
	tick := c.Clock.NewTicker(max(interval, 10*time.Millisecond))
	defer tick.Stop()
	var requested int64
	for {
		var err error
		before := c.Log.Min()
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
			err = c.pass(requested)
			c.RestoreReserve(c.Folders)
			c.checkFiles()
		case <-c.Pins.Retention:
			err = c.pass(requested)
		case q := <-c.requests:
			if q.what == Units {
				err = c.Cold.DropExpired()
			} else {
				requested = q.bound
			}
			err = errors.Join(err, c.pass(requested))
		}
		// A request outlasts the waits for pins, for checks and for the group.
		if c.Log.Min() <= before && c.Pins.Local().Below == 0 && !c.Cold.AwaitsCheck() && !c.awaitsExpiry() {
			requested = 0
		}
		if err != nil {
			c.Logger.Error("old commit log segments could not be deleted; the next pass of retention tries again",
				zap.Error(err))
		}
	}
}

// checkFiles distrusts a store while an open file of its log, its state or a projection is not at
// its path. The open file is still served, and may be the last copy, so the broker does not stop.
// Moving the same file back ends the fault. A copy does not, because the broker goes on writing to
// the open file.
func (c *Cleaner) checkFiles() { c.NoteRemoved(cmp.Or(c.Folders.Missing(), c.Derived.Missing())) }

// Request is something that Run can be asked to do at once.
type Request int

// The values are those of store.Cleaning.
const (
	Expired Request = iota // Delete the expired segments regardless of the hour.
	Units                  // Delete the queue units whose messages are gone.
)

// request is a Request with the offset up to which it may delete. That is fixed when it is made:
// pinned records are copied to the end of the log, where the request would find them again.
type request struct {
	what  Request
	bound int64
}

// Ask passes a request to Run without waiting. If many are pending, it is left to the next pass.
func (c *Cleaner) Ask(what Request) {
	select {
	case c.requests <- request{what, c.batchesEnd(c.Policy.Load(), requestBatches)}:
	default:
	}
}

const requestBatches = 20 // CleanCommitLogService.MAX_MANUAL_DELETE_FILE_TIMES

// Clean makes one pass: it deletes what may go (with manual regardless of the hour) and sets or
// clears the state of a full disk.
func (c *Cleaner) Clean(manual bool) error {
	c.checkFiles()
	if !manual {
		return c.pass(0)
	}
	_, grouped := c.groupExpired()
	if grouped { // The deletion follows when the expiry is confirmed.
		c.Ask(Expired)
	}
	return c.pass(c.batchesEnd(c.Policy.Load(), 1))
}

// pass is Clean with the bound of a request, or 0.
func (c *Cleaner) pass(requested int64) error {
	err := errors.Join(c.refreshPins(), c.Cold.FollowExpiry())
	expired, _ := c.groupExpired()
	wanted := max(requested, expired)
	r := c.inForceFor(wanted)
	before := c.Log.Min()
	d := c.decideNow(r, requested)
	for range max(1, c.Policy.Load().Batch) {
		if !d.Remove && !d.Force && wanted <= before {
			break
		}
		deleted, failure := c.DeleteOld(d, r)
		again := deleted && d.Force && failure == nil
		err = errors.Join(err, failure)
		if deleted {
			r = c.inForceFor(wanted)
		}
		d = c.decideNow(r, requested)
		if !again {
			break
		}
	}
	start := c.Log.Min()
	c.postRoom(d, r, start > before)
	c.postExpiry(d, r)
	if before < start && start < wanted {
		c.Pins.Retention.Send()
	}
	return err
}

// decideNow measures the disks, and sets or clears the state of a full disk.
func (c *Cleaner) decideNow(r *Policy, requested int64) Decision {
	used := max(c.DiskUsed())
	folders, _ := c.DiskUsage()
	anyAbove := slices.ContainsFunc(folders, func(u logdir.Usage) bool { return u.Percent() > r.MaxUsed })
	d := r.decide(used, c.hour(), anyAbove)
	if r.Force && !d.Force {
		d.Force = c.cramped(r)
	}
	switch {
	case d.full && c.FullSince.CompareAndSwap(0, c.Clock.NowMs()):
		c.Logger.Error("disk almost full: sends are refused, unless a replica takes over; "+
			"free space, or lower fileReservedTime",
			zap.Int("usedPercent", used), zap.Int("limit", r.WarningLevel))
	case d.notFull && c.FullSince.Swap(0) != 0:
		c.Logger.Info("disk has room again: sends are accepted", zap.Int("usedPercent", used))
	}
	d.lowOnSpace = d.Force || used > r.CleanForced || c.FullSince.Load() != 0 || c.Log.Full()
	d.requested = requested
	return d
}

// DeleteOld deletes the oldest segments as far as they are due and the three steps of the package
// comment allow it. It reports whether it has deleted any.
//
// If the floor cannot be raised or no checkpoint be made, the earlier one still holds. Such an
// error is returned only if it leaves nothing to delete, so that a full disk can free itself.
func (c *Cleaner) DeleteOld(d Decision, r *Policy) (deleted bool, err error) {
	before := c.Log.Min()
	// expired only decides whether the deletion is recorded as one by age or for lack of space.
	expired, _ := c.groupExpired()
	expired = max(expired, c.agedBelow(d, r))
	due := c.dueBelow(d, r)
	to, err := c.limitByPins(due, d.Force) // S6
	if to <= before {
		return false, err
	}
	to, err = c.Cold.Release(to, d.Force) // S5
	if err != nil || to <= before {
		return false, err
	}
	saved := c.Derived.Saved().Hard
	if saved < to { // S4
		// On a full disk, the segments that an earlier checkpoint covers make room for the next
		// one.
		err := c.Derived.SaveForDeletion()
		saved = c.Derived.Saved().Hard
		to = min(to, c.Log.SegmentBase(saved))
		if to <= before {
			return false, err
		}
	}
	if !c.Replicated && c.Derived.Saved().Start < to { // The next start must not take the segments for lost.
		if err := c.Derived.Amend(func(r *checkpoint.Record) { r.Start = to }); layout.IgnoreNoSpace(err) != nil {
			return false, err
		}
	}
	if invariant.Enabled {
		invariant.Check(to <= due, "deleting below %d, but the log is due below %d", to, due)
		invariant.Check(to <= saved, "S4: deleting below %d, but the checkpoint is at %d", to, saved)
	}
	low, err := c.Log.RemoveBefore(to, r.Batch)
	err = errors.Join(err, c.Cold.DropExpired())
	lacking := c.postLacking()
	switch {
	case low <= before:
	case lacking:
		c.Removals.Record("segments", removal.Space, "segments that have not expired were deleted for lack of space; "+
			"this replica fetches them again when it has room, if another one still has them",
			zap.Int64("logMin", low), zap.Int64("lackingBytes", c.Pins.Lacking.Load()))
	case c.Cold.MinPhyOffset() <= before:
		c.Logger.Info("local copies of segments in cold storage deleted", zap.Int64("logMin", low))
	case low > expired:
		c.Removals.Record("segments", removal.Space, "messages that have not expired were deleted for lack of space",
			zap.Int64("logMin", low))
	default:
		c.Removals.Record("segments", removal.Expiry, "old messages deleted", zap.Int64("logMin", low))
	}
	return low > before, err
}
