package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func queueReset(queue int32, offset int64) *header.ResetOffsetRequest {
	return &header.ResetOffsetRequest{
		Group: "G", Topic: "T", QueueID: header.Some(queue), Offset: header.Some(offset), Timestamp: -1,
	}
}

// leaving asks that G does not get one message of a queue of T.
func leaving(queue int32, offset any) header.Appender {
	return rocketmq.WithFields(queueReset(queue, 0), adminext.LeaveOutField, fmt.Sprint(offset))
}

// pullAll returns what G gets from a queue of T if it pulls from an offset on, and follows the broker's answers.
func (p *peer) pullAll(queue int32, offset int64) string {
	var words []string
	for range 10 {
		h := pullRequest("G", "T", queue, offset)
		h.MaxMsgNums = 2
		reply := p.call(code.PullMessage, h, nil)
		var answer header.PullMessageResponse
		check.NoError(p.b.t, reply.Decode(&answer))
		words = append(words, bodies(p.records(reply.Body))...)
		offset = answer.NextBeginOffset
	}
	return strings.Join(words, " ")
}

// startWithBatch returns a broker on which G is at the second of five messages, in both queues of T.
func startWithBatch(t *testing.T, config ...string) popBroker {
	b := startPopBroker(t, 2, config...)
	b.client.ok(code.UpdateAndCreateSubscriptionGroup, nil, meta.DefaultGroup("G"))
	for queue := range int32(2) {
		b.fill(queue, "a b c d e")
		b.commitOffset("G", "T", queue, 1)
	}
	return b
}

func TestLeftOutMessageIsNotPulledUntilTheNextResetOfItsQueue(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startWithBatch(t)
		b.client.ok(code.InvokeBrokerToResetOffset, leaving(0, 3), nil)
		b.equal("a consumer that holds the batch", b.client.pullAll(0, 5), "b c e")
		b.equal("another queue", b.client.pullAll(1, 1), "b c d e")
		b.client.ok(code.InvokeBrokerToResetOffset, leaving(0, 4), nil)
		b.client.ok(code.InvokeBrokerToResetOffset, queueReset(1, 0), nil)
		b.restart()
		b.equal("a second bad message", b.client.pullAll(0, 5), "b c")
		b.client.ok(code.InvokeBrokerToResetOffset,
			rocketmq.WithFields(queueReset(0, 2), adminext.DeadLetteredField, "true"), nil)
		b.equal("a skip of the first", b.client.pullAll(0, 5), "c")
		b.client.ok(code.InvokeBrokerToResetOffset, queueReset(0, 0), nil)
		b.equal("a replay", b.client.pullAll(0, 5), "a b c d e")
	})
}

func TestUndoBringsBackALeftOutMessageAndNoEarlierReset(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startWithBatch(t)
		b.commitOffset("G", "T", 0, 5)
		b.client.ok(code.InvokeBrokerToResetOffset, queueReset(0, 1), nil)
		b.client.ok(code.InvokeBrokerToResetOffset, leaving(0, 3), nil)
		u := &adminext.Undo{Group: "G", Topic: "T"}
		u.ID = decode[adminext.LastReset](t, b.client.ok(code.GetLastReset, nil, u).Body).ID
		b.client.ok(code.UndoReset, nil, u)
		b.equal("pulled", b.client.pullAll(0, 5), "b c d e")
	})
}

func TestUndoKeepsAnEarlierMessageLeftOut(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startWithBatch(t)
		b.client.ok(code.InvokeBrokerToResetOffset, leaving(0, 2), nil)
		time.Sleep(time.Second)
		b.client.ok(code.InvokeBrokerToResetOffset, leaving(0, 3), nil)
		b.client.undo(false)
		b.equal("pulled", b.client.pullAll(0, 5), "b d e")
	})
}

func TestLeftOutMessageIsNotPopped(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startWithBatch(t)
		first := func(h *header.PopMessageRequest) { h.QueueID = 0 }
		b.pop("b c d e", first, popOrdered("1"))
		b.client.ok(code.InvokeBrokerToResetOffset, leaving(0, 3), nil)
		b.ack(b.pop("b c e", first, popOrdered("2"))...)
		b.awaitOffset("T", 5)
	})
}

