package grouptime

import (
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
)

// Clock is a clock.Guarded whose NowMs is the time of the broker group. Its other methods are those of
// the machine's clock, so Now serves only to measure lengths of time. It is safe for concurrent use,
// and does not allocate.
type Clock struct {
	clock.Clock
	steady clock.Steady // It gives the monotonic times of the timeline, which include the machine's sleep.
	line   atomic.Pointer[timeline]
	// resumed is set once the timeline knows what the store has last known.
	resumed atomic.Bool
}

var _ clock.Guarded = (*Clock)(nil)

// NewClock returns a clock that goes on from the machine's wall time. A Watch keeps it right.
func NewClock(machine clock.Clock) *Clock {
	c := &Clock{Clock: machine, steady: clock.NewSteady(machine, 0)}
	now, wall := c.readMachine()
	c.line.Store(new(resume(now, wall, wall, wall)))
	return c
}

// readMachine returns the monotonic time, and the offset of the wall clock.
func (c *Clock) readMachine() (now, wall int64) {
	for range 4 { // A pause between the readings would look like a step.
		now = c.monotonic()
		wall = c.Clock.NowMs() - now
		if c.monotonic() == now {
			break
		}
	}
	return now, wall
}

func (c *Clock) monotonic() int64 { return c.steady.Ms() }

// Slept implements clock.Sleeper.
func (c *Clock) Slept(now time.Time) time.Duration { return c.steady.Slept(now) }

// at returns the present on a line with an offset. That is the machine's wall time if they differ only
// by rounding, so that on a healthy host no message is stored before it was sent.
func (c *Clock) at(now time.Time, offset int64) int64 {
	ms := c.steady.Elapsed(now).Milliseconds() + offset
	if wall := now.UnixMilli(); distance(wall, ms) <= clock.StepTolerance.Milliseconds() {
		return wall
	}
	return ms
}

// NowMs returns the time of the group in milliseconds since 1970.
func (c *Clock) NowMs() int64 { return c.at(c.Now(), c.line.Load().offset) }

// StampMs implements clock.Guarded. Store times stand still during a small step back. They do go back
// after a larger one, because they would otherwise stay wrong for as long as the clock was ahead.
func (c *Clock) StampMs(lastMs int64) int64 {
	t := c.line.Load()
	ms := c.at(c.Now(), max(t.offset, t.former))
	if lastMs-ms <= tolerance || !c.resumed.Load() {
		return max(ms, lastMs)
	}
	return ms
}

// ExpiryMs implements clock.Guarded.
func (c *Clock) ExpiryMs() int64 {
	t := c.line.Load()
	now := c.Now()
	return c.at(now, min(t.offset, t.expiryAt(c.steady.Elapsed(now).Milliseconds())))
}

// Skew returns how far this machine's clock is ahead of the time that the broker trusts.
func (c *Clock) Skew() time.Duration { return time.Duration(c.line.Load().skew()) * time.Millisecond }

// ExpiryLag returns how far the time of expiry is behind the present.
func (c *Clock) ExpiryLag() time.Duration {
	t := c.line.Load()
	return time.Duration(max(t.offset-t.expiryAt(c.monotonic()), 0)) * time.Millisecond
}

// Outvoted reports whether the other replicas have shown this machine's clock to be wrong.
func (c *Clock) Outvoted() bool { return c.line.Load().outvoted() }
