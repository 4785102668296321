package pop_test

import (
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

func heldBy(client string) option { return ordered(receipt.AttemptOf(client, "try")) }

// keep renews the deliveries of the last 10 s for a second, and returns the time of the join.
func (f *fixture) keep(client string) int64 {
	var outcome brokertest.Outcome[int64]
	check.NoError(f.t, f.service.Keep(f.call, &brokerapi.KeepRequest{
		Group: "G", Topic: "T", Client: client, JoinedMs: f.NowMs(), InvisibleMs: 1000, KeepForMs: 10_000,
	}, &outcome))
	f.flush()
	return check.Must(outcome.Wait(f.t))
}

func (f *fixture) keepFor(client string, seconds int) {
	for range 2 * seconds {
		f.Pass(time.Second / 2)
		f.keep(client)
	}
}

func (f *fixture) mark(ack brokerapi.Ack) {
	var outcome brokertest.Outcome[brokerapi.ChangeInvisibleResult]
	req := brokerapi.ChangeInvisibleRequest{Ack: ack, InvisibleMs: 1000, Suspend: true, Renewal: true}
	check.NoError(f.t, f.service.ChangeInvisible(f.call, &req, &outcome))
	f.flush()
}

func TestKeepRenewsOrderedLeases(t *testing.T) {
	for _, order := range []string{"key", "queue"} {
		held := func(name string, test func(*testing.T, *fixture, brokerapi.Ack)) {
			scenario(t, order+"/"+name, func(t *testing.T, f *fixture) {
				f.orderBy(order)
				f.sendKeyed("a1 a2")
				test(t, f, f.pop(heldBy("me"), upTo(1)).is("a1").ack(0))
			})
		}
		held("while the client lives", func(_ *testing.T, f *fixture, ack brokerapi.Ack) {
			f.mark(ack)
			f.keepFor("me", 5)
			f.pop(inOrder).is(nothing)
			f.Pass(time.Second)
			f.keep("me") // That is too late.
			f.pop(inOrder).is("a1")
		})
		held("but not one that may not have arrived", func(_ *testing.T, f *fixture, _ brokerapi.Ack) {
			f.keepFor("me", 1)
			f.pop(inOrder).is("a1")
		})
		held("but not another client's", func(_ *testing.T, f *fixture, ack brokerapi.Ack) {
			f.mark(ack)
			f.keepFor("other", 1)
			f.pop(inOrder).is("a1")
		})
		held("but not for ever", func(t *testing.T, f *fixture, ack brokerapi.Ack) {
			f.mark(ack)
			f.keepFor("me", 11)
			check.Equal(t, "retries", f.pop(inOrder).is("a1").Messages[0].Redeliveries, 1)
		})
	}
	scenario(t, "within the longest invisible time", func(t *testing.T, f *fixture) {
		req := brokerapi.KeepRequest{Group: "G", Topic: "T", Client: "me", InvisibleMs: 3_600_001}
		brokertest.Refused(t, f.service.Keep(f.call, &req, nil), code.SystemError, "timerMaxDelaySec")
	})
}

func TestKeepJoinsABroadcast(t *testing.T) {
	broadcast(t, "before the first pop", func(t *testing.T, f *fixture) {
		f.send("old")
		f.Pass(tick)
		joinedMs := f.keep("a")
		check.Equal(t, "the join is stored", f.seat(0) != "", true)
		f.send("x")
		f.Pass(2 * time.Minute)
		check.Equal(t, "the join that another proxy learns", f.keep("a"), joinedMs)
		f.pop(f.joining("a")).is("x")
	})
}

func TestKeepRenewsTheMessagesOfAMember(t *testing.T) {
	held := func(name string, test func(f *fixture, a option, ack brokerapi.Ack)) {
		broadcast(t, name, func(_ *testing.T, f *fixture) {
			a := f.joining("a")
			f.send("x")
			test(f, a, f.pop(a, invisible(1000)).is("x").own(0))
		})
	}
	held("while it lives", func(f *fixture, a option, ack brokerapi.Ack) {
		f.mark(ack)
		f.keepFor("a", 5)
		f.pop(a).is(nothing)
	})
	held("but not for ever", func(f *fixture, a option, ack brokerapi.Ack) {
		f.mark(ack)
		f.keepFor("a", 11)
		check.Equal(f.t, "retries", f.pop(a).is("x").Messages[0].Redeliveries, 1)
	})
	held("but not one that may not have arrived", func(f *fixture, a option, _ brokerapi.Ack) {
		f.keepFor("a", 1)
		f.pop(a).is("x")
	})
	held("but not one that has failed", func(f *fixture, a option, ack brokerapi.Ack) {
		f.mark(ack)
		f.changeOwn(ack, 1000)
		f.keepFor("a", 1)
		f.pop(a).is("x")
	})
}
