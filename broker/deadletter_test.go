package broker

import (
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/consume/deadletter"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/state"
)

func (b popBroker) expectLetters(want string) {
	b.t.Helper()
	c := decode[map[string]adminext.DeadLetterCount](b.t, b.client.ok(code.GetDeadLetters, nil, "G").Body)["G"]
	b.equal("the dead letters", fmt.Sprintf("%d of %d %v", c.Open, c.Total, c.Handled), want)
}

func (b popBroker) addLetters(n int) {
	b.client.ok(code.UpdateAndCreateTopic, newTopic("%DLQ%G", 1), nil)
	for range n {
		b.client.send("%DLQ%G", 0, "letter")
	}
}

func TestDeadLettersKeepTheirMarks(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.client.refused(code.MarkDeadLetters, nil, letterMarks("G", 0, 1, adminext.Resent), code.TopicNotExist, "%DLQ%G")
	b.addLetters(6)
	b.client.markLetters("G", 1, 2, adminext.Resent)
	b.client.markLetters("G", 0, 4, adminext.Dismissed)
	b.client.markLetters("G", 2, 3, adminext.Resent)
	for _, bad := range [][2]int64{{5, 7}, {-1, 2}, {3, 3}} {
		b.client.refused(code.MarkDeadLetters, nil, letterMarks("G", bad[0], bad[1], adminext.Resent),
			code.InvalidParameter, "has no dead letters")
	}
	b.client.refused(code.MarkDeadLetters, nil, letterMarks("G", 4, 5, adminext.Consumed), code.InvalidParameter, "not")
	b.restart()
	b.expectLetters("2 of 6 [{0 0 1 dismissed} {0 1 3 resent} {0 3 4 dismissed}]")

	// A replica of an earlier release keeps the note of a deleted topic.
	note := b.store.State.Note("%DLQ%G", "G", "letters")
	b.client.ok(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: "%DLQ%G"}, nil)
	b.addLetters(3)
	b.expectLetters("3 of 3 []")
	check.NoError(t, b.commit(state.NotePut("%DLQ%G", "G", "letters", note)))
	b.expectLetters("3 of 3 []")

	b.client.markLetters("G", 0, 2, adminext.Resent)
	b.client.ok(code.EmptyTopic, &header.DeleteTopicRequest{Topic: "%DLQ%G"}, nil)
	b.addLetters(1)
	b.expectLetters("1 of 1 []")
}

// openLetters returns the number that the status and the metrics show.
func (b popBroker) openLetters() int64 {
	return decode[map[string]adminext.DeadLetterCount](b.t, b.client.ok(code.GetDeadLetters, nil, nil).Body)["G"].Open
}

func TestDeadLettersThatAWorkerHasConsumedNeedNoOperator(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		b.addLetters(6)
		b.client.markLetters("G", 0, 1, adminext.Dismissed)
		b.commitOffset("Trial", "%DLQ%G", 0, 6)
		check.Equal(t, "without a worker", b.openLetters(), 5)
		b.client.ok(code.UpdateAndCreateSubscriptionGroup, nil, meta.DefaultGroup("Worker"))
		b.commitOffset("Worker", "%DLQ%G", 0, 4)
		check.Equal(t, "until its next commit", b.openLetters(), 0)
		time.Sleep(2 * time.Minute)
		check.Equal(t, "after it has stalled", b.openLetters(), 2)
		b.expectLetters("5 of 6 [{0 0 1 dismissed}]")
	})
}

func TestDeadLettersThatAWorkerHasSkippedStayOpen(t *testing.T) {
	for name, skip := range map[string]func(b popBroker){
		"by a reset": func(b popBroker) {
			b.commitOffset("Worker", "%DLQ%G", 0, 0)
			b.client.ok(code.InvokeBrokerToResetOffset, &header.ResetOffsetRequest{
				Group: "Worker", Topic: "%DLQ%G", QueueID: header.Some[int32](0), Offset: header.Some[int64](3),
			}, nil)
		},
		"by a start at the end": func(b popBroker) {
			b.client.ok(code.UpdateBrokerConfig, nil, "startNewGroupsAtEnd=true")
			h := popHeader(popAs("Worker"), popFromEnd)
			h.Topic = "%DLQ%G"
			b.client.call(code.PopMessage, h, nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				b := startPopBroker(t, 1)
				b.addLetters(3)
				b.client.ok(code.UpdateAndCreateSubscriptionGroup, nil, meta.DefaultGroup("Worker"))
				time.Sleep(time.Hour)
				skip(b)
				b.addLetters(2)
				b.commitOffset("Worker", "%DLQ%G", 0, 5)
				check.Equal(t, "open", b.openLetters(), 3)
			})
		})
	}
}

func TestTheMarksOfDeadLettersAreBounded(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.addLetters(deadletter.MaxRanges + 1)
	marks := &adminext.DeadLetterMarks{Group: "G"}
	for i := range int64(deadletter.MaxRanges + 1) {
		alternating := []adminext.State{adminext.Resent, adminext.Dismissed}[i%2]
		marks.Ranges = append(marks.Ranges, adminext.DeadLetterRange{Begin: i, End: i + 1, State: alternating})
	}
	b.client.refused(code.MarkDeadLetters, nil, marks, code.InvalidParameter, "at most 1000 ranges")
	b.client.ok(code.MarkDeadLetters, nil, &adminext.DeadLetterMarks{Group: "G", Ranges: marks.Ranges[1:]})
	marks.Ranges = marks.Ranges[:1]
	b.client.refused(code.MarkDeadLetters, nil, marks, code.InvalidParameter, "more than 1000 separate")
	b.client.markLetters("G", 0, deadletter.MaxRanges+1, adminext.Resent)
	b.expectLetters("0 of 1001 [{0 0 1001 resent}]")
}

func TestProgressCountsTheRetriesOfPops(t *testing.T) {
	t.Parallel()
	for _, v2 := range []string{"false", "true"} {
		b := startPopBroker(t, 1, "enableRetryTopicV2", v2)
		b.client.beat(consumerBeat("c", "G", "T"))
		b.fill(0, "a b c")
		b.pop("a b c")
		b.skip(popInvisible)
		lag := func(group string) (sum int64) {
			r := b.client.ok(code.GetConsumeStats, &header.GetConsumeStatsRequest{ConsumerGroup: group}, nil)
			for _, o := range decode[body.ConsumeStats](t, r.Body).OffsetTable {
				sum += o.BrokerOffset - o.ConsumerOffset
			}
			return sum
		}
		b.until("the retries count before the group has an offset in their topic", func() bool { return lag("G") == 3 })
		b.client.beat(consumerBeat("c", "G", "T"))
		b.ack(b.pop("a", popAtMost(1))...)
		b.until("two retries are left", func() bool { return lag("G") == 2 })
		all := b.client.ok(code.GetBrokerConsumeStats, &header.GetConsumeStatsInBroker{}, nil)
		b.equal("the lag of all groups", decode[body.ConsumeStatsList](t, all.Body).TotalDiff, int64(2))
	}
}

func TestApachesQueriesFindPendingTimers(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.client.order("k", message.PropTimerDelaySec, "3600")
	stats := b.client.ok(code.GetTopicStatsInfo, &header.GetTopicStatsInfoRequest{Topic: rocketmq.TimerTopic}, nil)
	b.equal("queues", len(decode[body.TopicStatsTable](t, stats.Body).OffsetTable), 1)
	b.client.refused(code.SendMessageV2, &header.SendMessageRequestV2{ProducerGroup: "p", Topic: rocketmq.TimerTopic,
		DefaultTopic: "TBW102"}, "forged", code.NoPermission, "")
}
