package recovery

import (
	"errors"
	"fmt"
	"math"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/store/internal/checkpoint"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/internal/logdir"
	"github.com/castor-mq/castor/store/state"
)

// Truncate durably cuts the log off at a record boundary that is not below the confirm offset.
func (r *Recovery) Truncate(to int64) error {
	if invariant.Enabled {
		confirmed := r.Log.Confirmed.Load()
		invariant.Check(to >= confirmed, "S2: truncating at %d, below the confirm offset %d", to, confirmed)
	}
	if to == r.Log.Appended() {
		return nil
	}
	c := r.Checkpoint.Last
	boot := c.Boot
	if to <= c.Sound {
		c.Dubious = false
		c.Sound = 0
	}
	r.Repairs.Forget(func(at int64) bool { return at >= to })
	// Without Boot, a crash during the cut counts as a power loss, so the next start accepts a
	// partly erased tail behind Durable.
	c.Boot = ""
	c.Durable = min(to, r.Log.Flushed())
	if err := r.Checkpoint.Write(c, true); err != nil {
		return err
	}
	err := r.Log.Truncate(to)
	if r.Log.Poisoned() == nil {
		c.Boot = boot
		err = errors.Join(err, r.Checkpoint.Write(c, false))
	}
	return err
}

// StartOver drops everything, and lets the log go on at base. fill brings the new queues,
// projections and state, and returns the offset of the state. An error after the first change fails
// the log.
func (r *Recovery) StartOver(base int64, fill func() (applied int64, err error)) error {
	return r.Cold.Replace(func() error {
		r.Repairs.Forget(func(int64) bool { return true })
		r.Digests.Reset()
		wiping := checkpoint.Record{Durable: -1, Grouped: true, Wiping: true, Torn: r.Checkpoint.Last.Torn}
		if err := r.Checkpoint.Write(wiping, true); err != nil {
			return err
		}
		err := r.wipe(base)
		applied := base
		if err == nil {
			applied, err = fill()
		}
		if err == nil {
			err = r.Cold.SaveQueueEndsLocked()
		}
		if err == nil {
			r.Log.Confirmed.Store(base)
			r.Reached(base)
			r.Log.JoinsAt.Store(applied)
			err = errors.Join(r.Projections.Capture()(), r.TrustQueueEnds(), r.Trust())
		}
		if err == nil {
			err = r.Checkpoint.Write(checkpoint.Record{
				Soft: base, Hard: base, Durable: base, Grouped: true, Joining: applied > base, Torn: wiping.Torn,
				Boot: r.Checkpoint.CacheID(),
			}, true)
		}
		if err != nil {
			err = fmt.Errorf("replace the store's content: %w", err)
			r.Log.Fail(err)
			return err
		}
		r.Log.Suspended.Store(false)
		return nil
	})
}

func (r *Recovery) wipe(base int64) error {
	if err := r.Cold.WipeLocked(base); err != nil {
		return err
	}
	r.Queues.Clear()
	if _, err := r.Queues.Flush(true, math.MaxInt64); err != nil {
		return err
	}
	if r.Index != nil {
		if err := r.Index.Truncate(0); err != nil {
			return err
		}
	}
	r.Floor.Store(0)
	if err := r.Projections.Reset(base); err != nil {
		return err
	}
	return r.Log.Reset(base)
}

// finishWipe drops what an interrupted StartOver has left, before anything is opened.
func (r *Recovery) finishWipe(folders *logdir.Set, stateFile string) error {
	r.Logger.Warn("the broker stopped while its store was being replaced; the rest of the old content is deleted",
		zap.String("root", r.Root))
	if err := folders.RemoveAll(); err != nil {
		return err
	}
	for _, dir := range []string{
		layout.QueuesDir, layout.IndexDir, layout.ProjectionsDir,
		layout.ColdDir, layout.ColdIndexDir, layout.ColdProgressFile,
	} {
		if err := r.RemoveAll(dir); err != nil {
			return err
		}
	}
	r.Checkpoint.Last.Wiping = false
	r.Checkpoint.Last.Joining = false
	return errors.Join(state.Remove(stateFile), r.TrustQueueEnds(), r.Trust())
}
