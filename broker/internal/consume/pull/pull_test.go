package pull

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/consume/coldread"
	"github.com/castor-mq/castor/broker/internal/consume/delivery"
	"github.com/castor-mq/castor/broker/internal/consume/offset"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

type (
	request = brokerapi.PullRequest
	group   = body.SubscriptionGroupConfig
)

var prints = brokertest.Prints

// fixture is a master whose topic T has two queues. Queue 0 holds three messages, whose bodies and
// tags are A, B and A.
type fixture struct {
	*brokertest.Broker
	service     *Service
	t           *testing.T
	conn        brokertest.Session
	call        brokerapi.Call
	hearsMaster bool
}

func newFixture(t *testing.T) *fixture {
	b := brokertest.New(t, nil)
	f := &fixture{Broker: b, t: t}
	f.call = brokerapi.Call{Session: &f.conn, MayBlock: true}
	f.service = New(Deps{
		Store: b.Store, Tables: b.Store.State, Queues: b.Store.Queues,
		Config: b.Config, Clock: b.Clock, Journal: b.Journal, Meta: b.Meta, Stats: b.Stats,
		Offsets: b.Offsets, Polls: delivery.NewPulls(b.Clock, nil, nil),
		HearsMaster: func() bool { return f.hearsMaster },
		Broadcasts:  offset.NewBroadcasts(b.Offsets, b.Config, func(string, string) bool { return true }),
		ColdReads: coldread.New(coldread.Deps{
			Tables: b.Store.State, CommitLog: b.Store.Log,
			Config: b.Config, Clock: b.Clock, Journal: b.Journal,
		}),
		Sessions: session.New(session.Deps{
			FirstOffsets: brokertest.NoFirstOffsets,
			Tables:       b.Store.State, CommitLog: b.Store.Log,
			Config: b.Config, Clock: b.Clock, Log: b.Log, Journal: b.Journal, Meta: b.Meta,
		}),
	})
	b.Start()
	b.PutTopic("T", 2)
	b.PutGroup("G")
	for _, tag := range []string{"A", "B", "A"} {
		b.Put("T", 0, tag, message.PropTags, tag)
	}
	return f
}

// join adds the connection to G, with version 1 of a subscription to T.
func (f *fixture) join(kind, text string, edits ...func(*body.ConsumerData)) {
	d := body.ConsumerData{GroupName: "G", SubscriptionDataSet: []body.SubscriptionData{
		{Topic: "T", ExpressionType: kind, SubString: text, SubVersion: 1},
	}}
	for _, edit := range edits {
		edit(&d)
	}
	check.Must(f.service.Sessions.Heartbeat(f.call, &body.HeartbeatData{
		ClientID: "client", ConsumerDataSet: []body.ConsumerData{d},
	}))
}

func broadcasting(d *body.ConsumerData) { d.MessageModel = body.Broadcasting }

// from returns a pull of queue 0 that brings its own subscription to everything.
func from(at int64, edits ...func(*request)) *request {
	req := &request{GroupQueue: offset.Key{Group: "G", Topic: "T"}, Offset: at, MaxMessages: 32, HasExpression: true}
	for _, edit := range edits {
		edit(req)
	}
	return req
}

func subscribed(r *request) { r.HasExpression = false }
func holding(r *request)    { r.Hold, r.HoldTimeout = true, time.Minute }
func emptyQueue(r *request) { r.QueueID = 1 }

// answer is a completion. text holds the code, the bodies and the next offset, or the error.
type answer struct {
	text   string
	result brokerapi.PullResult
	poll   brokerapi.Poll
}

func (a *answer) Done(r *brokerapi.PullResult, err error) {
	if err != nil {
		a.text += err.Error()
		return
	}
	var bodies string
	if r.Records != nil {
		var v message.View
		for rest := r.Records.AppendTo(nil); len(rest) > 0 && v.Parse(rest) == nil; rest = rest[v.Size():] {
			bodies += string(v.Body())
		}
	}
	a.text, a.result = a.text+fmt.Sprintf("%s [%s] %d", r.Code, bodies, r.NextOffset), *r
}

func (f *fixture) pull(req *request) *answer {
	f.t.Helper()
	a := new(answer)
	poll, err := f.service.Pull(f.call, req, a)
	check.NoError(f.t, err)
	a.poll = poll
	return a
}

func (f *fixture) expect(req *request, want string) brokerapi.PullResult {
	f.t.Helper()
	a := f.pull(req)
	check.Equal(f.t, "answer", a.text, want)
	return a.result
}

