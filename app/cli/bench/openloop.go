package bench

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/castor-mq/castor/internal/base/clock"
)

// openLoop sends at a fixed rate. If all slots are in use, a message waits for one, and its latency
// still counts from its scheduled time. This avoids coordinated omission.
func (c *sendConn) openLoop(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return c.sendAtRate(ctx) })
	g.Go(func() error {
		defer close(c.freed)
		for {
			more, err := c.receive()
			if !more {
				return err
			}
			c.freed.Send()
		}
	})
	return g.Wait()
}

// sendAtRate sends message k of this connection at start + (k × connections + index) / rate.
func (c *sendConn) sendAtRate(ctx context.Context) error {
	step := float64(time.Second) / c.load.Rate
	for k := 0; ; {
		due := c.times.start.Add(time.Duration(step * (float64(k)*float64(c.load.Conns) + float64(c.index))))
		now := time.Now()
		if due.After(now) && !c.times.over(now) {
			if err := c.write(); err != nil {
				return err
			}
			if err := pace(ctx, min(due.Sub(now), c.times.end.Sub(now))); err != nil {
				return err
			}
			continue
		}
		if c.prepare(due, now) {
			k++
			if c.load.Coalesce {
				continue
			}
		} else if c.finished() {
			return c.finish()
		} else if err := c.awaitSlot(ctx); err != nil {
			return err
		}
		if err := c.write(); err != nil {
			return err
		}
	}
}

// pace sleeps for up to d. Runtime timers fire up to 1 ms late, which would count as broker
// latency, so short waits use select(2).
func pace(ctx context.Context, d time.Duration) error {
	const late = time.Millisecond
	if d > 2*late {
		clock.Pause(ctx, d-late)
		return ctx.Err()
	}
	left := unix.NsecToTimeval(d.Nanoseconds())
	_, _ = unix.Select(0, nil, nil, nil, &left) // The caller checks the clock after an early return.
	return ctx.Err()
}

// awaitSlot writes the buffered requests and waits for a free slot.
func (c *sendConn) awaitSlot(ctx context.Context) error {
	if err := c.write(); err != nil {
		return err
	}
	select {
	case <-c.freed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (c *sendConn) finished() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.ended
}

// finish writes the buffered requests, and wakes the reader if no reply is outstanding.
func (c *sendConn) finish() error {
	if err := c.write(); err != nil {
		return err
	}
	if c.idle() {
		return c.nc.SetReadDeadline(c.times.start)
	}
	return nil
}
