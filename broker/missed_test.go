package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/state"
)

func (p *peer) describeMisses(rc code.Request, q adminext.MissQuery) string {
	p.b.t.Helper()
	var lines []string
	for _, m := range decode[adminext.Misses](p.b.t, p.ok(rc, nil, &q).Body).Misses {
		lines = append(lines, fmt.Sprintf("%s %s %d %d-%d %d %s",
			m.Group, m.Topic, m.QueueID, m.Begin, m.End, m.Count, m.Reason))
	}
	return strings.Join(lines, "; ")
}

// missed describes all that groups have missed.
func (p *peer) missed() string { return p.describeMisses(code.GetMissed, adminext.MissQuery{}) }

// expire makes a queue of T begin at an offset.
func (b *testBroker) expire(queue int32, offset int64) {
	check.NoError(b.t, b.commit(state.EmptiedPut("T", queue, offset)))
}

// lagOf returns the Diff Total of consumerProgress for G.
func (p *peer) lagOf() (lag int64) {
	reply := p.ok(code.GetConsumeStats, &header.GetConsumeStatsRequest{ConsumerGroup: "G"}, nil)
	for _, row := range decode[body.ConsumeStats](p.b.t, reply.Body).OffsetTable {
		lag += row.BrokerOffset - row.ConsumerOffset
	}
	return lag
}

func TestExpiredMessagesAreReportedUntilTheyAreDismissed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		b.putGroup("G", func(*body.SubscriptionGroupConfig) {})
		b.fill(0, "a b c d e f")
		b.client.ok(code.UpdateConsumerOffset, commitOf(1), nil)
		b.expire(0, 4)
		const want = "G T 0 1-4 3 retention"
		check.Equal(t, "while the group is away", b.client.missed(), want)
		check.Equal(t, "lag", b.client.lagOf(), 2)
		check.Equal(t, "alerts", b.client.conditions(), "CastorMessagesMissed G T\nretention")

		b.client.ok(code.UpdateConsumerOffset, commitOf(5), nil) // It may have pulled from another replica.
		b.restart()
		check.Equal(t, "after its return and a restart", b.client.missed(), want)
		check.Equal(t, "another topic", b.client.describeMisses(code.DismissMissed, adminext.MissQuery{Topic: "U"}), "")
		check.Equal(t, "dismissed", b.client.describeMisses(code.DismissMissed, adminext.MissQuery{Group: "G"}), want)
		check.Equal(t, "alerts then", b.client.conditions(), "")

		b.expire(0, 6)
		check.Equal(t, "the next",
			b.client.describeMisses(code.DismissMissed, adminext.MissQuery{}), "G T 0 5-6 1 retention")
		b.client.ok(code.UpdateConsumerOffset, commitOf(6), nil)
		check.Equal(t, "when the group passes what was dismissed", b.client.missed(), "")
	})
}

func TestMessagesThatExpireAfterTheirDeliveryAreNotMissed(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.fill(0, "a b c")
	b.client.pull("G", "T", 0, 0)
	b.client.ok(code.UpdateConsumerOffset, commitOf(0), nil)
	b.expire(0, 3)
	check.Equal(t, "in flight", b.client.missed(), "")
	b.client.pull("G", "T", 0, 2) // A restarted consumer had finished two of them.
	b.client.ok(code.UpdateConsumerOffset, commitOf(3), nil)
	check.Equal(t, "afterwards", b.client.missed(), "G T 0 2-3 1 retention")
}

