package broker

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func (p *peer) search(q adminext.FindRequest) (result adminext.FindResult) {
	p.b.t.Helper()
	check.NoError(p.b.t, json.Unmarshal(p.ok(code.FindMessages, nil, &q).Body, &result))
	return result
}

// whereIs summarizes a search as "topic state [group state*retries(reason) ...]; ... !gap".
func (p *peer) whereIs(q adminext.FindRequest) string {
	p.b.t.Helper()
	because := func(r adminext.Reason) string { return strings.TrimPrefix("("+string(r)+")", "()") }
	var matches []string
	result := p.search(q)
	for _, m := range result.Matches {
		var groups []string
		for _, g := range m.Groups {
			retries := strings.TrimPrefix(fmt.Sprint("*", g.Retries), "*0")
			groups = append(groups, fmt.Sprintf("%s %s%s%s", g.Group, g.State, retries, because(g.Reason)))
		}
		text := fmt.Sprintf("%s %s%s [%s]", m.Topic, m.State, because(m.Reason), strings.Join(groups, ", "))
		matches = append(matches, strings.TrimSuffix(text, " []"))
	}
	text := strings.Join(matches, "; ")
	for _, g := range result.Gaps {
		text += " !" + string(g.Cause)
	}
	return text
}

// awaitState waits until a search for a key has the wanted summary.
func (p *peer) awaitState(key, want string) {
	p.b.t.Helper()
	check.Until(p.b.t, fmt.Sprintf("%s is %q", key, want), func() (any, bool) {
		got := p.whereIs(adminext.FindRequest{Key: key})
		return got, got == want
	})
}

// order sends a message with a key, and with the id "ID-" and that key, to queue 0 of T.
func (p *peer) order(key string, props ...string) header.SendMessageResponse {
	p.b.t.Helper()
	return p.send("T", 0, key, append(props, message.PropKeys, key+" all", message.PropUniqueKey, "ID-"+key)...)
}

func positionOf(t *testing.T, sent header.SendMessageResponse) int64 {
	_, position, err := message.ParseID(sent.MsgID)
	check.NoError(t, err)
	return position
}

func filteringBeat(group, kind, expression string, version int64) *body.HeartbeatData {
	d := consumerBeat("c", group, "T")
	d.ConsumerDataSet[0].SubscriptionDataSet[0] = body.SubscriptionData{
		Topic: "T", ExpressionType: kind, SubString: expression, SubVersion: version,
	}
	return d
}

func (p *peer) markLetters(group string, begin, end int64, s adminext.State) {
	p.b.t.Helper()
	p.ok(code.MarkDeadLetters, nil, letterMarks(group, begin, end, s))
}

func letterMarks(group string, begin, end int64, s adminext.State) *adminext.DeadLetterMarks {
	ranges := []adminext.DeadLetterRange{{Begin: begin, End: end, State: s}}
	return &adminext.DeadLetterMarks{Group: group, Ranges: ranges}
}

func TestFindFollowsTimersAndDelays(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1, "recallMessageEnable", "true", "messageDelayLevel", "1h 1s")
	p, due := b.client, b.msFromNow(3_600_000)
	sent := p.order("later", message.PropTimerDeliverMs, due)
	for _, key := range []string{"later", "ID-later", sent.MsgID, strings.ToLower(sent.MsgID)} {
		p.awaitState(key, "T waiting")
	}
	m := p.search(adminext.FindRequest{Topic: "T", Key: "later"}).Matches[0]
	b.equal("the match", fmt.Sprint(m.ID, " ", m.Keys, " ", m.DueMs), "ID-later later all "+due)
	b.equal("another topic", p.whereIs(adminext.FindRequest{Topic: "U", Key: "later"}), "")
	b.equal("an earlier time", p.whereIs(adminext.FindRequest{Key: "later", EndMs: m.StoredMs - 1}), "")
	b.equal("a later time", p.whereIs(adminext.FindRequest{Key: "later", BeginMs: m.StoredMs + 1}), "")

	handle := p.order("recalled", message.PropTimerDelaySec, "600").RecallHandle
	p.ok(code.RecallMessage, recallRequest("T", handle), nil)
	p.order("level", message.PropDelay, "1")
	soon := p.order("soon", message.PropTimerDelayMs, "50")
	p.order("soon-level", message.PropDelay, "2")
	p.awaitState(soon.MsgID, "T stored")
	p.awaitState("soon-level", "T stored")
	b.restart()
	b.client.awaitState("all", "T stored; T stored; T waiting; T recalled; T waiting")

	b.client.ok(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: "T"}, nil)
	b.client.awaitState("later", "T expired")
}

