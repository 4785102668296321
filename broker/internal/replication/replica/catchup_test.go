package replica

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// TestPace: a sender keeps to its rate, also when that changes, and does not
// make up for a time in which it had nothing to send.
func TestPace(t *testing.T) {
	var p pace
	now := time.Unix(0, 0)
	run := func(rate int64, d time.Duration) (sent int64) {
		for end := now.Add(d); now.Before(end); sent += 1 << 20 {
			pause := p.pause(1<<20, rate, now)
			now = now.Add(max(pause, time.Millisecond))
		}
		return sent
	}
	for _, rate := range []int64{100 << 20, 10 << 20, 50 << 20} {
		if sent := run(rate, 10*time.Second); sent < rate*9 || sent > rate*11 {
			t.Errorf("%d MiB/s: %d MiB in 10 s", rate>>20, sent>>20)
		}
		now = now.Add(time.Minute)
	}
	if sent := run(0, time.Second); sent != 1000<<20 {
		t.Errorf("without a limit: %d MiB", sent>>20)
	}
	if d := p.pause(1<<30, 1<<20, now); d > time.Second {
		t.Error(d)
	}
}

// TestCatchUp: a replica that is far behind comes near in large frames,
// across segments and epochs.
func TestCatchUp(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.start(1)
	f.start(2)
	m := f.elect(1)
	m.put("T", 20)
	f.inSync(m, f.members[2])
	f.members[2].end()
	for n := m.store.Log.End(); m.store.Log.End() < n+far/2; {
		m.put("T", 1000)
	}
	m = f.elect(1)
	for n := m.store.Log.End(); m.store.Log.End() < n+far; {
		m.put("T", 1000)
	}
	r := f.start(2)
	f.inSync(m, r)
	f.same(m, r)
}

// farAhead returns a fleet with one member, a master that a new replica must catch up with.
func farAhead(t *testing.T) (*fleet, *member) {
	f := newFleet(t)
	f.start(1)
	m := f.elect(1)
	for m.store.Log.End() < far+arrived {
		m.put("T", 1000)
	}
	return f, m
}

func TestCatchUpBesideAProducer(t *testing.T) {
	t.Parallel()
	f, m := farAhead(t)
	r := f.start(2)
	for deadline := time.Now().Add(time.Minute); m.store.Log.End()-r.store.Log.End() > near; {
		if time.Now().After(deadline) {
			t.Fatalf("the replica is at %d of %d", r.store.Log.End(), m.store.Log.End())
		}
		m.put("T", 10)
		time.Sleep(2 * time.Millisecond)
	}
	f.inSync(m, r)
	f.same(m, r)
}

func TestTimeLeftFollowsTheGainOnTheLog(t *testing.T) {
	var e estimator
	for _, c := range []struct {
		ms        int
		bytesLeft int64
		want      string
	}{
		{0, 1200, "an unknown time"}, {1000, 1100, "an unknown time"}, {2000, 1000, "about 10s"},
		{4000, 400, "about 2s"}, {6000, 1000, "an unknown time"}, {8000, 1000, "an unknown time"},
		{10_000, 0, "an unknown time"}, {10_001, 1, "about 1s"},
	} {
		check.Equal(t, fmt.Sprint(c), e.observe(c.bytesLeft, at(c.ms)).String(), c.want)
	}
}

func TestBudgetAppliesOnlyWhileAnotherReplicaIsInSync(t *testing.T) {
	t.Parallel()
	f, m := farAhead(t)
	second := f.start(2)
	f.inSync(m, second)
	check.Equal(t, "looks at the budget for the second copy", f.budgetReads.Load(), 0)

	f.holdBudget.Lock()
	release := sync.OnceFunc(f.holdBudget.Unlock)
	defer release()
	third := f.start(3)
	f.await("a look at the budget", func() bool { return f.budgetReads.Load() > 0 })
	if left := m.node.Status().CatchingUp[3].BytesLeft; left < far {
		t.Errorf("the status says that %d bytes are left", left)
	}
	release()
	f.inSync(m, third)
	check.Equal(t, "replicas that catch up", len(m.node.Status().CatchingUp), 0)
}
