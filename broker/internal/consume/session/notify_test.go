package session

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/message/filter"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store"
)

func TestMembersAreNotifiedOfChanges(t *testing.T) {
	f, s, other := newFixture(t), new(conn), new(conn)
	beat := func(s *conn, topics ...string) {
		var list []body.SubscriptionData
		for _, topic := range topics {
			list = append(list, tag(topic, "*", 1))
		}
		f.beat(s, consumer("a", "G", list...))
	}
	silence := func(c *body.SubscriptionGroupConfig) { c.NotifyConsumerIdsChangedEnable = false }
	broadcast := consumer("a", "G")
	broadcast.ConsumerDataSet[0].MessageModel = body.Broadcasting
	for i, step := range []struct {
		do   func()
		want int
	}{
		{func() { beat(s, "T") }, 1},
		{func() { beat(s, "T") }, 0},
		{func() { f.beat(s, short(consumer("a", "G"))) }, 0},
		{func() { beat(s, "U") }, 1},
		{func() { beat(s, "T", "U") }, 1},
		{func() { beat(s, "T") }, 1},
		{func() { f.beat(other, consumer("b", "G", tag("T", "*", 1))) }, 1},
		{func() { f.Disconnect(other) }, 1},
		{func() { f.beat(s, broadcast) }, 0},
		{func() { f.PutGroup("G", silence); beat(s, "U") }, 0},
		{func() { beat(s, "T"); check.NoError(t, f.Meta.DeleteGroup("G", false, meta.ThisGroup)) }, 1},
		{func() { f.Configure(func(c *conf.Broker) { c.NotifyConsumerIdsChangedEnable = false }); beat(s, "U") }, 0},
	} {
		before := len(s.Events())
		step.do()
		f.notifyChanged()
		check.Equal(t, "notifications in step "+strconv.Itoa(i), len(s.Events())-before, step.want)
	}
	e := s.Events()[0]
	check.Equal(t, "code", e.Code, code.NotifyConsumerIDsChanged)
	check.Equal(t, "group", e.Header.(*header.NotifyConsumerIdsChangedRequest).ConsumerGroup, "G")
}

func TestRunNotifiesAndExpires(t *testing.T) {
	f := newFixture(t)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- f.Run(ctx) }()
	old := f.join(consumer("a", "G"))
	check.Eventually(t, "the member is notified", func() bool { return len(old.Events()) == 1 })

	timeout := time.Duration(f.Config().ChannelExpiredTimeout) * time.Millisecond
	f.Clock.Advance(timeout)
	young := f.join(consumer("b", "H"))
	f.Clock.Advance(expiryInterval)
	check.Eventually(t, "the silent client is closed", func() bool { return !old.Alive() })
	cancel()
	prints(t, "<nil> true", <-done, young.Alive())
}

