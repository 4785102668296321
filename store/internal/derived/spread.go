package derived

import (
	"context"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
)

// Each queue has its own file, so a save costs the disk a request for each queue that has changed. With
// thousands of them at once, the log would wait for seconds. Many queues are therefore written only for a
// sync, and one after the other. They keep their new units in memory until it is their turn.

const (
	// manyQueues is the number of queues that a save may leave for one sync.
	manyQueues = 256
	// The queues are written within spreadTime, unless that exceeds spreadRate queues a second.
	spreadTime, spreadRate = 20 * time.Second, 500
	// A step writes leastStep queues, or up to mostStep if the log grows fast.
	leastStep, mostStep = 8, 256
)

// spreadStep returns how many queues the next step writes, and the least time that it takes. grown is the growth
// of the log since the first step, as a share of syncBytes or syncRecords. All queues are due when it reaches 0.5.
func spreadStep(all, left int, grown float64) (n int, least time.Duration) {
	if behind := left - int(float64(all)*(1-2*min(grown, 1))); behind > leastStep {
		return min(behind, left, mostStep), 0
	}
	return min(leastStep, left), leastStep * max(spreadTime/time.Duration(all), time.Second/spreadRate)
}

// syncInTurn is Save(true) for many queues. It holds no lock between its steps.
func (d *Files) syncInTurn(ctx context.Context, grown func() float64) error {
	resets := d.Log.Resets.Load()
	at := d.Log.Dispatched.Load()
	all, _ := d.Queues.Unsaved() // The units below at are in these queues, which are written in their order.
	saved := d.Clock.Now()
	for left := all; left > 0; {
		began := d.Clock.Now()
		n, least := spreadStep(all, left, grown())
		done, err := d.flushOldest(n)
		left -= done
		took := d.Clock.Now().Sub(began)
		if err == nil && began.Sub(saved) >= saveLatest/2 {
			saved = began
			err = d.save(false, skipQueues)
		}
		if err != nil {
			return err
		}
		if done < n { // A deletion is not durable yet, or nothing may be saved now.
			least = saveInterval
		}
		if least > 0 && !clock.Sleep(ctx, d.Clock, max(least-took, min(took, saveInterval))) {
			return nil
		}
	}
	return d.save(true, func(now int64) (int64, error) {
		if d.Log.Resets.Load() != resets || now < at {
			return incomplete, nil
		}
		return max(at, d.Checkpoint.Last.Hard), d.Queues.Sync()
	})
}

func (d *Files) flushOldest(n int) (done int, err error) {
	defer func() { d.noteFailure(err) }()
	d.Saving.Lock()
	defer d.Saving.Unlock()
	if !d.maySave() {
		return 0, nil
	}
	return d.Queues.FlushOldest(n, d.Log.Flushed())
}

func skipQueues(int64) (int64, error) { return 0, nil }
