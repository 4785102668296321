package timer

import (
	"slices"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
)

const (
	// wallEra marks a timer that was given a point in time. It follows every step of the clock.
	wallEra = 0
	// firstEra is the era in which each term begins.
	firstEra        = 1
	stepToleranceMs = int64(clock.StepTolerance / time.Millisecond)
	// maxEras bounds the eras of a term. Beyond it the oldest two are merged, which can make their
	// timers late but not early.
	maxEras = 16
)

// era is a period without a step of the wall clock.
//
// A delay is stored as a due time on the wall clock, together with the era in which it was sent.
// After a step the master keeps the earlier era's clock running, so the delay keeps its length.
// Timers from earlier masters belong to the first era, because only wall time is common to them.
type era struct {
	id     uint16
	skewMs int64 // wall time minus monotonic time
}

// instant is a reading of the clocks. It is immutable.
type instant struct {
	wallMs, monotonicMs int64
	eras                []era // oldest first; the last is the current one
	lastID              uint16
}

// firstInstant starts a term. A random seed keeps the ids of its later eras apart from those of
// other terms.
func firstInstant(wallMs, monotonicMs int64, seed uint16) instant {
	return instant{wallMs, monotonicMs, []era{{firstEra, wallMs - monotonicMs}}, seed}
}

// advance returns the instant of a later reading.
func (t instant) advance(wallMs, monotonicMs int64) instant {
	t.wallMs = wallMs
	t.monotonicMs = monotonicMs
	step := wallMs - monotonicMs - t.current().skewMs
	if max(step, -step) <= stepToleranceMs {
		return t
	}
	t.lastID = max(t.lastID+1, firstEra+1)
	t.eras = append(slices.Clone(t.eras), era{t.lastID, wallMs - monotonicMs})
	if len(t.eras) > maxEras {
		t.eras[0].skewMs = min(t.eras[0].skewMs, t.eras[1].skewMs)
		t.eras = slices.Delete(t.eras, 1, 2)
	}
	return t
}

func (t instant) current() era { return t.eras[len(t.eras)-1] }

// position returns the index of the era whose clock applies to a timer.
func (t instant) position(id uint16) int {
	if id == wallEra {
		return len(t.eras) - 1
	}
	return max(slices.IndexFunc(t.eras, func(e era) bool { return e.id == id }), 0)
}

// msIn returns the time on the clock of the era at an index.
func (t instant) msIn(position int) int64 {
	if position == len(t.eras)-1 {
		return t.wallMs
	}
	return t.monotonicMs + t.eras[position].skewMs - stepToleranceMs
}
