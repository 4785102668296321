package retention

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
)

const (
	// fetchRetry is the pause after a failed fetch.
	fetchRetry = time.Second
	// quietFailures is the number of failed fetches in a row that are not logged. They are normal
	// after a start, and until the master has noticed that nobody has a segment.
	quietFailures = 10
)

// RunFetch gets back what this replica lacks until ctx ends. It is apart from Run, which must watch
// the disks while other replicas are slow.
func (c *Cleaner) RunFetch(ctx context.Context) error {
	for failures := 0; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-c.fetchNow:
		}
		err := c.Fetch(ctx)
		if err == nil {
			failures = 0
			continue
		}
		if failures == quietFailures && ctx.Err() == nil {
			c.Logger.Warn("unexpired commit log segments that this replica lacks cannot be fetched from another "+
				"replica yet; retrying", zap.Error(err))
		}
		failures++
		clock.Sleep(ctx, c.Clock, fetchRetry)
		c.fetchNow.Send()
	}
}

// Fetch gets the lacking segments from other replicas, newest first. Of those for which there is no
// room, it gets the missing queue units. Calls must not overlap.
func (c *Cleaner) Fetch(ctx context.Context) error {
	start := c.Log.Min()
	defer func() {
		if c.Log.Min() < start {
			c.Fetched.Send()
		}
	}()
	for c.Cold.Lacks(c.Log.Min()-1) && c.Log.Replayed() && c.Distrusted() == nil {
		c.learnTimes(ctx)
		var err error
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case c.hasRoom():
			err = c.fetchSegment(ctx)
		case c.Cold.LacksUnits():
			err = c.Cold.FetchUnits(ctx)
		default:
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *Cleaner) fetchSegment(ctx context.Context) error {
	if err := c.Cold.FetchSegment(ctx); err != nil {
		return err
	}
	c.Pins.Retention.Send() // The pass posts the new start.
	c.Logger.Info("an unexpired segment was fetched from another replica", zap.Int64("logMin", c.Log.Min()))
	return nil
}

// hasRoom reports whether a fetched segment would stay.
func (c *Cleaner) hasRoom() bool {
	disk, err := c.measureRoom(c.Policy.Load(), true)
	return err == nil && disk.Roomy(max(c.DiskUsed()))
}

// learnTimes fills lackingTimes on a master. One with a small disk may never have an old segment
// itself, and nothing would expire by age.
func (c *Cleaner) learnTimes(ctx context.Context) {
	if !c.Log.IsMaster() {
		return
	}
	known := c.lackingTimes.Load()
	times := map[int64]int64{}
	defer c.lackingTimes.Store(&times)
	for base := c.Cold.OwedFrom(); base < c.Log.Min() && len(times) < c.Policy.Load().Batch; {
		base += c.Log.SegmentSize()
		t := c.Log.FirstStoreTime(base)
		if t == 0 && known != nil {
			t = (*known)[base]
		}
		if t == 0 {
			t, _ = c.Cold.PeerTime(ctx, base) // The next pass asks again.
		}
		if t == 0 {
			return
		}
		times[base] = t
	}
}
