package session

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

type conn = brokertest.Session

var prints = brokertest.Prints

// fixture is a registry on a master that has the topics T and U.
type fixture struct {
	*brokertest.Broker
	*Registry
	t    *testing.T
	logs *observer.ObservedLogs
}

func newFixture(t *testing.T) *fixture {
	b := brokertest.New(t, nil)
	core, logs := observer.New(zap.WarnLevel)
	r := New(Deps{
		Tables: b.Store.State, CommitLog: b.Store.Log,
		Config: b.Config, Clock: b.Clock, Log: zap.New(core), Journal: b.Journal, Meta: b.Meta,
		FirstOffsets: brokertest.NoFirstOffsets,
	})
	b.Start()
	b.PutTopic("T", 1)
	b.PutTopic("U", 1)
	return &fixture{b, r, t, logs}
}

func tag(topic, text string, version int64) body.SubscriptionData {
	return body.SubscriptionData{Topic: topic, SubString: text, SubVersion: version, ExpressionType: TypeTag}
}

func sql(topic, text string, version int64) body.SubscriptionData {
	return body.SubscriptionData{Topic: topic, SubString: text, SubVersion: version, ExpressionType: TypeSQL}
}

func consumer(id, group string, subscriptions ...body.SubscriptionData) *body.HeartbeatData {
	return &body.HeartbeatData{ClientID: id, ConsumerDataSet: []body.ConsumerData{{
		GroupName: group, ConsumeType: body.ConsumePassively, MessageModel: body.Clustering,
		SubscriptionDataSet: subscriptions,
	}}}
}

func producer(id string, groups ...string) *body.HeartbeatData {
	d := &body.HeartbeatData{ClientID: id}
	for _, name := range groups {
		d.ProducerDataSet = append(d.ProducerDataSet, body.ProducerData{GroupName: name})
	}
	return d
}

// short turns a heartbeat into one without subscriptions.
func short(d *body.HeartbeatData) *body.HeartbeatData {
	d.WithoutSub, d.HeartbeatFingerprint = true, 1
	return d
}

func (f *fixture) try(s brokerapi.Session, d *body.HeartbeatData) error {
	_, err := f.Heartbeat(brokerapi.Call{Session: s, MayBlock: true}, d)
	return err
}

func (f *fixture) beat(s brokerapi.Session, d *body.HeartbeatData) (resend bool) {
	f.t.Helper()
	resend, err := f.Heartbeat(brokerapi.Call{Session: s, Version: code.V3_0_7Snapshot, MayBlock: true}, d)
	check.NoError(f.t, err)
	return resend
}

func (f *fixture) join(d *body.HeartbeatData) *conn {
	f.t.Helper()
	s := new(conn)
	f.beat(s, d)
	return s
}

func (f *fixture) subscriptions(group string) (list []string) {
	all := f.Group(group).Settings().Subscriptions
	for _, topic := range slices.Sorted(maps.Keys(all)) {
		list = append(list, topic+"="+all[topic].Data.SubString)
	}
	return list
}

func ids(members []Member) (list []string) {
	for _, m := range members {
		list = append(list, m.ClientID)
	}
	return list
}

func TestConsumerMembership(t *testing.T) {
	f := newFixture(t)
	d := func(id string) *body.HeartbeatData { return consumer(id, "G", tag("T", "*", 1)) }
	b, a, again := f.join(d("b")), f.join(d("a")), f.join(d("b"))
	f.beat(b, d("b"))
	f.beat(a, consumer("a", "H"))
	prints(t, "[b a b] [a b] [G H] 3", ids(f.Consumers("G")), check.Must(f.ConsumerIDs("G", nil)),
		f.ConsumerGroups(), f.Len())
	prints(t, "[G] []", f.Subscribers("T"), f.Subscribers("U"))
	prints(t, "false true false false",
		f.Unsubscribed("G", "T"), f.Unsubscribed("G", "U"), f.Unsubscribed("H", "U"), f.Unsubscribed("X", "U"))
	prints(t, "a  ", f.MemberID("H", a), f.MemberID("H", b), f.MemberID("X", a))
	prints(t, "<nil> false false",
		f.Group("X").Subscription("T"), f.Group("X").Broadcasting(), f.Group("G").Broadcasting())
	newest, found := f.Consumer("G", "b")
	prints(t, "true true 3", found, newest.Session == again, newest.Seq)
	_, found = f.Consumer("H", "b")
	check.Equal(t, "found in another group", found, false)

	f.Unregister(b, "P", "H")
	f.Unregister(a, "", "G")
	prints(t, "[b b] 3", ids(f.Consumers("G")), f.Len())
	f.Unregister(a, "", "H")
	f.Unregister(a, "", "H")
	f.Disconnect(again)
	f.Disconnect(again)
	prints(t, "[b] [G] 1", ids(f.Consumers("G")), f.ConsumerGroups(), f.Len())
}

