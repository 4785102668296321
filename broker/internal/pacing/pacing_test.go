package pacing

import (
	"runtime"
	"slices"
	"testing"
	"time"
)

const (
	chunk    = 64 << 10
	readTime = 10 * time.Microsecond
)

// slowestRate simulates readers beside a growing log, and returns the lowest of their rates.
func slowestRate(readers int, growth float64) float64 {
	const seconds = 10
	var p Pacer
	due, read := make([]time.Duration, readers), make([]float64, readers)
	for now := time.Duration(0); now < seconds*time.Second; now = slices.Min(due) {
		i := slices.Index(due, now)
		due[i] += readTime + p.Pause(uint64(i), chunk, 1<<40+int64(growth*now.Seconds()), time.Unix(0, 0).Add(now))
		if now >= time.Second { // The growth is unknown at first.
			read[i] += chunk
		}
	}
	return slices.Min(read) / (seconds - 1)
}

func TestRates(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(3))
	const budget = 2 * ratePerProcessor
	unpaced := chunk / readTime.Seconds()
	for _, c := range []struct {
		name         string
		readers      int
		growth, want float64
	}{
		{"no producers", 1, 0, unpaced},
		{"occasional sends", 1, activeRate / 2, unpaced},
		{"one reader has the whole budget", 1, 1 << 20, budget},
		{"readers share the budget", 4, 1 << 20, budget / 4},
		{"a reader outruns fast producers", 1, 2 * budget, gain * 2 * budget},
		{"each of many readers outruns the producers", 16, budget / 8, gain * budget / 8},
	} {
		if got := slowestRate(c.readers, c.growth); got < 0.9*c.want || got > 1.1*c.want {
			t.Errorf("%s: %.0f bytes/s, want %.0f", c.name, got, c.want)
		}
	}
}

func TestSmallMachinesHaveTheBudgetOfOneProcessor(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for _, processors := range []int{1, 2} {
		runtime.GOMAXPROCS(processors)
		if got := slowestRate(1, 1<<20); got < 0.9*ratePerProcessor || got > 1.1*ratePerProcessor {
			t.Errorf("%d processors: %.0f bytes/s, want %d", processors, got, ratePerProcessor)
		}
	}
}

func TestPauseIsBoundedAndEndsWithTheProducers(t *testing.T) {
	var p Pacer
	for i, step := range []struct {
		end  int64
		want time.Duration
	}{{0, 0}, {1 << 20, maxPause}, {1 << 20, 0}, {0, 0}} {
		if got := p.Pause(0, 1<<40, step.end, time.Unix(int64(i), 0)); got != step.want || p.Active() != (got > 0) {
			t.Errorf("second %d: pause %v, want %v; active %t", i, got, step.want, p.Active())
		}
	}
}

func TestChosenBudgetReplacesTheDefault(t *testing.T) {
	var p Pacer
	p.Pause(0, 0, 0, time.Unix(0, 0))
	for i, c := range []struct {
		budget int64
		want   time.Duration
	}{{100 << 20, 10 * time.Millisecond}, {200 << 20, 5 * time.Millisecond}} {
		p.SetBudget(c.budget)
		if got := p.Pause(0, 1<<20, int64(i+1)<<20, time.Unix(int64(i+1), 0)); got != c.want-maxCredit {
			t.Errorf("with %d bytes/s the pause is %v, want %v", c.budget, got, c.want-maxCredit)
		}
	}
}
