package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// failOn pulls the messages of G with the tag x, sends those with one body back, and commits.
func (b popBroker) failOn(bad string) {
	for _, topic := range []string{"T", "%RETRY%G"} {
		h := pullRequest("G", topic, 0, max(b.offset("G", topic, 0), 0))
		h.Subscription = "x"
		reply := b.client.call(code.PullMessage, h, nil)
		var answer header.PullMessageResponse
		if code.Response(reply.Code) == code.TopicNotExist || reply.Decode(&answer) != nil {
			continue
		}
		for _, v := range b.client.records(reply.Body) {
			if string(v.Body()) == bad {
				b.client.ok(code.ConsumerSendMsgBack, &header.ConsumerSendMsgBackRequest{
					Group: "G", Offset: v.PhyOffset(), DelayLevel: 1, MaxReconsumeTimes: header.Some[int32](99),
				}, nil)
			}
		}
		b.commitOffset("G", topic, 0, answer.NextBeginOffset)
	}
}

// popFailingOn is failOn for a group that pops.
func (b popBroker) popFailingOn(bad string) {
	h := popHeader(popWhere(session.TypeTag, "x"), popAtMost(32))
	h.InvisibleTime = 5000
	reply := b.client.call(code.PopMessage, h, nil)
	for i, text := range bodies(b.client.records(reply.Body)) {
		if text != bad {
			b.ack(b.deliveries(reply)[i])
		}
	}
}

func TestConsumerThatFailsNearlyEverythingRaisesAnAlert(t *testing.T) {
	consumers := map[string]func(popBroker, string){"pull": popBroker.failOn, "pop": popBroker.popFailingOn}
	for name, consume := range consumers {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				b := startPopBroker(t, 1)
				a := application{testBroker: b.testBroker}
				a.define(nil)
				run := func(rounds int, bad string) string {
					for range rounds {
						consume(b, bad)
						time.Sleep(10 * time.Second)
					}
					return b.client.conditions()
				}
				run(1, "")
				b.fill(0, "bad bad bad", message.PropTags, "x")
				b.equal("a few messages with their retries", run(18, "bad"), "")
				b.fill(0, strings.Repeat("bad ", 8)+"bad", message.PropTags, "x")
				b.fill(0, "for other groups", message.PropTags, "y")
				b.equal("a short outage", run(6, "bad"), "")
				b.equal("a long one", run(9, "bad"), "CastorConsumerFailing G")
				a.define(map[string]string{"+alerts.failing": "false"})
				b.equal("declined", b.client.conditions(), "")
				a.define(map[string]string{"+alerts.failing": "true"})
				b.equal("repaired", run(1, ""), "")
			})
		})
	}
}

func TestMessagesBeyondTheReadQueuesAreReportedWhoeverReads(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 4)
		queues := func(read, write int32) string {
			h := newTopic("T", write)
			h.ReadQueueNums = read
			b.client.ok(code.UpdateAndCreateTopic, h, nil)
			return b.client.conditions()
		}
		b.equal("empty queues", queues(1, 4), "")
		b.fill(2, "a b")
		b.equal("without a consumer group", b.client.conditions(), "CastorQueuesUnreadable T")
		reply := b.client.ok(code.GetAlertConditions, nil, nil)
		for _, c := range decode[adminext.Conditions](t, reply.Body).Conditions {
			if c.Subject == "T" {
				b.equal("the messages and the needed queues", fmt.Sprint(c.Value, c.Queues), "2 4")
			}
		}
		b.commitOffset("G", "T", 0, 0)
		b.equal("with a later group", queues(1, 1), "CastorQueuesUnreadable T")
		b.equal("readable", queues(3, 1), "")
		b.commitOffset("G", "T", 2, 2)
		b.equal("after an orderly shrink", queues(1, 1), "")
	})
}
