package delivery_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/consume/delivery"
	"github.com/castor-mq/castor/broker/internal/consume/pop"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/kinds/lite"
	"github.com/castor-mq/castor/broker/internal/kinds/lmq"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// Summaries of replies without messages.
const (
	pending = "(pending)"
	nothing = "POLLING_TIMEOUT"
	full    = "POLLING_FULL"
)

// fixture is a master with both sources. Each has a topic and a group that are named after it.
type fixture struct {
	*brokertest.Broker
	t    *testing.T
	pops *pop.Service
	lite *lite.Service

	// The remaining fields describe the following requests.
	source  string
	call    brokerapi.Call
	wait    time.Duration
	attempt string
}

func newFixture(t *testing.T, source string) *fixture {
	leases, table := pop.NewState(), lmq.NewTable(filepath.Join(t.TempDir(), lmq.FileName))
	b := brokertest.New(t, nil, leases.Projection(), table)
	table.Attach(b.Store, b.Jumping, nil)
	b.Journal.Redirect(lmq.NewAppender(table, b.Store))
	sessions := session.New(session.Deps{
		FirstOffsets: brokertest.NoFirstOffsets,
		Tables:       b.Store.State, CommitLog: b.Store.Log,
		Config: b.Config, Clock: b.Clock, Log: b.Log, Journal: b.Journal, Meta: b.Meta,
	})
	f := &fixture{Broker: b, t: t, source: source, call: brokerapi.Call{MayBlock: true}}
	f.pops = pop.New(pop.Deps{
		Kept: f.Waiting,
		Env:  b.Env, State: leases, Sessions: sessions, Offsets: b.Offsets,
	})
	f.lite = lite.New(lite.Deps{Env: b.Env, Table: table, Offsets: b.Offsets, Copies: b.Waiting})
	b.Journal.Register("pop", f.pops)
	b.Journal.Register("lite topics", f.lite)
	b.Start()
	b.PutTopic("pop", 1)
	b.PutGroup("pop")
	b.PutTopic("lite", 1, func(t *body.TopicConfig) { t.Attributes["message.type"] = "LITE" })
	b.PutGroup("lite", bind)
	check.NoError(t, f.lite.Subscribe(f.call, []body.LiteSubscriptionDTO{{
		Action: "COMPLETE_ADD", ClientID: "c", Group: "lite", Topic: "lite", LiteTopicSet: []string{"x"},
	}}, func(err error) { check.NoError(t, err) }))
	f.flush()
	return f
}

func bind(g *body.SubscriptionGroupConfig) {
	g.Attributes = map[string]string{"lite.bind.topic": "lite"}
}

// onBothSources runs each case with ordered POP and with a lite topic.
func onBothSources(t *testing.T, cases map[string]func(*fixture)) {
	for name, test := range cases {
		for _, source := range []string{"pop", "lite"} {
			t.Run(name+"/"+source, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { test(newFixture(t, source)) })
			})
		}
	}
}

func (f *fixture) flush() {
	f.pops.Flush()
	f.lite.Flush()
	synctest.Wait()
}

func (f *fixture) pass(d time.Duration) { f.Jumping.Pass(d) }

func (f *fixture) send(words string) {
	for word := range strings.FieldsSeq(words) {
		if f.source == "lite" {
			f.Put("lite", 0, word, message.PropMultiDispatch, rocketmq.LiteQueue("lite", "x"))
		} else {
			f.Put("pop", 0, word)
		}
	}
	synctest.Wait()
}

// reply is the outcome of a pop. In its summary, a message has a star for each earlier delivery.
type reply struct {
	f       *fixture
	summary string
	err     error
	acks    []brokerapi.Ack
}

