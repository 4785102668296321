package broker

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/remoting/code"
)

// offsetClock is the machine's clock, with a wall time that can be moved.
type offsetClock struct {
	clock.Real
	offsetMs atomic.Int64
}

func (c *offsetClock) NowMs() int64 { return c.Real.NowMs() + c.offsetMs.Load() }

func TestClockStepsDoNotAgeATransaction(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		before, after time.Duration // The clock's error at an earlier send, and after the half messages.
		restart       bool
	}{
		"corrected by 2 minutes": {before: 2 * time.Minute},
		"corrected by 8 hours":   {before: 8 * time.Hour},
		"set back":               {after: -8 * time.Hour},
		"set back and restarted": {after: -8 * time.Hour, restart: true},
		"set forward":            {after: 100 * time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			clk := &offsetClock{}
			b := startBrokerAt(t, clk, quickChecks(map[string]string{"transactionTimeOut": "60000"}))
			clk.offsetMs.Store(c.before.Milliseconds())
			b.client.send("T", 0, "any")
			clk.offsetMs.Store(0)
			b.restart()
			plain, immune := b.client.begin("plain"), b.client.begin("immune", "CHECK_IMMUNITY_TIME_IN_SECONDS", "90")
			if clk.offsetMs.Store(c.after.Milliseconds()); c.restart {
				b.restart()
			}
			b.client.joinProducers("P")
			select {
			case <-b.client.pushed:
				t.Fatal("a new transaction is checked")
			case <-time.After(200 * time.Millisecond):
			}
			b.awaitTransactions(2, 0)
			b.client.ok(code.EndTransaction, immune, nil)
			b.client.ok(code.UpdateBrokerConfig, nil, "transactionTimeOut=0")
			b.want("the checked message", string(b.client.nextCheck().Body()), "plain")
			b.client.ok(code.EndTransaction, plain, nil)
			b.wantCommitted("immune", "plain")
		})
	}
}
