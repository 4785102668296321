package pop_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/consume/pop"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/projection/pins"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/state"
)

const (
	startMs = brokertest.StartMs
	// tick is the precision of the service's deadlines. Tests let multiples of it pass.
	tick    = 25 * time.Millisecond
	retryV1 = "%RETRY%G_T"
	retryV2 = "%RETRY%G+T"
)

// fixture is a master with a group G and a topic T of two queues. Pops read retries last.
type fixture struct {
	*brokertest.Broker
	*brokertest.JumpingClock
	t        *testing.T
	service  *pop.Service
	state    *pop.State
	sessions *session.Registry
	logs     *observer.ObservedLogs
	call     brokerapi.Call // of the following requests
}

// scenario runs a subtest in which synctest.Wait can wait for the service's goroutines.
func scenario(t *testing.T, name string, test func(*testing.T, *fixture)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := &fixture{t: t, state: pop.NewState(), call: brokerapi.Call{MayBlock: true}}
			f.Broker = brokertest.New(t, map[string]string{"popFromRetryProbability": "0", "timerMaxDelaySec": "3600"},
				f.state.Projection())
			f.JumpingClock = f.Jumping
			f.sessions = session.New(session.Deps{
				FirstOffsets: brokertest.NoFirstOffsets,
				Tables:       f.Store.State, CommitLog: f.Store.Log,
				Config: f.Config, Clock: f.Clock, Log: f.Log, Journal: f.Journal, Meta: f.Meta,
			})
			core, logs := observer.New(zap.WarnLevel)
			f.Env.Log = zap.New(core)
			f.Env.Removals = removal.NewLedger(f.Env.Log)
			f.logs, f.service = logs, pop.New(pop.Deps{
				Env: f.Env, State: f.state, Sessions: f.sessions, Offsets: f.Offsets,
				Kept: f.Waiting,
			})
			f.Journal.Register("pop", f.service)
			f.Start()
			synctest.Wait()
			f.PutTopic("T", 2)
			f.PutGroup("G")
			test(t, f)
		})
	})
}

// send stores a message in queue 0 of T for each word. The word is also its tag.
func (f *fixture) send(words string) { f.sendTo("T", 0, words) }

func (f *fixture) sendTo(topic string, queueID int32, words string) {
	for word := range strings.FieldsSeq(words) {
		f.Put(topic, queueID, word, "TAGS", word)
	}
	synctest.Wait()
}

// option changes a request. Without any, G takes up to 32 messages from queue 0 of T for a second.
type option = func(*brokerapi.PopRequest)

func upTo(n int32) option         { return func(r *brokerapi.PopRequest) { r.MaxMessages = n } }
func inQueue(id int32) option     { return func(r *brokerapi.PopRequest) { r.QueueID = id } }
func invisible(ms int64) option   { return func(r *brokerapi.PopRequest) { r.InvisibleMs = ms } }
func tagged(tags string) option   { return func(r *brokerapi.PopRequest) { r.Expression = tags } }
func wait(d time.Duration) option { return func(r *brokerapi.PopRequest) { r.PollTime = d } }
func as(group, topic string) option {
	return func(r *brokerapi.PopRequest) { r.Group, r.Topic = group, topic }
}
func fromLast(r *brokerapi.PopRequest) { r.FromFirst = false }

func ordered(attempt string) option {
	return func(r *brokerapi.PopRequest) { r.Ordered, r.AttemptID = true, attempt }
}

func requestOf(options []option) *brokerapi.PopRequest {
	r := &brokerapi.PopRequest{
		GroupQueue: brokerapi.GroupQueue{Group: "G", Topic: "T"}, MaxMessages: 32, InvisibleMs: 1000, FromFirst: true,
	}
	for _, change := range options {
		change(r)
	}
	return r
}

// reply is the outcome of a pop, a notification or a peek.
type reply struct {
	brokerapi.PopResult
	t       *testing.T
	request *brokerapi.PopRequest
	poll    brokerapi.Poll
	done    bool
	err     error
}

func (r *reply) Done(result *brokerapi.PopResult, err error) {
	if r.done {
		r.t.Error("a request has completed twice")
	}
	if r.done, r.err = true, err; result != nil {
		r.PopResult = *result
		r.Messages = nil
		for _, m := range result.Messages {
			m.Record = bytes.Clone(m.Record)
			r.Messages = append(r.Messages, m)
		}
	}
}