func TestTheKeptListFollowsTheMembers(t *testing.T) {
	f := newFixture(t)
	d := func(id string) *body.HeartbeatData { return consumer(id, "G", tag("T", "*", 1)) }
	lists := func(s *conn, want string) {
		t.Helper()
		prints(t, want, check.Must(f.ConsumerIDs("G", s)))
	}
	a := f.join(d("a"))
	lists(a, "[a]")
	b := f.join(d("b"))
	lists(a, "[a b]")
	f.beat(b, d("c"))
	lists(a, "[a c]")
	check.Equal(t, "allocations", testing.AllocsPerRun(10, func() { _, _ = f.ConsumerIDs("G", a) }), 0)

	f.beat(b, short(d("c")))
	other := f.join(consumer("o", "G", tag("U", "*", 1)))
	lists(a, "[a c]")
	lists(other, "[o]")
	f.beat(other, consumer("o", "G", tag("T", "*", 2)))
	lists(a, "[a c o]")
	f.beat(other, consumer("o", "G", tag("U", "*", 3)))
	lists(a, "[a c]")
	f.Disconnect(other)
	f.Disconnect(b)
	lists(a, "[a]")
}

func TestARepeatedHeartbeatIsAppliedWithoutBeingDecoded(t *testing.T) {
	f, s := newFixture(t), new(conn)
	send := func(encoded []byte) *body.HeartbeatData {
		t.Helper()
		check.Must(f.EncodedHeartbeat(brokerapi.Call{Session: s, MayBlock: true}, encoded))
		return f.clients[s].heartbeat.data
	}
	first := fastjson.Marshal(consumer("a", "G", tag("T", "x", 1)))
	kept := send(first)
	f.beat(s, producer("a", "P", "Q"))
	f.Unregister(s, "", "G")
	check.Equal(t, "the same data are used", kept != nil && send(first) == kept, true)
	prints(t, "[T=x]", f.subscriptions("G"))

	send(fastjson.Marshal(consumer("a", "G", tag("T", "y", 2))))
	prints(t, "[T=y]", f.subscriptions("G"))
	padded := fastjson.Marshal(short(consumer("a", "G", tag("T", strings.Repeat("x", 4<<10), 3))))
	check.Equal(t, "a heartbeat above the charged memory is kept", send(padded) != nil, false)
}

func TestProducerIsFoundByItsNewestSession(t *testing.T) {
	f := newFixture(t)
	first, second, third := f.join(producer("a", "P", "Q")), f.join(producer("a", "P")), f.join(producer("a", "P"))
	expect := func(id string, want brokerapi.Session) {
		t.Helper()
		check.Equal(t, "session of "+id, f.Producer(id, "") == want, true)
	}
	f.beat(first, producer("a", "P", "Q"))
	expect("a", third)
	f.Disconnect(second)
	expect("a", third)
	f.beat(third, producer("b", "P"))
	expect("a", first)
	expect("b", third)
	prints(t, "[P Q] [a b]", f.ProducerGroups(), ids(f.Producers("P")))
	f.Unregister(first, "Q", "")
	expect("a", first)
	prints(t, "[P] 2", f.ProducerGroups(), f.Len())
	f.Unregister(first, "P", "")
	expect("a", nil)
	f.Disconnect(third)
	prints(t, "[] 0 0", f.ProducerGroups(), f.Len(), len(f.producersByID))

	f.Configure(func(c *conf.Broker) { c.EnableRegisterProducer = false })
	f.join(producer("a", "P"))
	expect("a", nil)
}

func TestClosedSessionDoesNotJoin(t *testing.T) {
	f, s := newFixture(t), new(conn)
	s.Close()
	for _, d := range []*body.HeartbeatData{consumer("a", "G"), producer("a", "P")} {
		f.beat(s, d)
		prints(t, "0 [] []", f.Len(), f.ConsumerGroups(), f.ProducerGroups())
	}
}