func TestFindFollowsTransactions(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 2)
	p := b.client
	p.begin("open")
	p.ok(code.EndTransaction, p.begin("committed"), nil)
	p.ok(code.EndTransaction, rollbackOf(p.begin("rolled")), nil)
	p.begin("committed") // A delayed attempt of the same send.
	states := map[string]string{"open": "T undecided", "committed": "T stored", "rolled": "T rolled-back"}
	for key, want := range states {
		p.awaitState(key, want)
	}

	quick := startBroker(t, quickChecks(nil))
	quick.client.joinProducers("P")
	quick.client.begin("silent")
	quick.client.awaitState("silent", "T discarded")
	m := quick.client.search(adminext.FindRequest{Key: "silent"}).Matches[0]
	check.Equal(t, "the producer and its checks", fmt.Sprint(m.ProducerGroup, m.Checks), "P2")
}

func TestFindFollowsAGroupThatPulls(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1, "messageDelayLevel", "1s 1h 1h")
	p := b.client
	failing, good := p.order("failing"), p.order("good")
	b.commitOffset("Away", "T", 0, 0)
	p.beat(consumerBeat("c", "G", "T"))
	p.awaitState("failing", "T stored [Away stored(offline), G stored]")
	p.pull("G", "T", 0, 0)
	p.awaitState("failing", "T stored [G in-flight, Away stored(offline)]")
	b.equal("one group", p.whereIs(adminext.FindRequest{Key: "good", Group: "None"}),
		"T stored [None stored(unsubscribed)]")

	b.commitOffset("Away", "T", 0, 2)
	p.ok(code.ConsumerSendMsgBack, back("G", positionOf(t, failing), 1), nil)
	p.ok(code.ConsumerSendMsgBack, back("G", positionOf(t, good), 2), nil)
	b.commitOffset("G", "T", 0, 2)
	p.awaitState("good", "T stored [G retried*1, Away consumed]")
	g := p.search(adminext.FindRequest{Key: "good"}).Matches[0].Groups[0]
	b.equal("the wait for the retry", g.UntilMs-g.Copy.StoredMs, time.Hour.Milliseconds())

	b.until("the retry is due", func() bool { return len(b.all("%RETRY%G", 0)) == 1 })
	p.pull("G", "%RETRY%G", 0, 0)
	p.awaitState("failing", "T stored [G in-flight*1, Away consumed]")
	retry := b.last("%RETRY%G", 0)
	p.ok(code.ConsumerSendMsgBack, back("G", retry.PhyOffset(), -1), nil)
	b.commitOffset("G", "%RETRY%G", 0, 1)
	p.awaitState("failing", "T stored [G dead*2, Away consumed]")
	p.markLetters("G", 0, 1, adminext.Dismissed)
	p.awaitState("failing", "T stored [G dismissed*2, Away consumed]")
	p.markLetters("G", 0, 1, adminext.Resent)
	p.awaitState("failing", "T stored [G resent*2, Away consumed]")

	p.send("%RETRY%G", 0, "failing", message.PropUniqueKey, "ID-failing", message.PropRetryTopic, "T")
	p.pull("G", "%RETRY%G", 0, 1)
	b.commitOffset("G", "%RETRY%G", 0, 2)
	p.awaitState("failing", "T stored [Away consumed, G consumed]")
	b.equal("it was dead", p.search(adminext.FindRequest{Key: "failing"}).Matches[0].Groups[1].WasDead, true)

	p.ok(code.EmptyTopic, &header.DeleteTopicRequest{Topic: "T"}, nil)
	p.awaitState("good", "T expired [G retried*1]")
}

