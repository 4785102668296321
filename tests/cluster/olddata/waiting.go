package olddata

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	retryTopic      = "%RETRY%failing"
	deadLetterTopic = "%DLQ%failing"
	// These are the delay levels of one second and of two hours.
	firstLevel, lastLevel = 1, 18
)

// writeDelays leaves a dead letter, and a delayed message and a retry that have come, and one of
// each that waits.
func writeDelays(g *Group, s *State) {
	g.createTopic("Delayed", 1)
	g.createTopic("Failed", 1)
	g.createGroup("failing")
	fail := func(text string, level int32) {
		g.ok(code.ConsumerSendMsgBack, &header.ConsumerSendMsgBackRequest{
			Offset: g.logOffset(g.send("Failed", text)), Group: "failing", DelayLevel: level, OriginTopic: "Failed",
		}, nil)
	}
	s.DelayedDueMs = g.Clock.Now().Add(2 * time.Hour).UnixMilli()
	g.send("Delayed", "late", message.PropDelay, strconv.Itoa(lastLevel))
	g.send("Delayed", "soon", message.PropDelay, strconv.Itoa(firstLevel))
	fail("late", lastLevel)
	fail("soon", firstLevel)
	fail("dead", -1)
	checkDelays(g, s)
}

func checkDelays(g *Group, s *State) {
	want := []string{"soon"}
	if g.Clock.NowMs() > s.DelayedDueMs {
		want = append(want, "late")
	}
	g.expect("Delayed", want...)
	g.expect(retryTopic, want...)
	g.expect(deadLetterTopic, "dead")
}

// writeTimers leaves a timer that has fired, one that is recalled, and some that become due during
// an upgrade and long after it.
func writeTimers(g *Group, s *State) {
	g.createTopic("Timers", 1)
	send := func(text string, due time.Time) header.SendMessageResponse {
		return g.send("Timers", text, message.PropTimerDeliverMs, strconv.FormatInt(due.UnixMilli(), 10),
			message.PropUniqueKey, fmt.Sprintf("%032X", text))
	}
	now := g.Clock.Now()
	g.ok(code.RecallMessage, &header.RecallMessageRequest{
		ProducerGroup: "p", Topic: "Timers", RecallHandle: send("recalled", now.Add(Patience)).RecallHandle,
	}, nil)
	for delay := 2 * time.Second; delay < 2*time.Hour; delay = delay * 5 / 4 {
		send(strconv.Itoa(len(s.TimersDueMs)), now.Add(delay))
		s.TimersDueMs = append(s.TimersDueMs, now.Add(delay).UnixMilli())
	}
	check.Until(g.T, "the first timer fires", func() (any, bool) {
		views, err := g.read(g.Master, "Timers", 0)
		return err, len(views) > 0
	})
}

// checkTimers requires each timer that is due, once and not early, and that the others are pending.
func checkTimers(g *Group, s *State) {
	due, _ := slices.BinarySearch(s.TimersDueMs, g.Clock.NowMs())
	g.everywhere("delivered the timers that are due", true, func(addr string) (any, error) {
		views, err := g.read(addr, "Timers", 0)
		for i, v := range views {
			if string(v.Body()) != strconv.Itoa(i) || v.StoreTimestamp() < s.TimersDueMs[i] {
				g.T.Fatalf("%s has the timer %s at %d, want the timer %d, and not before it is due",
					addr, v.Body(), v.StoreTimestamp(), i)
			}
		}
		return len(views) >= due, err
	})
	g.everywhere("as the sum of delivered and pending timers", len(s.TimersDueMs), func(addr string) (any, error) {
		pending, err := g.admin().PendingTimers(g.T.Context(), g.Master, "Timers")
		if err != nil {
			return nil, err
		}
		views, err := g.read(addr, "Timers", 0)
		return int(pending.Total) + len(views), err
	})
}

// writeTransactions leaves two open transactions and two that have ended.
func writeTransactions(g *Group, s *State) {
	g.createTopic("Transactions", 1)
	for _, key := range []string{"committed before", "rolled back before", "committed after", "rolled back after"} {
		sent := g.send("Transactions", key, message.PropTransaction, "true", message.PropProducerGroup, "p",
			message.PropUniqueKey, key)
		s.Halves[key] = Half{sent.QueueOffset, g.logOffset(sent), sent.TransactionID}
	}
	endTransaction(g, s, "committed before", message.FlagCommit)
	endTransaction(g, s, "rolled back before", message.FlagRollback)
	expectOpenTransactions(g, 2)
	g.expect("Transactions", "committed before")
}

func checkTransactions(g *Group, s *State) {
	expectOpenTransactions(g, 2)
	g.expect("Transactions", "committed before")
	endTransaction(g, s, "rolled back after", message.FlagRollback)
	for _, key := range []string{"committed before", "rolled back before", "rolled back after", "committed after"} {
		endTransaction(g, s, key, message.FlagCommit) // Only the first decision counts.
	}
	expectOpenTransactions(g, 0)
	g.expect("Transactions", "committed before", "committed after")
}

func endTransaction(g *Group, s *State, key string, outcome int32) {
	half := s.Halves[key]
	g.ok(code.EndTransaction, &header.EndTransactionRequest{
		Topic: "Transactions", ProducerGroup: "p", TranStateTableOffset: half.QueueOffset,
		CommitLogOffset: half.LogOffset, MsgID: key, TransactionID: half.TransactionID, CommitOrRollback: outcome,
	}, nil)
}

func expectOpenTransactions(g *Group, want int64) {
	g.T.Helper()
	check.Until(g.T, fmt.Sprint(want, " transactions are open"), func() (any, bool) {
		open, err := g.admin().OpenTransactions(g.T.Context(), g.Master, "Transactions")
		if err != nil {
			return err, false
		}
		return open.Total, open.Total == want
	})
}