func TestSilentMembersExpire(t *testing.T) {
	f := newFixture(t)
	silent, partly := f.join(consumer("a", "G")), f.join(producer("b", "P", "Q"))
	f.Clock.Advance(time.Millisecond)
	f.beat(partly, producer("b", "Q"))
	f.Registry.Expire(brokertest.StartMs)
	prints(t, "[G] [P Q] true", f.ConsumerGroups(), f.ProducerGroups(), silent.Alive())
	f.Registry.Expire(brokertest.StartMs + 1)
	prints(t, "[] [Q] false true 1", f.ConsumerGroups(), f.ProducerGroups(), silent.Alive(), partly.Alive(), f.Len())
}

func TestNamesAreLimited(t *testing.T) {
	f, long := newFixture(t), strings.Repeat("n", MaxNameLen)
	for id, valid := range map[string]bool{"": false, long: true, long + "n": false} {
		check.Equal(t, "accepted", f.try(new(conn), producer(id, "", long, long+"n")) == nil, valid)
	}
	prints(t, "1 ["+long+"]", f.Len(), f.ProducerGroups())
}

func TestAClientIDHasNoControlCharacter(t *testing.T) {
	f := newFixture(t)
	for _, control := range "\x00\t\n\r\x1b\x7f\u0085\u009b\u061c\u200f\u2028\u202e\u2066" {
		err := f.try(new(conn), producer("host@"+string(control), "P"))
		check.Equal(t, fmt.Sprint(err), strings.Contains(fmt.Sprint(err), "has a control character"), true)
	}
	check.NoError(t, f.try(new(conn), producer("主机 1@4711#a|b", "Q")))
	prints(t, "1 [Q]", f.Len(), f.ProducerGroups())
}

func TestGroupsOfASessionAreLimited(t *testing.T) {
	f, s := newFixture(t), new(conn)
	groups := make([]string, MaxGroups)
	for i := range groups {
		groups[i] = strconv.Itoa(i)
	}
	withConsumer := func(d *body.HeartbeatData) *body.HeartbeatData {
		d.ConsumerDataSet = consumer("a", "G").ConsumerDataSet
		return d
	}
	prints(t, `invalid heartbeat of client id "a" with 10001 groups: `+
		"want an id of 1 to 1024 bytes, at most 10000 groups",
		f.try(s, withConsumer(producer("a", groups...))))
	f.Disconnect(f.join(producer("a", groups...)))
	f.beat(s, withConsumer(producer("a", groups[1:]...)))
	f.beat(s, withConsumer(producer("a", "1")))
	for _, d := range []*body.HeartbeatData{producer("a", "0"), consumer("a", "H"), short(consumer("a", "H"))} {
		brokertest.Refused(t, f.try(s, d), code.InvalidParameter, "at most 10000 groups")
	}
	f.Unregister(s, "1", "")
	f.beat(s, consumer("a", "H"))
}

// sized returns a subscription that counts as n bytes.
func sized(n int) body.SubscriptionData {
	return tag(strings.Repeat("t", n-256-8*8), strings.Repeat(" ", 8), 1)
}

func TestSubscriptionsOfASessionAreLimited(t *testing.T) {
	f, s := newFixture(t), new(conn)
	big := slices.Repeat([]body.SubscriptionData{sized(MaxSubscriptionBytes / 1024)}, 1023)
	rest := func(group string, over int) *body.HeartbeatData {
		return consumer("a", group, sized(MaxSubscriptionBytes/1024+over))
	}
	refused := func(d *body.HeartbeatData) {
		t.Helper()
		brokertest.Refused(t, f.try(s, d), code.InvalidParameter, "33554432 bytes")
	}
	f.beat(s, consumer("a", "G", big...))
	f.beat(s, consumer("a", "G", big...))
	f.beat(s, short(consumer("a", "G")))
	refused(rest("H", 1))
	f.beat(s, rest("H", 0))
	f.beat(s, short(rest("H", 1)))
	twice := rest("H", 0)
	twice.ConsumerDataSet = slices.Repeat(twice.ConsumerDataSet, 2)
	refused(twice)
	refused(rest("I", 0))
	f.Unregister(s, "", "H")
	refused(rest("I", 1))
	f.beat(s, rest("I", 0))
}

