package broker

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func (p *peer) unsubscribe(group, topic string) int64 {
	reply := p.ok(code.EndSubscription, nil, &adminext.Unsubscription{Group: group, Topic: topic})
	return decode[adminext.Unsubscription](p.b.t, reply.Body).Messages
}

func TestADroppedKeptTopicIsLagUntilItsSubscriptionEnds(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := startApplication(t)
		topic := newTopic("T", 2)
		topic.Attributes = "+keep.unread=true"
		a.client.ok(code.UpdateAndCreateTopic, topic, nil)
		p := a.push("c")
		a.client.refused(code.EndSubscription, nil, &adminext.Unsubscription{Group: "G", Topic: "T"},
			code.InvalidParameter, "still ask for T")
		p.beat(consumerBeat("c", "G", "Other"))
		lag := func() string { return fmt.Sprint(a.backlog().Lag, a.backlog().Holds) }
		check.Equal(t, "dropped", lag(), "1 1")
		check.Equal(t, "given up", a.client.unsubscribe("G", "T"), 1)
		time.Sleep(noted)
		a.restart()
		check.Equal(t, "unsubscribed", lag(), "0 0")
		a.client.ok(code.UndoDeletion, nil, restorationOf(a.client.deletions(groupG)[0]))
		check.Equal(t, "restored", a.backlog().Lag, 1)
	})
}

func TestAGroupThatNowBroadcastsCanGiveUpWhatItWasOwed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := startApplication(t)
		topic := newTopic("T", 2)
		topic.Attributes = "+keep.unread=true"
		a.client.ok(code.UpdateAndCreateTopic, topic, nil)
		former := a.push("old")
		p := a.connect()
		broadcast := func() {
			beat := consumerBeat("new", "G", "T")
			beat.ConsumerDataSet[0].MessageModel = body.Broadcasting
			p.beat(beat)
			p.call(code.PullMessage, pullRequest("G", "T", 0, 0), nil)
			time.Sleep(noted)
		}
		broadcast()
		a.client.refused(code.EndSubscription, nil, &adminext.Unsubscription{Group: "G", Topic: "T"},
			code.InvalidParameter, "still ask for T")
		former.ok(code.UnregisterClient, &header.UnregisterClientRequest{ClientID: "old", ConsumerGroup: "G"}, nil)
		check.Equal(t, "given up", a.client.unsubscribe("G", "T"), 1)
		for range 3 {
			broadcast()
		}
		check.Equal(t, "readers", slices.Contains(a.store.State.Readers("T"), "G"), false)
		check.Equal(t, "held", a.backlog().Holds, 0)
	})
}

func TestLeasesEndAndReturnWithTheirSubscription(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		b.fill(0, "a b c")
		b.client.ok(code.AckMessage, ackHeader(b.pop("a b c")[1].handle), nil)
		time.Sleep(2 * time.Second)
		check.Equal(t, "given up", b.client.unsubscribe("G", "T"), 2)
		check.Equal(t, "leases", b.popper.Gauges().InFlight, 0)
		time.Sleep(2 * time.Second)
		check.Equal(t, "readers", len(b.store.State.Readers("T")), 0)
		b.client.ok(code.UndoDeletion, nil, restorationOf(b.client.deletions(groupG)[0]))
		check.Equal(t, "leases after the restoration", b.popper.Gauges().InFlight, 2)
	})
}