func (f *fixture) refuse(req *request) error {
	f.t.Helper()
	a := new(answer)
	_, err := f.service.Pull(f.call, req, a)
	check.Equal(f.t, "answer to a refused pull", a.text, "")
	return err
}

// wake ends the wait of a pull, and returns its answer.
func (f *fixture) wake(a *answer) string {
	f.t.Helper()
	check.Equal(f.t, "answer to a held pull", a.text, "")
	a.poll.Cancel()
	f.service.Polls.BatchEnd()
	return a.text
}

func TestRefusals(t *testing.T) {
	setting := func(edit func(*conf.Broker)) func(*fixture) { return func(f *fixture) { f.Configure(edit) } }
	filters := func(on bool, text string) func(*fixture) {
		return func(f *fixture) {
			f.Configure(func(c *conf.Broker) { c.EnablePropertyFilter = on })
			f.join("SQL92", text)
		}
	}
	nothing := func(*fixture) {}
	for want, c := range map[string]struct {
		change func(*fixture)
		req    *request
		code   code.Response
		reason brokerapi.ForbiddenType
	}{
		"the broker[127.0.0.1] pulling": {
			setting(func(c *conf.Broker) { c.BrokerPermission = rocketmq.PermWrite }), from(0),
			code.NoPermission, brokerapi.BrokerForbidden,
		},
		"lite pull consumer": {
			func(f *fixture) {
				f.Configure(func(c *conf.Broker) { c.LitePullMessageEnable = false })
				f.pull(from(0))
			}, from(0, func(r *request) { r.Lite = true }), code.NoPermission, brokerapi.BrokerForbidden,
		},
		"group no permission": {
			func(f *fixture) { f.PutGroup("G", func(g *group) { g.ConsumeEnable = false }) }, from(0),
			code.NoPermission, brokerapi.GroupForbidden,
		},
		"the topic[T] pulling": {
			func(f *fixture) { f.PutTopic("T", 2, func(c *body.TopicConfig) { c.Perm = rocketmq.PermWrite }) }, from(0),
			code.NoPermission, brokerapi.TopicForbidden,
		},
		"broadcast way": {
			func(f *fixture) {
				f.PutGroup("G", func(g *group) { g.ConsumeBroadcastEnable = false })
				f.join("TAG", "*")
				f.pull(from(0, subscribed))
				f.join("TAG", "*", broadcasting)
			}, from(0, subscribed), code.NoPermission, brokerapi.BroadcastForbidden,
		},
		"forbidden for topic[T]": {
			func(f *fixture) {
				f.join("TAG", "*")
				check.NoError(f.t, f.Meta.SetReadable("G", "T", false, nil))
			}, from(0, subscribed), code.NoPermission, brokerapi.SubscriptionForbidden,
		},
		"subscription not exist": {
			func(f *fixture) { f.join("", "", func(d *body.ConsumerData) { d.SubscriptionDataSet = nil }) },
			from(0, subscribed), code.SubscriptionNotExist, 0,
		},
		"<consumerGroup>":  {nothing, &request{}, code.SystemError, 0},
		"not exist, a/b":   {nothing, from(0, func(r *request) { r.Group = "a/b" }), code.SubscriptionGroupNotExist, 0},
		"topic[U]":         {nothing, from(0, func(r *request) { r.Topic = "U" }), code.TopicNotExist, 0},
		"queueId[-1]":      {nothing, from(0, func(r *request) { r.QueueID = -1 }), code.InvalidParameter, 0},
		"queueId[2]":       {nothing, from(0, func(r *request) { r.QueueID = 2 }), code.InvalidParameter, 0},
		"group info":       {nothing, from(0, subscribed), code.SubscriptionNotExist, 0},
		"message by SQL92": {filters(false, "a = 1"), from(0, subscribed), code.SystemError, 0},
		"may be wrong":     {filters(true, "a ="), from(0, subscribed), code.FilterDataNotExist, 0},
		"parse": {
			nothing, from(0, func(r *request) { r.Expression = "||" }), code.SubscriptionParseFailed, 0,
		},
		"not latest": {
			filters(true, "a = 1"), from(0, subscribed, func(r *request) { r.SubVersion = 2 }),
			code.SubscriptionNotLatest, 0,
		},
	} {
		t.Run(want, func(t *testing.T) {
			f := newFixture(t)
			c.change(f)
			err, forbidden := f.refuse(c.req), new(brokerapi.ForbiddenError)
			brokertest.Refused(t, err, c.code, want)
			errors.As(err, &forbidden)
			check.Equal(t, "reason", forbidden.Type, c.reason)
		})
	}
}