func (r *reply) view(i int) *message.View {
	v := new(message.View)
	check.NoError(r.t, v.Parse(r.Messages[i].Record))
	return v
}

// Summaries of replies without messages.
const (
	pending = "(pending)"
	nothing = "(nothing)"
	full    = "(full)"
)

// summary returns the bodies of the messages, or what happened instead.
func (r *reply) summary() string {
	synctest.Wait()
	switch {
	case !r.done:
		return pending
	case r.err != nil:
		return r.err.Error()
	case r.Code != code.Success:
		return map[code.Response]string{code.PollingTimeout: nothing, code.PollingFull: full}[r.Code]
	}
	var bodies []string
	for i := range r.Messages {
		bodies = append(bodies, string(r.view(i).Body()))
	}
	return strings.Join(bodies, " ")
}

func (r *reply) is(want string) *reply {
	r.t.Helper()
	check.Equal(r.t, "reply", r.summary(), want)
	return r
}

type operation func(
	brokerapi.Call, *brokerapi.PopRequest, brokerapi.Completion[brokerapi.PopResult],
) (brokerapi.Poll, error)

// submit starts a request, without the flush that a transport adds.
func (f *fixture) submit(serve operation, options ...option) *reply {
	r := &reply{t: f.t, request: requestOf(options)}
	poll, err := serve(f.call, r.request, r)
	if r.poll = poll; err != nil {
		r.Done(nil, err)
	}
	return r
}

func (f *fixture) flush() {
	f.service.Flush()
	synctest.Wait()
}

func (f *fixture) pop(options ...option) *reply {
	defer f.flush()
	return f.submit(f.service.Pop, options...)
}

func (f *fixture) notify(options ...option) *reply {
	defer f.flush()
	return f.submit(f.service.Notify, options...)
}

func (f *fixture) peek(options ...option) *reply {
	r := &reply{t: f.t, request: requestOf(options)}
	if err := f.service.Peek(f.call, r.request, r); err != nil {
		r.Done(nil, err)
	}
	return r
}

// expectInFlight checks the count, the oldest and the next offset of G in queue 0 of T.
func (f *fixture) expectInFlight(want string) {
	f.t.Helper()
	check.Equal(f.t, "in flight, oldest, next", fmt.Sprintln(f.leases("T")), want+"\n")
}

// counts returns the totals of G in T.
func (f *fixture) counts() (c pop.Counts) {
	for _, c := range f.service.Counts() {
		if c.Group == "G" && c.Topic == "T" {
			c.Group, c.Topic, c.Unordered = "", "", false
			return c
		}
	}
	return c
}

// committed returns the consumer offset of G in a queue 0, or -1.
func (f *fixture) committed(topic string) int64 {
	if offset, ok := f.Store.State.Offset("G", topic, 0); ok {
		return offset
	}
	return -1
}

// refuseRecords makes the store keep its last room for copies.
func (f *fixture) refuseRecords(on bool) {
	room := pins.Room{Capacity: pins.Unlimited, Limit: pins.Unlimited, Stop: pins.Unlimited}
	if on {
		room.Stop = -brokertest.SegmentSize
	}
	f.Store.Pins.Post(room, nil)
	f.Store.Pins.MayProgress(-brokertest.SegmentSize, 0) // The share of consumers is used up.
}

// fillDisk makes the store refuse messages, but not state records.
func (f *fixture) fillDisk(on bool) {
	f.FS.SetFree(map[bool]int64{true: 8 << 10, false: 1 << 40}[on])
	check.NoError(f.t, f.Store.Clean(false))
	check.Equal(f.t, "the disk is full", f.Store.Writeable() != nil, on)
	f.refuseRecords(false)
}

// restart begins a term with the state that a checkpoint yields.
func (f *fixture) restart() {
	f.Demote()
	check.NoError(f.t, f.state.Decode(f.state.Encode(nil)))
	f.Start()
	synctest.Wait()
}

