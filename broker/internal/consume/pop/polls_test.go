package pop_test

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/state"
)

var patiently = wait(time.Minute)

// consumer is the session of a member of G.
type consumer struct {
	brokerapi.Session
	closed atomic.Bool
}

func (c *consumer) Alive() bool        { return !c.closed.Load() }
func (c *consumer) RemoteAddr() string { return "127.0.0.1:1" }

// join makes the following requests those of a new member.
func (f *fixture) join() *consumer {
	c := new(consumer)
	f.call.Session = c
	check.Must(f.sessions.Heartbeat(f.call, &body.HeartbeatData{
		ClientID: fmt.Sprint("client", f.sessions.Len()), ConsumerDataSet: []body.ConsumerData{{GroupName: "G"}},
	}))
	return c
}

func TestWaitingRequest(t *testing.T) {
	scenario(t, "ends at its time", func(t *testing.T, f *fixture) {
		f.Pass(time.Second)
		r := f.pop(wait(2 * time.Second))
		f.Pass(2*time.Second - tick)
		r.is(pending)
		f.Pass(tick)
		check.Equal(t, "held and waiting", fmt.Sprint(r.is(nothing).Held, f.service.Gauges().Waiting), "true 0")
	})
	scenario(t, "is woken by a message of its queues, the oldest first", func(_ *testing.T, f *fixture) {
		first, second := f.pop(patiently), f.pop(patiently)
		other, all := f.pop(patiently, inQueue(1)), f.pop(patiently, as("H", "T"), inQueue(-1))
		notified := f.notify(patiently, as("I", "T"))
		f.send("a")
		first.is("a")
		second.is(pending)
		other.is(pending)
		all.is("a")
		notified.is("a")
	})
	scenario(t, "is woken by a retry, whichever queue it reads", func(_ *testing.T, f *fixture) {
		f.send("a")
		f.pop().is("a")
		r := f.pop(patiently, inQueue(1))
		f.Pass(time.Second)
		r.is("a")
	})
	scenario(t, "passes its wakeup on", func(t *testing.T, f *fixture) {
		f.send("a b c")
		f.pop()
		waiting := []*reply{f.pop(patiently, upTo(1)), f.pop(patiently, upTo(1)), f.pop(patiently, upTo(1))}
		f.Commit(state.ResetPut("G", "T", 0, 0))
		var got []string
		for _, r := range waiting {
			got = append(got, r.summary())
		}
		// A take that overtakes the dispatch of the reset is void and is repeated, so the order may change.
		slices.Sort(got)
		check.Equal(t, "replies", strings.Join(got, " "), "a b c")
	})
	scenario(t, "passes rejected messages after a second", func(_ *testing.T, f *fixture) {
		x, y := f.pop(patiently, tagged("x")), f.pop(patiently, tagged("y"))
		notified := f.notify(patiently, as("H", "T"), tagged("x"))
		f.send("y")
		y.is("y")
		f.send("a")
		f.Pass(time.Second - tick)
		f.expectInFlight("1 0 1")
		f.Pass(tick)
		f.expectInFlight("0 2 2")
		x.is(pending)
		notified.is(pending)
		f.send("x")
		x.is("x")
		notified.is("x")
	})
	scenario(t, "is counted by its queue id", func(t *testing.T, f *fixture) {
		f.pop(patiently, inQueue(-1))
		f.pop(patiently, inQueue(-2), ordered(""))
		f.notify(patiently, inQueue(-1))
		f.pop(patiently)
		for id, want := range map[int32]int{-5: 2, 0: 1, 1: 0} {
			k := brokerapi.GroupQueue{Group: "G", Topic: "T", QueueID: id}
			check.Equal(t, fmt.Sprint("pops in queue ", id), check.Must(f.service.PollingCount(f.call, k)), want)
		}
		check.Equal(t, "waiting", f.service.Gauges().Waiting, 4)
	})
	scenario(t, "is refused beyond the limits, in which long filters weigh more", func(_ *testing.T, f *fixture) {
		f.Configure(func(c *conf.Broker) { c.PopPollingSize, c.MaxPopPollingSize = 2, 5 })
		f.pop(patiently, tagged(strings.Repeat("x", 1023))).is(pending)
		heavy := f.pop(patiently, tagged(strings.Repeat("x", 2048))).is(pending)
		f.pop(patiently).is(full)
		f.pop(patiently, inQueue(1)).is(pending)
		f.pop(patiently, inQueue(1)).is(full)
		heavy.poll.Cancel()
		heavy.is(nothing)
		for _, id := range []int32{0, 1, -1} {
			f.pop(patiently, inQueue(id)).is(pending)
		}
		f.pop(patiently, inQueue(-1)).is(full)
	})
	scenario(t, "ends when the broker stops", func(_ *testing.T, f *fixture) {
		r := f.pop(patiently)
		f.service.Close()
		r.is(nothing)
		f.pop(patiently).is(nothing)
	})
	scenario(t, "takes nothing during a planned switch", func(_ *testing.T, f *fixture) {
		r := f.pop(patiently)
		f.Term.SetDraining(true)
		f.send("a")
		r.is(nothing)
	})
	scenario(t, "ends within a second of its connection", func(_ *testing.T, f *fixture) {
		f.join()
		alive := f.pop(patiently)
		c, r := f.join(), f.pop(patiently)
		f.Pass(time.Second)
		c.closed.Store(true)
		f.Pass(time.Second - tick)
		r.is(pending)
		f.Pass(tick)
		r.is(nothing)
		alive.is(pending)
	})
}