func (r *reply) Done(result *brokerapi.PopResult, err error) {
	check.Equal(r.f.t, "the reply before its completion", r.summary, pending)
	if err != nil {
		r.summary, r.err = err.Error(), err
		return
	}
	var words []string
	if result.Code != code.Success {
		words = append(words, result.Code.String())
	}
	for _, m := range result.Messages {
		var v message.View
		check.NoError(r.f.t, v.Parse(m.Record))
		words = append(words, fmt.Sprintf("%s%s", v.Body(), strings.Repeat("*", int(m.Redeliveries))))
		r.acks = append(r.acks, brokerapi.Ack{
			GroupQueue: r.f.queue(), Offset: m.Handle.Offset, PopTimeMs: result.PopTimeMs,
		})
	}
	r.summary = strings.Join(words, " ")
}

func (r *reply) is(want string) *reply {
	r.f.t.Helper()
	synctest.Wait()
	check.Equal(r.f.t, "reply", r.summary, want)
	return r
}

func (f *fixture) queue() brokerapi.GroupQueue {
	return brokerapi.GroupQueue{Group: f.source, Topic: f.source}
}

// pop takes up to n messages for a second.
func (f *fixture) pop(n int32) *reply {
	r := &reply{f: f, summary: pending}
	var err error
	if f.source == "lite" {
		err = f.lite.Pop(f.call, &lite.PopRequest{
			Group: "lite", Parent: "lite", Client: "c",
			MaxMessages: n, InvisibleMs: 1000, PollTime: f.wait, AttemptID: f.attempt,
		}, r)
	} else {
		_, err = f.pops.Pop(f.call, &brokerapi.PopRequest{
			GroupQueue: f.queue(), Ordered: true, FromFirst: true,
			MaxMessages: n, InvisibleMs: 1000, PollTime: f.wait, AttemptID: f.attempt,
		}, r)
	}
	if err != nil {
		r.Done(nil, err)
	}
	f.flush()
	return r
}

func (r *reply) ack(i int) {
	f, done := r.f, new(brokertest.Outcome[brokerapi.AckResult])
	if f.source == "lite" {
		check.NoError(f.t, f.lite.Ack(&r.acks[i], "x", done))
	} else {
		check.NoError(f.t, f.pops.Ack(f.call, r.acks[i:i+1], done))
	}
	f.flush()
	check.Must(done.Wait(f.t))
}

func (r *reply) change(i int, invisibleMs int64, suspend bool) {
	f, done := r.f, new(brokertest.Outcome[brokerapi.ChangeInvisibleResult])
	req := &brokerapi.ChangeInvisibleRequest{Ack: r.acks[i], InvisibleMs: invisibleMs, Suspend: suspend}
	if f.source == "lite" {
		check.NoError(f.t, f.lite.ChangeInvisible(req, "x", done))
	} else {
		check.NoError(f.t, f.pops.ChangeInvisible(f.call, req, done))
	}
	f.flush()
	check.Must(done.Wait(f.t))
}

func TestWaitingPop(t *testing.T) {
	onBothSources(t, map[string]func(*fixture){
		"ends within a second of its connection": func(f *fixture) {
			f.wait = time.Minute
			alive, connection := f.pop(1), new(brokertest.Session)
			f.call.Session = connection
			r := f.pop(1).is(pending)
			connection.Close()
			f.pass(time.Second)
			r.is(nothing)
			alive.is(pending)
		},
		"counts against one limit with those of the other source": func(f *fixture) {
			f.Configure(func(c *conf.Broker) { c.MaxPopPollingSize = 1 })
			f.wait = time.Second
			f.pop(1).is(pending)
			f.source = map[string]string{"pop": "lite", "lite": "pop"}[f.source]
			f.pop(1).is(full)
			f.pass(time.Second)
			f.pop(1).is(pending)
		},
		"gives its share of the limit back when the term ends": func(f *fixture) {
			f.Configure(func(c *conf.Broker) { c.MaxPopPollingSize = 1 })
			f.wait = time.Minute
			r := f.pop(1)
			f.Demote()
			r.is(nothing)
			f.Start()
			f.pop(1).is(pending)
		},
		"is one of popPollingSize under its key": func(f *fixture) {
			f.Configure(func(c *conf.Broker) { c.PopPollingSize = 1 })
			f.wait = time.Minute
			f.pop(1).is(pending)
			f.pop(1).is(full)
		},
		"ends at its time during a planned switch": func(f *fixture) {
			f.wait = time.Second
			r := f.pop(1)
			f.Term.SetDraining(true)
			f.pass(time.Second)
			r.is(nothing)
		},
		"is refused once its group is disabled, and so is the next": func(f *fixture) {
			f.wait = time.Minute
			waiting := []*reply{f.pop(1), f.pop(1)}
			f.PutGroup(f.source, bind, func(g *body.SubscriptionGroupConfig) { g.ConsumeEnable = false })
			f.send("a")
			for _, r := range waiting {
				brokertest.Refused(f.t, r.err, code.NoPermission, "subscription group no permission, "+f.source)
			}
		},
	})
}

