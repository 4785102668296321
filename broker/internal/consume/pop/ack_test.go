package pop_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/consume/pop"
	"github.com/castor-mq/castor/broker/internal/consume/pop/lease"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

func ackAt(topic string, offset, popTimeMs int64) brokerapi.Ack {
	k := brokerapi.GroupQueue{Group: "G", Topic: topic}
	return brokerapi.Ack{GroupQueue: k, Offset: offset, PopTimeMs: popTimeMs}
}

// ack returns the ack of one of the messages.
func (r *reply) ack(i int) brokerapi.Ack {
	h, group := r.Messages[i].Handle, r.request.Group
	k := brokerapi.GroupQueue{Group: group, Topic: h.Source.Topic(group, r.request.Topic), QueueID: h.QueueID}
	return brokerapi.Ack{GroupQueue: k, Offset: h.Offset, PopTimeMs: h.PopTimeMs}
}

func (f *fixture) submitAcks(acks ...brokerapi.Ack) *brokertest.Outcome[brokerapi.AckResult] {
	defer f.flush()
	outcome := new(brokertest.Outcome[brokerapi.AckResult])
	if err := f.service.Ack(f.call, acks, outcome); err != nil {
		outcome.Done(nil, err)
	}
	return outcome
}

// ack returns "ok", "stale" or the response code for each ack.
func (f *fixture) ack(acks ...brokerapi.Ack) string {
	return describeAcks(check.Must(f.submitAcks(acks...).Wait(f.t)))
}

func describeAcks(result brokerapi.AckResult) string {
	var words []string
	for _, o := range result.Outcomes {
		var refusal *code.Error
		switch {
		case errors.As(o.Err, &refusal):
			words = append(words, refusal.Code.String())
		case o.Stale:
			words = append(words, "stale")
		default:
			words = append(words, "ok")
		}
	}
	return strings.Join(words, " ")
}

func (f *fixture) change(
	ack brokerapi.Ack, invisibleMs int64, suspend bool,
) *brokertest.Outcome[brokerapi.ChangeInvisibleResult] {
	defer f.flush()
	outcome := new(brokertest.Outcome[brokerapi.ChangeInvisibleResult])
	req := &brokerapi.ChangeInvisibleRequest{Ack: ack, InvisibleMs: invisibleMs, Suspend: suspend}
	if err := f.service.ChangeInvisible(f.call, req, outcome); err != nil {
		outcome.Done(nil, err)
	}
	return outcome
}

// extend reports whether the lease was found.
func (f *fixture) extend(ack brokerapi.Ack, invisibleMs int64) bool {
	return !check.Must(f.change(ack, invisibleMs, false).Wait(f.t)).Stale
}

