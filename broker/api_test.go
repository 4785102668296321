package broker

import (
	"errors"
	"net/netip"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

var apiCall = brokerapi.Call{Peer: netip.MustParseAddrPort("192.0.2.7:4000"), MayBlock: true}

func apiMessage(text string) *brokerapi.SendRequest {
	return &brokerapi.SendRequest{
		ProducerGroup: "p", Topic: "T", DefaultTopic: rocketmq.AutoCreateTopic, DefaultQueues: 1, Body: []byte(text),
	}
}

// startAPIBroker returns a master to which no connection has been made.
func startAPIBroker(t *testing.T, keys map[string]string) *testBroker {
	b := startBroker(t, keys)
	b.until("the broker is master", func() bool { return b.meta.Topic(rocketmq.AutoCreateTopic) != nil })
	return b
}

// sendOutcomes is a completion that passes on the errors of sends.
type sendOutcomes chan error

func (c sendOutcomes) Done(_ *brokerapi.SendResult, err error) { c <- err }

func TestSendAndPullWithoutASocket(t *testing.T) {
	t.Parallel()
	b := startAPIBroker(t, nil)
	var producer brokerapi.Producer = b.producer
	var puller brokerapi.Puller = b.puller

	outcomes := make(sendOutcomes, 1)
	err := producer.Send(brokerapi.Call{Peer: apiCall.Peer}, apiMessage("refused"), outcomes)
	if !errors.Is(err, brokerapi.ErrWouldBlock) {
		t.Fatalf("a send that must create its topic and may not block: %v", err)
	}
	send := func(text string) {
		check.NoError(t, producer.Send(apiCall, apiMessage(text), outcomes))
		producer.Flush()
		check.NoError(t, <-outcomes)
	}
	pulled := make(chan []byte, 1)
	done := brokerapi.CompletionFunc[brokerapi.PullResult](func(r *brokerapi.PullResult, err error) {
		if err != nil || r.Code != code.Success {
			t.Errorf("pull: %+v, %v", r, err)
			pulled <- nil
			return
		}
		pulled <- r.Records.AppendTo(nil)
	})

	send("first")
	for i, want := range []string{"first", "second"} {
		poll, err := puller.Pull(apiCall, &brokerapi.PullRequest{
			GroupQueue: brokerapi.GroupQueue{Group: "G", Topic: "T"}, Offset: int64(i), MaxMessages: 32,
			HasExpression: true, Expression: "*", Hold: true, HoldTimeout: time.Minute,
		}, done)
		if err != nil || (poll != nil) != (want == "second") {
			t.Fatalf("pull at %d: held %v, error %v", i, poll != nil, err)
		}
		if poll != nil {
			send(want)
		}
		got := b.client.records(<-pulled)
		if len(got) != 1 || string(got[0].Body()) != want || got[0].BornHost() != apiCall.Peer {
			t.Fatalf("pulled %v, want %q from %v", bodies(got), want, apiCall.Peer)
		}
	}
}

func TestSendIsRefusedWhileDraining(t *testing.T) {
	t.Parallel()
	b := startAPIBroker(t, nil)
	end := b.store.Log.Appended()
	b.journal.Active().SetDraining(true)
	err := b.producer.Send(apiCall, apiMessage("x"), make(sendOutcomes, 1))
	if !errors.Is(err, brokerapi.ErrNotMaster) || b.store.Log.Appended() != end {
		t.Errorf("error %v, %d bytes appended", err, b.store.Log.Appended()-end)
	}
}

func TestWaitingSendsAreBounded(t *testing.T) {
	t.Parallel()
	const capacity = 3
	b := newTestBroker(t, clock.Real{}, map[string]string{"sendThreadPoolQueueCapacity": strconv.Itoa(capacity)})
	var held atomic.Bool // It keeps the confirm offset from advancing, as a missing replica does.
	b.prepare = func(b *Broker) {
		b.store.SetGate(func(written, _ int64) int64 {
			if held.Load() {
				return 0
			}
			return written
		})
	}
	b.start()
	b.client.send("T", 0, "creates the topic")
	held.Store(true)
	outcomes := make(sendOutcomes, capacity+2)
	for range capacity {
		if err := b.producer.Send(apiCall, apiMessage("waits"), outcomes); err != nil {
			outcomes <- err
		}
	}
	err := b.producer.Send(apiCall, apiMessage("refused"), outcomes)
	if refusal, ok := errors.AsType[*code.Error](err); !ok || refusal.Code != code.SystemBusy {
		t.Errorf("a send beyond the capacity: %v", err)
	}
	group := meta.DefaultGroup("G") // State changes are exempt from the limit.
	if err := b.journal.Active().Propose(journal.WaiterFunc(func(error) {}), state.GroupPut(&group)); err != nil {
		t.Error(err)
	}
	held.Store(false)
	b.journal.Flush()
	for range capacity {
		if err := <-outcomes; err != nil {
			t.Error(err)
		}
	}
	if got := b.client.send("T", 0, "accepted again").QueueOffset; got != 1+capacity {
		t.Errorf("%d messages were stored, want %d", got, 1+capacity)
	}
}
