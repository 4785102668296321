package produce

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/kinds/lmq"
	"github.com/castor-mq/castor/broker/internal/kinds/timer"
	"github.com/castor-mq/castor/broker/internal/produce/dedup"
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/projection"
)

type (
	request = brokerapi.SendRequest
	outcome = brokertest.Outcome[brokerapi.SendResult]
)

const (
	scheduleTopic = "SCHEDULE_TOPIC_XXXX"
	halfTopic     = "RMQ_SYS_TRANS_HALF_TOPIC"
	timerTopic    = "rmq_sys_wheel_timer"
	// added is what the broker adds to a single message.
	added = "CLUSTER=DefaultCluster MSG_REGION=DefaultRegion TRACE_ON=true "
)

var (
	prints, refused = brokertest.Prints, brokertest.Refused
	peer            = netip.MustParseAddrPort("127.0.0.2:2")
)

// fixture is the service of a master that has the topic T, with four queues, and the group G.
type fixture struct {
	*brokertest.Broker
	*Service
	t        *testing.T
	call     brokerapi.Call
	sessions *session.Registry
	admitErr error
	locking  string // the group that holds order locks
}

func newFixture(t *testing.T) *fixture {
	timerState, window := timer.NewState(brokertest.SegmentSize), dedup.NewWindow()
	b := brokertest.New(t, nil, timerState, projection.InMemory("dedup", window))
	b.Store.Index.SetEnabled(true)
	f := &fixture{Broker: b, t: t, call: brokerapi.Call{Peer: peer, MayBlock: true, Version: code.V3_4_9}}
	f.sessions = session.New(session.Deps{
		FirstOffsets: brokertest.NoFirstOffsets,
		Tables:       b.Store.State, CommitLog: b.Store.Log,
		Config: b.Config, Clock: b.Clock, Log: b.Log, Journal: b.Journal, Meta: b.Meta,
	})
	timers := timer.New(timer.Deps{
		Store: b.Store, Queues: b.Store.Queues, CommitLog: b.Store.Log, Pins: b.Store.Pins,
		Config: b.Config, Clock: b.Clock, Log: b.Log, Journal: b.Journal, Topic: b.Meta.Topic,
		State: timerState, Replication: b, Delivered: func(string, int) {},
	})
	f.Service = New(Deps{
		Store: b.Store, Account: b.Offsets.Account,
		Config: b.Config, Clock: b.Clock, Log: b.Log, Journal: b.Journal, Meta: b.Meta,
		Sessions: f.sessions, Stats: b.Stats, Durability: b, Timers: timers, Pipeline: store.NewPipeline(b.Store),
		Dedup: dedup.New(dedup.Deps{
			Clock: b.Clock, Log: b.Store.Log, Journal: b.Journal, Window: window,
			Index: b.Store.Index, Queues: b.Store.Queues, Dispatched: b.Store.Dispatched,
			IsOpenTransaction: func(int64) bool { return true },
		}),
		AdmitTransaction: func(limits.Owner) error { return f.admitErr },
		Admits:           []func(*kind.Send) error{lmq.Admission{Config: b.Config, Meta: b.Meta}.Admit},
		AdmitWaiting:     b.Waiting.Admit,
		InTransit:        func(string) bool { return false },
		HoldsLocks:       func(group string) bool { return group == f.locking },
	})
	b.Start()
	timers.BeginTerm(b.Term) // The timers are admitted, but never delivered.
	b.PutTopic("T", 4)
	b.PutGroup("G")
	return f
}

// props encodes properties of the form "name=value name=value".
func props(text string) (p message.Props) {
	for pair := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(pair, "=")
		p = message.AppendProp(p, name, value)
	}
	return p
}

// printed is the inverse of props. It sorts the properties, and keeps repeated ones.
func printed(p message.Props) string {
	var list []string
	p.Each(func(name, value []byte) bool {
		list = append(list, string(name)+"="+string(value))
		return true
	})
	slices.Sort(list)
	return strings.Join(list, " ")
}

func expectProps(t *testing.T, got message.Props, want string) {
	t.Helper()
	check.Equal(t, "properties", printed(got), printed(props(want)))
}

// single returns a message for queue 1 of T.
func single(properties string, edits ...func(*request)) *request {
	req := &request{ProducerGroup: "P", Topic: "T", QueueID: 1, Body: []byte("body"), Properties: props(properties)}
	for _, edit := range edits {
		edit(req)
	}
	return req
}

func to(topic string, queueID int32) func(*request) {
	return func(r *request) { r.Topic, r.QueueID = topic, queueID }
}

// batchOf makes a request a batch of messages with the given properties.
func batchOf(properties ...string) func(*request) {
	return func(r *request) {
		r.Batch, r.Body = true, nil
		for i, text := range properties {
			r.Body = message.AppendBatchItem(r.Body, int32(i), fmt.Append(nil, "body", i), props(text))
		}
	}
}

// owner copies the strings of a result, which are only borrowed.
type owner struct{ *outcome }

func (o owner) Done(r *brokerapi.SendResult, err error) {
	c := *r
	c.MsgID, c.UniqueKey = strings.Clone(r.MsgID), strings.Clone(r.UniqueKey)
	c.RecallHandle = strings.Clone(r.RecallHandle)
	o.outcome.Done(&c, err)
}

// begin starts a send that must be admitted.
func (f *fixture) begin(req *request) *outcome {
	f.t.Helper()
	o := new(outcome)
	check.NoError(f.t, f.Send(f.call, req, owner{o}))
	f.Flush()
	return o
}

// send returns the result of a send that must succeed, and its first record.
func (f *fixture) send(req *request) (brokerapi.SendResult, *message.View) {
	f.t.Helper()
	result, err := f.begin(req).Wait(f.t)
	check.NoError(f.t, err)
	first, _, _ := strings.Cut(result.MsgID, ",")
	host, phy, err := message.ParseID(first)
	check.NoError(f.t, err)
	v := f.Record(phy)
	check.Equal(f.t, "host of the id", host, v.StoreHost())
	return result, v
}

// refusal returns the error of an operation that must neither append nor complete.
func (f *fixture) refusal(op func(*outcome) error) error {
	f.t.Helper()
	o, end := new(outcome), f.Store.Log.Appended()
	err := op(o)
	f.Flush()
	if err == nil || o.Completed() || f.Store.Log.Appended() != end {
		f.t.Fatalf("error %v, completed %t, %d bytes appended", err, o.Completed(), f.Store.Log.Appended()-end)
	}
	return err
}

func (f *fixture) refuse(req *request) error {
	f.t.Helper()
	return f.refusal(func(o *outcome) error { return f.Send(f.call, req, o) })
}

// counted lists the statistics of stored messages and dead letters.
func (f *fixture) counted() string {
	rows := map[string]bool{}
	f.Stats.EachTopic(func(topic string, kind stats.Kind, sizes stats.Histogram) {
		rows[fmt.Sprintf("%s/%s=%d", topic, kind, sizes.Count)] = true
	})
	f.Stats.EachGroup(func(c stats.Consumption) {
		rows[fmt.Sprintf("%s@%s/dead=%d", c.Topic, c.Group, c.DeadLetters)] = true
	})
	return strings.Join(slices.Sorted(maps.Keys(rows)), " ")
}

func place(v *message.View) string { return fmt.Sprintf("%s/%d", v.Topic(), v.QueueID()) }