func TestAck(t *testing.T) {
	scenario(t, "ends exactly its deliveries", func(t *testing.T, f *fixture) {
		f.send("a b c d")
		f.sendTo("T", 1, "x y")
		first, other := f.pop(upTo(3)), f.pop(inQueue(1))
		f.Pass(tick)
		second := f.pop().is("d")
		stranger := first.ack(1)
		stranger.Group = "unknown"
		check.Equal(t, "acks",
			f.ack(first.ack(0), second.ack(0), other.ack(1), first.ack(2), ackAt("T", 1, 7), stranger),
			"ok ok ok ok stale stale")
		check.Equal(t, "repeated ack", f.ack(first.ack(0)), "stale")
		f.expectInFlight("1 1 4")
		check.Equal(t, "acks", f.counts().Acks, 4)
		check.Equal(t, "unacknowledged", f.progress().Unacked("G", "T"), 2)
	})
	scenario(t, "waits for a confirmation, even if it changes nothing", func(t *testing.T, f *fixture) {
		f.send("a")
		r := f.pop()
		f.Hold()
		effective, stale := f.submitAcks(r.ack(0)), f.submitAcks(ackAt("T", 0, 7))
		changed, unchanged := f.change(r.ack(0), 5, false), f.change(ackAt("T", 0, 7), 5, false)
		check.Equal(t, "answered early",
			effective.Completed() || stale.Completed() || changed.Completed() || unchanged.Completed(), false)
		f.Demote()
		for _, o := range []*brokertest.Outcome[brokerapi.AckResult]{effective, stale, f.submitAcks(r.ack(0))} {
			_, err := o.Wait(t)
			check.Equal(t, "error of an ack", err, brokerapi.ErrNotMaster)
		}
		late := f.change(r.ack(0), 5, false)
		for _, o := range []*brokertest.Outcome[brokerapi.ChangeInvisibleResult]{changed, late} {
			_, err := o.Wait(t)
			check.Equal(t, "error of a change", err, brokerapi.ErrNotMaster)
		}
	})
	scenario(t, "and a change are refused outside the queues", func(t *testing.T, f *fixture) {
		f.send("expired")
		f.Expire()
		f.send("a")
		inQueue := func(id int32) brokerapi.Ack { a := ackAt("T", 0, 1); a.QueueID = id; return a }
		for ack, want := range map[brokerapi.Ack]code.Response{
			ackAt("U", 1, 1): code.TopicNotExist, inQueue(-1): code.MessageIllegal, inQueue(2): code.MessageIllegal,
			ackAt("T", 0, 1): code.NoMessage, ackAt("T", 3, 1): code.NoMessage,
		} {
			outcome := check.Must(f.submitAcks(ack).Wait(t)).Outcomes[0]
			brokertest.Refused(t, outcome.Err, want, "")
			check.Equal(t, "stale", outcome.Stale, true)
			_, err := f.change(ack, 1, false).Wait(t)
			brokertest.Refused(t, err, want, "")
		}
		check.Equal(t, "acks at the bounds", f.ack(ackAt("T", 1, 1), ackAt("T", 2, 1), inQueue(1)), "stale stale stale")
		_, err := f.change(ackAt("T", 2, 1), 1, false).Wait(t)
		brokertest.Refused(t, err, code.NoMessage, "store:1~2")
		_, err = f.change(ackAt("T", 1, 1), 3_600_001, false).Wait(t)
		brokertest.Refused(t, err, code.SystemError, "timerMaxDelaySec")
	})
	scenario(t, "cancels the retry of an expired lease", func(t *testing.T, f *fixture) {
		f.send("a b")
		r := f.pop()
		f.Pass(time.Second)
		check.Equal(t, "ack", f.ack(r.ack(0)), "ok")
		f.pop().is("b")
	})
	scenario(t, "is refused once the retry cannot be found", func(t *testing.T, f *fixture) {
		f.send(strings.Repeat("a ", lease.MaxCopies+2))
		first := f.pop(upTo(2))
		f.Pass(time.Second)
		for range lease.MaxCopies / 32 {
			f.pop()
		}
		f.Hold()
		f.Pass(time.Second)
		f.Hold()
		f.Pass(0)
		f.Hold()
		f.Pass(0)
		overtaken := f.submitAcks(first.ack(0))
		f.Release()
		f.Pass(0)
		check.Equal(t, "retries", f.counts().Retries, lease.MaxCopies+2)
		check.Equal(t, "overtaken ack", describeAcks(check.Must(overtaken.Wait(t))), code.NoMessage.String())
		check.Equal(t, "late ack", f.ack(first.ack(1)), code.NoMessage.String())
	})
	scenario(t, "is one of many that need several records", func(t *testing.T, f *fixture) {
		const n = 200
		topic := strings.Repeat("t", 127)
		f.PutTopic(topic, n)
		f.PutGroup(topic[:100])
		var acks []brokerapi.Ack
		for id := range int32(n) {
			f.sendTo(topic, id, "a")
			acks = append(acks, f.pop(as(topic[:100], topic), inQueue(id)).ack(0))
		}
		from := f.Store.Log.Appended()
		f.ack(acks...)
		check.Equal(t, "in flight", f.service.Gauges().InFlight, 0)
		check.Equal(t, "KiB in the first record", f.Record(from).Size()>>10, 32)
	})
}

