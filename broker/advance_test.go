package broker

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

func TestFlushReturnsWhileAppendsContinue(t *testing.T) {
	t.Parallel()
	b := startAPIBroker(t, nil)
	b.client.send("T", 0, "creates the topic")
	var stop, returned atomic.Bool
	var confirmed atomic.Int64
	defer stop.Store(true)
	var appendNext journal.WaiterFunc // Each pass of Advance finds that another was requested.
	appendNext = func(error) {
		time.Sleep(time.Millisecond) // Keeps the log small.
		if confirmed.Add(1); !stop.Load() && b.journal.Active().AppendBarrier(appendNext) == nil {
			b.journal.Flush()
		}
	}
	go func() {
		appendNext(nil)
		returned.Store(true)
	}()
	b.until("the first caller returns", returned.Load)
	target := confirmed.Load() + 10
	b.until("the later records are confirmed", func() bool { return confirmed.Load() >= target })
}

func TestBlockedReplyDoesNotStopDispatch(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"send", "pull"} {
		t.Run(kind, func(t *testing.T) {
			b := startAPIBroker(t, nil)
			send := func(done func()) {
				err := b.producer.Send(apiCall, apiMessage("x"),
					brokerapi.CompletionFunc[brokerapi.SendResult](func(*brokerapi.SendResult, error) { done() }))
				if err != nil {
					t.Error(err)
				}
				b.producer.Flush()
			}
			var answered atomic.Int32
			count := func() { answered.Add(1) }
			send(count)
			b.until("the first send is answered", func() bool { return answered.Load() == 1 })

			blocked, resume := make(chan struct{}), make(chan struct{})
			defer close(resume)
			block := func() { close(blocked); <-resume }
			if kind == "send" {
				go send(block)
			} else {
				_, err := b.puller.Pull(apiCall, &brokerapi.PullRequest{
					GroupQueue: brokerapi.GroupQueue{Group: "G", Topic: "T"}, Offset: 1, MaxMessages: 1,
					HasExpression: true, Expression: "*", Hold: true, HoldTimeout: time.Minute,
				}, brokerapi.CompletionFunc[brokerapi.PullResult](func(*brokerapi.PullResult, error) { block() }))
				check.NoError(t, err)
				go send(func() {})
			}
			<-blocked
			send(count)
			b.until("a later send is answered", func() bool { return answered.Load() == 2 })
		})
	}
}

// Run this test with GOMAXPROCS=16 too, which gives the process eight pollers.
func TestEverySendOfManyConnectionsIsAnswered(t *testing.T) {
	t.Parallel()
	const conns, inFlight, rounds = 24, 20, 10
	for _, flush := range []string{"ASYNC_FLUSH", "SYNC_FLUSH"} {
		b := startBroker(t, map[string]string{"flushDiskType": flush})
		b.client.send("T", 0, "creates the topic")
		var clients sync.WaitGroup
		for range conns {
			load := dialBurst(t, b, inFlight, code.SendMessageV2, benchSend(), []byte("x"))
			_ = load.nc.SetDeadline(time.Now().Add(time.Minute))
			clients.Go(func() {
				for range rounds {
					load.run(t)
				}
			})
		}
		clients.Wait()
		if stored := b.store.Queues.Get("T", 1).Max(); stored != conns*inFlight*rounds {
			t.Errorf("%s: %d messages were stored", flush, stored)
		}
	}
}
