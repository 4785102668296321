package broker

import (
	"crypto/tls"
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

// assumeRoomFor gives the process the memory with which n things of a cost reach their limit.
func assumeRoomFor(t *testing.T, n int64, cost limits.Cost) {
	t.Cleanup(limits.SetMemoryForTest(8 * n * int64(cost)))
}

func TestLimitsFollowTheMemory(t *testing.T) {
	const room = 20
	for name, cost := range map[limits.Name]limits.Cost{
		limits.HeldPulls: limits.HeldPullCost, limits.HeldPops: limits.HeldPopCost,
		limits.Transactions: limits.TransactionCost,
	} {
		t.Run(string(name), func(t *testing.T) {
			assumeRoomFor(t, room, cost)
			s, _ := startLimited(t, limitCase{lower: func(b *Broker) {
				*b.server.Connections = limits.Conns{Limit: 100, Spare: 8}
			}})
			n := 0
			for n <= room && limitCases[name].use(s, s.a, "a", n) {
				n++
			}
			s.want("some are granted", n > 0, true)
			s.want("one is refused", s.refusals.Count(name) > 0, true)
		})
	}
}

func TestConnectionsAndForwardedPollsFollowTheMemory(t *testing.T) {
	const room = 3
	assumeRoomFor(t, room, limits.BufferedConnCost)
	b := startBroker(t, nil)
	check.Equal(t, "plain connections", b.server.Connections.Limit, 24)
	check.Equal(t, "forwarded polls", b.server.Adapter.ForwardedPolls.Limit, 16)
	request := remoting.AppendCommand(nil, &remoting.Command{Code: int32(code.GetMaxOffset)}, nil, nil)
	for range room + 1 {
		nc := check.Must(tls.Dial("tcp", b.Addr(), &tls.Config{InsecureSkipVerify: true}))
		t.Cleanup(func() { _ = nc.Close() })
		check.Must(nc.Write(request))
		_, _ = nc.Read(make([]byte, 1)) // Either an answer or the end shows that the broker has decided.
	}
	b.want("a connection with TLS is refused", b.refusals.Count(limits.Connections) > 0, true)
}

func TestWhatGroupsReadCountsAmongTopicsAndGroups(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]func(topic string) state.Change{
		"offsets": func(topic string) state.Change { return state.OffsetPut("G", topic, 0, 0) },
		"subscriptions": func(topic string) state.Change {
			return state.SubscriptionPut("G", topic, state.Subscription{})
		},
		"queues": func(string) state.Change { return state.SubscriptionPut("G", "Wide", state.Subscription{}) },
	} {
		t.Run(name, func(t *testing.T) {
			b := startPopBroker(t, 1)
			b.pop("")
			check.NoError(t, b.meta.EnsureQueues("Wide", 4000))
			b.prepare = func(b *Broker) { b.meta.MaxEntries = 80 }
			b.restart()
			b.client.send("Before", 0, "x")
			var rows []state.Change
			for i := range 800 {
				rows = append(rows, row(fmt.Sprint("t", i)))
			}
			check.NoError(t, b.commit(rows...))
			b.client.refused(code.SendMessage, sendToQueueZero("After"), "x", code.SystemBusy, "limit of 80 topics")
		})
	}
}

// startAboveTheLimit returns a broker whose store has more topics and groups than its limit allows.
func startAboveTheLimit(t *testing.T) popBroker {
	b := startPopBroker(t, 1)
	b.pop("")
	b.prepare = func(b *Broker) { b.meta.MaxEntries = 1 }
	b.restart()
	return b
}

func TestAStoreAboveTheLimitServesRetriesAndDeadLetters(t *testing.T) {
	t.Parallel()
	b := startAboveTheLimit(t)
	b.fill(0, "m")
	b.pop("m")
	b.skip(popInvisible)
	retry := b.pop("m")[0]
	b.equal("retries of a pop", retry.ReconsumeTimes(), 1)
	b.ack(retry)

	b.client.ok(code.HeartBeat, nil, consumerBeat("c", "G"))
	original := b.last("T", 0)
	for topic, level := range map[string]int32{"%RETRY%G": 1, "%DLQ%G": -1} {
		b.client.ok(code.ConsumerSendMsgBack, back("G", original.PhyOffset(), level), nil)
		b.skip(time.Second)
		b.until("the message is in "+topic, func() bool { return len(b.all(topic, 0)) == 1 })
		_, got := b.client.pull("G", topic, 0, 0)
		b.equal(topic, bodies(got), []string{"m"})
	}
}

func TestAStoreAboveTheLimitTakesRetriesThatClientsSend(t *testing.T) {
	t.Parallel()
	b := startAboveTheLimit(t)
	h := sendToQueueZero("%RETRY%G")
	b.client.ok(code.SendMessage, h, "retry")
	b.client.refused(code.SendMessage, sendToQueueZero("%RETRY%unknown"), "x", code.SystemBusy, "limit of 1 topics")
}