func TestAccessRefusals(t *testing.T) {
	for name, c := range map[string]struct {
		spoil func(*fixture)
		code  code.Response
		text  string
	}{
		"replica":  {func(f *fixture) { f.Demote() }, code.ServiceNotAvailable, "not the master"},
		"draining": {func(f *fixture) { f.Term.SetDraining(true) }, code.ServiceNotAvailable, "not the master"},
		"broker permission": {
			func(f *fixture) { f.Configure(func(c *conf.Broker) { c.BrokerPermission = rocketmq.PermWrite }) },
			code.NoPermission, "pop message is forbidden",
		},
		"missing topic": {
			func(f *fixture) { f.Commit(state.TopicDelete("T")) }, code.TopicNotExist, "topic[T] not exist",
		},
		"topic permission": {
			func(f *fixture) { f.PutTopic("T", 2, func(c *body.TopicConfig) { c.Perm = rocketmq.PermWrite }) },
			code.NoPermission, "topic[T] peeking message is forbidden",
		},
		"queue": {func(f *fixture) { f.PutTopic("T", 1) }, code.InvalidParameter, "queueId[1] is illegal"},
		"missing group": {func(f *fixture) {
			f.Configure(func(c *conf.Broker) { c.AutoCreateSubscriptionGroup = false })
			f.Commit(state.GroupDelete("G", true))
		}, code.SubscriptionGroupNotExist, "G"},
		"disabled group": {
			func(f *fixture) { f.PutGroup("G", func(c *body.SubscriptionGroupConfig) { c.ConsumeEnable = false }) },
			code.NoPermission, "subscription group no permission",
		},
		"group forbidden the topic": {
			func(f *fixture) { check.NoError(f.t, f.Meta.SetReadable("G", "T", false, nil)) },
			code.NoPermission, "group[G] is forbidden for topic[T]",
		},
	} {
		scenario(t, name, func(t *testing.T, f *fixture) {
			f.sendTo("T", 1, "a")
			f.peek(inQueue(1)).is("a")
			c.spoil(f)
			_, err := f.service.PollingCount(f.call, brokerapi.GroupQueue{Group: "G", Topic: "T", QueueID: 1})
			for _, err := range []error{err, f.pop(inQueue(1)).err, f.notify(inQueue(1)).err, f.peek(inQueue(1)).err} {
				brokertest.Refused(t, err, c.code, c.text)
			}
			check.Equal(t, "in flight", f.service.Gauges().InFlight, 0)
		})
	}
	scenario(t, "of a request that has waited", func(t *testing.T, f *fixture) {
		first, second := f.pop(wait(time.Minute)), f.pop(wait(time.Minute))
		check.NoError(t, f.Meta.SetReadable("G", "T", false, nil))
		f.send("a")
		brokertest.Refused(t, first.err, code.NoPermission, "forbidden")
		brokertest.Refused(t, second.err, code.NoPermission, "forbidden")
	})
}

func TestLimitsOfARequest(t *testing.T) {
	scenario(t, "on both sides", func(t *testing.T, f *fixture) {
		group, topic := strings.Repeat("g", 120), strings.Repeat("t", 127)
		f.PutTopic(topic, 1)
		f.PutTopic(topic+"t", 1)
		f.PutTopic(receipt.RetryV1.Topic(group, topic), 1)
		for _, c := range []struct {
			good, bad option
			code      code.Response
			text      string
		}{
			{upTo(32), upTo(33), code.InvalidParameter, "large than 32"},
			{upTo(1), upTo(0), code.InvalidParameter, "at least 1"},
			{ordered(strings.Repeat("a", 256)), ordered(strings.Repeat("a", 257)), code.InvalidParameter, "attemptId"},
			{invisible(3_600_000), invisible(3_600_001), code.SystemError, "timerMaxDelaySec allows 3600000"},
			{as(group, topic), as(group, topic+"t"), code.InvalidParameter, "would exceed 255"},
			{
				as(group, receipt.RetryV1.Topic(group, topic)), tagged("||"), code.SubscriptionParseFailed,
				"subscription",
			},
		} {
			f.pop(c.good).is(nothing)
			brokertest.Refused(t, f.pop(c.bad).err, c.code, c.text)
		}
	})
	scenario(t, "disk read without leave to block", func(t *testing.T, f *fixture) {
		f.pop().is(nothing)
		f.send("a")
		f.Cool()
		f.call.MayBlock = false
		check.Equal(t, "error", f.pop().err, brokerapi.ErrColdRead)
		f.call.MayBlock = true
		f.pop().is("a")
	})
	scenario(t, "no further queue after 4 MiB", func(t *testing.T, f *fixture) {
		f.PutTopic("T", 20)
		for id := range int32(20) {
			f.Put("T", id, strings.Repeat("x", 250_000))
		}
		r := f.pop(inQueue(-1))
		check.Equal(t, "messages and backlog", fmt.Sprint(len(r.Messages), r.Backlog), "17 3")
	})
}