func TestWhatAGroupHasPulledOutlastsItsMaster(t *testing.T) {
	const saved = 21 * time.Second
	for name, c := range map[string]struct {
		live func(b popBroker)
		want string
	}{
		"goes on at once": {func(b popBroker) {
			b.restart()
			b.client.call(code.PullMessage, pullRequest("G", "T", 0, 3), nil)
		}, ""},
		"goes on after an expiry": {func(b popBroker) {
			time.Sleep(saved)
			b.expire(0, 2)
			b.fill(0, "d")
			b.client.pull("G", "T", 0, 3)
			b.restart()
			b.client.call(code.PullMessage, pullRequest("G", "T", 0, 4), nil)
		}, ""},
		"has stopped": {func(b popBroker) {
			time.Sleep(saved)
			b.restart()
		}, ""},
		"returns to its commit too late": {func(b popBroker) {
			time.Sleep(saved)
			b.expire(0, 2)
			b.client.call(code.PullMessage, pullRequest("G", "T", 0, 0), nil)
			time.Sleep(saved)
			b.restart()
		}, "G T 0 0-3 3 retention"},
		"is told by another master that messages are gone": {func(b popBroker) {
			b.restart()
			b.expire(0, 2)
			b.client.pull("G", "T", 0, 2)
		}, "G T 0 0-3 3 retention"},
		"is reset to the beginning": {func(b popBroker) {
			time.Sleep(saved)
			b.client.resetQueue(0, 0)
			time.Sleep(saved)
			b.restart()
		}, "G T 0 0-3 3 retention"},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				b := startPopBroker(t, 1)
				b.fill(0, "a b c")
				b.client.pull("G", "T", 0, 0)
				b.client.ok(code.UpdateConsumerOffset, commitOf(0), nil)
				c.live(b)
				b.expire(0, 3)
				check.Equal(t, "missed", b.client.missed(), c.want)
			})
		})
	}
}

func TestPopReportsWhatHasExpired(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.fill(0, "a b c d")
	b.pop("a", popAtMost(1))
	b.expire(0, 3)
	b.pop("d")
	check.Equal(t, "passed", b.client.missed(), "G T 0 1-3 2 retention")
	b.skip(2 * popInvisible)
	b.until("the lease is given up", func() bool { return b.client.missed() == "G T 0 0-3 3 retention" })
}

func TestResetHasASeriesButNoAlert(t *testing.T) {
	t.Parallel()
	b := popBroker{testBroker: promBroker(t, nil)}
	b.putGroup("G", func(*body.SubscriptionGroupConfig) {})
	b.client.send("T", 0, "a")
	b.commitOffset("G", "T", 0, 0)
	b.client.resetQueue(0, 1)
	b.expectSeries("rocketmq_go_consumer_missed_messages", `reason="reset"`, "1")
	check.Equal(t, "alerts", b.client.conditions(), "")
}

func TestResetIsReportedAndAReplayEndsTheReport(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.putGroup("G", func(*body.SubscriptionGroupConfig) {})
	b.fill(0, "a b c d")
	reset := func(offset int64) string {
		b.client.ok(code.InvokeBrokerToResetOffset, &header.ResetOffsetRequest{
			Group: "G", Topic: "T", QueueID: header.Some[int32](0), Offset: header.Some(offset),
		}, nil)
		return b.client.missed()
	}
	check.Equal(t, "a new group", reset(1), "")
	check.Equal(t, "forward", reset(4), "G T 0 1-4 3 reset")
	check.Equal(t, "back", reset(2), "G T 0 1-2 1 reset")
}

func TestUnreadMessagesBeyondTheReadQueuesAreReported(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 2)
	b.putGroup("G", func(*body.SubscriptionGroupConfig) {})
	b.client.ok(code.UpdateConsumerOffset, commitOf(0), nil)
	b.fill(1, "a b")
	b.client.ok(code.UpdateAndCreateTopic, newTopic("T", 1), nil)
	check.Equal(t, "alerts", b.client.conditions(), "CastorQueuesUnreadable G T")
	b.expire(1, 2)
	check.Equal(t, "missed", b.client.missed(), "G T 1 0-2 2 removed-queue")
}

func TestWarningPrecedesTheExpiryOfUnreadMessages(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1, "fileReservedTime", "4")
	b.putGroup("G", func(*body.SubscriptionGroupConfig) {})
	b.client.ok(code.UpdateConsumerOffset, commitOf(0), nil)
	b.fill(0, "a")
	for _, want := range []bool{false, true} {
		b.time.wall.Add(int64(100 * time.Minute))
		check.Equal(t, "warned", strings.Contains(b.client.conditions(), "CastorMessagesExpiring G T"), want)
	}
}