func TestAnswers(t *testing.T) {
	f := newFixture(t)
	r := f.expect(from(1), "SUCCESS [BA] 3")
	prints(t, "FOUND 0 3 false 3", r.Remark, r.MinOffset, r.MaxOffset, r.Held, f.Offsets.PullOffset("G", "T", 0))
	f.expect(from(0, func(r *request) { r.MaxMessages = 2 }), "SUCCESS [AB] 2")
	f.expect(from(0, func(r *request) { r.MaxMessages = 0 }), "SUCCESS [A] 1")
	f.expect(from(0, func(r *request) { r.Expression = "C" }), "PULL_RETRY_IMMEDIATELY [] 3")
	f.expect(from(0, holding), "SUCCESS [ABA] 3")
	f.expect(from(3), "PULL_NOT_FOUND [] 3")
	f.expect(from(4), "PULL_OFFSET_MOVED [] 3")
	f.expect(from(0, emptyQueue), "PULL_NOT_FOUND [] 0")
	f.expect(from(1, emptyQueue), "PULL_OFFSET_MOVED [] 0")
	f.Demote()
	f.expect(from(4), "PULL_NOT_FOUND [] 4")
	f.expect(from(-1), "PULL_OFFSET_MOVED [] 0")
	f.Start()
	f.Cool()
	f.call.MayBlock = false
	check.Equal(t, "error of a cold read", f.refuse(from(0)), brokerapi.ErrColdRead)
	check.NoError(t, f.Store.BeginMasterFork(func(*message.View) error { return nil }))
	f.expect(from(4), "PULL_NOT_FOUND [] 4")
	prints(t, "800 801 4096",
		Limits(f.Config(), 1).ScanUnits, Limits(f.Config(), 801).ScanUnits, Limits(f.Config(), 9999).ScanUnits)
}

func TestPullThatIsNewerThanItsSubscription(t *testing.T) {
	f := newFixture(t)
	f.join("TAG", "A")
	f.expect(from(0, subscribed, func(r *request) { r.SubVersion = 1 }), "SUCCESS [AA] 3")
	check.Equal(t, "questions", len(f.conn.Events()), 0)
	f.expect(from(0, subscribed, func(r *request) { r.SubVersion = 2 }), "SUCCESS [ABA] 3")
	check.Equal(t, "questions for a consumer without offsets that is served", len(f.conn.Events()), 0)
	err := f.refuse(from(0, subscribed, func(r *request) { r.SubVersion, r.ExpressionType = 2, "SQL92" }))
	brokertest.Refused(t, err, code.SubscriptionNotLatest, "")
	check.Equal(t, "questions for a pull that is refused", len(f.conn.Events()), 1)

	f = newFixture(t)
	f.join("TAG", "A")
	f.Commit(state.OffsetPut("G", "T", 0, 0), state.OffsetPut("G", "T", 1, 0))
	f.expect(from(0, subscribed, func(r *request) { r.SubVersion = 2 }), "SUCCESS [ABA] 3")
	check.Equal(t, "questions for a consumer with offsets", len(f.conn.Events()), 1)
}

func TestPullCommitsUnlessItIsReset(t *testing.T) {
	f := newFixture(t)
	committed := func() int64 {
		f.Term.Drain()
		at, _ := f.Store.State.Offset("G", "T", 0)
		return at
	}
	commit := func(r *request) { r.Commit, r.CommitOffset = true, r.Offset }
	f.pull(from(2, commit))
	f.pull(from(0))
	check.Eventually(t, "the offset is committed", func() bool { return committed() == 2 })
	f.Commit(state.ResetPut("G", "T", 0, 1))
	f.expect(from(3, commit), "PULL_OFFSET_MOVED [] 1")
	check.Equal(t, "offset", committed(), 2)
}

func TestPullThatFollowsAResetWaitsUntilItsEndIsConfirmed(t *testing.T) {
	f := newFixture(t)
	f.Commit(state.ResetPut("G", "T", 0, 1))
	f.expect(from(3), "PULL_OFFSET_MOVED [] 1")
	f.Hold()
	first := f.pull(from(1))
	second := f.pull(from(1, holding))
	check.Equal(t, "answer while a failover would repeat the reset", f.wake(first), "PULL_RETRY_IMMEDIATELY [] 1")
	f.Release()
	check.Equal(t, "answer after the end", f.wake(second), "SUCCESS [BA] 3")
}

