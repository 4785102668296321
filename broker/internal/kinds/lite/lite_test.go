package lite

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/consume/delivery"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kinds/lmq"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

var group = lmq.GroupKey{Group: "G", Parent: "P"}

// fixture is a master whose client "c" subscribes to the lite topics a and b.
type fixture struct {
	*brokertest.Broker
	t       *testing.T
	service *Service
}

func newFixture(t *testing.T) *fixture {
	t.Parallel()
	table := lmq.NewTable(filepath.Join(t.TempDir(), lmq.FileName))
	b := brokertest.New(t, nil, table)
	table.Attach(b.Store, b.Clock, nil)
	b.Journal.Redirect(lmq.NewAppender(table, b.Store))
	f := &fixture{b, t, New(Deps{Env: b.Env, Table: table, Offsets: b.Offsets, Copies: b.Waiting})}
	b.Journal.Register("lite topics", f.service)
	b.Start()
	b.PutTopic("P", 1, func(t *body.TopicConfig) { t.Attributes["message.type"] = "LITE" })
	b.PutGroup("G", func(g *body.SubscriptionGroupConfig) { g.Attributes = map[string]string{"lite.bind.topic": "P"} })
	return f
}

func (f *fixture) subscribe() error {
	outcome := make(chan error, 1)
	if err := f.service.Subscribe(brokerapi.Call{MayBlock: true}, []body.LiteSubscriptionDTO{{
		Action: "COMPLETE_ADD", ClientID: "c", Group: "G", Topic: "P", LiteTopicSet: []string{"a", "b"},
	}}, func(err error) { outcome <- err }); err != nil {
		return err
	}
	f.service.Flush()
	return <-outcome
}

func start(t *testing.T) *fixture {
	f := newFixture(t)
	check.NoError(t, f.subscribe())
	return f
}

// send stores messages. Each is its lite topic, a colon and more. It returns the last log offset.
func (f *fixture) send(texts ...string) (phy int64) {
	for _, text := range texts {
		name, _, _ := strings.Cut(text, ":")
		phy = f.Put("P", 0, text, message.PropMultiDispatch, rocketmq.LiteQueue("P", name))
	}
	return phy
}

type outcome struct {
	code code.Response
	text string // A star follows each message that was delivered before.
	err  error
}

func (f *fixture) pop(session brokerapi.Session, wait time.Duration) <-chan outcome {
	outcomes := make(chan outcome, 1)
	req := PopRequest{Group: "G", Parent: "P", Client: "c", MaxMessages: 32, InvisibleMs: 60_000, PollTime: wait}
	done := brokerapi.CompletionFunc[brokerapi.PopResult](func(result *brokerapi.PopResult, err error) {
		if err != nil {
			outcomes <- outcome{err: err}
			return
		}
		var texts []string
		for _, m := range result.Messages {
			var v message.View
			check.NoError(f.t, v.Parse(m.Record))
			texts = append(texts, string(v.Body())+strings.Repeat("*", int(m.Redeliveries)))
		}
		outcomes <- outcome{code: result.Code, text: strings.Join(texts, " ")}
	})
	check.NoError(f.t, f.service.Pop(brokerapi.Call{Session: session}, &req, done))
	f.service.Flush()
	return outcomes
}

// await lets time pass until a pop ends.
func (f *fixture) await(outcomes <-chan outcome) outcome {
	f.t.Helper()
	check.Within(f.t, check.Timeout, "the pop ends", func() bool {
		f.Clock.Advance(delivery.TickInterval)
		return len(outcomes) > 0
	})
	return <-outcomes
}

func (f *fixture) expect(want string) {
	f.t.Helper()
	check.Equal(f.t, "popped", f.await(f.pop(nil, time.Minute)), outcome{text: want})
}

func TestPopIsAnsweredOnlyWhenItsLeaseIsConfirmed(t *testing.T) {
	f := start(t)
	f.send("a:0")
	f.Hold()
	first := f.pop(nil, 0)
	check.Equal(t, "a second pop", <-f.pop(nil, 0), outcome{code: code.PollingTimeout})
	check.Equal(t, "answers", len(first), 0)
	f.Release()
	check.Equal(t, "the first", f.await(first).text, "a:0")
}

func TestPopOfAClosedConnectionGivesItsMessagesBack(t *testing.T) {
	f := start(t)
	f.send("a:0")
	f.Hold()
	session := new(brokertest.Session)
	abandoned := f.pop(session, time.Minute)
	session.Close()
	f.Release()
	check.Equal(t, "its messages", f.await(abandoned).text, "")
	f.expect("a:0")
}

func TestWaitingPopOfAClosedConnectionPassesItsTurnOn(t *testing.T) {
	f := start(t)
	session := new(brokertest.Session)
	abandoned, other := f.pop(session, time.Minute), f.pop(nil, time.Hour)
	session.Close()
	f.send("a:0")
	check.Equal(t, "the first", f.await(abandoned).text, "")
	check.Equal(t, "the second", f.await(other).text, "a:0")
}