func TestKnownGroupStartsAnAddedQueueAtItsBeginning(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 2)
	b.fill(1, "older still-older")
	b.expire(1, 1)
	for _, group := range []string{"G", "P"} {
		b.putGroup(group, func(*body.SubscriptionGroupConfig) {})
	}
	b.client.ok(code.UpdateConsumerOffset, commitOf(0), nil)
	b.pop("still-older", popAs("P"), popFromEnd)
	query := &header.QueryConsumerOffsetRequest{ConsumerGroup: "G", Topic: "T", QueueID: 1}
	b.client.refused(code.QueryConsumerOffset, query, nil, code.QueryNotFound, "") // It is older than the group.

	b.client.ok(code.UpdateAndCreateTopic, newTopic("T", 3), nil)
	b.fill(2, "a b c")
	b.expire(2, 1)
	check.Equal(t, "offset", b.client.startOffset("G", "T", 2), 1)
	b.pop("b c", popAs("P"), popFromEnd)
	check.Equal(t, "missed", b.client.missed(), "G T 2 0-1 1 retention; P T 2 0-1 1 retention")
}

func TestNewGroupStartsWhereItAsks(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		from     body.ConsumeFromWhere
		atEnd    string
		wantCode code.Response
	}{
		{body.ConsumeFromLastOffset, "false", code.Success},
		{body.ConsumeFromLastOffset, "true", code.QueryNotFound},
		{body.ConsumeFromTimestamp, "false", code.QueryNotFound},
	} {
		b := startPopBroker(t, 1, "startNewGroupsAtEnd", c.atEnd)
		b.fill(0, "recent")
		d := consumerBeat("c", "G", "T")
		d.ConsumerDataSet[0].ConsumeFromWhere = c.from
		b.client.beat(d)
		query := &header.QueryConsumerOffsetRequest{ConsumerGroup: "G", Topic: "T"}
		reply := b.client.call(code.QueryConsumerOffset, query, nil)
		check.Equal(t, fmt.Sprint(c), code.Response(reply.Code), c.wantCode)
	}
}

func TestRetriesFollowAGroupToItsOtherClient(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		push := b.member("push", "T", "*")
		b.client.ok(code.ConsumerSendMsgBack, back("G", positionOf(t, b.client.send("T", 0, "failed")), 1), nil)
		b.client.ok(code.UpdateConsumerOffset, commitOf(1), nil)
		check.Equal(t, "lag of a retry that waits", b.client.lagOf(), 1)
		b.pop("")
		time.Sleep(5 * time.Second)
		b.pop("") // The push consumer will take it.

		push.Close()
		popper := b.connect()
		popper.beat(consumerBeat("grpc", "G", "T"))
		check.Equal(t, "lag of a retry that is due", b.client.lagOf(), 1)
		retry := b.pop("failed", popWaiting, func(h *header.PopMessageRequest) { h.InvisibleTime = 1000 })[0]
		check.Equal(t, "attempts", retry.ReconsumeTimes(), 1)
		check.Equal(t, "lag of a popped retry", b.client.lagOf(), 1)

		popper.Close()
		push = b.member("push", "T", "*")
		time.Sleep(15 * time.Second)
		_, got := push.pull("G", "%RETRY%G", 0, b.client.startOffset("G", "%RETRY%G", 0))
		check.Equal(t, "retries", len(got), 1)
		check.Equal(t, "the retry", fmt.Sprintf("%s %s %d",
			got[0].Body(), got[0].Properties().Lookup(message.PropRetryTopic), got[0].ReconsumeTimes()), "failed T 2")
		check.Equal(t, "lag then", b.client.lagOf(), 1)
	})
}

func TestOrderedPopGetsAResentDeadLetter(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		b.client.beat(consumerBeat("grpc", "G", "T"))
		b.client.send("%RETRY%G", 0, "resent", message.PropRetryTopic, "T")
		b.pop("resent", popWaiting, popOrdered("1"))
	})
}

