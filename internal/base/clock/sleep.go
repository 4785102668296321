package clock

import (
	"sync/atomic"
	"time"
)

// Go's monotonic clock stops while the machine sleeps, so that a sleep would look like a step of the wall
// clock. The kernel knows the difference.

// minSleep is the shortest sleep that counts. Anything less is the noise of reading two clocks.
const minSleep = 100 * time.Millisecond

// Sleeper is a Clock that knows of the machine's sleep.
type Sleeper interface {
	// Slept returns the length of all sleeps so far. now is a result of Now.
	Slept(now time.Time) time.Duration
}

// Slept is Sleeper.Slept for any clock.
func Slept(c Clock, now time.Time) time.Duration {
	if s, ok := c.(Sleeper); ok {
		return s.Slept(now)
	}
	return 0
}

// Slept implements Sleeper. It does not allocate.
func (Real) Slept(now time.Time) time.Duration {
	return machineSleep.total(now.UnixNano() - int64(now.Sub(processStart)))
}

var (
	processStart = time.Now()
	machineSleep = sleepMeter{read: readSleep}
)

// sleepMeter asks the kernel only after the wall clock has moved against the monotonic one.
type sleepMeter struct {
	read          func() time.Duration // It may return too little, but never too much.
	offset, slept atomic.Int64
}

// total takes the wall time minus the monotonic time, in nanoseconds.
func (m *sleepMeter) total(offset int64) time.Duration {
	if time.Duration(offset-m.offset.Load()).Abs() >= minSleep {
		before := m.slept.Load()
		now := max(m.read(), m.read(), m.read())
		if now-time.Duration(before) >= minSleep {
			m.slept.CompareAndSwap(before, int64(now))
		}
		m.offset.Store(offset)
	}
	return time.Duration(m.slept.Load())
}