func TestMessageStaysLeftOutAfterAFailover(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, nil)
		g.master.client.ok(code.UpdateAndCreateTopic, newTopic("T", 1), nil)
		g.master.client.ok(code.UpdateAndCreateSubscriptionGroup, nil, meta.DefaultGroup("G"))
		popBroker{testBroker: g.master}.fill(0, "a b c")
		g.master.commitOffset("G", "T", 0, 0)
		g.master.client.ok(code.InvokeBrokerToResetOffset, leaving(0, 1), nil)
		g.master.stop()
		g.replica.until("it is master", func() bool { return g.replica.journal.Accepting() != nil })
		check.Equal(t, "pulled", g.replica.client.pullAll(0, 3), "a c")
	})
}

// A consumer with a full buffer does not pull, and commits the very offset to which it must return.
func TestResetThatLeavesOutAMessageIsSentToAConsumerThatHoldsIt(t *testing.T) {
	for commit, want := range map[int64]int{0: 1, 2: 1, 3: 0} {
		t.Run(fmt.Sprint("at ", commit), func(t *testing.T) {
			withMemberAt(t, 0, func(b popBroker, p *peer) {
				b.client.ok(code.InvokeBrokerToResetOffset, leaving(0, 2), nil)
				for range 10 {
					p.commits(commit)
					time.Sleep(5 * time.Second)
				}
				sent := 0
				for len(p.pushed) > 0 {
					if (<-p.pushed).code == code.ResetConsumerClientOffset {
						sent++
					}
				}
				b.equal("resets sent", sent, want)
			})
		})
	}
}

func TestSkipOfAMessageThatWasNeverServedLeavesAConsumerSuspended(t *testing.T) {
	for name, skip := range map[string]header.Appender{
		"the next message": rocketmq.WithFields(queueReset(0, 3), adminext.DeadLetteredField, "true"),
		"a later one":      leaving(0, 3),
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				b := startWithBatch(t)
				p := b.member("c", "T", "*")
				h := pullRequest("G", "T", 0, 1)
				h.MaxMsgNums = 1
				p.ok(code.PullMessage, h, nil)
				p.commits(2)
				b.client.ok(code.InvokeBrokerToResetOffset, skip, nil)
				for range 10 {
					p.commits(2)
					time.Sleep(5 * time.Second)
				}
				for len(p.pushed) > 0 {
					b.equal("it is told to resume", (<-p.pushed).code == code.ResetConsumerClientOffset, false)
				}
			})
		})
	}
}

func TestOnlyAnUnconsumedMessageIsLeftOut(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startWithBatch(t)
		refused := func(h header.Appender, want string) {
			t.Helper()
			b.client.refused(code.InvokeBrokerToResetOffset, h, nil, code.InvalidParameter, want)
		}
		refused(leaving(0, 0), "has passed")
		refused(leaving(0, 5), "no message")
		refused(leaving(-1, 2), "no message")
		refused(leaving(0, "x"), "not an offset")
		b.client.ok(code.UpdateAndCreateSubscriptionGroup, nil, meta.DefaultGroup("New"))
		h := queueReset(0, 0)
		h.Group = "New"
		refused(rocketmq.WithFields(h, adminext.LeaveOutField, "2"), "has not read")

		b.fill(0, strings.Repeat("m ", adminext.MaxLeftOut))
		for i := range adminext.MaxLeftOut {
			b.client.ok(code.InvokeBrokerToResetOffset, leaving(0, 2+i), nil)
		}
		refused(leaving(1, 2), "at most")
		b.client.pullAll(0, 1)
		time.Sleep(time.Second)
		b.commitOffset("G", "T", 0, 3)
		b.client.ok(code.InvokeBrokerToResetOffset, leaving(1, 2), nil)
	})
}

func TestLeavingOutNeedsResetsThatTheBrokerKeeps(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startWithBatch(t, "useServerSideResetOffset", "false")
		b.client.refused(code.InvokeBrokerToResetOffset, leaving(0, 3), nil, code.InvalidParameter,
			"useServerSideResetOffset")
	})
}

func TestNothingIsLeftOutOfALightMessageQueue(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startWithBatch(t)
		b.client.send("T", 0, "m", message.PropMultiDispatch, "%LMQ%q")
		h := queueReset(0, 0)
		h.Topic = "%LMQ%q"
		b.client.refused(code.InvokeBrokerToResetOffset, rocketmq.WithFields(h, adminext.LeaveOutField, "0"), nil,
			code.InvalidParameter, "light message queue")
	})
}