func TestPop(t *testing.T) {
	scenario(t, "leases the next messages", func(t *testing.T, f *fixture) {
		f.send("a b c d e f")
		f.pop(upTo(1)).is("a")
		f.Pass(tick)
		r := f.pop(upTo(2), invisible(700)).is("b c")
		check.Equal(t, "times, backlog, held", fmt.Sprint(r.PopTimeMs-startMs, r.InvisibleMs, r.Backlog, r.Held),
			"25 700 3 false")
		check.Equal(t, "handle", r.Messages[1].Handle, receipt.Handle{
			StartOffset: 1, PopTimeMs: startMs + 25, InvisibleMs: 700, BrokerName: "b", Offset: 2,
		})
		f.expectInFlight("3 0 3")
		check.Equal(t, "counts", f.counts(), pop.Counts{Checkpoints: 2})
		f.Stats.EachGroup(func(c stats.Consumption) {
			check.Equal(t, "pulled", fmt.Sprint(c.Messages, c.Bytes), fmt.Sprint(3, 3*len(r.Messages[0].Record)))
		})
		f.pop(as("H", "T"), upTo(1)).is("a")
		f.restart()
		f.pop().is("d e f")
		check.Equal(t, "time of an empty reply", f.pop().is(nothing).PopTimeMs, startMs+25)
	})
	scenario(t, "takes from all queues, each with its own start", func(t *testing.T, f *fixture) {
		f.send("a b c")
		f.sendTo("T", 1, "x y")
		f.pop(upTo(1)).is("a")
		r := f.pop(inQueue(-7))
		check.Equal(t, "messages", len(r.Messages), 4)
		for _, m := range r.Messages {
			check.Equal(t, "start offset", m.Handle.StartOffset, int64(1-m.Handle.QueueID))
		}
	})
	scenario(t, "passes the messages that its filter rejects", func(t *testing.T, f *fixture) {
		f.send("a b c b d")
		f.pop(tagged("b"), upTo(1)).is("b")
		f.pop(tagged("x")).is(nothing)
		f.expectInFlight("1 1 5")
		check.Equal(t, "counts", f.counts(), pop.Counts{Checkpoints: 1})
	})
	scenario(t, "follows the priorities, and the probability of retries", func(t *testing.T, f *fixture) {
		f.PutTopic("T", 3, func(c *body.TopicConfig) { c.Attributes[meta.MessageTypeAttribute] = "PRIORITY" })
		f.PutTopic(retryV1, 1)
		f.sendTo(retryV1, 0, "retry")
		for id, word := range []string{"low", "middle", "high"} {
			f.sendTo("T", int32(id), word)
		}
		orders := func() int {
			seen := map[string]bool{}
			for range 200 {
				seen[f.peek(inQueue(-1)).summary()] = true
			}
			return len(seen)
		}
		check.Equal(t, "orders", orders(), 1)
		f.peek(inQueue(-1)).is("high middle low retry")
		f.Configure(func(c *conf.Broker) { c.PriorityOrderAsc, c.PopFromRetryProbabilityForPriority = false, 100 })
		f.peek(inQueue(-1)).is("retry low middle high")
		f.PutGroup("G", func(c *body.SubscriptionGroupConfig) {
			c.Attributes = map[string]string{meta.PriorityFactorAttribute: "0"}
		})
		check.Equal(t, "orders of a group that ignores priorities", orders(), 3)
		f.peek().is("low retry")
		f.Configure(func(c *conf.Broker) { c.PopFromRetryProbability = 100 })
		f.peek().is("retry low")
	})
	scenario(t, "is not what a peek or a notification does", func(t *testing.T, f *fixture) {
		f.send(strings.Repeat("a ", 40) + "b")
		check.Equal(t, "peeked", len(f.peek(upTo(99), fromLast).Messages), 32)
		f.peek(tagged("x"), wait(time.Minute)).is(nothing)
		f.notify(upTo(0), tagged("b")).is("b")
		f.Configure(func(c *conf.Broker) { c.UseMessageFilterForNotification = false })
		f.notify(tagged("b")).is("a")
		f.expectInFlight("0 -1 -1")
	})
}