func TestFindFollowsAGroupThatPops(t *testing.T) {
	t.Parallel()
	for _, v2 := range []string{"false", "true"} {
		b := startPopBroker(t, 1, "enableRetryTopicV2", v2)
		p := b.client
		p.order("acked")
		p.order("failing")
		popped := b.pop("acked failing")
		b.ack(popped[0])
		p.awaitState("all", "T stored [G in-flight]; T stored [G consumed]")
		until := p.search(adminext.FindRequest{Key: "failing"}).Matches[0].Groups[0].UntilMs
		if left := time.Until(time.UnixMilli(until)); left > popInvisible+time.Minute || left < popInvisible/2 {
			t.Errorf("the lease ends in %v", left)
		}
		b.skip(popInvisible)
		p.awaitState("failing", "T stored [G retried*1(offline)]")
		again := b.pop("failing")[0]
		p.awaitState("failing", "T stored [G in-flight*1]")
		retry := b.last(again.handle.Source.Topic("G", "T"), 0)
		p.ok(code.ConsumerSendMsgBack, back("G", retry.PhyOffset(), -1), nil)
		b.ack(again)
		p.awaitState("failing", "T stored [G dead*2]")

		p.order("late")
		late := b.pop("late")
		b.skip(popInvisible)
		p.awaitState("late", "T stored [G retried*1(offline)]")
		b.ack(late...)
		p.awaitState("late", "T stored [G consumed*1]")
	}
}

func TestFindFollowsOrderedPops(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.client.order("a")
	b.client.order("b")
	b.client.order("c")
	b.ack(b.pop("a b", popOrdered("1"), popAtMost(2))[1])
	b.client.awaitState("all", "T stored [G stored(offline)]; T stored [G consumed]; T stored [G in-flight]")
}

func TestFindKnowsTheFiltersOfGroupsThatHaveLeft(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1, "enablePropertyFilter", "true")
	b.client.beat(filteringBeat("Tags", "TAG", "paid || Aa", 1))
	b.client.beat(filteringBeat("Sql", "SQL92", "amount > 5", 1))
	b.client.order("small", message.PropTags, "paid", "amount", "1")
	b.client.order("large", message.PropTags, "BB", "amount", "9") // BB has the hash of Aa.
	b.commitOffset("Tags", "T", 0, 2)
	b.commitOffset("Sql", "T", 0, 2)
	b.restart()
	p := b.client
	p.awaitState("all", "T stored [Tags filtered, Sql consumed]; T stored [Sql filtered, Tags consumed]")
	b.equal("the filter", p.search(adminext.FindRequest{Key: "small"}).Matches[0].Groups[0].Filter, "amount > 5")
	for _, f := range b.store.State.Filters() {
		b.equal("the group of a filter that Java gets", f.ConsumerGroup, "Sql")
	}

	// A corrected filter must not make a message that was passed over look consumed.
	b.time.skipped.Add(int64(time.Second))
	p.beat(filteringBeat("Tags", "TAG", "*", 2))
	p.awaitState("all", "T stored [Tags unknown(filter-changed), Sql consumed]; T stored [Sql filtered, Tags consumed]")
	p.order("new", message.PropTags, "BB", "amount", "9")
	b.commitOffset("Tags", "T", 0, 3)
	p.awaitState("new", "T stored [Sql stored(offline), Tags consumed]")

	p.ok(code.DeleteSubscriptionGroup, &header.DeleteSubscriptionGroupRequest{GroupName: "Sql", CleanOffset: true}, nil)
	b.equal("the note of a deleted group", b.store.State.Note("T", "Sql", "filters"), "")
	b.equal("another group has a note", b.store.State.Note("T", "Tags", "filters") != "", true)
	p.ok(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: "T"}, nil)
	b.equal("the note in a deleted topic", b.store.State.Note("T", "Tags", "filters"), "")
}

func TestFindTellsSkippedMessagesFromConsumedOnes(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	p := b.client
	p.order("expired")
	p.ok(code.EmptyTopic, &header.DeleteTopicRequest{Topic: "T"}, nil) // New groups now start at the end.
	p.order("early")
	p.order("last")
	p.beat(consumerBeat("c", "Pull", "T"))
	p.refused(code.QueryConsumerOffset, &header.QueryConsumerOffsetRequest{ConsumerGroup: "Pull", Topic: "T"}, nil,
		code.QueryNotFound, "")
	p.pull("Pull", "T", 0, 3)
	b.ack(b.pop("last", popFromEnd)...)
	p.order("read")
	p.pull("Pull", "T", 0, 3)
	b.commitOffset("Pull", "T", 0, 4)
	p.order("jumped")
	reset := func(offset int64) {
		p.ok(code.InvokeBrokerToResetOffset, &header.ResetOffsetRequest{
			Group: "Pull", Topic: "T", QueueID: header.Some[int32](0), Offset: header.Some(offset),
		}, nil)
	}
	reset(5)
	p.awaitState("early", "T stored [G skipped(started-later), Pull skipped(started-later)]")
	p.awaitState("last", "T stored [Pull skipped(started-later), G consumed]")
	p.awaitState("read", "T stored [G stored(offline), Pull consumed]")
	p.awaitState("jumped", "T stored [G stored(offline), Pull skipped(reset)]")

	reset(2)
	p.pull("Pull", "T", 0, 2) // This is told of the reset.
	p.pull("Pull", "T", 0, 2)
	b.commitOffset("Pull", "T", 0, 5)
	p.awaitState("jumped", "T stored [G stored(offline), Pull consumed]")
	p.awaitState("last", "T stored [G consumed, Pull consumed]")
	p.awaitState("early", "T stored [G skipped(started-later), Pull skipped(started-later)]")
}

