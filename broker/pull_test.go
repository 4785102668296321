package broker

import (
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// startOffset returns the answer to QUERY_CONSUMER_OFFSET, which must be a success.
func (p *peer) startOffset(group, topic string, queue int32) int64 {
	p.b.t.Helper()
	h := &header.QueryConsumerOffsetRequest{ConsumerGroup: group, Topic: topic, QueueID: queue}
	var resp header.QueryConsumerOffsetResponse
	check.NoError(p.b.t, p.ok(code.QueryConsumerOffset, h, nil).Decode(&resp))
	return resp.Offset
}

// After QUERY_NOT_FOUND a client starts at the end of the queue, and so skips a message that
// arrives between its two requests.
func TestNewGroupStartsAtZeroOnAnEmptyQueue(t *testing.T) {
	t.Parallel()
	b := startBroker(t, nil)
	b.client.send("t", 0, "x")
	b.store.Queues.GetOrCreate("t", 1) // As a held pull does.
	for id := range int32(3) {
		if got := b.client.startOffset("g", "t", id); got != 0 {
			t.Errorf("queue %d starts at %d", id, got)
		}
		h := &header.QueryConsumerOffsetRequest{
			ConsumerGroup: "g", Topic: "t", QueueID: id, SetZeroIfNotFound: header.Some(false),
		}
		b.client.refused(code.QueryConsumerOffset, h, nil, code.QueryNotFound, "")
	}
	h := &header.QueryConsumerOffsetRequest{ConsumerGroup: "g", Topic: "unknown"}
	b.client.refused(code.QueryConsumerOffset, h, nil, code.QueryNotFound, "")
}

func TestPullThatCreatesItsGroupCommits(t *testing.T) {
	t.Parallel()
	b := startBroker(t, nil)
	for range 5 {
		b.client.send("t", 0, "x")
	}
	h := pullRequest("new", "t", 0, 4)
	h.SysFlag, h.CommitOffset = h.SysFlag|pullCommit, 4
	b.client.ok(code.PullMessage, h, nil)
	if got := b.client.startOffset("new", "t", 0); got != 4 {
		t.Errorf("the committed offset is %d, want 4", got)
	}
}

// A Java process keeps its connection after a consumer has shut down if it also has a producer.
func TestHeldPullOfDepartedConsumerReadsNothing(t *testing.T) {
	t.Parallel()
	b := startBroker(t, nil)
	p := b.client
	p.send("t", 1, "x")
	p.beat(consumerBeat("c", "g", "t"))
	h := pullRequest("g", "t", 0, 0)
	h.SysFlag, h.SuspendTimeoutMillis = h.SysFlag|pullSuspend, 30_000
	answer := make(chan *remoting.Reply, 1)
	go func() {
		r, _ := p.Call(t.Context(), b.Addr(), code.PullMessage, h, nil)
		answer <- r
	}()
	b.until("the pull is held", func() bool { return b.polls.Len() == 1 })
	p.ok(code.UnregisterClient, &header.UnregisterClientRequest{ClientID: "c", ConsumerGroup: "g"}, nil)
	p.send("t", 0, "x")
	if r := <-answer; r == nil || code.Response(r.Code) != code.PullNotFound || len(r.Body) > 0 {
		t.Errorf("the held pull is answered with %+v", r)
	}
	r := p.ok(code.GetConsumeStats, &header.GetConsumeStatsRequest{ConsumerGroup: "g", Topic: "t"}, nil)
	got := decode[body.ConsumeStats](t, r.Body).OffsetTable[body.MessageQueue{Topic: "t", BrokerName: "b"}]
	if got.BrokerOffset != 1 || got.ConsumerOffset != 0 || got.PullOffset != 0 {
		t.Errorf("the progress is %+v, want a lag of 1", got)
	}
}

func TestRequestWithoutFieldsIsRefused(t *testing.T) {
	t.Parallel()
	b := startBroker(t, nil)
	for field, requests := range map[string][]code.Request{
		"topic": {
			code.SendMessage, code.SendMessageV2, code.SearchOffsetByTimestamp, code.GetMaxOffset, code.GetMinOffset,
			code.GetEarliestMsgStoreTime, code.QueryMessage, code.UpdateAndCreateTopic, code.DeleteTopicInBroker,
		},
		"consumerGroup": {code.PullMessage, code.QueryConsumerOffset, code.UpdateConsumerOffset, code.GetConsumeStats},
		"offset":        {code.ViewMessageByID, code.ConsumerSendMsgBack},
		"group":         {code.InvokeBrokerToResetOffset},
		"groupName":     {code.DeleteSubscriptionGroup},
	} {
		for _, request := range requests {
			b.client.refused(request, nil, nil, code.SystemError, "<"+field+">")
		}
	}
}

func TestPullCannotCommitAnAbsentOffset(t *testing.T) {
	t.Parallel()
	b := startBroker(t, nil)
	b.client.send("t", 0, "x")
	b.client.ok(code.PullMessage, minimalPull(pullSubscription), nil)
	b.client.refused(code.PullMessage, minimalPull(pullSubscription|pullCommit), nil, code.SystemError, "commitOffset")
}

// minimalPull is a pull header with this sysFlag and without any optional field.
type minimalPull int64

func (flags minimalPull) AppendFields(w *header.Writer) {
	w.String("consumerGroup", "g")
	w.String("topic", "t")
	w.Int("queueId", 0)
	w.Int("queueOffset", 0)
	w.Int("maxMsgNums", 1)
	w.Int("sysFlag", int64(flags))
}

func TestColdPullCommitsInOrderOfArrival(t *testing.T) {
	t.Parallel()
	b := startBroker(t, nil)
	b.client.send("t", 0, "x")
	b.client.pull("g", "t", 0, 0)
	b.restart() // The message is now read from the disk.
	conn, err := b.client.Conn(t.Context(), b.Addr())
	check.NoError(t, err)
	answers := make(chan error, 2)
	pull := func(from, commit int64) {
		h := pullRequest("g", "t", 0, from)
		h.SysFlag, h.CommitOffset = h.SysFlag|pullCommit, commit
		conn.Go(code.PullMessage, h, nil, func(_ *remoting.Reply, err error) { answers <- err })
	}
	expect := func(pulls int, want int64) {
		for range pulls {
			check.NoError(t, <-answers)
		}
		if got := b.client.startOffset("g", "t", 0); got != want {
			t.Fatalf("the committed offset is %d, want %d", got, want)
		}
	}
	pull(0, 7)
	expect(1, 7)
	for range 30 {
		pull(0, 0)
		pull(1, 1)
		expect(2, 1)
	}
}
