package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func (b *testBroker) restartAsMaster() {
	b.restart()
	b.until("it is master", func() bool { return b.journal.Accepting() != nil && b.ha.CheckSend() == nil })
}

func TestOnlyItsOwnerRecallsATimer(t *testing.T) {
	const foreign = "another user"
	timer := func(p *peer, text string, dueMs int64) *header.RecallMessageRequest {
		sent := p.send("T", 0, text, message.PropUniqueKey, "A1", message.PropTimerDeliverMs, fmt.Sprint(dueMs))
		return recallRequest("T", sent.RecallHandle)
	}
	wantDelivered := func(r rivals, want string) {
		time.Sleep(time.Minute)
		r.want("what is delivered", fmt.Sprint(bodies(r.all("T", 0))), want)
	}
	withRivals(t, "by its handle or by a deleting message", func(r rivals) {
		dueMs := r.clk.NowMs() + 30_500
		r.till.refused(code.RecallMessage, timer(r.books, "salary", dueMs), nil, code.NoPermission, foreign)
		h := sendToQueueZero("T")
		h.Properties = propText(rocketmq.PropTimerDeleteKey, "A1", message.PropTimerDeliverMs, fmt.Sprint(dueMs))
		r.till.refused(code.SendMessage, h, "x", code.NoPermission, foreign)
		wantDelivered(r, "[salary]")
	})
	withRivals(t, "although another has the same id and time", func(r rivals) {
		dueMs := r.clk.NowMs() + 30_500
		timer(r.books, "salary", dueMs)
		r.till.ok(code.RecallMessage, timer(r.till, "receipt", dueMs), nil)
		wantDelivered(r, "[salary]")
	})
	withRivals(t, "also while its topic is deleted", func(r rivals) {
		recall := timer(r.books, "salary", r.clk.NowMs()+30_500)
		r.root.dropTopic("T")
		time.Sleep(5 * time.Second)
		r.root.ok(code.UpdateAndCreateTopic, newTopic("T", 4), nil)
		r.till.call(code.RecallMessage, recall, nil)
		r.root.dropTopic("T")
		time.Sleep(time.Minute)
		r.root.restore(topicT, len(r.root.deletions(topicT))-1)
		wantDelivered(r, "[salary]")
	})
	withRivals(t, "or a super user", func(r rivals) {
		r.root.ok(code.RecallMessage, timer(r.books, "salary", r.clk.NowMs()+30_500), nil)
		wantDelivered(r, "[]")
	})
}

func TestAnotherUsersMessageIsNoRepetition(t *testing.T) {
	withRivals(t, "in the window of deduplication", func(r rivals) {
		h := newTopic("T", 4)
		h.Attributes = "+dedup.window.seconds=600"
		r.root.ok(code.UpdateAndCreateTopic, h, nil)
		for range 2 {
			for _, user := range []string{"till", "books", "books"} {
				r.login(user).send("T", 0, user, message.PropUniqueKey, "A1")
			}
			r.want("the messages", fmt.Sprint(bodies(r.all("T", 0))), "[till books]")
			r.restartAsMaster()
		}
	})
	withRivals(t, "unless it was stored without a user", func(r rivals) {
		h := newTopic("T", 4)
		h.Attributes = "+dedup.window.seconds=600"
		r.root.ok(code.UpdateAndCreateTopic, h, nil)
		r.root.send("T", 0, "first", message.PropUniqueKey, "A1")
		r.books.send("T", 0, "second", message.PropUniqueKey, "A1")
		r.want("the messages", fmt.Sprint(bodies(r.all("T", 0))), "[first]")
	})
	withRivals(t, "of a half message", func(r rivals) {
		r.till.ok(code.EndTransaction, r.till.begin("salary"), nil)
		r.books.joinProducers("P")
		r.books.answerCheck(r.books.nextCheck(), message.FlagCommit)
		r.wantCommitted("salary", "salary")
	})
}