func TestFindWarnsThatANewGroupMayStartAtTheEnd(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 2, "startNewGroupsAtEnd", "true")
	p := b.client
	p.order("early")
	query := adminext.FindRequest{Key: "early", Group: "G"}
	check.Equal(t, "without offsets", p.whereIs(query), "T stored [G stored(not-started)]")
	b.commitOffset("G", "T", 1, 0)
	p.awaitState("early", "T stored [G stored(not-started)]")
	p.order("late")
	p.awaitState("late", "T stored [G stored(offline)]")
	b.setKeys("startNewGroupsAtEnd=false")
	p.awaitState("early", "T stored [G stored(offline)]")
}

func TestFindDoesNotGuessForBroadcasts(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	beat := consumerBeat("c", "G", "T")
	beat.ConsumerDataSet[0].MessageModel = body.Broadcasting
	b.client.beat(beat)
	b.client.order("k")
	b.client.awaitState("k", "T stored [G unknown(broadcast)]")
}

func TestFindFollowsLiteTopicsAndLMQs(t *testing.T) {
	b, c := startLite(t, nil)
	b.client.liteGroup("Other")
	c.send("P", 0, "a:0", rocketmq.PropLiteTopic, "a", message.PropKeys, "k")
	c.control("COMPLETE_ADD", "a")
	c.beat(consumerBeat("c", "G", "P"))
	c.awaitState("k", "P stored [G stored, Other stored(unsubscribed)]")
	c.expect(1, "a:0")
	c.awaitState("k", "P stored [G in-flight, Other stored(unsubscribed)]")
	c.ack("a:0")
	c.awaitState("k", "P stored [Other stored(unsubscribed), G consumed]")

	c.order("first", message.PropMultiDispatch, "%LMQ%x")
	c.order("second", message.PropMultiDispatch, "%LMQ%x,%LMQ%y")
	b.commitOffset("X", "%LMQ%x", 0, 1)
	b.commitOffset("Y", "%LMQ%y", 0, 1)
	c.awaitState("all", "T stored [X stored(offline), Y consumed]; T stored [X consumed]")
}

func TestFindTellsMessagesWithOneIDApart(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	first := b.client.order("k")
	b.client.order("k")
	b.client.ok(code.ConsumerSendMsgBack, back("G", positionOf(t, first), -1), nil)
	b.commitOffset("G", "T", 0, 2)
	b.client.awaitState("k", "T stored [G consumed]; T stored [G dead*1]")
}

func TestFindKnowsWhatCompactionHasRemoved(t *testing.T) {
	t.Parallel()
	b := startCompacting(t, "compactionScheduleInternal", "20")
	b.client.send("T", 0, "old", message.PropKeys, "k")
	b.client.send("T", 0, "new", message.PropKeys, "k")
	b.client.awaitState("k", "T stored; T expired")
}