func TestHeldPull(t *testing.T) {
	const nothing = "PULL_NOT_FOUND [] 0"
	for name, c := range map[string]struct {
		meanwhile func(*fixture)
		want      string
	}{
		"arrival":  {func(*fixture) {}, "SUCCESS [C] 1"},
		"reset":    {func(f *fixture) { f.Commit(state.ResetPut("G", "T", 1, 1)) }, "PULL_OFFSET_MOVED [] 1"},
		"closed":   {func(f *fixture) { f.conn.Close() }, nothing},
		"departed": {func(f *fixture) { f.service.Sessions.Unregister(&f.conn, "", "G") }, nothing},
		"cold":     {func(f *fixture) { f.Cool() }, ""},
	} {
		f := newFixture(t)
		f.join("TAG", "*")
		a := f.pull(from(0, emptyQueue, holding))
		f.Put("T", 1, "C")
		c.meanwhile(f)
		check.Equal(t, name, f.wake(a), c.want)
		check.Equal(t, "held", a.result.Held, c.want != "")
	}

	f := newFixture(t)
	deadline := func(a *answer) time.Duration { return a.poll.(*heldPull).poll.Deadline.Sub(f.Clock.Now()) }
	long := f.pull(from(3, holding))
	f.Configure(func(c *conf.Broker) { c.LongPollingEnable = false })
	short := f.pull(from(3, holding))
	prints(t, "1m0s 1s", deadline(long), deadline(short))
	f.Put("T", 0, "C")
	check.Equal(t, "answer to a pull outside its group", f.wake(long), "SUCCESS [C] 4")
	f.service.Polls.Close()
	check.Equal(t, "answer at the shutdown", short.text, "PULL_RETRY_IMMEDIATELY [] 3")
	f.expect(from(4, holding), "PULL_NOT_FOUND [] 4")
}

func TestHeldPullDoesNotOutliveItsTopic(t *testing.T) {
	for _, topic := range []string{"T", message.RetryPrefix + "G"} {
		f := newFixture(t)
		f.Meta.Subscribe(meta.Listener{Deleting: f.Offsets.NoteReaders})
		if topic != "T" { // No boundary marks the deletion of a retry topic.
			f.PutTopic(topic, 1)
			f.Put(topic, 0, "A")
			f.Commit(state.OffsetPut("G", topic, 0, 1))
		}
		end := f.Store.Queues.Get(topic, 0).Max()
		req := from(end, holding, func(r *request) { r.Topic = topic })
		a := f.pull(req)
		check.NoError(t, f.Meta.DeleteTopic(topic, meta.ThisGroup))
		f.PutTopic(topic, 1)
		for range end + 1 {
			f.Put(topic, 0, "new")
		}
		check.Equal(t, topic, f.wake(a), "PULL_OFFSET_MOVED [] 0")
		f.expect(req, "PULL_OFFSET_MOVED [] 0")
	}
}

func TestBroadcastPositionFollowsTheClientToAProxy(t *testing.T) {
	f := newFixture(t)
	proxied := func(id string) func(*request) {
		return func(r *request) { r.ProxyBroadcast, r.ProxyClientID = true, id }
	}
	tracked := f.service.Broadcasts.Len
	f.join("TAG", "*")
	f.pull(from(0))
	f.pull(from(0, proxied(strings.Repeat("n", session.MaxNameLen+1))))
	check.Equal(t, "positions", tracked(), 0)
	f.join("TAG", "*", broadcasting)
	f.expect(from(2), "SUCCESS [A] 3")
	f.expect(from(0, proxied("client")), "PULL_OFFSET_MOVED [] 2")
	f.expect(from(0), "PULL_OFFSET_MOVED [] 2")
	f.pull(from(0, proxied(strings.Repeat("n", session.MaxNameLen))))
	f.Configure(func(c *conf.Broker) { c.EnableBroadcastOffsetStore = false })
	f.pull(from(0, proxied("other")))
	check.Equal(t, "positions", tracked(), 2)
}

func TestReplicaLeavesToTheMasterWhatItCannotAnswer(t *testing.T) {
	f := newFixture(t)
	f.Configure(func(c *conf.Broker) { c.EnableControllerMode, c.BrokerZone = true, "east" })
	f.expect(from(-1), "PULL_OFFSET_MOVED [] 0")
	f.Commit(state.ResetPut("G", "T", 1, 0))
	f.Term.SetDraining(true)
	check.Equal(t, "reset during a handover", f.refuse(from(0, emptyQueue)), brokerapi.ErrNotMaster)
	f.expect(from(0), "SUCCESS [ABA] 3")
	f.Demote()
	check.Equal(t, "deleted messages", f.refuse(from(-1)), brokerapi.ErrNotMaster)
	check.Equal(t, "reset during an election", f.refuse(from(0, emptyQueue)), brokerapi.ErrNotMaster)
	f.expect(from(0), "SUCCESS [ABA] 3")
	f.hearsMaster = true
	check.Equal(t, "reset", f.refuse(from(0, emptyQueue)), brokerapi.ErrNotMaster)
	f.expect(from(0), "SUCCESS [ABA] 3")

	f.Configure(func(c *conf.Broker) { c.EnableControllerMode = false })
	f.expect(from(-1), "PULL_OFFSET_MOVED [] 0")
	f.Configure(func(c *conf.Broker) { c.BrokerRole, c.BrokerId = "SLAVE", 1 })
	f.expect(from(-1), "PULL_RETRY_IMMEDIATELY [] -1")
	f.expect(from(0), "SUCCESS [ABA] 3")
	f.hearsMaster = false
	f.expect(from(-1), "PULL_OFFSET_MOVED [] 0")
	f.expect(from(0, emptyQueue), "PULL_NOT_FOUND [] 0") // No election will bring a master for the reset.
}