func TestPopRefuseLateAck(t *testing.T) {
	for name, options := range map[string][]option{"unordered": nil, "ordered": {ordered("")}} {
		scenario(t, name, func(t *testing.T, f *fixture) {
			f.Configure(func(c *conf.Broker) { c.PopRefuseLateAck = true })
			const late = "NO_MESSAGE"
			f.send("a b c")
			r := f.pop(options...)
			a, b, c := r.ack(0), r.ack(1), r.ack(2)
			a.HandleMs, b.HandleMs, c.HandleMs = 1000, 1000, 1000
			check.Equal(t, "in time", f.ack(a), "ok")
			check.Equal(t, "repeated in time", f.ack(a), "stale")
			check.Equal(t, "renewed", f.extend(b, 1500), true)
			f.Pass(time.Second)
			check.Equal(t, "after a renewal", f.ack(b), "ok")
			f.Pass(time.Second)
			change := &brokerapi.ChangeInvisibleRequest{Ack: c, InvisibleMs: 1000}
			brokertest.Refused(t, f.service.ChangeInvisible(f.call, change, nil), code.NoMessage, receipt.Expired)
			brokertest.Refused(t, check.Must(f.submitAcks(c).Wait(t)).Outcomes[0].Err, code.NoMessage, receipt.Expired)
			again := f.pop(options...).is("c")
			check.Equal(t, "while another consumer has it", f.ack(c), late)
			check.Equal(t, "the other consumer", f.ack(again.ack(0)), "ok")
			check.Equal(t, "after the other consumer", f.ack(c), late)
		})
	}
}

func TestChangeInvisible(t *testing.T) {
	scenario(t, "moves the end of a lease", func(t *testing.T, f *fixture) {
		f.send("longer shorter")
		r := f.pop()
		f.Pass(500 * time.Millisecond)
		check.Equal(t, "result", check.Must(f.change(r.ack(0), 2000, false).Wait(t)),
			brokerapi.ChangeInvisibleResult{PopTimeMs: startMs, InvisibleMs: 2500})
		check.Equal(t, "result", check.Must(f.change(r.ack(1), -9, false).Wait(t)),
			brokerapi.ChangeInvisibleResult{PopTimeMs: startMs, InvisibleMs: 500})
		check.Equal(t, "checkpoints", f.counts().Checkpoints, 3)
		f.Pass(2*time.Second - tick)
		f.pop().is("shorter")
		check.Equal(t, "an expired lease is found", f.extend(r.ack(1), 1000), false)
		f.Pass(tick)
		f.pop().is("longer")
	})
	scenario(t, "is stale if an ack precedes it", func(t *testing.T, f *fixture) {
		f.send("a")
		r := f.pop()
		f.Hold()
		f.submitAcks(r.ack(0))
		outcome, atOnce := f.change(r.ack(0), 1, false), f.change(r.ack(0), 0, false)
		f.Release()
		check.Equal(t, "stale", check.Must(outcome.Wait(t)).Stale, true)
		check.Equal(t, "stale, although no lease was to remain", check.Must(atOnce.Wait(t)).Stale, false)
	})
}

