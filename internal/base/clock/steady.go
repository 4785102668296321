package clock

import "time"

// StepTolerance is the largest change in the difference between wall time and monotonic time that
// counts as measuring noise. A larger change is a step of the wall clock.
const StepTolerance = 5 * time.Millisecond

// Steady measures time in a way that no step of the wall clock affects.
//
// An operator or NTP can set the wall clock at any moment. A delay, a lease or a window that was
// measured on it would then end early or late. A Steady therefore takes a base once, and from then on
// adds only the time that has passed on the monotonic clock, or in sleep. Its times mean nothing to another
// process, so whatever is stored or replicated holds wall time, and is converted when a broker first sees it.
//
// A Steady is immutable. Without a Clock, as during the replay at the start, Ms stays at the base.
type Steady struct {
	Clock
	baseMs int64
	start  time.Time
	slept  time.Duration // At the start.
}

// NewSteady returns a clock whose Ms is baseMs now. c may be nil.
func NewSteady(c Clock, baseMs int64) Steady {
	if c == nil {
		return Steady{baseMs: baseMs}
	}
	now := c.Now()
	return Steady{c, baseMs, now, Slept(c, now)}
}

// Slept implements Sleeper.
func (s Steady) Slept(now time.Time) time.Duration { return Slept(s.Clock, now) }

// Elapsed returns the time from NewSteady until now, which is a result of Now.
func (s Steady) Elapsed(now time.Time) time.Duration {
	return now.Sub(s.start) + s.Slept(now) - s.slept
}

// Ms returns the base plus the milliseconds since NewSteady.
func (s Steady) Ms() int64 {
	if s.Clock == nil {
		return s.baseMs
	}
	return s.baseMs + s.Elapsed(s.Now()).Milliseconds()
}

// Read returns the wall time and the time since NewSteady, both of the same moment. If the goroutine
// was paused between the two readings, their difference would look like a step, so Read repeats them.
// The wall clock is read first, so that a pause that remains can only make a deadline later.
func (s Steady) Read() (wallMs int64, elapsed time.Duration) {
	const attempts = 4
	for range attempts {
		wallMs = s.NowMs()
		elapsed = s.Elapsed(s.Now())
		if s.NowMs() == wallMs {
			break
		}
	}
	return wallMs, elapsed
}
