package groupcommit

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

const (
	syncTime = time.Millisecond
	step     = 10 * time.Microsecond
)

// model is a log with one flusher, in virtual time. A send is represented by its arrival time.
type model struct {
	policy *Policy       // Nil writes at once.
	lag    time.Duration // The time from the end of a sync to its confirmation.
	synced []syncedBatch

	unwritten, written, syncing []time.Duration
	syncEnd                     time.Duration
	latencies                   []time.Duration
}

type syncedBatch struct {
	sends []time.Duration
	due   time.Duration
}

// advance moves the model to now and returns the number of sends that were confirmed.
func (m *model) advance(now time.Duration) (confirmed int) {
	if len(m.syncing) > 0 && now >= m.syncEnd {
		m.synced, m.syncing = append(m.synced, syncedBatch{m.syncing, now + m.lag}), nil
	}
	if len(m.synced) > 0 && now >= m.synced[0].due {
		for _, arrived := range m.synced[0].sends {
			m.latencies = append(m.latencies, now-arrived)
		}
		confirmed, m.synced = len(m.synced[0].sends), m.synced[1:]
		if m.policy != nil && len(m.written)+len(m.syncing)+len(m.synced) == 0 {
			m.policy.Confirmed(now)
		}
	}
	b := Backlog{int64(len(m.unwritten)), len(m.unwritten) + len(m.written) + len(m.syncing), syncTime}
	for _, batch := range m.synced {
		b.Waiters += len(batch.sends)
	}
	if len(m.unwritten) > 0 && (m.policy == nil || m.policy.Delay(now, b) == 0) {
		m.written, m.unwritten = append(m.written, m.unwritten...), nil
	}
	if len(m.syncing) == 0 && len(m.written) > 0 {
		m.syncing, m.written, m.syncEnd = m.written, nil, now+syncTime
	}
	return confirmed
}

// closedLoop runs a client that keeps window sends in flight, and needs gap for each of them.
func closedLoop(p *Policy, window int, gap time.Duration) *model {
	m := &model{policy: p}
	for now := step; now < 10*time.Second; now += step {
		if window > 0 && now%gap == 0 {
			m.unwritten, window = append(m.unwritten, now), window-1
		}
		window += m.advance(now)
	}
	return m
}

// openLoop runs producers that send at random times, regardless of the replies.
func openLoop(p *Policy, perSecond float64, lag time.Duration) *model {
	m, rng := &model{policy: p, lag: lag}, rand.New(rand.NewPCG(1, 2))
	for now := step; now < 20*time.Second; now += step {
		if rng.Float64() < perSecond*step.Seconds() {
			m.unwritten = append(m.unwritten, now)
		}
		m.advance(now)
	}
	return m
}

func (m *model) meanLatency() float64 {
	var sum time.Duration
	for _, l := range m.latencies {
		sum += l
	}
	return sum.Seconds() / float64(len(m.latencies))
}

func TestClosedLoopRate(t *testing.T) {
	for _, c := range []struct {
		name   string
		window int
		gap    time.Duration
		gain   float64
	}{
		{"a single producer is not delayed", 1, step, 1},
		{"quick producers share one sync", 16, step, 1.6},
		{"slow producers are not awaited", 64, 4 * step, 0.99},
	} {
		with, without := closedLoop(new(Policy), c.window, c.gap), closedLoop(nil, c.window, c.gap)
		if gain := float64(len(with.latencies)) / float64(len(without.latencies)); gain < c.gain {
			t.Errorf("%s: %.3f times the rate, want at least %v", c.name, gain, c.gain)
		}
	}
}

func TestOpenLoopLatency(t *testing.T) {
	for _, rate := range []float64{100, 1000, 5000, 50_000} {
		with, without := openLoop(new(Policy), rate, 0), openLoop(nil, rate, 0)
		if ratio := with.meanLatency() / without.meanLatency(); ratio > 1.02 {
			t.Errorf("%v a second: %.3f times the mean latency", rate, ratio)
		}
		if worst := slices.Max(with.latencies); worst > 4*syncTime {
			t.Errorf("%v a second: a send took %v", rate, worst)
		}
	}
}

// primed returns a policy that has seen batches of eight, and the time of the last confirmation.
func primed(replicated bool, took time.Duration) (p *Policy, now time.Duration) {
	p = &Policy{Replicated: replicated}
	for range 200 {
		p.Delay(now, Backlog{8, 8, took})
		now += took
		p.Confirmed(now)
	}
	return p, now
}