func TestOrderedPop(t *testing.T) {
	scenario(t, "blocks its queue until all messages are acknowledged", func(t *testing.T, f *fixture) {
		f.send("a b c d")
		r := f.pop(ordered("1"), upTo(3)).is("a b c")
		check.Equal(t, "revive queue", r.Messages[0].Handle.ReviveQueue, receipt.OrderedQueue)
		f.pop(ordered("2")).is(nothing)
		waiting := f.pop(ordered("2"), wait(time.Minute))
		check.Equal(t, "acks", f.ack(r.ack(0), r.ack(2), ackAt("T", 3, r.PopTimeMs)),
			"ok ok "+code.MessageIllegal.String())
		check.Equal(t, "an acknowledged lease is found", f.extend(r.ack(2), 9), false)
		f.Pass(tick)
		waiting.is(pending)
		check.Equal(t, "offset and unacknowledged", fmt.Sprint(f.committed("T"), f.progress().Unacked("G", "T")), "1 0")
		f.ack(r.ack(1))
		waiting.is("d")
		check.Equal(t, "counts", f.counts(), pop.Counts{Checkpoints: 2, Acks: 3})
	})
	scenario(t, "delivers the open messages again, and no new ones", func(t *testing.T, f *fixture) {
		f.send("a b c d")
		first := f.pop(ordered("1"), upTo(3))
		f.ack(first.ack(0), first.ack(2))
		waiting := f.pop(ordered("2"), wait(time.Minute), upTo(1), invisible(0))
		f.Pass(time.Second - tick)
		waiting.is(pending)
		f.Pass(tick)
		waiting.is("b")
		f.call.MayBlock = false
		check.Equal(t, "without leave to block", f.pop(ordered("3")).err, brokerapi.ErrColdRead)
		f.call.MayBlock = true
		third := f.pop(ordered("3")).is("b c")
		check.Equal(t, "redeliveries", fmt.Sprint(third.Messages[0].Redeliveries, third.Messages[1].Redeliveries),
			"2 1")
		check.Equal(t, "pop time", third.PopTimeMs, waiting.PopTimeMs+1)
		check.Equal(t, "retry copies", len(f.Messages(retryV1, 0)), 0)
	})
	scenario(t, "is repeated for the same attempt, in its own queue only", func(t *testing.T, f *fixture) {
		f.send("a b")
		f.sendTo("T", 1, "x")
		f.Hold()
		first, repeated := f.pop(ordered("1"), upTo(1)), f.pop(ordered("1"), inQueue(-1)).is(pending)
		f.Release()
		first.is("a")
		check.Equal(t, "redeliveries", repeated.is("a").Messages[0].Redeliveries, 0)
		f.pop(ordered("1"), inQueue(-1)).is("a")
	})
	scenario(t, "repeats no attempt that another has overtaken during its read", func(t *testing.T, f *fixture) {
		f.send("a b")
		f.pop(ordered("1"))
		f.Pass(time.Second)
		f.Cool()
		var began bool
		f.FS.Inject(func(op vfs.Op, path string, _, _ int64) error {
			if op == vfs.OpReadAt && strings.Contains(path, "commitlog") && !began {
				began = true
				f.ack(f.pop(ordered("2"), invisible(0)).is("a b").ack(1))
			}
			return nil
		})
		r := f.pop(ordered("1")).is("a b")
		check.Equal(t, "redeliveries", fmt.Sprint(r.Messages[0].Redeliveries, r.Messages[1].Redeliveries), "2 2")
	})
	scenario(t, "waits a second for the first try of its attempt", func(_ *testing.T, f *fixture) {
		f.send("a")
		f.Hold()
		f.pop(ordered("1"))
		repeated := f.pop(ordered("1"))
		f.Pass(time.Second - tick)
		repeated.is(pending)
		f.Pass(tick)
		repeated.is(nothing)
	})
	scenario(t, "reads no retries, and gives way to a plain pop", func(t *testing.T, f *fixture) {
		f.PutTopic(retryV1, 1)
		f.sendTo(retryV1, 0, "retry")
		f.send("a b")
		f.ack(f.pop(ordered("1")).is("a b").ack(1))
		f.pop(invisible(9000)).is("retry")
		f.Pass(time.Second)
		f.pop().is("a")
		f.expectInFlight("0 2 2")
	})
	scenario(t, "passes a lost message, but not one that awaits its repair", func(t *testing.T, f *fixture) {
		repairable := true
		f.Journal.ReportDamage(f.Log, func() bool { return repairable })
		f.send("first second")
		f.Damage(f.pop(ordered("1"), invisible(0)).view(0).PhyOffset(), "first")
		check.Equal(t, "waits for a repair", strings.Contains(f.pop(ordered("2")).summary(), "waits for a repair"),
			true)
		f.sendTo("T", 1, strings.Repeat("x ", 20))
		for range 20 {
			f.ack(f.pop(ordered("2"), inQueue(-1), upTo(1)).is("x").ack(0))
		}
		repairable = false
		f.pop(ordered("3")).is("second")
		check.Equal(t, "dropped", f.counts().Dropped, 1)
	})
}
