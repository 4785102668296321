package olddata

import (
	"crypto/rand"
	"fmt"
	"slices"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// popper is a consumer group that pops queue 0 of a topic. What it gets stays invisible for
// Patience.
type popper struct {
	group, topic string
	ordered      bool
}

var (
	plainPopper = popper{group: "poppers", topic: "Leases"}
	keyedPopper = popper{group: "keyed", topic: "Keyed", ordered: true}
)

// popped returns the messages of the answer to any pop. The reply is nil if there are none.
func (g *Group) popped(rc code.Request, h header.Appender) ([]string, *remoting.Reply) {
	g.T.Helper()
	r := g.Reply(g.Master, rc, h, nil)
	if code.Response(r.Code) == code.PollingTimeout {
		return nil, nil
	}
	check.NoError(g.T, r.Err())
	return testcluster.Texts(g.T, r), r
}

func (p popper) pop(g *Group) ([]string, *remoting.Reply) {
	g.T.Helper()
	return g.popped(code.PopMessage, &header.PopMessageRequest{
		ConsumerGroup: p.group, Topic: p.topic, QueueID: -1, MaxMsgNums: 32, InvisibleTime: Patience.Milliseconds(),
		Order: p.ordered, AttemptID: rand.Text(),
	})
}

// take pops the given messages, and notes their leases.
func (p popper) take(g *Group, s *State, want ...string) {
	g.T.Helper()
	got, r := p.pop(g)
	check.Equal(g.T, "the popped messages", fmt.Sprintf("%q", got), fmt.Sprintf("%q", want))
	var h header.PopMessageResponse
	check.NoError(g.T, r.Decode(&h))
	s.Pops[p.group] = h
}

// expect pops until it has as many messages as are wanted. It pops once if none is.
func (p popper) expect(g *Group, want ...string) {
	g.T.Helper()
	var got []string
	check.Until(g.T, fmt.Sprintf("%s pops %q", p.group, want), func() (any, bool) {
		more, _ := p.pop(g)
		got = append(got, more...)
		return got, len(got) >= len(want)
	})
	if !slices.Equal(got, want) {
		g.T.Errorf("%s pops %q, want %q", p.group, got, want)
	}
}

func (p popper) handle(s *State, offset int64) string {
	h := s.Pops[p.group]
	return receipt.Handle{
		PopTimeMs: h.PopTime, InvisibleMs: h.InvisibleTime, ReviveQueue: h.ReviveQid, BrokerName: BrokerName,
		Offset: offset,
	}.String()
}

func (p popper) ack(g *Group, s *State, offset int64) {
	g.T.Helper()
	g.ok(code.AckMessage, &header.AckMessageRequest{
		ConsumerGroup: p.group, Topic: p.topic, ExtraInfo: p.handle(s, offset), Offset: offset,
	}, nil)
}

// writeLeases leaves two popped messages that are invisible, and an acknowledged one between them.
func writeLeases(g *Group, s *State) {
	texts := []string{"acknowledged after", "acknowledged before", "returned after"}
	g.fill("Leases", texts...)
	g.expect("Leases", texts...)
	plainPopper.take(g, s, texts...)
	plainPopper.ack(g, s, 1)
}

func checkLeases(g *Group, s *State) {
	plainPopper.expect(g)
	plainPopper.ack(g, s, 0)
	for offset := range int64(3) { // A message that is acknowledged must not return.
		_, _ = g.Call(g.Master, code.ChangeMessageInvisibleTime, &header.ChangeInvisibleTimeRequest{
			ConsumerGroup: plainPopper.group, Topic: "Leases", ExtraInfo: plainPopper.handle(s, offset),
			Offset: offset, InvisibleTime: 1,
		}, nil)
	}
	plainPopper.expect(g, "returned after")
}

// writeKeyed leaves a lease that holds back the next message of its sharding key.
func writeKeyed(g *Group, s *State) {
	g.createTopic("Keyed", 1)
	g.createGroup(keyedPopper.group, "order.by", "key")
	g.send("Keyed", "first of a", message.PropShardingKey, "a")
	keyedPopper.take(g, s, "first of a")
	g.send("Keyed", "second of a", message.PropShardingKey, "a")
	g.send("Keyed", "first of b", message.PropShardingKey, "b")
}

func checkKeyed(g *Group, s *State) {
	keyedPopper.expect(g, "first of b")
	keyedPopper.ack(g, s, 0)
	keyedPopper.expect(g, "second of a")
}

func popLite(g *Group) ([]string, *remoting.Reply) {
	g.T.Helper()
	return g.popped(code.PopLiteMessage, &header.PopLiteMessageRequest{
		ClientID: "agent", ConsumerGroup: "agents", Topic: "Sessions", MaxMsgNum: 32,
		InvisibleTime: Patience.Milliseconds(), AttemptID: rand.Text(),
	})
}

func subscribeLite(g *Group) {
	g.ok(code.LiteSubscriptionCtl, nil, fastjson.Marshal(&body.LiteSubscriptionCtlRequestBody{
		SubscriptionSet: []body.LiteSubscriptionDTO{{
			Action: "COMPLETE_ADD", ClientID: "agent", Group: "agents", Topic: "Sessions", LiteTopicSet: []string{"s1"},
		}},
	}))
}

// writeLite leaves a lite topic whose first message is consumed, and one without a subscriber.
func writeLite(g *Group, _ *State) {
	g.createTopic("Sessions", 1, "+message.type=LITE")
	g.createGroup("agents", "lite.bind.topic", "Sessions")
	g.send("Sessions", "consumed", rocketmq.PropLiteTopic, "s1")
	subscribeLite(g)
	var h header.PopLiteMessageResponse
	check.NoError(g.T, expectLite(g, "consumed").Decode(&h))
	handle := receipt.Handle{
		PopTimeMs: h.PopTime, InvisibleMs: Patience.Milliseconds(), ReviveQueue: h.ReviveQid, BrokerName: BrokerName,
	}
	g.ok(code.AckMessage, &header.AckMessageRequest{
		ConsumerGroup: "agents", Topic: "Sessions", LiteTopic: "s1", ExtraInfo: handle.String(),
	}, nil)
	g.send("Sessions", "unread", rocketmq.PropLiteTopic, "s1")
	g.send("Sessions", "of another session", rocketmq.PropLiteTopic, "s2")
}

func checkLite(g *Group, _ *State) {
	subscribeLite(g) // A client repeats its subscription.
	expectLite(g, "unread")
	g.expect("Sessions", "consumed", "unread", "of another session")
}

func expectLite(g *Group, want string) (r *remoting.Reply) {
	g.T.Helper()
	var got []string
	check.Eventually(g.T, "a lite topic has a message", func() bool {
		got, r = popLite(g)
		return len(got) > 0
	})
	check.Equal(g.T, "the messages of the lite topic", fmt.Sprint(got), fmt.Sprint([]string{want}))
	return r
}