func TestFirstOffset(t *testing.T) {
	withoutMemory := func(f *fixture) { f.Configure(func(c *conf.Broker) { c.InitPopOffsetByCheckMsgInMem = false }) }
	for name, c := range map[string]struct {
		prepare func(*fixture)
		want    string
	}{
		"recent messages":   {func(*fixture) {}, "a b c"},
		"the last message":  {withoutMemory, "c"},
		"a consumer offset": {func(f *fixture) { f.Commit(state.OffsetPut("G", "T", 0, 1)) }, "b c"},
		"an offset of zero": {
			func(f *fixture) { withoutMemory(f); f.Commit(state.OffsetPut("G", "T", 0, 0)) }, "a b c",
		},
		"after retention": {func(f *fixture) { f.Expire(); f.send("d e") }, "e"},
		"an expired offset": {
			func(f *fixture) { f.Commit(state.OffsetPut("G", "T", 0, 1)); f.Expire(); f.send("d e") }, "d e",
		},
		"since another queue": {func(f *fixture) {
			withoutMemory(f)
			f.pop(inQueue(1))
			f.send("d e")
		}, "d e"},
	} {
		scenario(t, name, func(_ *testing.T, f *fixture) {
			f.send("a b c")
			c.prepare(f)
			f.pop(fromLast).is(c.want)
		})
	}
	scenario(t, "a retry topic", func(_ *testing.T, f *fixture) {
		withoutMemory(f)
		f.PutTopic(retryV1, 1)
		f.sendTo(retryV1, 0, "x y")
		f.pop(inQueue(1), fromLast).is("x y")
	})
}

func TestPopWaitsForItsLeases(t *testing.T) {
	scenario(t, "while later pops take later messages", func(t *testing.T, f *fixture) {
		f.send("a b")
		f.Hold()
		first, second := f.pop(upTo(1)).is(pending), f.pop().is(pending)
		check.Equal(t, "gauges", f.service.Gauges(), pop.Gauges{UnconfirmedTakes: 2})
		f.Release()
		first.is("a")
		second.is("b")
	})
	scenario(t, "and fails with the term", func(t *testing.T, f *fixture) {
		f.send("a")
		f.Hold()
		appended, unflushed := f.pop(), f.submit(f.service.Pop, inQueue(1), wait(time.Minute))
		f.Demote()
		check.Equal(t, "error", appended.err, brokerapi.ErrNotMaster)
		unflushed.is(nothing)
		check.NoError(t, f.Store.Truncate(f.Store.Confirmed()))
		f.Start()
		f.pop().is("a")
	})
	scenario(t, "which a planned switch appends", func(t *testing.T, f *fixture) {
		f.send("a")
		r := f.submit(f.service.Pop).is(pending)
		f.Term.Drain()
		r.is("a")
	})
	scenario(t, "and takes nothing if they cannot be appended", func(t *testing.T, f *fixture) {
		f.send("a")
		r := f.submit(f.service.Pop)
		f.refuseRecords(true)
		f.flush()
		brokertest.Refused(t, r.err, code.ServiceNotAvailable, "not confirmed")
		f.refuseRecords(false)
		f.pop().is("a")
	})
	scenario(t, "and starts over if a reset makes them void", func(t *testing.T, f *fixture) {
		f.send("a b c")
		r := f.submit(f.service.Pop)
		f.Commit(state.ResetPut("G", "T", 0, 2))
		f.flush()
		r.is("c")
		_, stays := f.Store.State.Reset("G", "T", 0)
		check.Equal(t, "the reset stays pending", stays, false)
		check.Equal(t, "counts", f.counts(), pop.Counts{Checkpoints: 1})
	})
	scenario(t, "or gives up then if the broker is stopping", func(_ *testing.T, f *fixture) {
		f.send("a")
		r := f.submit(f.service.Pop)
		f.Commit(state.ResetPut("G", "T", 0, 0))
		f.service.Close()
		f.flush()
		r.is(nothing)
	})
	scenario(t, "and proposes none that another pop has claimed during its read", func(t *testing.T, f *fixture) {
		f.pop()
		f.send("a b c")
		f.Cool()
		var overtaking *reply
		var began bool
		f.FS.Inject(func(op vfs.Op, path string, _, _ int64) error {
			if op == vfs.OpReadAt && strings.Contains(path, "commitlog") && !began {
				began = true
				overtaking = f.submit(f.service.Pop, upTo(2))
			}
			return nil
		})
		f.Hold()
		overtaken := f.pop(upTo(1))
		f.Hold()
		overtaking.is("a b")
		overtaken.is("c")
	})
}

