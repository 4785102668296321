package recovery

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/event"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/projection"
	"github.com/castor-mq/castor/store/removal"
)

const (
	// rebuildStep is how much of the log is dispatched before the resulting queue units and keys
	// are written, which bounds the memory of a replay.
	rebuildStep = 64 << 20
	// rebuildSave is the time between two checkpoints of a replay. An interrupted replay goes on
	// from the last one.
	rebuildSave = 10 * time.Second
)

// Rewind removes the untrusted part of the queues and the index. It returns the log offsets
// from which they need the records of the replay.
func (r *Recovery) Rewind() (queuesFrom, indexFrom int64, err error) {
	if r.Distrusted() != nil {
		return 0, 0, nil
	}
	p := &r.plan
	p.queues = min(p.queues, r.end)
	p.index = min(p.index, r.end)
	if p.reset {
		if r.end > p.queues {
			r.Logger.Info("consume queues are rebuilt from the commit log",
				zap.Int64("from", p.queues), zap.Int64("to", r.end))
		}
		err = r.Cold.ResetQueues()
	} else {
		err = r.Queues.Truncate(p.queues)
	}
	if err == nil && r.Index != nil {
		err = r.Index.Truncate(p.index)
		if r.Indexing {
			p.index = max(r.Log.Min(), min(p.index, r.Index.Indexed()))
		}
	}
	return p.queues, p.index, err
}

// Dispatch hands the record at a log offset to the derived files that lack it.
type Dispatch func(at int64, v *message.View) error

// Replay dispatches the confirmed records that some file lacks, and returns their size. The log of a
// replica stays suspended if that needs a peer.
func (r *Recovery) Replay(dispatch Dispatch) (read int64, err error) {
	plan := r.plan
	end := r.end
	from := min(plan.queues, plan.index, plan.state, r.Projections.ReplayFrom(), end)
	r.Log.Dispatched.Store(from)
	r.Log.Confirmed.Store(end)
	report := r.progress("rebuilding consume queues and key index")
	saved := r.Clock.Now()
	err = r.replayRest(dispatch, func(at int64) error {
		if r.Clock.Now().Sub(saved) < rebuildSave {
			return nil
		}
		report(at, end)
		err := r.Save(true)
		saved = r.Clock.Now()
		return ignoreDeferred(err)
	})
	if err == nil && r.Log.Suspended.Load() {
		r.Logger.Warn("this replica's store is damaged; "+
			"it serves no messages and cannot be elected until another replica has repaired it",
			event.StoreSuspended.Field())
	}
	return r.Log.Dispatched.Load() - from, err
}

// replayRest goes on from what is dispatched, and calls between after each step but the last.
func (r *Recovery) replayRest(dispatch Dispatch, between func(at int64) error) (err error) {
	dispatch = r.verifying(dispatch)
	for at := r.Log.Dispatched.Load(); at < r.end && err == nil && r.Distrusted() == nil; {
		at, err = r.replayStep(at, r.end, dispatch)
		if damage, ok := errors.AsType[*commitlog.RecordError](err); ok && r.givesUp(damage.Offset) {
			at = r.skip(damage)
			err = nil
		}
		if err == nil && at < r.end {
			err = between(at)
		}
	}
	if damage, ok := errors.AsType[*commitlog.RecordError](err); ok && r.peersMayRepair() {
		r.Repairs.Unreadable(damage.Offset, err)
		return nil
	} else if ok {
		return fmt.Errorf("commit log is damaged: %s, log offset %d (%w): %s",
			r.segmentPath(damage.Offset), damage.Offset, err, layout.Remedy)
	}
	if err == nil && r.Distrusted() == nil {
		err = r.CheckQueueEnds()
	}
	if distrust := r.Distrusted(); distrust != nil && r.Replicated && !r.java {
		return nil
	} else if distrust != nil || err != nil {
		return cmp.Or(distrust, err)
	}
	r.Reached(r.end)
	r.Log.Suspended.Store(r.peersMayRepair() && r.Repairs.DamagedFrom(r.end))
	return nil
}

// givesUp reports whether the replay passes a damaged record that no peer can repair. The operator has
// accepted its loss now, or an earlier process has reported the damage.
func (r *Recovery) givesUp(offset int64) bool {
	if r.AcceptLoss {
		return true
	}
	return !r.peersMayRepair() && offset < r.Checkpoint.Last.Damaged
}

// skip gives up a damaged record, and returns the offset at which the replay goes on.
func (r *Recovery) skip(damage *commitlog.RecordError) int64 {
	next := r.Log.NextValid(damage.Offset)
	if next < 0 || next > r.end {
		next = r.end
	}
	r.Removals.Record("records",
		removal.Damage, "damaged records of the commit log are given up; their messages are lost",
		zap.Int64("from", damage.Offset), zap.Int64("to", next), zap.Error(damage))
	r.Repairs.Unreadable(damage.Offset, damage)
	r.Reached(next)
	return next
}

// ignoreDeferred is for checkpoints that a running store repeats.
func ignoreDeferred(err error) error {
	if errors.Is(err, projection.ErrAwaitsRepair) {
		return nil
	}
	return layout.IgnoreNoSpace(err)
}

// replayStep dispatches about rebuildStep bytes from at on, and writes the derived files.
func (r *Recovery) replayStep(at, end int64, dispatch Dispatch) (int64, error) {
	next, err := r.Log.Scan(at, min(at+rebuildStep, end), dispatch)
	if err == nil && next == at {
		next, err = r.Log.Scan(at, end, dispatch) // The record is larger than a step.
	}
	if err == nil && next == at {
		err = fmt.Errorf("replay the commit log: the record at offset %d is incomplete", at)
	}
	if err != nil {
		r.Reached(next)
		return at, r.Repairs.BlameRecord(next, err)
	}
	at = min(next, end)
	r.Reached(at)
	if at == end {
		return at, nil
	}
	if _, err := r.Queues.Flush(false, r.Log.Flushed()); layout.IgnoreNoSpace(err) != nil {
		return at, err
	}
	if err := r.Projections.Capture()(); ignoreDeferred(err) != nil {
		return at, err
	}
	if r.Index != nil {
		_, err = r.Index.Flush(false)
	}
	return at, layout.IgnoreNoSpace(err)
}