func TestFindSaysWhenItIsIncomplete(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	for i := range adminext.MaxMatches + 1 {
		b.client.send([]string{"T", "U"}[i%2], 0, "x", message.PropKeys, "hot", message.PropUniqueKey, strconv.Itoa(i))
	}
	result := b.client.search(adminext.FindRequest{Key: "hot"})
	b.equal("the newest", fmt.Sprint(len(result.Matches), " ", result.Matches[0].ID, " ", len(result.Gaps), " ",
		result.Gaps[0].Cause),
		"64 64 1 too-many")
	b.equal("the gaps in one topic", len(b.client.search(adminext.FindRequest{Key: "hot", Topic: "U"}).Gaps), 0)
	for i := range adminext.MaxGroups + 1 {
		b.commitOffset(fmt.Sprintf("g%03d", i), "T", 0, int64(min(1, adminext.MaxGroups-i)))
	}
	m := b.client.search(adminext.FindRequest{Key: "0"}).Matches[0]
	b.equal("the unfinished group is kept", fmt.Sprint(m.Groups[0].Group, " ", m.MoreGroups), "g200 1")

	b.client.refused(code.FindMessages, nil, &adminext.FindRequest{}, code.InvalidParameter, "a key or an id")
	b.client.refused(code.FindMessages, nil, &adminext.FindRequest{Key: "k", BeginMs: 2, EndMs: 1},
		code.InvalidParameter, "ends before")

	// Without an index, a retry of the message would go unnoticed.
	off := startPopBroker(t, 1, "messageIndexEnable", "false")
	sent := off.client.order("k")
	off.commitOffset("G", "T", 0, 1)
	off.client.awaitState("k", " !index-off")
	off.client.awaitState(sent.MsgID, "T stored [G unknown(no-index)] !index-off")
}

// A timer that is delivered during a search has ended, and its copy was not in the index before.
func TestFindNeverTakesADeliveryForARecall(t *testing.T) {
	t.Parallel()
	b := newTestBroker(t, clock.Real{}, nil)
	b.prepare = func(b *Broker) { b.locator.Clock = slowClock{} }
	b.start()
	b.client.ok(code.UpdateAndCreateTopic, newTopic("T", 1), nil)
	for i := range 20 {
		key := strconv.Itoa(i)
		b.client.order(key, message.PropTimerDelayMs, strconv.Itoa(10+3*i))
		for state := adminext.Waiting; state != adminext.Stored; {
			if state = b.client.search(adminext.FindRequest{Key: key}).Matches[0].State; state == adminext.Recalled {
				t.Fatalf("timer %d is %s", i, state)
			}
		}
	}
}

// slowClock delays a search at each reading of the time, so that a timer can fire between two steps.
type slowClock struct{ clock.Real }

func (slowClock) Now() time.Time {
	time.Sleep(2 * time.Millisecond)
	return time.Now()
}

func TestFindShowsOnlyWhatItsCallerMaySee(t *testing.T) {
	t.Parallel()
	s := startTeams(t, nil)
	sent := s.a.send("a-t", 0, "x", message.PropKeys, "k")
	s.a.send("a-t", 0, "x", message.PropKeys, "k", message.PropTimerDelaySec, "600")
	s.a.send("a-t", 0, "x", message.PropKeys, "k", "TRAN_MSG", "true", "PGROUP", "P", "UNIQ_KEY", "half")
	s.b.send("b-t", 0, "x", message.PropKeys, "k")
	s.root.ok(code.ConsumerSendMsgBack, back("a-g", positionOf(t, sent), -1), nil)
	s.root.ok(code.ConsumerSendMsgBack, back("b-g", positionOf(t, sent), -1), nil)
	s.root.awaitState("k", "b-t stored; a-t undecided; a-t waiting; a-t stored [a-g dead*1, b-g dead*1]")
	s.b.awaitState("k", "b-t stored")
	s.b.awaitState(sent.MsgID, "")
	reader := s.root.addUser("reader")
	s.root.setRule("reader", "Allow", "Sub", "Topic:a-t")
	s.root.setRule("reader", "Allow", "Sub", "Group:a-g")
	reader.awaitState("k", "a-t waiting; a-t stored [a-g dead*1]")
	s.b.refused(code.FindMessages, nil, &adminext.FindRequest{Key: "k", Topic: "a-t"}, code.NoPermission, "topic a-t")
	s.b.refused(code.FindMessages, nil, &adminext.FindRequest{Key: "k", Group: "a-g"}, code.NoPermission, "group a-g")

	s.want("the letters of b", string(s.b.ok(code.GetDeadLetters, nil, nil).Body), `{"b-g":{"open":1,"total":1}}`)
	s.b.refused(code.GetDeadLetters, nil, "a-g", code.NoPermission, "group a-g")
	s.b.refused(code.MarkDeadLetters, nil, letterMarks("a-g", 0, 1, adminext.Dismissed), code.NoPermission, "")

	// The next owner of a name does not see the messages of the deleted topic.
	s.root.ok(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: "b-t"}, nil)
	s.b.send("b-t", 0, "x")
	s.b.awaitState("k", "")
}
