package session

import (
	"io"
	"slices"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

type outcome = brokertest.Outcome[brokerapi.EventReply]

func (f *fixture) call(s brokerapi.Session) *outcome {
	o := new(outcome)
	f.Call(s, brokerapi.Event{}, time.Second, o.Done)
	return o
}

// prompt answers before Push returns.
type prompt struct{ conn }

func (p *prompt) Push(e brokerapi.Event, done func(*brokerapi.EventReply, error)) func() {
	done(&brokerapi.EventReply{}, nil)
	return p.conn.Push(e, done)
}

func TestCallCompletesOnce(t *testing.T) {
	f, s, quick := newFixture(t), new(conn), new(prompt)
	answered, silent := f.call(s), f.call(s)
	check.Equal(t, "prompt answer", f.call(quick).Completed(), true)
	f.Clock.Advance(time.Second - 1)
	s.Events()[0].Answer(&brokerapi.EventReply{Remark: "here"}, nil)
	check.Equal(t, "reply", check.Must(answered.Wait(t)).Remark, "here")
	check.Equal(t, "timed out early", silent.Completed(), false)
	f.Clock.Advance(1)
	s.Events()[1].Answer(&brokerapi.EventReply{}, nil)
	_, err := silent.Wait(t)
	check.Equal[error](t, "error", err, ErrCallTimeout)
	prints(t, "false true false",
		s.Events()[0].Cancelled.Load(), s.Events()[1].Cancelled.Load(), quick.Events()[0].Cancelled.Load())
	check.Equal(t, "sessions with calls", len(f.calls.pending), 0)
}

func TestCallsToOneSessionAreLimited(t *testing.T) {
	f, s := newFixture(t), new(conn)
	expectFull := func() {
		t.Helper()
		o := f.call(s)
		check.Equal(t, "refused at once", o.Completed(), true)
		_, err := o.Wait(t)
		check.Equal[error](t, "error", err, ErrTooManyCalls)
	}
	for range MaxPendingCalls {
		check.Equal(t, "refused", f.call(s).Completed(), false)
	}
	expectFull()
	check.Equal(t, "refused for another session", f.call(new(conn)).Completed(), false)
	f.CallUnlimited(s, brokerapi.Event{}, time.Second, new(outcome).Done)
	check.Equal(t, "events", len(s.Events()), MaxPendingCalls+1)
	s.Events()[0].Answer(nil, io.EOF)
	check.Equal(t, "refused after an answer", f.call(s).Completed(), false)
	expectFull()
}

func TestCollectOffsets(t *testing.T) {
	f := newFixture(t)
	var members []*conn
	for _, id := range []string{"good", "refusing", "broken", "silent"} {
		members = append(members, f.join(consumer(id, "G")))
	}
	var results []ClientOffsets
	collect := func(id string) error {
		return f.CollectOffsets("G", "T", id, func(o ClientOffsets) { results = append(results, o) })
	}
	table := map[body.MessageQueue]int64{{QueueID: 1}: 7}
	status := fastjson.Marshal(&body.GetConsumerStatusBody{MessageQueueTable: table})
	check.NoError(t, collect(""))
	asked := members[0].Events()[0]
	h := asked.Header.(*header.GetConsumerStatusRequest)
	prints(t, "GET_CONSUMER_STATUS_FROM_CLIENT G T", asked.Code, h.Group, h.Topic)
	asked.Answer(&brokerapi.EventReply{Body: status}, nil)
	members[1].Events()[0].Answer(&brokerapi.EventReply{Code: code.SystemError, Body: status}, nil)
	members[2].Events()[0].Answer(nil, io.EOF)
	prints(t, "[]", results)
	f.Clock.Advance(statusTimeout)
	prints(t, "[map[good:map[{ 1 }:7]]] 3", results, f.logs.Len())

	check.NoError(t, collect("silent"))
	prints(t, "1 2", len(members[0].Events()), len(members[3].Events()))
	brokertest.Refused(t, collect("absent"), code.SystemError, "No Any Consumer online in the consumer group: [G]")
	check.Must(f.Heartbeat(brokerapi.Call{Session: new(conn), Version: code.V3_0_7Snapshot - 1}, consumer("old", "G")))
	brokertest.Refused(t, collect("good"), code.SystemError, "does not support this feature")
}

func TestRefreshSubscriptions(t *testing.T) {
	info := func(list ...body.SubscriptionData) *brokerapi.EventReply {
		return &brokerapi.EventReply{Body: fastjson.Marshal(&body.ConsumerRunningInfo{SubscriptionSet: list})}
	}
	newer := info(tag("T", "new", 2))
	full := slices.Repeat([]body.SubscriptionData{sized(MaxSubscriptionBytes / 1024)}, 1023)
	for name, c := range map[string]struct {
		meanwhile func(*fixture, *conn)
		reply     *brokerapi.EventReply
		err       error
		want      string
	}{
		"answered": {reply: newer, want: "[T=new] 1"},
		"broken":   {err: io.EOF, want: "[T=old] 0"},
		"refused":  {reply: &brokerapi.EventReply{Code: code.SystemError, Body: newer.Body}, want: "[T=old] 0"},
		"empty":    {reply: info(), want: "[T=old] 0"},
		"departed": {func(f *fixture, s *conn) { f.Unregister(s, "", "G") }, newer, nil, "[T=old] 0"},
		"too large": {func(f *fixture, s *conn) {
			f.beat(s, consumer("a", "H", full...))
		}, info(full[:2]...), nil, "[T=old] 0"},
		"offline": {func(f *fixture, s *conn) {
			f.Registry.Expire(f.Clock.NowMs())
			f.join(consumer("c", "G", tag("T", "other", 1)))
		}, newer, nil, "[T=other] 1"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			s := f.join(consumer("a", "G", tag("T", "old", 1)))
			f.join(consumer("b", "G", tag("T", "old", 1)))
			f.RefreshSubscriptions(s, "G", true)
			f.Clock.Advance(time.Millisecond)
			if c.meanwhile != nil {
				c.meanwhile(f, s)
			}
			s.Events()[0].Answer(c.reply, c.err)
			prints(t, c.want, f.subscriptions("G"), f.Consumers("G")[0].LastSeenMs-brokertest.StartMs)
			check.Equal(t, "model", f.Group("G").Settings().Model, body.Clustering)
		})
	}
}

func TestOnlyAMemberIsAskedAndOnlyOnceAtATime(t *testing.T) {
	f := newFixture(t)
	s, outsider, unknown := f.join(consumer("a", "G")), f.join(consumer("b", "H")), new(conn)
	f.RefreshSubscriptions(s, "Offline", true)
	for _, c := range []*conn{s, s, outsider, unknown} {
		f.RefreshSubscriptions(c, "G", true)
	}
	prints(t, "1 0 0", len(s.Events()), len(outsider.Events()), len(unknown.Events()))
	h := s.Events()[0].Header.(*header.GetConsumerRunningInfoRequest)
	prints(t, "GET_CONSUMER_RUNNING_INFO G a", s.Events()[0].Code, h.ConsumerGroup, h.ClientID)
	f.Clock.Advance(retryPause)
	f.RefreshSubscriptions(s, "G", true)
	check.Equal(t, "questions after the timeout and its pause", len(s.Events()), 2)
}