func TestAUsersShareOfTopicsAndGroupsOutlastsTheMaster(t *testing.T) {
	// fill returns how many further things a user may create.
	fill := func(create func(name string) bool, prefix string) (n int) {
		for n < 200 && create(fmt.Sprint(prefix, n)) {
			n++
		}
		return n
	}
	topicsOf := func(p *peer) func(string) bool {
		return func(name string) bool { return granted(p.call(code.UpdateAndCreateTopic, newTopic(name, 1), nil)) }
	}
	for name, use := range map[string]func(*teams){
		"topics": func(s *teams) { fill(topicsOf(s.a), "a-") },
		"groups": func(s *teams) {
			fill(func(name string) bool { return putLargeGroup(s.a, name, 10) }, "a-")
			fill(topicsOf(s.a), "a-")
		},
		"groups of heartbeats": func(s *teams) {
			beat := func(name string) bool { return granted(s.a.call(code.HeartBeat, nil, consumerBeat("a", name))) }
			fill(beat, "a-")
			fill(topicsOf(s.a), "a-")
		},
		"restored topics": func(s *teams) {
			for i := range min(fill(topicsOf(s.a), "a-"), 40) {
				s.a.dropTopic(fmt.Sprint("a-", i))
				s.a.restore(fmt.Sprint(adminext.TopicSubject, "a-", i), 0)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				s := startWithFewEntries(t, 100)
				use(s)
				s.restartAsMaster()
				if n := fill(topicsOf(s.login("a")), "a-later-"); n > 2 {
					t.Errorf("the user has created %d further topics", n)
				}
				s.want("another user's topics", fill(topicsOf(s.login("b")), "b-") >= 5, true)
			})
		})
	}
}

func TestAClaimedOriginCountsForNoForeignTopic(t *testing.T) {
	withNeighbors(t, "among its waiting retries", nil, func(n neighbors) {
		n.createGroup("tally_x")
		n.other.send("ger", 0, "x")
		n.other.ok(code.UpdateConsumerOffset,
			rawHeader{"consumerGroup": "tally_x", "topic": "ger", "queueId": "0", "commitOffset": "0"}, nil)
		for topic, want := range map[string]int64{"led_ger": 0, "ger": 1} {
			n.other.send("%RETRY%tally_x", 0, "x", message.PropRetryTopic, topic, message.PropDelay, "9")
			n.want("the retries of "+topic, n.delays.Count(topic).Retries, want)
		}
	})
}

func TestAnAssumedOriginDoesNotBecomeAProvenOne(t *testing.T) {
	withNeighbors(t, "on the way to pops and back, without room for its mark", nil, func(n neighbors) {
		const own = "%RETRY%pay"
		n.createGroup("pay")
		n.root.setRule("other", "Allow", "All", "Group:pay")
		n.root.setRule("other", "Allow", "All", "Topic:led_ger")
		// The retry has no room for the name of this topic, but has room for a shorter one.
		h := sendToQueueZero("led_ger")
		h.Properties = propText(message.PropUniqueKey, "A1", "f", strings.Repeat("x", message.MaxProperties-33))
		n.other.ok(code.SendMessage, h, "x")
		n.other.ok(code.ConsumerSendMsgBack, handBack("pay", n.awaitFirst("led_ger"), 1), nil)
		n.awaitFirst(own)
		n.other.popped("pay", "ger")
		n.awaitFirst(own + "+ger")
		n.other.ok(code.HeartBeat, nil, `{"clientID":"c","consumerDataSet":[{"groupName":"pay",
			"consumeType":"CONSUME_PASSIVELY","messageModel":"CLUSTERING",
			"subscriptionDataSet":[{"topic":"ger","subString":"*"},{"topic":"`+own+`","subString":"*"}]}]}`)
		time.Sleep(30 * time.Second)
		copies := n.all(own, 0)
		n.want("the copies", len(copies), 2)
		n.want("the origin", rocketmq.OwnerOf(own, copies[len(copies)-1].Properties(), "").Origin, "")
	})
}