// orderedCases begin after the attempt "first" has taken a and b, and has left c.
var orderedCases = map[string]func(f *fixture, first *reply){
	"the queue is blocked until the last ack": func(f *fixture, first *reply) {
		first.ack(1)
		f.wait = time.Minute
		next := f.pop(9).is(pending)
		first.ack(0)
		next.is("c")
	},
	"expired messages return without new ones": func(f *fixture, _ *reply) {
		f.wait = time.Minute
		for _, want := range []string{"a* b*", "a** b**"} {
			next := f.pop(9).is(pending)
			f.pass(time.Second)
			next.is(want)
		}
	},
	"an ack in sequence is final": func(f *fixture, first *reply) {
		first.ack(0)
		f.pass(time.Second)
		f.pop(9).is("b*")
	},
	"an ack out of sequence is repeated with a count": func(f *fixture, first *reply) {
		first.ack(1)
		f.pass(time.Second)
		f.pop(9).is("a* b*")
	},
	"a smaller batch leaves the count of the rest": func(f *fixture, _ *reply) {
		f.pass(time.Second)
		f.pop(1).is("a*").ack(0)
		f.pop(9).is("b*")
	},
	"a late ack counts until the redelivery": func(f *fixture, first *reply) {
		f.pass(time.Second)
		first.ack(0)
		f.pass(delivery.TickInterval) // Only a tick ends a lease of a lite topic that has changed.
		f.pop(9).is("b*")
		first.ack(1)
		f.pop(9).is(nothing)
	},
	"one extension holds all messages back": func(f *fixture, first *reply) {
		first.change(1, 2000, false)
		f.pass(time.Second)
		f.pop(9).is(nothing)
		f.pass(time.Second)
		f.pop(9).is("a* b*")
	},
	"a suspended delivery does not count": func(f *fixture, first *reply) {
		first.change(0, 1000, true)
		f.pass(time.Second)
		f.pop(9).is("a b")
	},
	"a suspended delivery does not spare an earlier message": func(f *fixture, first *reply) {
		first.change(1, 1000, true)
		f.pass(time.Second)
		f.pop(9).is("a* b")
	},
	"a repeated attempt gets the same messages": func(f *fixture, _ *reply) {
		f.attempt = "other"
		f.pop(9).is(nothing)
		f.attempt = "first"
		f.pop(9).is("a b")
	},
	"the leases outlast their term": func(f *fixture, _ *reply) {
		f.Demote()
		f.Start()
		f.pop(9).is(nothing)
		f.pass(time.Second)
		f.pop(9).is("a* b*")
	},
}

func TestOrderedRedelivery(t *testing.T) {
	cases := map[string]func(*fixture){}
	for name, test := range orderedCases {
		cases[name] = func(f *fixture) {
			f.send("a b c")
			f.attempt = "first"
			first := f.pop(2).is("a b")
			f.attempt = ""
			test(f, first)
		}
	}
	onBothSources(t, cases)
}

func TestLiteInfoListsAGroupWhoseParentIsMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, "lite")
		f.PutGroup("early", func(g *body.SubscriptionGroupConfig) {
			g.Attributes = map[string]string{"lite.bind.topic": "missing"}
		})
		check.Equal(t, "groupMeta", fmt.Sprint(f.lite.BrokerInfo().GroupMeta), "map[lite:[lite] missing:[early]]")
	})
}
