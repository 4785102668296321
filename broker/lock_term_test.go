package broker

import (
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
)

// startWithLock returns a broker whose queue 0 has just been locked by the client "one".
func startWithLock(t *testing.T, keys map[string]string) (*testBroker, *steppedClock) {
	clk := &steppedClock{Manual: clock.NewManual(time.UnixMilli(1_700_000_000_000))}
	b := startBrokerAt(t, clk, keys)
	b.makeLockable()
	b.client.lock("one", 0)
	return b, clk
}

func expectLockToLast(b *testBroker, clk *steppedClock, d time.Duration) {
	b.t.Helper()
	b.until("the term has begun", func() bool { return b.journal.Accepting() != nil })
	clk.Advance(d - time.Second)
	if len(b.client.lock("two", 0)) != 0 {
		b.t.Fatalf("the lock ended before %v", d)
	}
	clk.Advance(time.Second)
	if len(b.client.lock("two", 0)) != 1 {
		b.t.Fatalf("the lock lasts beyond %v", d)
	}
}

func TestLockOfAnotherMasterGetsAFullLease(t *testing.T) {
	t.Parallel()
	for _, skew := range []time.Duration{45 * time.Second, time.Hour, -time.Hour} {
		t.Run(fmt.Sprint(skew), func(t *testing.T) {
			b, clk := startWithLock(t, map[string]string{"totalReplicas": "2", "haListenPort": "0"})
			clk.stepMs.Store(skew.Milliseconds())
			b.journal.EndMastership()
			b.journal.NewTerm(0).Start()
			expectLockToLast(b, clk, time.Minute)
		})
	}
}

func TestLockKeepsItsDeadlineInTheNextTermOfItsMaster(t *testing.T) {
	t.Parallel()
	b, clk := startWithLock(t, map[string]string{"totalReplicas": "2", "haListenPort": "0"})
	clk.Advance(40 * time.Second)
	clk.stepMs.Store(time.Hour.Milliseconds())
	b.journal.NewTerm(0).Start()
	expectLockToLast(b, clk, 20*time.Second)
}

func TestLockAfterARestart(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		keys map[string]string
		left time.Duration
	}{
		"single broker":          {nil, 20 * time.Second},
		"a slave may have acted": {map[string]string{"enableSlaveActingMaster": "true"}, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			b, clk := startWithLock(t, c.keys)
			clk.Advance(40 * time.Second)
			b.restart()
			expectLockToLast(b, clk, c.left)
		})
	}
}
