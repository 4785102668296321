package broker

import (
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/retention/grace"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

func TestUndoKeepsDelayedMessagesThatOutliveTheLog(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startSmallBroker(t, clock.Real{}, 30, map[string]string{"messageDelayLevel": "2m"})
		b.client.send("T", 0, "old", message.PropDelay, "1")
		b.client.dropTopic("T")
		b.client.send("T", 0, "new", message.PropDelay, "1")
		b.client.restore(topicT, 0)
		b.outliveLog()
		b.client.dropTopic("T")
		time.Sleep(3 * time.Second)
		b.client.restore(topicT, 0)
		b.outliveLog()
		time.Sleep(2 * time.Minute)
		b.wantReadable("T", "old new")
		b.client.dropTopic("T")
		b.outliveLog()
		time.Sleep(3 * time.Second)
		b.want("deletions", len(b.client.deletions(topicT)), 0)
	})
}

func TestUndoOfTwoDeletionsKeepsAllPendingMessages(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		for i := range 3 {
			if i > 0 {
				b.client.dropTopic("T")
			}
			b.fill(0, fmt.Sprint("m", i))
			b.fill(0, fmt.Sprint("d", i), message.PropDelay, "3")
			b.fill(0, fmt.Sprint("t", i), message.PropTimerDelaySec, "10")
		}
		b.client.restore(topicT, 0)
		b.client.dropTopic("T")
		b.client.restore(topicT, 3)
		time.Sleep(12 * time.Second)
		b.equal("the messages", fmt.Sprint(sorted(bodies(b.all("T", 0)))), "[d0 d1 d2 m0 m1 m2 t0 t1 t2]")
	})
}

func TestUndoRepeatsNothingInOtherTopics(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1, "enableLmq", "true", "enableMultiDispatch", "true")
		b.client.dropTopic("T")
		b.fill(0, "light", "INNER_MULTI_DISPATCH", "%LMQ%q")
		b.fill(0, "x", message.PropDelay, "1")
		b.client.send("U", 0, "other", message.PropDelay, "1")
		time.Sleep(3 * time.Second)
		b.client.restore(topicT, 0)
		b.restart()
		time.Sleep(3 * time.Second)
		b.wantReadable("T", "light x")
		b.wantReadable("U", "other")
		_, got := b.client.pull("G", "%LMQ%q", 0, 0)
		b.equal("the light message queue", fmt.Sprint(bodies(got)), "[light]")
	})
}

func TestUndoLeavesANamesakeThatIsOnlyCopies(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b, p := startKeeping(t)
		p.fill(0, "a b")
		b.outliveLog()
		b.client.dropTopic("T")
		first := restorationOf(b.client.deletions(topicT)[0])
		time.Sleep(grace.Time + time.Minute)
		b.client.ok(code.UpdateAndCreateTopic, keptTopic("T"), nil)
		p.fill(0, "x")
		b.outliveLog()
		b.client.dropTopic("T")
		b.want("the first deletion has expired", b.client.call(code.UndoDeletion, nil, first).Err() != nil, true)
		b.client.restore(topicT, 0)
		b.wantReadable("T", "x")
	})
}

func TestUndoCountsMessagesThatAreOnlyCopies(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b, p := startKeeping(t)
		p.fill(0, "a b")
		b.outliveLog()
		b.client.dropTopic("T")
		b.want("the announced losses", fmt.Sprint(b.client.deletions(topicT)[0].Losses), "[]")
		p.fill(0, "x")
		b.want("restored messages", b.client.restore(topicT, 0).RestoredMessages, int64(2))
		b.wantReadable("T", "a b x")
		b.restart()
		b.outliveLog()
		b.wantReadable("T", "a b x")
	})
}

func TestUndoSkipsNothingForAGroupThatBeganInTheNamesake(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b, p := startKeeping(t)
		b.putTopic("T", "-keep.unread")
		time.Sleep(grace.Time)
		p.fill(0, "expired")
		b.outliveLog()
		p.fill(0, "a")
		b.client.dropTopic("T")
		p.fill(0, "x")
		p.ack(p.pop("x")...)
		p.fill(0, "y z")
		b.client.restore(topicT, 0)
		p.pop("a x y z", popFromEnd)
		b.want("missed messages", b.client.missed(), "")
	})
}

func TestUndoThatFailsFreesTheName(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		b.fill(0, "a")
		b.client.dropTopic("T")
		b.fill(0, "x")
		b.undelete.Retiring = func() bool { return b.meta.Topic("T") == nil }
		first := restorationOf(b.client.deletions(topicT)[0])
		b.client.refused(code.UndoDeletion, nil, first, code.SystemError, "retired")
		b.fill(0, "y")
		b.undelete.Retiring = func() bool { return false }
		b.client.restore(topicT, 1)
		b.wantReadable("T", "a x y")
	})
}

func TestUndoRepeatsNothingForAPopConsumerThatKeepsUp(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		b.fill(0, "a")
		b.ack(b.pop("a")...)
		b.commitOffset("G", "T", 0, 1)
		b.client.dropTopic("T")
		b.fill(0, "x y")
		b.ack(b.pop("x y")...)
		time.Sleep(time.Minute)
		b.fill(0, "z")
		b.client.restore(topicT, 0)
		b.pop("z")
	})
}