func TestFindTellsASeekAndADroppedRetryFromConsumption(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.putGroup("G", func(g *body.SubscriptionGroupConfig) { g.RetryQueueNums = 0 })
	failed := b.client.send("T", 0, "failed", message.PropKeys, "failed")
	b.client.pull("G", "T", 0, 0)
	b.client.ok(code.ConsumerSendMsgBack, back("G", positionOf(t, failed), 0), nil)
	b.client.ok(code.UpdateConsumerOffset, commitOf(1), nil)
	b.client.sendTagged("pulled-past taken committed-past")
	h := pullRequest("G", "T", 0, 2)
	h.MaxMsgNums = 1
	b.client.ok(code.PullMessage, h, nil)
	b.client.ok(code.UpdateConsumerOffset, commitOf(4), nil)
	b.client.awaitState("failed", "T stored [G skipped(no-retries)]")
	b.client.awaitState("pulled-past", "T stored [G skipped(seek)]")
	b.client.awaitState("taken", "T stored [G consumed]")
	b.client.awaitState("committed-past", "T stored [G skipped(seek)]")
	check.Equal(t, "missed", b.client.missed(), "")
}

func TestGivenUpRecordIsReportedAfterARestart(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.journal.GivesUp(4711, message.ErrCRC)
	b.until("it is recorded", func() bool { return b.client.missed() != "" })
	b.restart()
	reported := func() bool { return strings.Contains(b.client.conditions(), "CastorMessageGivenUp") }
	b.until("it is reported", reported)
	b.client.describeMisses(code.DismissMissed, adminext.MissQuery{})
	check.Equal(t, "once it is dismissed", reported(), false)
}

func TestAccountOfAGroupIsItsOwners(t *testing.T) {
	t.Parallel()
	b := startBroker(t, secured(nil))
	root := b.login("root")
	owner, other := root.addUser("owner", "Topic:T", "Group:G"), root.addUser("other", "Topic:O", "Group:O")
	owner.send("T", 0, "private")
	owner.beat(consumerBeat("c", "G", "T"))
	owner.ok(code.UpdateConsumerOffset, commitOf(0), nil)
	b.expire(0, 1)
	check.Equal(t, "what another tenant sees", other.missed(), "")
	for _, rc := range []code.Request{code.GetMissed, code.DismissMissed} {
		other.refused(rc, nil, &adminext.MissQuery{Group: "G"}, code.NoPermission, "group G")
	}
	owner.refused(code.DismissMissed, nil, &adminext.MissQuery{}, code.NoPermission, "cluster")
	check.Equal(t, "dismissed by its owner",
		owner.describeMisses(code.DismissMissed, adminext.MissQuery{Group: "G"}), "G T 0 0-1 1 retention")
}

func (p *peer) resetQueue(queue int32, offset int64) {
	p.b.t.Helper()
	p.ok(code.InvokeBrokerToResetOffset, &header.ResetOffsetRequest{
		Group: "G", Topic: "T", QueueID: header.Some(queue), Offset: header.Some(offset),
	}, nil)
}

func TestResetKeepsADismissalOfExpiredMessages(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		b.putGroup("G", func(*body.SubscriptionGroupConfig) {})
		b.fill(0, "a b c d e f")
		b.client.ok(code.UpdateConsumerOffset, commitOf(1), nil)
		b.expire(0, 4)
		b.client.describeMisses(code.DismissMissed, adminext.MissQuery{Group: "G"})
		b.client.resetQueue(0, 5)
		check.Equal(t, "missed", b.client.missed(), "G T 0 4-5 1 reset")
	})
}

// A push consumer whose offset is too small discards the messages that it has fetched and not consumed.
func TestFetchedMessagesOfAnOvertakenConsumerAreMissed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		b.fill(0, "a b c d")
		b.client.pull("G", "T", 0, 0)
		b.client.ok(code.UpdateConsumerOffset, commitOf(0), nil)
		b.fill(0, "e f g")
		b.expire(0, 6)
		h := pullRequest("G", "T", 0, 4)
		h.SysFlag, h.CommitOffset = h.SysFlag|pullCommit, 1
		check.Equal(t, "answer", code.Response(b.client.call(code.PullMessage, h, nil).Code), code.PullOffsetMoved)
		b.client.ok(code.UpdateConsumerOffset, commitOf(6), nil)
		check.Equal(t, "missed", b.client.missed(), "G T 0 1-6 5 retention")
	})
}