func TestAbandonedPopLeavesItsMessagesToOthers(t *testing.T) {
	for name, abandon := range map[string]func(*fixture, *consumer, *reply){
		"cancelled":      func(_ *fixture, _ *consumer, r *reply) { r.poll.Cancel() },
		"disconnected":   func(_ *fixture, c *consumer, _ *reply) { c.closed.Store(true) },
		"left its group": func(f *fixture, c *consumer, _ *reply) { f.sessions.Unregister(c, "", "G") },
	} {
		scenario(t, name+" while it waits", func(_ *testing.T, f *fixture) {
			c, gone := f.join(), f.pop(patiently)
			f.join()
			next := f.pop(patiently)
			abandon(f, c, gone)
			f.send("a")
			gone.is(nothing)
			next.is("a")
		})
		scenario(t, name+" before the confirmation", func(t *testing.T, f *fixture) {
			f.send("a")
			c := f.join()
			f.Hold()
			gone := f.pop()
			abandon(f, c, gone)
			f.Release()
			gone.is(nothing)
			f.Pass(tick)
			f.Pass(tick)
			f.join()
			check.Equal(t, "retries", f.pop().is("a").view(0).ReconsumeTimes(), 0)
		})
	}
}

func TestThresholdOfUnacknowledgedMessages(t *testing.T) {
	scenario(t, "blocks a queue until acks or expiry free it", func(_ *testing.T, f *fixture) {
		f.Configure(func(c *conf.Broker) { c.EnablePopMessageThreshold, c.PopInflightMessageThreshold = true, 1 })
		f.send("a b c d")
		first := f.pop(upTo(1)).is("a")
		f.pop(upTo(1)).is("b")
		waiting := f.pop(patiently, upTo(1)).is(pending)
		f.ack(first.ack(0))
		waiting.is("c")
		waiting = f.pop(patiently, upTo(1), ordered("")).is(pending)
		f.Pass(time.Second)
		waiting.is("d")
	})
	scenario(t, "does not block retries", func(_ *testing.T, f *fixture) {
		f.Configure(func(c *conf.Broker) { c.EnablePopMessageThreshold, c.PopInflightMessageThreshold = true, 0 })
		f.PutTopic(retryV1, 1)
		f.sendTo(retryV1, 0, "a b")
		f.pop(upTo(1)).is("a")
		f.pop(upTo(1)).is("b")
	})
}
