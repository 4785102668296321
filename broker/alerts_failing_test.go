package broker

import (
	"fmt"
	"maps"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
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
		b := startPopBroker(t, 4, "startNewGroupsAtEnd", "true")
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

// batchApplication lets time pass while a consumer of ordered batches works.
type batchApplication struct {
	application
	batchConsumer
}

func startBatchApplication(t *testing.T, start func(*testBroker) batchConsumer) batchApplication {
	b := startBroker(t, nil)
	a := batchApplication{application{testBroker: b}, start(b)}
	time.Sleep(20 * time.Second)
	return a
}

// run calls work every 10 s with the messages that have come, and then returns the alerts.
func (a batchApplication) run(d time.Duration, work func(words string)) string {
	for range d / (10 * time.Second) {
		work(regexp.MustCompile(`\*\d+`).ReplaceAllString(a.receive(32), ""))
		time.Sleep(10 * time.Second)
	}
	return a.client.conditions()
}

func TestOrderedConsumerWhoseMessagesTimeOutRaisesAnAlert(t *testing.T) {
	consumers := maps.Clone(batchConsumers)
	consumers["by key"] = func(b *testBroker) batchConsumer {
		return newFIFOConsumer(b, map[string]string{"+order.by": "key"})
	}
	const failing = "CastorConsumerFailing G"
	for kind, start := range consumers {
		t.Run(kind, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				a := startBatchApplication(t, start)
				ignore := func(string) {}
				a.fill("a b c d e f g h i")
				check.Equal(t, "a few messages with their retries", a.run(5*time.Minute, ignore), "")
				a.run(80*time.Second, a.acknowledge)
				a.fill("a b c d e f g h i j k l m n")
				putOff := func(words string) { a.giveBack(words, true) }
				check.Equal(t, "put off", a.run(3*time.Minute, putOff), "")
				check.Equal(t, "a short outage", a.run(2*time.Minute, ignore), "")
				check.Equal(t, "a long one", a.run(2*time.Minute, ignore), failing)
				check.Equal(t, "repaired", a.run(80*time.Second, a.acknowledge), "")
			})
		})
	}
}

func TestLiteTopicsOfOthersAreNoSuccessOfAFailingGroup(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := startBatchApplication(t, newLiteConsumer)
		a.fill("a b c d e f g h i j k l m n")
		alerts := a.run(4*time.Minute, func(string) { a.client.sendLite("other:0") })
		check.Equal(t, "alerts", alerts, "CastorConsumerFailing G")
	})
}

func TestRepeatedAcksOfANeighborAreOneSuccess(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := startBatchApplication(t, newLiteConsumer)
		a.fill("a b c d e f g h i j k l m n o p q r s t u v w x y good")
		alerts := a.run(5*time.Minute, func(words string) {
			if words != "" {
				a.acknowledge("good")
			}
		})
		check.Equal(t, "alerts", alerts, "CastorConsumerFailing G")
	})
}

func TestMessageThatIsHiddenForLongIsNoFailure(t *testing.T) {
	for kind, start := range batchConsumers {
		t.Run(kind, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				a := startBatchApplication(t, start)
				a.fill("a")
				a.receive(1)
				time.Sleep(adminext.MaxLag)
				if c, isLite := a.batchConsumer.(liteConsumer); isLite { // The broker has forgotten the silent client.
					c.control("COMPLETE_ADD", "s")
				}
				check.Equal(t, "received", a.receive(1), "a*1")
				check.Equal(t, "failed messages", a.firstFailures(), 0)
			})
		})
	}
}

func (b *testBroker) firstFailures() (n int64) {
	b.stats.EachGroup(func(c stats.Consumption) { n += c.FirstFailures })
	return n
}

func TestDeadLetterOfAnOrderedBatchIsNotASecondFailure(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		b.fill(0, "a")
		b.change(b.pop("a", popOrdered("1"))[0], 0)
		b.pop("a", popOrdered("2"))
		again := b.pop("a", popOrdered("2"))[0]
		h := &header.ConsumerSendMsgBackRequest{Group: "G", Offset: again.PhyOffset(), DelayLevel: -1}
		b.client.ok(code.ConsumerSendMsgBack, rocketmq.WithFields(h, rocketmq.RetriedField, "true"), nil)
		check.Equal(t, "failed messages", b.firstFailures(), 1)
	})
}