func TestFindKnowsTheStartOfAQueueThatIsResetAfterAnother(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 2)
		b.putGroup("G", func(*body.SubscriptionGroupConfig) {})
		b.client.sendTagged("old new")
		b.client.resetQueue(1, 0)
		b.client.resetQueue(0, 1)
		check.Equal(t, "state", b.client.whereIs(adminext.FindRequest{Key: "old"}),
			"T stored [G skipped("+string(adminext.StartedLater)+")]")
	})
}

func TestGroupAdoptsNothingFromTheRetryTopicOfAnother(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		b.putGroup("G_T", func(*body.SubscriptionGroupConfig) {})
		b.client.send("%RETRY%G_T", 0, "expired")
		b.client.send("%RETRY%G_T", 0, "stored")
		check.NoError(t, b.commit(state.EmptiedPut("%RETRY%G_T", 0, 1)))
		b.member("push", "T", "*")
		time.Sleep(15 * time.Second)
		check.Equal(t, "missed", b.client.describeMisses(code.GetMissed, adminext.MissQuery{Group: "G"}), "")
	})
}

func TestRetriesStayWithAMemberThatPausesItsPops(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		b.member("push", "U", "*")
		b.connect().beat(consumerBeat("grpc", "G", "T"))
		b.fill(0, "failed")
		b.pop("failed", func(h *header.PopMessageRequest) { h.InvisibleTime = 1000 })
		time.Sleep(15 * time.Second)
		b.pop("failed", popWaiting)
	})
}

func TestTopicThatAGroupHasLeftIsInTheAccountUntilThatIsDismissed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		b.fill(0, "a b")
		member := b.member("c", "Other", "*")
		b.client.ok(code.UpdateConsumerOffset, commitOf(0), nil)
		b.expire(0, 1)
		member.Close()
		time.Sleep(time.Minute)
		check.Equal(t, "offline", b.client.missed()+b.client.conditions(), "G T 0 0-1 1 unsubscribed")
		b.client.describeMisses(code.DismissMissed, adminext.MissQuery{Group: "G"})
		b.expire(0, 2)
		check.Equal(t, "after the dismissal", b.client.missed(), "")
		b.member("c", "T", "*")
		check.Equal(t, "when it subscribes again", b.client.missed(), "G T 0 1-2 1 retention")
	})
}

func TestLiteGroupIsToldWhatItHasMissed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startBroker(t, map[string]string{
			"liteTtlCheckInterval": "1000", "mappedFileSizeCommitLog": "65536", "fileReservedTime": "0",
			"cleanResourceInterval": "3600000",
		})
		b.client.liteParent()
		b.client.liteGroup("G")
		c := b.client.liteClient("G", "c")
		c.control("COMPLETE_ADD", "a", "b", "new")
		c.sendLite("a:0", "b:0")
		c.expect(32, "a:0 b:0")
		c.ack("a:0", "b:0")
		c.sendLite("a:1", "a:2", "new:0")
		c.ok(code.EmptyTopic, rawHeader{"topic": "P"}, nil)
		c.sendLite("a:3")
		c.expect(32, "a:3")
		c.ack("a:3")
		check.Equal(t, "passed by a pop", b.client.missed(), "G P -1 0-2 2 retention")

		c.sendLite("b:1", "b:2", "b:3")
		b.expireLog()
		time.Sleep(10 * time.Second)
		check.Equal(t, "with a lite topic that has nothing left", b.client.missed(), "G P -1 0-5 5 retention")
	})
}

