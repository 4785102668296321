package produce

import (
	"io"
	"strconv"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store"
)

const addressed = "REPLY_TO_CLIENT=asker "

// requester connects the producer that replies are addressed to.
func (f *fixture) requester() *brokertest.Session {
	s := new(brokertest.Session)
	check.Must(f.sessions.Heartbeat(brokerapi.Call{Session: s},
		&body.HeartbeatData{ClientID: "asker", ProducerDataSet: []body.ProducerData{{GroupName: "P"}}}))
	return s
}

func (f *fixture) reply(properties string) *outcome {
	f.t.Helper()
	o := new(outcome)
	check.NoError(f.t, f.Reply(f.call, single(properties), o))
	f.Flush()
	return o
}

func TestReplyWaitsForThePushAndTheAppend(t *testing.T) {
	f := newFixture(t)
	s := f.requester()
	slowClient := f.reply(addressed + "POP_CK=x")
	f.Hold()
	slowReplica := f.reply(addressed)
	s.Events()[1].Answer(&brokerapi.EventReply{}, nil)
	prints(t, "false false", slowClient.Completed(), slowReplica.Completed())
	s.Events()[0].Answer(&brokerapi.EventReply{}, nil)
	check.Must(slowClient.Wait(t))
	f.Release()
	id := string(message.AppendID(nil, brokertest.Host, f.Messages("T", 1)[1].PhyOffset()))
	want := brokerapi.SendResult{MsgID: id, QueueID: 1, QueueOffset: 1}
	check.Equal(t, "result", check.Must(slowReplica.Wait(t)), want)

	e := s.Events()[0]
	h := e.Header.(*header.ReplyMessageRequest)
	prints(t, "PUSH_REPLY_MESSAGE_TO_CLIENT body P T 1 127.0.0.2:2 127.0.0.1:10911",
		e.Code, string(e.Body), h.ProducerGroup, h.Topic, h.QueueID, h.BornHost, h.StoreHost)
	expectProps(t, message.Props(h.Properties),
		addressed+"MSG_REGION=DefaultRegion TRACE_ON=true PUSH_REPLY_TIME="+strconv.Itoa(brokertest.StartMs))
}

func TestReplyThatIsNotStoredStillSucceeds(t *testing.T) {
	off := func(c *conf.Broker) { c.StoreReplyMessageEnable = false }
	for name, c := range map[string]struct{ before, after func(*fixture) }{
		"replica":      {before: func(f *fixture) { f.Demote() }},
		"just demoted": {before: func(f *fixture) { f.Store.Demote(store.ErrNotMaster) }},
		"switched off": {before: func(f *fixture) { f.Configure(off) }},
		"unconfirmed":  {func(f *fixture) { f.Hold() }, func(f *fixture) { f.Demote() }},
	} {
		f := newFixture(t)
		s := f.requester()
		c.before(f)
		o := f.reply(addressed)
		s.Events()[0].Answer(&brokerapi.EventReply{}, nil)
		if c.after != nil {
			c.after(f)
		}
		check.Equal(t, name, check.Must(o.Wait(t)), brokerapi.SendResult{MsgID: "0", QueueID: 1})
	}
}

func TestReplicaPushesAReplyWhoseTopicDoesNotExist(t *testing.T) {
	f := newFixture(t)
	s := f.requester()
	f.Demote()
	check.NoError(t, f.Reply(brokerapi.Call{}, single(addressed, to("new", 0)), new(outcome)))
	check.Equal(t, "pushes", len(s.Events()), 1)
}

func TestReplyThatDoesNotArriveFails(t *testing.T) {
	f := newFixture(t)
	s := f.requester()
	outcomes := []*outcome{
		f.reply(addressed), f.reply(addressed), f.reply(addressed), f.reply(""), f.reply("REPLY_TO_CLIENT=gone"),
	}
	s.Events()[0].Answer(nil, io.EOF)
	s.Events()[1].Answer(&brokerapi.EventReply{Code: code.SystemError}, nil)
	f.Clock.Advance(ReplyTimeout)
	const failed = "push reply message to askerfail."
	for i, want := range []string{failed, failed, failed, "[REPLY_TO_CLIENT] is null", "channel of <gone> not found"} {
		result, err := outcomes[i].Wait(t)
		refused(t, err, code.SystemError, want)
		check.Equal(t, "offset", result.QueueOffset, int64(i))
	}
}

func TestBadRepliesAreNotPushed(t *testing.T) {
	f := newFixture(t)
	s := f.requester()
	refuse := func(req *request) error {
		return f.refusal(func(o *outcome) error { return f.Reply(f.call, req, o) })
	}
	refused(t, refuse(single(addressed, to(halfTopic, 0))), code.NoPermission, "forbidden")
	refused(t, refuse(single(addressed+"a=\x00")), code.MessageIllegal, "zero byte")
	f.Demote()
	check.Equal(t, "for a stranger on a replica", refuse(single("REPLY_TO_CLIENT=gone")), brokerapi.ErrNotMaster)
	check.Equal(t, "pushes", len(s.Events()), 0)
}