func TestConsumerOffset(t *testing.T) {
	scenario(t, "follows the cursor, but not during a planned switch", func(t *testing.T, f *fixture) {
		f.send("a b c")
		f.pop(upTo(2))
		f.Pass(tick)
		check.Equal(t, "offset", f.committed("T"), 2)
		f.Hold()
		f.pop()
		f.Term.SetDraining(true)
		f.Release()
		end := f.Store.Log.Appended()
		f.Pass(2 * time.Second)
		check.Equal(t, "end of the log", f.Store.Log.Appended(), end)
		f.restart()
		check.Equal(t, "offset", f.committed("T"), 3)
	})
	scenario(t, "is written once, and again after a failure", func(t *testing.T, f *fixture) {
		f.Hold()
		f.pop()
		f.refuseRecords(true)
		f.Release()
		f.Pass(tick)
		check.Equal(t, "offset", f.committed("T"), -1)
		f.refuseRecords(false)
		f.Pass(tick)
		check.Equal(t, "offset", f.committed("T"), 0)
		end := f.Store.Log.Appended()
		f.Pass(2 * time.Second)
		check.Equal(t, "end of the log", f.Store.Log.Appended(), end)
	})
	for name, change := range map[string]func(string, string, int32, int64) state.Change{
		"commit": state.OffsetPut, "reset": state.ResetPut,
	} {
		scenario(t, "moves the cursor by a "+name, func(_ *testing.T, f *fixture) {
			f.send("a b c")
			f.pop().is("a b c")
			r := f.pop(wait(time.Minute))
			f.Commit(change("G", "T", 0, 1))
			r.is("b c")
		})
	}
	for name, deletion := range map[string]state.Change{
		"topic": state.TopicDelete("T"), "group": state.GroupDelete("G", true),
	} {
		scenario(t, "goes with its "+name, func(t *testing.T, f *fixture) {
			f.PutTopic("U", 1)
			f.sendTo("U", 0, "x")
			f.send("a")
			f.pop(as("H", "U")).is("x")
			f.pop().is("a")
			f.Commit(deletion)
			f.Pass(tick)
			f.expectInFlight("0 -1 -1")
			check.Equal(t, "offset", f.committed("T"), -1)
			check.Equal(t, "counts", fmt.Sprint(f.service.Counts()),
				fmt.Sprint([]pop.Counts{{Group: "H", Topic: "U", Checkpoints: 1, Unordered: true}}))
		})
	}
}

func TestForkedStoreKeepsPositionsBeyondItsQueues(t *testing.T) {
	scenario(t, "for pops, acks and retries", func(t *testing.T, f *fixture) {
		f.send("a")
		f.Commit(state.OffsetPut("G", "T", 0, 3))
		f.pop(inQueue(1))
		f.Term.Stop()
		check.NoError(t, f.Store.BeginMasterFork(f.Store.ApplyToFork))
		defer func() { f.Term.Stop(); check.NoError(t, f.Store.EndFork()) }()
		f.Term = f.Journal.NewTerm(2)
		f.Term.Start()
		f.pop().is(nothing)
		f.expectInFlight("0 -1 -1")
		check.Equal(t, "acks", f.ack(ackAt("T", 3, 1), ackAt("T", 4, 1)), "stale "+code.NoMessage.String())
	})
}
