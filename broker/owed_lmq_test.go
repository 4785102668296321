package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// oweByName returns a broker on which a group has consumed the message 0 of a queue, but not 1 and 2.
func oweByName(t *testing.T, segments int64, group, queue string) *smallBroker {
	b := startSmallBroker(t, clock.Real{}, segments, map[string]string{"fileReservedTime": "1"})
	b.client.liteParent()
	b.client.send("P", 0, "elsewhere")
	for i := range 3 {
		b.client.send("P", 0, fmt.Sprint(i), multiDispatch, queue)
	}
	if !rocketmq.IsLMQGroup(group) {
		b.setOffset(group, queue, 0)
	}
	b.client.ok(code.UpdateConsumerOffset, &header.UpdateConsumerOffsetRequest{
		ConsumerGroup: group, Topic: queue, QueueID: header.Some[int32](0), CommitOffset: header.Some[int64](1),
	}, nil)
	return b
}

// fillUntilRefused sends large messages to P, with the values of a property in turn. It returns the first refusal,
// or nil after a disk and a half.
func (b *smallBroker) fillUntilRefused(name string, values ...string) (err error) {
	h := sendToQueueZero("P")
	for n := 0; n < int(b.segments)*24 && err == nil; n++ {
		h.Properties = propText(name, values[n%len(values)])
		err = b.client.call(code.SendMessage, h, bulk).Err()
		time.Sleep(time.Second)
	}
	return err
}

func TestLackOfSpaceSparesAQueueThatIsReadByItsName(t *testing.T) {
	for _, tt := range [][2]string{{"G", mqttQueue}, {"%LMQ%device", mqttQueue}, {"G", rocketmq.LiteQueue("P", "a")}} {
		t.Run(fmt.Sprint(tt), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				group, queue := tt[0], tt[1]
				b := oweByName(t, 20, group, queue)
				b.crowd()
				b.restart()
				b.crowd()
				_, got := b.client.pull(group, queue, 0, 1)
				check.Equal(t, "pulled", fmt.Sprint(bodies(got)), "[1 2]")
				b.client.ok(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: queue}, nil)
				for _, text := range []string{"x", "y"} {
					b.client.send("P", 0, text, multiDispatch, queue)
				}
				b.wantReadable(queue, "x y")
			})
		})
	}
}

func TestPopGetsTheCopiesOfAnLMQ(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := oweByName(t, 20, "G", "%LMQ%shared")
		b.crowd()
		reply := b.client.call(code.PopMessage, popHeader(popFrom("%LMQ%shared")), nil)
		check.Equal(t, "popped", fmt.Sprint(bodies(b.client.records(reply.Body))), "[1 2]")
	})
}

func TestBacklogOfAnLMQStopsOnlyTheSendsThatNameIt(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := oweByName(t, 60, "%LMQ%device", "%LMQ%a")
		b.setKeys("fileReservedTime=72")
		err := b.fillUntilRefused(multiDispatch, "%LMQ%other,%LMQ%a", "%LMQ%a", "%LMQ%other")
		check.Equal(t, fmt.Sprint("the remedy is in: ", err), strings.Contains(fmt.Sprint(err),
			"castor admin resetOffsetByTime -g %LMQ%device -c P -t %LMQ%a -s now"), true)
		check.NoError(t, b.fillUntilRefused(multiDispatch, "%LMQ%other"))
		check.Equal(t, "the first of the backlog", string(b.readable("%LMQ%a")[0].Body()), "1")
		end := &adminext.Unsubscription{Group: "%LMQ%device", Topic: "%LMQ%a"}
		refusal := b.client.call(code.EndSubscription, nil, end)
		check.Equal(t, string(refusal.Remark), strings.Contains(string(refusal.Remark), "resetOffsetByTime"), true)

		reset := &header.ResetOffsetRequest{Topic: "%LMQ%a", Group: "%LMQ%device", Timestamp: -1, IsForce: true}
		b.client.ok(code.InvokeBrokerToResetOffset, reset, nil)
		time.Sleep(time.Minute)
		b.client.send("P", 0, bulk, multiDispatch, "%LMQ%a")
	})
}

func TestImpliedGroupHoldsNothingOnceItsNextMessageHasExpired(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := oweByName(t, 20, "%LMQ%device", "%LMQ%a")
		time.Sleep(2 * time.Hour)
		b.crowd()
		check.NoError(t, b.fillUntilRefused(multiDispatch, "%LMQ%a"))
	})
}

func TestLiteTopicsBeyondThoseWithCopiesHoldTheLog(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startSmallBroker(t, clock.Real{}, 20, nil)
		b.owed.MaxLight.Store(1)
		c := b.oweLiteTopic()
		c.control("COMPLETE_ADD", "a", "b", "c")
		b.crowd()
		c.sendLite("b:0", "c:0")
		err := b.fillUntilRefused(rocketmq.PropLiteTopic, "unread")
		check.Equal(t, fmt.Sprint("the backlog is named in: ", err),
			strings.Contains(fmt.Sprint(err), "the messages of P that G has not consumed"), true)
		for name, want := range map[string]string{"a": "a:0 a:1", "b": "b:0", "c": "c:0"} {
			b.wantReadable(rocketmq.LiteQueue("P", name), want)
		}
		c.control("COMPLETE_ADD", "a")
		time.Sleep(time.Minute)
		b.crowd()
		b.wantReadable(rocketmq.LiteQueue("P", "a"), "a:0 a:1")
	})
}