func TestSQLFiltersAreStoredForTools(t *testing.T) {
	f, s := newFixture(t), new(conn)
	records := f.Store.Stats().Put.Load
	step := func(wantRecords int64, want string, do func()) {
		t.Helper()
		before := records()
		f.Clock.Advance(time.Millisecond)
		do()
		var list []string
		for _, row := range f.Store.State.Filters() {
			list = append(list, fmt.Sprintf("%s@%s:%s:%d:%t", row.Topic, row.ConsumerGroup, row.Expression,
				row.ClientVersion, !row.Dead()))
		}
		slices.Sort(list)
		prints(t, "["+want+"]", list)
		check.Equal(t, "records", records()-before, wantRecords)
	}
	beat := func(list ...body.SubscriptionData) func() { return func() { f.beat(s, consumer("a", "G", list...)) } }
	leave := func() {
		f.Unregister(s, "", "G")
		f.notifyChanged()
	}
	beat(tag("T", "x", 0), tag("U", "x", 1))() // The first subscription to a topic is a record of its own.
	step(0, "", beat(sql("Missing", "a=1", 1), sql("T", "a=", 1), tag("U", "x", 1)))
	beat()()
	step(1, "T@G:a=2:2:true", beat(sql("T", "a=2", 2)))
	step(0, "T@G:a=2:2:true", beat(sql("T", "a=2", 2)))
	step(0, "T@G:a=2:2:true", beat(sql("T", "a=2", 2), tag("U", "x", 1)))
	step(1, "T@G:a=3:3:true", beat(sql("T", "a=3", 3)))
	step(1, "T@G:a=3:3:false", beat(sql("T", "a=", 4)))
	step(0, "T@G:a=3:3:false", beat(sql("T", "a=", 5)))
	const departure = 1 // The note of the group's presence is a record of its own.
	step(departure, "T@G:a=3:3:false", leave)
	step(1, "T@G:a=1:1:true", beat(sql("T", "a=1", 1)))
	step(1, "T@G:a=1:1:false U@G:b=1:1:true", beat(sql("U", "b=1", 1)))
	f.join(consumer("b", "H", sql("T", "c=1", 1)))
	const dead = "T@G:a=1:1:false T@H:c=1:1:true U@G:b=1:1:false"
	step(1+departure, dead, leave)
	check.Equal(t, "warnings", f.logs.Len(), 0)

	f.Store.Demote(store.ErrNotMaster)
	step(0, dead, beat(sql("U", "b=2", 2)))
	check.Equal(t, "warnings of a refused append", f.logs.Len(), 1)
	f.Start()
	f.Term.SetDraining(true)
	step(0, dead, beat(sql("U", "b=3", 3)))
	f.Disconnect(f.Consumers("H")[0].Session)
	step(0, dead, f.notifyChanged)
	check.Equal(t, "warnings while draining", f.logs.Len(), 1)
}

func TestSubscriptionsMatch(t *testing.T) {
	f := newFixture(t)
	props := message.Props(brokertest.Properties(message.PropTags, "A", "n", "1"))
	for _, c := range []struct {
		topic, text, kind string
		filterRetries     bool
		want              string // Match, and whether Filter has Tags and Props
	}{
		{"T", "", "", false, "true false false"},
		{"T", "*", TypeTag, false, "true false false"},
		{"T", "A || B", "", false, "true true false"},
		{"%RETRY%G", "B", TypeTag, false, "false true false"},
		{"T", "n = 1", TypeSQL, false, "true false true"},
		{"T", "n = 2", TypeSQL, false, "false false true"},
		{"%RETRY%G", "n = 2", TypeSQL, false, "true false false"},
		{"%RETRY%G", "n = 2", TypeSQL, true, "false false true"},
	} {
		cfg := &conf.Broker{}
		cfg.FilterSupportRetry = c.filterRetries
		s := check.Must(f.ParseSubscription(c.topic, c.text, c.kind, 1))
		got := s.Filter(c.topic, cfg)
		prints(t, c.want, s.Match(c.topic, cfg, props), got.Tags != nil, got.Props != nil)
		check.Equal(t, "shared", s == MatchAll, c.text == "" || c.text == "*")
		if got.Tags != nil {
			prints(t, "true false", got.Tags(int64(filter.HashCode([]byte("B")))), got.Tags(0))
		}
	}
	for text, kind := range map[string]string{"*": TypeSQL, "n =": TypeSQL, "||": TypeTag} {
		s, err := f.ParseSubscription("T", text, kind, 1)
		prints(t, text+" true true", text, err != nil, (s.Tags != nil) == IsTag(kind))
	}
}

func TestCheckSubscription(t *testing.T) {
	f := newFixture(t)
	tags, good, bad := tag("T", "||", 1), sql("T", "n = 1", 1), sql("T", "n =", 1)
	f.Configure(func(c *conf.Broker) { c.EnablePropertyFilter = false })
	prints(t, "<nil> <nil>", f.CheckSubscription(nil), f.CheckSubscription(&tags))
	brokertest.Refused(t, f.CheckSubscription(&good), code.SystemError, "filter message by SQL92")
	f.Configure(func(c *conf.Broker) { c.EnablePropertyFilter = true })
	check.NoError(t, f.CheckSubscription(&good))
	brokertest.Refused(t, f.CheckSubscription(&bad), code.SubscriptionParseFailed, "")
}