func TestDelayIsBounded(t *testing.T) {
	p, now := primed(true, time.Minute)
	if wait := p.Delay(now, Backlog{Bytes: 1, Waiters: 1}) - now; wait <= 0 || wait > 20*time.Millisecond {
		t.Errorf("the producers are awaited for %v", wait)
	}
	if p.Delay(now, Backlog{Bytes: 8, Waiters: 8}) != 0 {
		t.Fatal("a full batch is delayed")
	}
	deadline := p.Delay(now, Backlog{Bytes: 1, Waiters: 9})
	if wait := deadline - now; wait <= 0 || wait > 60*time.Millisecond {
		t.Errorf("the confirmation is awaited for %v", wait)
	}
	if p.Delay(deadline, Backlog{Bytes: 1, Waiters: 9}) != 0 {
		t.Error("a write is delayed past its deadline")
	}
}

// crowded returns the policy of a group whose 64 producers have seen rounds of some length, and the time of the last
// confirmation.
func crowded(round time.Duration) (p *Policy, now time.Duration) {
	p = &Policy{Replicated: true}
	for range 200 {
		p.Delay(now, Backlog{64, 64, syncTime})
		now += round
		p.Confirmed(now)
	}
	return p, now
}

func TestGroupAwaitsMostOfACrowdLonger(t *testing.T) {
	p, now := crowded(3 * syncTime)
	first := p.Delay(now, Backlog{60, 60, syncTime})
	if first == 0 || p.Delay(first, Backlog{60, 60, syncTime}) != 0 {
		t.Error("the last producers are not awaited until the first deadline, or longer")
	}
	now = first + 3*syncTime
	p.Confirmed(now)
	first = p.Delay(now, Backlog{20, 20, syncTime})
	if second := p.Delay(first, Backlog{20, 20, syncTime}); first == 0 || second != now+6*syncTime {
		t.Errorf("a third of the producers wait until %v and %v after %v", first, second, now)
	}
	if p.Delay(first+step, Backlog{48, 48, syncTime}) != 0 {
		t.Error("most of the producers are delayed after the first deadline")
	}

	p, now = crowded(100 * syncTime)
	if p.Delay(now+8*syncTime, Backlog{1, 1, syncTime}) != 0 {
		t.Error("the round of a far replica has lengthened a delay")
	}
}

func TestGroupStopsWaitingForProducersThatHaveLeft(t *testing.T) {
	p, now := crowded(3 * syncTime)
	for range 64 - 50 {
		now = p.Delay(now, Backlog{50, 50, syncTime})
		p.Delay(now, Backlog{50, 50, syncTime})
		now += 3 * syncTime
		p.Confirmed(now)
	}
	if p.Delay(now, Backlog{50, 50, syncTime}) != 0 {
		t.Error("the remaining producers are still delayed")
	}
}

func (m *model) p99() time.Duration {
	slices.Sort(m.latencies)
	return m.latencies[len(m.latencies)*99/100]
}

func TestOpenLoopLatencyOfAGroup(t *testing.T) {
	for _, lag := range []time.Duration{syncTime, 2 * syncTime} {
		for _, rate := range []float64{1000, 5000, 20_000} {
			with, without := openLoop(&Policy{Replicated: true}, rate, lag), openLoop(nil, rate, lag)
			round := syncTime + lag
			if with.meanLatency() > 1.06*without.meanLatency() || with.p99() > without.p99()+2*round {
				t.Errorf("%v a second with a lag of %v: a mean of %.4f s for %.4f, and a p99 of %v for %v",
					rate, lag, with.meanLatency(), without.meanLatency(), with.p99(), without.p99())
			}
		}
	}
}

func TestSomeWritesAreNeverDelayed(t *testing.T) {
	if p, now := primed(false, syncTime); p.Delay(now, Backlog{Bytes: maxBytes, Waiters: 2}) != 0 {
		t.Error("a large batch is delayed")
	}
	if p, now := primed(false, syncTime); p.Delay(now, Backlog{Bytes: 1, Waiters: 0}) != 0 {
		t.Error("a record without a waiter is delayed")
	}
	if p, now := primed(false, syncTime); p.Delay(now+time.Second, Backlog{Bytes: 1, Waiters: 1}) != 0 {
		t.Error("the first record after an idle time is delayed")
	}
}

func TestSlowDiskThatConfirmationsDoNotAwaitLengthensNoDelay(t *testing.T) {
	p, now := &Policy{Replicated: true}, time.Duration(0)
	for range 200 {
		p.Delay(now, Backlog{8, 8, 50 * syncTime})
		now += syncTime
		p.Confirmed(now)
	}
	if wait := p.Delay(now, Backlog{1, 1, 50 * syncTime}) - now; wait > 3*syncTime {
		t.Errorf("the producers are awaited for %v", wait)
	}
}