func TestHeartbeatCreatesTheGroupAndItsRetryTopic(t *testing.T) {
	f, s := newFixture(t), new(conn)
	f.PutTopic("Ordered", 1, func(c *body.TopicConfig) { c.Order = true })
	for range 2 { // The group is missing, and then only its topic.
		_, err := f.Heartbeat(brokerapi.Call{Session: s}, consumer("a", "G"))
		check.Equal(t, "error without MayBlock", err, brokerapi.ErrWouldCreate)
		check.Equal(t, "sessions", f.Len(), 0)
		f.PutGroup("G")
	}
	d := short(consumer("a", "G"))
	d.ConsumerDataSet[0].UnitMode = true
	f.beat(s, d)
	check.Equal(t, "flag", f.Meta.Topic("%RETRY%G").TopicSysFlag, meta.FlagUnitSubscribed)
	for _, ordered := range []bool{true, false} {
		subscriptions := []body.SubscriptionData{tag("T", "*", 1), tag("Missing", "*", 1)}
		if ordered {
			subscriptions = append(subscriptions, tag("Ordered", "*", 1))
		}
		for _, d := range []*body.HeartbeatData{consumer("a", "G", subscriptions...), short(consumer("a", "G"))} {
			f.beat(s, d)
			check.Equal(t, "retry topic is ordered", f.Meta.Topic("%RETRY%G").Order, ordered)
		}
	}

	f.Hold()
	done := make(chan error, 1)
	go func() { done <- f.try(s, consumer("a", "H")) }()
	check.Eventually(t, "the creation times out", func() bool {
		f.Clock.Advance(journal.CommitTimeout)
		return len(done) > 0
	})
	var refusal *code.Error
	if err := <-done; err == nil || errors.As(err, &refusal) || f.Group("H") != nil {
		t.Errorf("a consumer of an unconfirmed group got %v", err)
	}
}

func TestRefusedConsumersAreSkipped(t *testing.T) {
	f := newFixture(t)
	pulling := func(group string) *body.HeartbeatData {
		d := consumer("a", group)
		d.ConsumerDataSet[0].ConsumeType, d.HeartbeatFingerprint = body.ConsumeActively, 1
		return d
	}
	f.join(pulling("Pull"))
	f.PutGroup("G")
	f.Configure(func(c *conf.Broker) { c.RejectPullConsumerEnable, c.AutoCreateSubscriptionGroup = true, false })
	prints(t, "false true", f.beat(new(conn), pulling("G")), f.beat(new(conn), short(consumer("a", "Missing"))))
	prints(t, "[Pull]", f.ConsumerGroups())
	f.join(consumer("a", "G"))
	prints(t, "[G Pull]", f.ConsumerGroups())
}

func TestClientIsAskedToResendSubscriptions(t *testing.T) {
	f := newFixture(t)
	s, other := new(conn), new(conn)
	for i, c := range []struct {
		s                *conn
		fingerprint      int32
		withoutSub, want bool
	}{
		{s, 1, true, true}, {s, 1, true, true}, // The group has no subscriptions yet.
		{s, 1, false, false}, {s, 1, true, false}, {s, 2, true, true}, {s, 3, false, true}, {s, 0, false, true},
		{s, 4, false, false}, {other, 4, true, true}, {new(conn), 5, false, false},
	} {
		d := consumer("a", "G", tag("T", "*", 1))
		d.HeartbeatFingerprint, d.WithoutSub = c.fingerprint, c.withoutSub
		check.Equal(t, "resend after heartbeat "+strconv.Itoa(i), f.beat(c.s, d), c.want)
	}
	prints(t, "true false", f.beat(s, producer("a", "P")), f.beat(s, short(producer("a", "P"))))
}

func TestOnlyANewerVersionReplacesASubscription(t *testing.T) {
	f := newFixture(t)
	s := f.join(consumer("a", "G", tag("T", "old", 2), tag("U", "u", 2)))
	f.beat(s, consumer("a", "G", tag("T", "same", 2), tag("U", "older", 1)))
	f.beat(s, short(consumer("a", "G")))
	prints(t, "[T=old U=u]", f.subscriptions("G"))
	f.beat(s, consumer("a", "G", tag("T", "new", 3)))
	prints(t, "[T=new]", f.subscriptions("G"))
}
