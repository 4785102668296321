package retention

import (
	"errors"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/projection/pins"
)

// incompleteFile is an empty file that exists while Pins.Incomplete is set.
const incompleteFile = "castor.incomplete"

// limitByPins returns the offset, at most to, below which the pins allow segments to be deleted.
//
// A follower that must make room may be unable to receive the copies that lift its pins. It
// therefore also deletes below MasterFloor, where the master has synced those copies. If the master
// cannot confirm the copies without this follower (Waiver), it deletes one segment that is still
// pinned, after it has marked itself as incomplete. That bars it from elections, so it does so only
// while its log ends before Waiver, the master's confirm offset. It then lacks confirmed records
// anyway. A follower that has them all may be needed as master.
//
// The offset is safe to use even with an error, which only means that it could not be raised.
func (c *Cleaner) limitByPins(to int64, force bool) (_ int64, err error) {
	unpinned := min(to, c.Derived.Projections.PinnedSegment())
	if unpinned > max(c.Pins.Floor.Load(), c.Log.Min()) { // A higher floor would free a segment.
		err = c.Derived.RaiseFloor()
	}
	floor := c.Pins.Floor.Load()
	if !force || c.Log.IsMaster() || c.Log.Forked() {
		return min(to, c.Log.SegmentBase(floor)), err
	}
	floor = c.Log.SegmentBase(max(floor, c.Pins.MasterFloor.Load()))
	start := c.Log.Min()
	oldestIsDueButPinned := floor <= start && start < to
	if oldestIsDueButPinned && c.isWaived() {
		err = c.setIncomplete(true)
		if err == nil {
			floor = start + c.Log.SegmentSize()
		}
	}
	return min(to, floor), err
}

// setIncomplete changes Pins.Incomplete, and the file that keeps it over a restart.
func (c *Cleaner) setIncomplete(on bool) (err error) {
	switch path := c.Path(incompleteFile); {
	case on == c.Pins.Incomplete.Load():
	case on:
		c.Logger.Warn("to make room, this replica deletes a segment with messages that are not due yet; " +
			"it cannot be elected until it has received the master's copies of them")
		err = c.ReserveFS().WriteFileAtomic(path, nil)
	default:
		err = c.FS.RemoveAll(path)
	}
	if err == nil {
		c.Pins.Incomplete.Store(on)
	}
	return err
}

// refreshPins saves a new floor if something needs one, and ends Pins.Incomplete if it can.
func (c *Cleaner) refreshPins() error {
	pinned := c.Derived.Projections.PinnedSegment()
	// No pin is left in the deleted part of the log, so the copies of its messages have arrived.
	hasReceivedCopies := c.Pins.Incomplete.Load() && pinned >= c.Log.Min()
	// A consumer that pops an old message adds a pin below the floor, which must then go down.
	hasPinBelowFloor := pinned < c.Log.SegmentBase(c.Pins.Floor.Load())
	if !hasReceivedCopies && !hasPinBelowFloor && !c.Pins.Awaited() {
		return nil
	}
	err := c.Derived.RaiseFloor()
	if hasReceivedCopies && c.Pins.Floor.Load() >= c.Log.Min() {
		err = errors.Join(err, c.setIncomplete(false))
	}
	return layout.IgnoreNoSpace(err)
}

// postRoom reports the outcome of a pass of retention. d is the decision for the disk as it is now.
func (c *Cleaner) postRoom(d Decision, r *Policy, deleted bool) {
	list := c.Derived.Projections.Pins()
	start := c.Log.Min()
	room := pins.Room{Start: start, Capacity: pins.Unlimited, Limit: pins.Unlimited, Stop: pins.Unlimited}
	next := start + c.Log.SegmentSize()
	oldestIsPinned := len(list) > 0 && list[0].Offset < next
	wantsCopies := func() bool { return c.dueBelow(d, r) > start || c.Pins.Incomplete.Load() }
	if oldestIsPinned && wantsCopies() {
		room.Below = next // This asks the master to copy the pinned messages to the end of the log.
		// The copies need the space of the deleted segments now.
		c.Log.CloseDeleted()
		// The segment can go only after a synced checkpoint has passed it. That is written now,
		// because the copies may leave no space for it.
		if c.Derived.Saved().Hard < min(next, c.Log.Dispatched.Load()) {
			_ = c.Derived.Save(true) // The deletion tries again, and reports a failure.
		}
	}
	// One forced pass can free nothing because the disk has only just filled, or a pin has only
	// just been lifted. Retention counts as unable to make room when the next pass frees nothing
	// either.
	freedNothing := !c.awaitsGrant(d, r, deleted) && d.Force && !deleted && room.Below == 0
	stuck := c.freedNothing.Swap(freedNothing) && freedNothing
	// The end is read before the disk is measured, so that records which arrive in between count
	// against the room.
	end := c.Log.End()
	if disk, err := c.measureRoom(r, len(list) > 0); err == nil {
		room.Capacity = disk.Capacity()
		isFreeing := d.Force && !stuck
		willFreeWhenFuller := r.Force && !d.Force
		room.Limit, room.Stop = disk.Limits(end, isFreeing, willFreeWhenFuller)
		room.Short = c.short(d, r, disk)
	}
	if c.Pins.Post(room, list) {
		c.Logger.Info("the oldest segment has messages that are not due yet, "+
			"and is kept until the master has copied them to the end of the commit log",
			zap.String("service", list[0].Service), zap.Int64("offset", list[0].Offset))
	}
	stillFreeing := deleted && d.Force
	retries := freedNothing && !stuck
	if stillFreeing || retries {
		c.Pins.Retention.Send()
	}
}

// short returns the value of Room.Short.
func (c *Cleaner) short(d Decision, r *Policy, disk pins.Disk) int64 {
	excess := disk.Excess()
	if d.Force { // The disk of the queues may be the full one.
		excess = max(excess, 1)
	}
	if excess == 0 || !c.SparesOwed(r) {
		return 0
	}
	return c.Log.Min() + min(excess, max(disk.Segments-1, 1))*disk.SegmentSize
}

// grantTime is how long a master may take to grant a segment. After that, the segment counts as owed.
const grantTime = 5 * time.Second

// awaitsGrant reports whether retention is about to make room, as soon as the master has answered.
func (c *Cleaner) awaitsGrant(d Decision, r *Policy, deleted bool) bool {
	if deleted || !d.Force || !c.SparesOwed(r) || c.Pins.Spare.Load() > c.Log.Min() {
		c.grantAwaited.Store(nil)
		return false
	}
	now := c.Clock.Now()
	c.grantAwaited.CompareAndSwap(nil, &now)
	since := c.grantAwaited.Load()
	return since == nil || now.Sub(*since) < grantTime
}