// inLiteTopic runs a test with a client of G that has consumed the message a:0.
func inLiteTopic(t *testing.T, test func(*testing.T, *testBroker, *liteClient)) {
	inVirtualTime(t, func(t *testing.T) {
		b := startBroker(t, map[string]string{
			"liteTtlCheckInterval": "1000", "mappedFileSizeCommitLog": "65536", "fileReservedTime": "0",
			"cleanResourceInterval": "3600000", "minLiteTTl": "1000",
		})
		b.client.liteParent("+lite.topic.expiration=1")
		b.client.liteGroup("G", "lite.sub.reset.offset.unsubscribe", "true")
		c := b.client.liteClient("G", "c")
		c.control("COMPLETE_ADD", "a")
		c.sendLite("a:0")
		c.expect(32, "a:0")
		c.ack("a:0")
		test(t, b, c)
	})
}

func TestLiteGroupThatGoesBackHasNotMissedWhatItConsumed(t *testing.T) {
	inLiteTopic(t, func(t *testing.T, b *testBroker, c *liteClient) {
		c.sendLite("a:1")
		c.expect(32, "a:1")
		c.ack("a:1")
		b.expireLog()
		c.sendLite("a:2")
		for _, option := range []*body.OffsetOption{nil, {Type: "POLICY", Value: 1}, {Type: "TAIL_N", Value: 2}} {
			c.control("PARTIAL_REMOVE", "a")
			request := c.request("PARTIAL_ADD", "a")
			request.SubscriptionSet[0].OffsetOption = option
			c.ok(code.LiteSubscriptionCtl, nil, request)
			time.Sleep(3 * time.Second)
			c.expect(32, "a:2")
			check.Equal(t, fmt.Sprint("missed with ", option), c.missed(), "")
		}
	})
}

func TestDamagedLiteMessageIsCountedOnce(t *testing.T) {
	inLiteTopic(t, func(t *testing.T, b *testBroker, c *liteClient) {
		c.sendLite("a:1", "a:2", "a:3", "a:4")
		_, stored := c.pull("Pullers", "P", 0, 0)
		b.damageBody(&stored[2])
		b.damageBody(&stored[4])
		h := c.popRequest(32, 60_000, 20_000)
		h.AttemptID = "repeated"
		for range 2 {
			check.Equal(t, "popped", c.parse(c.call(code.PopLiteMessage, h, nil)), "a:1 a:3")
		}
		c.change(0, false, "a:1", "a:3")
		c.expect(2, "a:1*1 a:3*1")
		c.ack("a:1", "a:3")
		c.sendLite("a:5")
		c.expect(32, "a:5")
		query := adminext.MissQuery{Group: "G"}
		check.Equal(t, "missed", c.describeMisses(code.DismissMissed, query), "G P -1 0-2 2 damaged")

		c.ack("a:5")
		c.sendLite("a:6")
		b.expireLog()
		time.Sleep(5 * time.Second)
		b.restart()
		check.Equal(t, "after the dismissal", b.client.describeMisses(code.GetMissed, query), "G P -1 2-3 1 retention")
	})
}

func TestLiteTopicOutlastsItsLeaseAndOnlyOpenMessagesAreMissed(t *testing.T) {
	for _, invisibleMs := range []int64{5000, 80_000} {
		t.Run(fmt.Sprint(invisibleMs), func(t *testing.T) {
			inLiteTopic(t, func(t *testing.T, b *testBroker, c *liteClient) {
				c.sendLite("a:1", "a:2", "a:3")
				c.expect(32, "a:1 a:2 a:3")
				c.ack("a:2", "a:3")
				c.change(invisibleMs, false, "a:1")
				b.expireLog()
				time.Sleep(90 * time.Second)
				check.Equal(t, "missed", c.missed(), "G P -1 0-1 1 retention")
				check.Equal(t, "expired lite topics", b.lite.Totals().Expired, 1)
			})
		})
	}
}

func TestFirstLitePopMissesNothingOfALongHiddenBacklog(t *testing.T) {
	inLiteTopic(t, func(t *testing.T, _ *testBroker, c *liteClient) {
		for range 1030 {
			c.sendLite("new:hidden")
		}
		c.ok(code.EmptyTopic, rawHeader{"topic": "P"}, nil)
		c.sendLite("new:first")
		c.control("PARTIAL_ADD", "new")
		c.expect(32, "new:first")
		check.Equal(t, "missed", c.missed(), "")
	})
}
