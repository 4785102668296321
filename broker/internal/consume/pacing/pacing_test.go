package pacing

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

const (
	chunk    = 64 << 10
	readTime = 50 * time.Microsecond
	unpaced  = float64(chunk * time.Second / readTime)
)

// world has producers whose sends take usual, and 20 ms more while the readers exceed harmless bytes per second.
type world struct {
	readers          int
	sendRate, growth float64
	usual            time.Duration
	harmless         float64
	budget           int64
}

// run returns the lowest rate of a reader, and the share of the sends that were slowed down.
func (w world) run() (rate, slowed float64) {
	const seconds, step = 30, 5 * time.Millisecond
	var (
		p         Pacer
		producers = Producers{LogEnd: 1 << 40}
		stepEnd   time.Duration
		stepBytes float64
	)
	p.SetBudget(w.budget)
	due, read := make([]time.Duration, w.readers), make([]float64, w.readers)
	for now := time.Duration(0); now < seconds*time.Second; now = slices.Min(due) {
		for ; stepEnd <= now; stepEnd, stepBytes = stepEnd+step, 0 {
			sends := int64(w.sendRate*stepEnd.Seconds()) - producers.Sends
			producers.Sends, producers.Waited = producers.Sends+sends, producers.Waited+time.Duration(sends)*w.usual
			if producers.LogEnd += int64(w.growth * step.Seconds()); stepBytes > w.harmless*step.Seconds() {
				producers.Waited, slowed = producers.Waited+time.Duration(sends)*20*time.Millisecond,
					slowed+float64(sends)
			}
		}
		i := slices.Index(due, now)
		due[i] += readTime + p.Pause(uint64(i), chunk, producers, time.Unix(0, 0).Add(now))
		read[i], stepBytes = read[i]+chunk, stepBytes+chunk
	}
	return slices.Min(read) / seconds, slowed / float64(max(producers.Sends, 1))
}

func TestRates(t *testing.T) {
	const mb, all = 1 << 20, 1 << 50
	for name, c := range map[string]struct {
		world
		low, high float64
	}{
		"no producers":                 {world{1, 0, 0, 0, 0, 0}, unpaced, unpaced},
		"sends that do not wait":       {world{1, 1000, mb, 0, all, 0}, unpaced, unpaced},
		"sends that are always slow":   {world{1, 1000, mb, 30 * time.Millisecond, all, 0}, unpaced, unpaced},
		"a send every three seconds":   {world{1, 0.33, 1000, 0, all, 0}, unpaced, unpaced},
		"sends wait above 200 MB/s":    {world{1, 1000, mb, 0, 200 * mb, 0}, 120 * mb, 200 * mb},
		"readers share that":           {world{4, 1000, mb, 0, 200 * mb, 0}, 30 * mb, 50 * mb},
		"a budget":                     {world{1, 1000, mb, 0, all, 30 * mb}, 30 * mb, 30 * mb},
		"a budget without sends":       {world{1, 0, mb, 0, all, 30 * mb}, 30 * mb, 30 * mb},
		"a budget and occasional ones": {world{1, 10, budgetGrowth / 2, 0, all, 30 * mb}, unpaced, unpaced},
		"each outruns fast producers":  {world{8, 1000, 20 * mb, 0, all, mb}, gain * 20 * mb, gain * 20 * mb},
	} {
		if rate, slowed := c.run(); rate < 0.9*c.low || rate > 1.1*c.high || slowed > 0.3 {
			t.Errorf("%s: %.0f MB/s instead of %.0f to %.0f; %.0f%% of the sends have waited",
				name, rate/mb, c.low/mb, c.high/mb, 100*slowed)
		}
	}
}

func TestPauseIsBoundedAndEndsWithTheProducers(t *testing.T) {
	var p Pacer
	for i, step := range []struct {
		sends int64
		want  time.Duration
	}{{0, 0}, {1, maxPause}, {1, 0}, {0, 0}} {
		producers, now := Producers{Sends: step.sends}, time.Unix(int64(i), 0)
		got := p.Pause(0, 1<<40, producers, now)
		if got != step.want || p.Limits(now) != (got > 0) {
			t.Errorf("second %d: pause %v, want %v; limits %t", i, got, step.want, p.Limits(now))
		}
	}
}

func TestSendsBeforeAReaderBeginsSlowItDownForOneSample(t *testing.T) {
	var p Pacer
	producers, began := Producers{Sends: 1000}, time.Unix(1000, 0)
	for _, after := range []time.Duration{0, sampleInterval} {
		if paused := p.Pause(0, firstRate, producers, began.Add(after)) > 0; paused != (after == 0) {
			t.Errorf("after %v: paused is %t", after, paused)
		}
	}
}

// A disk that syncs makes the times of sends vary, whatever the readers do.
func TestSendsThatVaryByThemselvesDoNotStarveReaders(t *testing.T) {
	const seconds, sendRate = 30, 100
	var (
		p         Pacer
		producers Producers
		read      float64
	)
	r := rand.New(rand.NewPCG(1, 1))
	for now := time.Duration(0); now < seconds*time.Second; read += chunk {
		for ; producers.Sends < int64(sendRate*now.Seconds()); producers.Sends++ {
			producers.Waited += time.Duration(2+r.IntN(9)) * time.Millisecond
		}
		now += readTime + p.Pause(0, chunk, producers, time.Unix(0, 0).Add(now))
	}
	if rate := read / seconds; rate < unpaced/2 {
		t.Errorf("the reader gets %.0f MB/s of %.0f", rate/1e6, unpaced/1e6)
	}
}

func TestOneSlowSyncLeavesReadersMostOfTheirRate(t *testing.T) {
	var p Pacer
	var producers Producers
	now := time.Unix(1000, 0)
	const read = 2 << 20
	for _, mean := range []time.Duration{time.Millisecond, time.Millisecond, time.Millisecond, 10 * time.Millisecond} {
		now = now.Add(sampleInterval)
		producers.Sends += enoughSends
		producers.Waited += enoughSends * mean
		p.Pause(0, read, producers, now)
	}
	if kept := p.rate / (read / sampleInterval.Seconds()); kept < 0.6 || kept >= 1 {
		t.Errorf("the readers keep %.2f of their rate", kept)
	}
}