func TestPopWhoseTakeIsVoidReadsAgain(t *testing.T) {
	f := start(t)
	f.send("a:0", "a:1")
	f.Hold()
	seek := lmq.Op{Kind: lmq.Seek, GroupKey: group, Items: []lmq.Item{{Name: "a", Offset: 1}}}
	check.NoError(t, f.Term.Propose(nil, seek.Change()))
	overtaken := f.pop(nil, 0)
	f.Release()
	check.Equal(t, "popped", f.await(overtaken).text, "a:1")
}

func TestEndOfATermEndsPopsAndReleasesTheirClaims(t *testing.T) {
	f := start(t)
	f.send("a:0")
	f.Hold()
	unconfirmed, waiting := f.pop(nil, 0), f.pop(nil, time.Hour)
	f.Demote()
	check.Equal(t, "unconfirmed", errors.Is((<-unconfirmed).err, brokerapi.ErrNotMaster), true)
	// The released claim wakes the waiting pop, whose take is refused if the term has not yet ended.
	if got := <-waiting; !errors.Is(got.err, brokerapi.ErrNotMaster) {
		check.Equal(t, "waiting", got, outcome{code: code.PollingTimeout})
	}
	check.NoError(t, f.Store.Truncate(f.Store.Confirmed()))
	f.Start()
	f.expect("a:0")
}

func TestPopReadsTheDiskAndPassesOverLostMessages(t *testing.T) {
	f := start(t)
	f.send("a:expired")
	f.Expire()
	f.Damage(f.send("a:damaged"), "a:damaged")
	f.send("a:cold", "b:cold")
	f.Cool()
	check.NoError(t, f.Store.Sync())
	f.send("a:hot")
	f.expect("a:cold a:hot b:cold")
}

func TestPopPassesOverManyExpiredMessages(t *testing.T) {
	f := start(t)
	f.send(slices.Repeat([]string{"a:expired"}, maxSkipped+1)...)
	f.Expire()
	f.send("a:kept")
	f.expect("a:kept")
}

func TestTopKKeepsTheFirst(t *testing.T) {
	top := topK{k: 3, before: func(a, b behind) int { return int(a.sinceMs - b.sinceMs) }}
	for i := range int64(100) {
		top.add(behind{sinceMs: (i + 1) * 37 % 100})
	}
	check.Equal(t, "kept", slices.Equal(top.sorted(), []behind{{sinceMs: 0}, {sinceMs: 1}, {sinceMs: 2}}), true)
}

func TestLeaseThatNoPopOfThisTermWasToldOfRunsOut(t *testing.T) {
	f := start(t)
	f.send("a:0")
	item := lmq.Item{Name: "a", Created: f.service.Table.Progress(group, "a").Created, Offset: lmq.NoOffset, End: 1}
	item.Messages = []int64{0}
	take := lmq.Op{Kind: lmq.Take, GroupKey: group, PopTime: 1, InvisibleMs: 1000, Items: []lmq.Item{item}}
	f.Commit(take.Change()) // as if it had been confirmed late
	check.Within(t, check.Timeout, "a pop that does not wait gets it", func() bool {
		f.Clock.Advance(time.Second)
		return (<-f.pop(nil, 0)).text == "a:0*"
	})
}

func TestClientIsNotSilentWhileItsFirstSubscriptionIsConfirmed(t *testing.T) {
	f := newFixture(t)
	f.Clock.Advance(time.Minute)
	m := f.service.master.Load()
	var heard time.Time // what a sweep would see between the change of the table and the reply
	m.propose(journal.WaiterFunc(func(error) { heard = m.presenceOf(clientKey{group, "c"}).heard }))
	check.NoError(t, f.subscribe())
	check.Equal(t, "silent for", f.Clock.Now().Sub(heard), 0)
}

func TestWholeSetOfSubscriptionsHoldsBehindAnUnconfirmedRemoval(t *testing.T) {
	f := start(t)
	f.Hold()
	for _, action := range []string{"COMPLETE_REMOVE", "COMPLETE_ADD"} {
		check.NoError(t, f.service.Subscribe(brokerapi.Call{}, []body.LiteSubscriptionDTO{{
			Action: action, ClientID: "c", Group: "G", Topic: "P", LiteTopicSet: []string{"a", "new"},
		}}, func(err error) { check.NoError(t, err) }))
		f.service.Flush()
	}
	f.Release()
	f.send("other:0")
	names, _ := f.service.Table.Subscriptions(group, "c")
	slices.Sort(names)
	check.Equal(t, "subscriptions", strings.Join(names, " "), "a new")
	m := f.service.master.Load()
	check.Equal(t, "refused", f.service.Subscribe(brokerapi.Call{}, []body.LiteSubscriptionDTO{{
		Action: "ADD", ClientID: "c", Group: "G", Topic: "P",
	}}, nil) != nil, true)
	check.Within(t, check.Timeout, "no change is under way", func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		return len(m.changing) == 0
	})
}
