package derived

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
)

const (
	// saveInterval is how often the files are written. A save can take hundreds of
	// milliseconds, so the next one waits saveRest times as long, up to saveLatest.
	saveInterval = time.Second
	saveRest     = 9
	saveLatest   = 10 * time.Second
	// The files are synced after this much time, log or records, which bounds the replay after a
	// kill.
	syncAfter   = 30 * time.Second
	syncBytes   = 256 << 20
	syncRecords = 500_000
)

var errForked = errors.New("store: the state has changes that are not in the commit log yet")

// Save writes the files and moves the checkpoint. With sync they become durable first. The log is
// synced in any case, because neither the state nor a deletion of queues may be ahead of it.
func (d *Files) Save(sync bool) error {
	return d.save(sync, func(at int64) (int64, error) {
		if complete, err := d.Queues.Flush(sync, d.Log.Flushed()); !complete {
			return incomplete, err // A topic has been deleted meanwhile; the next save will do.
		}
		return at, nil
	})
}

// incomplete is the offset with which the queues end a save.
const incomplete = -1

// maySave is false for a distrusted start too, because saving its files would make the next start trust them.
func (d *Files) maySave() bool {
	awaitsCopy := d.Log.Suspended.Load() && d.Distrusted() != nil
	return !d.Log.Forked() && !awaitsCopy
}

// save leaves the queues to a function, which gets the dispatched offset. With sync, it returns the offset below
// which they are durable. A start does not trust their files beyond that.
func (d *Files) save(sync bool, saveQueues func(at int64) (int64, error)) (err error) {
	defer func() { d.noteFailure(err) }()
	d.Saving.Lock()
	defer d.Saving.Unlock()
	if !d.maySave() {
		return nil
	}
	at := d.Log.Dispatched.Load()
	if err := d.Log.Sync(at); err != nil {
		return err
	}
	if invariant.Enabled && d.Log.Dead() == nil { // A failed reset leaves the offsets of the old log.
		synced := d.Log.Flushed()
		invariant.Check(at <= synced, "saving up to %d, but the log is synced up to %d", at, synced)
	}
	hard, err := saveQueues(at)
	if err != nil || hard == incomplete {
		return err
	}
	d.Queues.ForgetDeleted(at, d.Log.Appended())
	var indexErr error // It does not hold up the checkpoint, because the index keeps its own offset.
	if d.Index != nil {
		_, indexErr = d.Index.Flush(sync)
	}
	d.State.Advance(at)
	if err := d.DB.Commit(); err != nil {
		return errors.Join(err, indexErr)
	}
	c := d.Checkpoint.Last
	c.Soft = at
	c.StoreTime = d.Log.LastStoreTime()
	c.Boot = d.Checkpoint.CacheID()
	if flushed := d.Log.Flushed(); c.Durable >= 0 || flushed == d.Log.End() {
		c.Durable = flushed
	}
	if sync {
		if err := errors.Join(d.Queues.SaveSummary(hard), d.raiseFloorLocked(), d.SaveProjections()); err != nil {
			return errors.Join(err, indexErr)
		}
		c.Hard = hard
	}
	c.Joining = c.Joining && at < d.Log.JoinsAt.Load() // The log is durable up to at.
	return errors.Join(d.Checkpoint.Write(c, sync), indexErr)
}

// SaveForDeletion makes the checkpoint that a deletion needs. A follower that catches up can fill
// its disk before any checkpoint covers the oldest segment. The reserve is then the only room for
// one.
func (d *Files) SaveForDeletion() error {
	err := d.Save(true)
	if vfs.NoSpace(err) && d.Log.SegmentBase(d.Saved().Hard) <= d.Log.Min() && d.ReleaseReserve() == nil {
		return d.Save(true)
	}
	return err
}

// SaveProjections checkpoints the projections. The caller holds Saving.
func (d *Files) SaveProjections() error {
	if len(d.Projections.All) == 0 {
		return nil
	}
	var write func() error
	d.Pause(func() { write = d.Projections.Capture() })
	return write()
}

// CommitState has state.db hold what has been dispatched.
func (d *Files) CommitState() error {
	d.Saving.Lock()
	defer d.Saving.Unlock()
	if d.Log.Forked() {
		return errForked
	}
	at := d.Log.Dispatched.Load()
	if err := d.Log.Sync(at); err != nil {
		return err
	}
	d.State.Advance(at)
	return d.DB.Commit()
}

// RaiseFloor syncs the records that have lifted pins, and then moves Floor up to the lowest pin
// (S6).
func (d *Files) RaiseFloor() error {
	d.Saving.Lock()
	defer d.Saving.Unlock()
	return d.raiseFloorLocked()
}

// raiseFloorLocked does nothing during a fork, whose pins are not those of the log.
func (d *Files) raiseFloorLocked() error {
	if d.Log.Forked() {
		return nil
	}
	floor := d.Log.Dispatched.Load() // It is read first, because a later record can add a pin.
	floor = min(floor, d.Projections.PinnedSegment())
	if err := d.Log.Sync(d.Log.Confirmed.Load()); err != nil {
		return err
	}
	if invariant.Enabled && d.Log.Dead() == nil { // A failed reset leaves the offsets of the old log.
		synced := d.Log.Flushed()
		invariant.Check(floor <= synced, "S6: the floor is %d, but the log is synced up to %d", floor, synced)
	}
	d.Floor.Store(floor)
	return nil
}

// Run saves regularly until ctx ends. dispatched counts the dispatched records.
func (d *Files) Run(ctx context.Context, dispatched *atomic.Int64) error {
	last := int64(-1)
	records := dispatched.Load()
	failing := false
	rested := time.Time{}
	synced := d.Clock.Now()
	starting := true
	for range lifecycle.Ticks(ctx, d.Clock, saveInterval, nil) {
		began := d.Clock.Now()
		if began.Before(rested) {
			continue
		}
		at := d.Log.Dispatched.Load()
		kept := d.Saved()
		overdue := began.Sub(synced) >= syncAfter
		longReplay := at-kept.Hard >= syncBytes || dispatched.Load()-records >= syncRecords || overdue
		sync := at != kept.Hard && longReplay
		sync = sync || kept.Damaged != d.Checkpoint.Damaged.Load()
		if starting || overdue { // A start and retention change queues although the log does not grow.
			sync = sync || d.Queues.SummaryBehind()
		}
		starting = false
		if at == last && !sync {
			continue
		}
		last = at
		if sync {
			records = dispatched.Load()
			synced = began
		}
		var err error
		switch unwritten, unsynced := d.Queues.Unsaved(); {
		case sync && unwritten <= manyQueues, max(unwritten, unsynced) <= manyQueues:
			err = d.Save(sync)
		case sync:
			err = d.syncInTurn(ctx, func() float64 {
				bytes := d.Log.Dispatched.Load() - at
				return max(float64(bytes)/syncBytes, float64(dispatched.Load()-records)/syncRecords)
			})
			began = d.Clock.Now() // It has rested between its steps.
		default:
			err = d.save(false, skipQueues)
		}
		ended := d.Clock.Now()
		rested = ended.Add(min(saveRest*ended.Sub(began), saveLatest))
		if err != nil && !failing {
			d.Logger.Error("consume queues, key index and state.db cannot be written; "+
				"they will be rebuilt from the log if the broker stops now", zap.Error(err))
		}
		if err == nil && failing {
			d.Logger.Info("consume queues, key index and state.db can be written again")
		}
		failing = err != nil
		if failing {
			last = -1
		}
	}
	return nil
}