func TestFollowerPassesOnThePullOfAConsumerThatItDoesNotKnow(t *testing.T) {
	f := newFixture(t)
	f.Configure(func(c *conf.Broker) { c.EnableControllerMode = true })
	f.PutGroup("G", func(*group) {})
	f.Demote()
	hasRoom := true
	f.service.ForwardsStrangers = func() bool { return hasRoom }
	isPassedOn := func(at int64) bool { return errors.Is(f.refuse(from(at, subscribed)), brokerapi.ErrNotMaster) }
	check.Equal(t, "without a master", isPassedOn(0), false)
	f.hearsMaster = true
	prints(t, "true true false", isPassedOn(0), isPassedOn(2), isPassedOn(3))
	hasRoom = false
	check.Equal(t, "without room", isPassedOn(0), false)
	hasRoom = true
	f.join("TAG", "*")
	f.expect(from(0, subscribed), "SUCCESS [ABA] 3")
}

func TestSuggestedBroker(t *testing.T) {
	f := newFixture(t)
	f.PutGroup("G", func(g *group) { g.BrokerID, g.WhichBrokerWhenConsumeSlowly = 5, 7 })
	suggested := func(at int64) int64 { return f.pull(from(at)).result.SuggestedBroker }
	check.Equal(t, "without slaveReadEnable", suggested(0), 0)
	f.Configure(func(c *conf.Broker) { c.SlaveReadEnable = true })
	check.Equal(t, "for recent messages", suggested(0), 5)
	f.Configure(func(c *conf.Broker) { c.AccessMessageInMemoryMaxRatio = 0 })
	prints(t, "7 5", suggested(0), suggested(3))
	f.Demote()
	check.Equal(t, "by a replica", suggested(3), 0)
}

func TestColdReaderIsThrottled(t *testing.T) {
	f := newFixture(t)
	f.Configure(func(c *conf.Broker) {
		c.ColdDataFlowControlEnable, c.CgColdReadThreshold, c.AccessMessageInMemoryHotRatio = true, 1, 0
	})
	const changed = "PULL_RETRY_IMMEDIATELY [] 0"
	f.expect(from(0), "SUCCESS [ABA] 3")
	a := f.pull(from(0))
	prints(t, "3s true", a.poll.(*delayedPull).poll.Deadline.Sub(f.Clock.Now()), f.service.delayedBytes.Load() > 0)
	prints(t, "SUCCESS [A] 1", f.wake(a))
	prints(t, "0 1", f.service.delayedBytes.Load(), f.Offsets.PullOffset("G", "T", 0))

	f.join("TAG", "*")
	a = f.pull(from(0))
	f.service.Sessions.Unregister(&f.conn, "", "G")
	prints(t, changed, f.wake(a))
	a = f.pull(from(0))
	f.Commit(state.ResetPut("G", "T", 0, 2))
	prints(t, changed, f.wake(a))
	f.expect(from(0), "PULL_OFFSET_MOVED [] 2")
	f.Commit(state.ResetTake("G", "T", 0))

	f.service.delayedBytes.Store(maxDelayedBytes)
	check.Equal[error](t, "with too many delayed bytes", f.refuse(from(0)), errThrottled)
	f.service.delayedBytes.Store(0)
	f.join("TAG", "*", func(d *body.ConsumerData) { d.ConsumeType = body.ConsumePassively })
	check.Equal[error](t, "for a push consumer", f.refuse(from(0)), errThrottled)
	f.join("TAG", "*")
	f.pull(from(0))
	f.service.Polls.Close()
	check.Equal(t, "delayed bytes after an abort", f.service.delayedBytes.Load(), 0)
	check.Equal[error](t, "at the shutdown", f.refuse(from(0)), errThrottled)
	check.Equal(t, "throttled pulls", f.service.ColdReads.ThrottledPulls(), 7)
}
