package broker

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/state"
)

// neighbors is a broker on which the user books pops the topic led_ger as the group tally. Its retries are
// in sharedRetries, whose name the groups of the user other can have too.
type neighbors struct {
	*testBroker
	root, books, other *peer
}

const sharedRetries = "%RETRY%tally_led_ger"

func withNeighbors(t *testing.T, name string, keys map[string]string, test func(neighbors)) {
	t.Run(name, func(t *testing.T) {
		inVirtualTime(t, func(t *testing.T) {
			s, _ := startLimited(t, limitCase{keys: keys})
			n := neighbors{testBroker: s.testBroker, root: s.root}
			n.books = s.root.addUser("books", "Topic:led_ger", "Group:tally")
			n.other = s.root.addUser("other", "Topic:ger", "Topic:%DLQ%tally_*", "Group:tally_*")
			for _, topic := range []string{"led_ger", "ger"} {
				s.root.ok(code.UpdateAndCreateTopic, newTopic(topic, 1), nil)
			}
			n.createGroup("tally")
			test(n)
		})
	})
}

func (n neighbors) createGroup(name string) {
	n.root.ok(code.UpdateAndCreateSubscriptionGroup, nil, `{"groupName":"`+name+`"}`)
}

// popped returns the bodies that one pop brings. Their leases end after a second.
func (p *peer) popped(group, topic string) string {
	h := popHeader(popAs(group), popFrom(topic))
	h.InvisibleTime = 1000
	return strings.Join(bodies(p.records(p.call(code.PopMessage, h, nil).Body)), " ")
}

// awaitFirst returns the first message of a topic.
func (n neighbors) awaitFirst(topic string) *message.View {
	n.t.Helper()
	n.until("a message in "+topic, func() bool { return len(n.all(topic, 0)) > 0 })
	return &n.all(topic, 0)[0]
}

// retrySalary lets a message of books become a retry.
func (n neighbors) retrySalary() *message.View {
	n.books.send("led_ger", 0, "salary", message.PropKeys, "k")
	n.want("popped", n.books.popped("tally", "led_ger"), "salary")
	return n.awaitFirst(sharedRetries)
}

func handBack(group string, v *message.View, delayLevel int) rawHeader {
	return rawHeader{"group": group, "offset": fmt.Sprint(v.PhyOffset()), "delayLevel": fmt.Sprint(delayLevel)}
}

func TestAUserCannotFeedTheConsumersOfAnother(t *testing.T) {
	claims := []string{
		rocketmq.PropFirstPopTime, "1", rocketmq.PropOriginGroup, "tally", rocketmq.PropGroup, "tally",
	}
	plant := func(n neighbors, props ...string) {
		n.createGroup("tally_led_ger")
		n.other.send(sharedRetries, 0, "planted", props...)
	}
	for name, act := range map[string]func(neighbors){
		"by the time of a pop": func(n neighbors) { plant(n, claims[:2]...) },
		"by naming the group":  func(n neighbors) { plant(n, claims...) },
		"after a delay": func(n neighbors) {
			plant(n, slices.Concat(claims, []string{message.PropDelay, "1"})...)
		},
		"without room for more": func(n neighbors) {
			filler := strings.Repeat("x", message.MaxProperties-len(propText(claims[:4]...))-120)
			plant(n, slices.Concat(claims[:4], []string{"filler", filler})...)
		},
		"by handing a message back": func(n neighbors) {
			n.createGroup("tally_led_ger")
			n.other.send("ger", 0, "planted", claims...)
			n.other.ok(code.ConsumerSendMsgBack, handBack("tally_led_ger", n.awaitFirst("ger"), 1), nil)
		},
		"by deleting its group": func(n neighbors) {
			plant(n)
			check.NoError(n.t, n.commit(state.GroupDelete("tally_led_ger", false)))
		},
		"by a retry that is moved for its pops": func(n neighbors) {
			n.other.send("%RETRY%tally_led", 0, "planted")
			n.other.popped("tally_led", "ger")
			n.awaitFirst("%RETRY%tally_led+ger")
		},
		"by a retry that is moved for its pulls": func(n neighbors) {
			n.other.send("ger", 0, "planted")
			n.other.popped("tally_led_ger", "ger")
			time.Sleep(15 * time.Second)
			beat := consumerBeat("c", "tally_led_ger", "ger", sharedRetries)
			beat.ConsumerDataSet[0].ConsumeType = body.ConsumePassively
			n.other.beat(beat)
			n.other.pull("tally_led_ger", sharedRetries, 0, 0)
			n.awaitFirst(sharedRetries)
			check.NoError(n.t, n.commit(state.GroupDelete("tally_led_ger", false)))
		},
		"by a retry without room for its group": func(n neighbors) {
			n.other.send("ger", 0, "planted", "filler", strings.Repeat("x", message.MaxProperties-60))
			n.other.popped("tally_led", "ger")
			n.awaitFirst("%RETRY%tally_led+ger")
		},
	} {
		withNeighbors(t, name, nil, func(n neighbors) {
			act(n)
			time.Sleep(3 * time.Second)
			n.books.send("led_ger", 0, "salary")
			n.want("popped", n.books.popped("tally", "led_ger"), "salary")
		})
	}
}

func TestARetryThatAnotherBrokerPassesOnKeepsItsGroup(t *testing.T) {
	withNeighbors(t, "from an administrator", nil, func(n neighbors) {
		n.createGroup("tally_led_ger")
		n.root.send(sharedRetries, 0, "retry", rocketmq.PropFirstPopTime, "1", rocketmq.PropOriginGroup, "tally")
		n.want("popped", n.books.popped("tally", "led_ger"), "retry")
	})
}

func TestAUserCannotReadTheRetriesOfAnother(t *testing.T) {
	// reads lists the ways in which a user gets the retry.
	reads := func(p *peer, group string, retry *message.View) (ways []string) {
		id := string(message.AppendID(nil, retry.StoreHost(), retry.PhyOffset()))
		pop := popHeader(popAs(group), popFrom(sharedRetries))
		query := rawHeader{
			"topic": sharedRetries, "key": "k", "maxNum": "9", "beginTimestamp": "0",
			"endTimestamp": fmt.Sprint(math.MaxInt64),
		}
		for way, reply := range map[string]*remoting.Reply{
			"view":  p.call(code.ViewMessageByID, rawHeader{"offset": fmt.Sprint(retry.PhyOffset())}, nil),
			"pull":  p.call(code.PullMessage, pullRequest(group, sharedRetries, 0, 0), nil),
			"pop":   p.call(code.PopMessage, pop, nil),
			"query": p.call(code.QueryMessage, query, nil),
		} {
			if bytes.Contains(reply.Body, []byte("salary")) {
				ways = append(ways, way)
			}
		}
		if len(p.search(adminext.FindRequest{Key: id}).Matches) > 0 {
			ways = append(ways, "find")
		}
		if p.call(code.ConsumerSendMsgBack, handBack(group, retry, -1), nil).Err() == nil {
			ways = append(ways, "back")
		}
		slices.Sort(ways)
		return ways
	}
	withNeighbors(t, "by its offset", nil, func(n neighbors) {
		retry := n.retrySalary()
		n.want("other reads", fmt.Sprint(reads(n.other, "tally_eu", retry)), "[]")
		n.want("books reads", fmt.Sprint(reads(n.books, "tally", retry)), "[back find view]")
	})
	withNeighbors(t, "as a group that another broker has created", nil, func(n neighbors) {
		retry := n.retrySalary()
		n.putGroup("tally_led_ger", func(*body.SubscriptionGroupConfig) {})
		n.want("other reads", fmt.Sprint(reads(n.other, "tally_eu", retry)), "[]")
		n.want("root reads", fmt.Sprint(reads(n.root, "G", retry)), "[back find pop pull query view]")
		n.other.send(sharedRetries, 0, "own")
		_, own := n.other.pull("tally_led_ger", sharedRetries, 0, 0)
		n.want("other pulls", fmt.Sprint(bodies(own)), "[own]")
	})
	withNeighbors(t, "that names no group", nil, func(n neighbors) {
		n.retrySalary()
		n.putGroup("tally_led_ger", func(*body.SubscriptionGroupConfig) {})
		n.root.send(sharedRetries, 0, "salary from Java", rocketmq.PropFirstPopTime, "1")
		check.NoError(n.t, n.commit(state.GroupDelete("tally_led_ger", false)))
		n.want("other reads", fmt.Sprint(reads(n.other, "tally_eu", &n.all(sharedRetries, 0)[1])), "[]")
	})
}

func TestADeadLetterSaysWhetherItsOriginIsAClaim(t *testing.T) {
	const group, own, letters = "tally_eu", "%RETRY%tally_eu", "%DLQ%tally_eu"
	const claimed, proven = "led_ger true", "ger false"
	origin := []string{message.PropRetryTopic, "led_ger", rocketmq.PropClaimed, "false"}
	giveUp := func(n neighbors, topic string) {
		n.other.ok(code.ConsumerSendMsgBack, handBack(group, n.awaitFirst(topic), -1), nil)
	}
	lastAttempt := func(p *peer) {
		h := sendToQueueZero(own)
		h.Properties = propText(origin[:2]...)
		h.ReconsumeTimes = header.Some[int32](99)
		p.ok(code.SendMessage, h, "x")
	}
	for name, c := range map[string]struct {
		act  func(neighbors)
		want string
	}{
		"sent after its last attempt": {func(n neighbors) { lastAttempt(n.other) }, claimed},
		"of an administrator":         {func(n neighbors) { lastAttempt(n.root) }, "led_ger false"},
		"sent straight to the queue": {func(n neighbors) {
			n.other.send(letters, 0, "x", origin...)
		}, claimed},
		"sent in a batch": {func(n neighbors) {
			h := sendToQueueZero(letters)
			h.Batch = header.Some(true)
			batch := message.AppendBatchItem(nil, 0, []byte("x"), []byte(propText(origin[:2]...)))
			n.other.ok(code.SendMessage, h, string(batch))
		}, claimed},
		"sent as a retry and handed back": {func(n neighbors) {
			n.other.send(own, 0, "x", origin[:2]...)
			giveUp(n, own)
		}, claimed},
		"sent to a topic for POP retries": {func(n neighbors) {
			check.NoError(n.t, n.meta.EnsureQueues(own+"+led_ger", 1))
			n.root.setRule("other", "Allow", "Sub", "Topic:led_ger")
			n.other.send(own+"+led_ger", 0, "x")
			giveUp(n, own+"+led_ger")
		}, claimed},
		"moved for pops, and retried": {func(n neighbors) {
			n.root.setRule("other", "Allow", "Sub", "Topic:led_ger")
			n.other.send(own, 0, "x", origin[:2]...)
			n.until("the pop of the copy", func() bool { return n.other.popped(group, "led_ger") == "x" })
			n.until("its retry", func() bool { return len(n.all(own+"+led_ger", 0)) == 2 })
			n.other.ok(code.ConsumerSendMsgBack, handBack(group, &n.all(own+"+led_ger", 0)[1], -1), nil)
		}, claimed},
		"resent without an origin, and moved for pops": {func(n neighbors) {
			n.root.setRule("other", "Allow", "Sub", "Topic:led_ger")
			n.root.send(own, 0, "x")
			n.until("the pop of the copy", func() bool { return n.other.popped(group, "led_ger") == "x" })
			giveUp(n, own+"+led_ger")
		}, claimed},
		"without an origin, in a topic whose name suggests one": {func(n neighbors) {
			n.createGroup(group + "_led_ger")
			n.root.send(own+"_led_ger", 0, "x")
			giveUp(n, own+"_led_ger")
		}, claimed},
		"of another group, whose POP retry topic suggests another origin": {func(n neighbors) {
			n.other.send("ger", 0, "x")
			n.other.popped(group+"_led", "ger")
			giveUp(n, own+"_led_ger")
		}, proven},
		"handed back from its topic": {func(n neighbors) {
			n.other.send("ger", 0, "x", origin...)
			giveUp(n, "ger")
		}, proven},
		"handed back twice": {func(n neighbors) {
			n.other.send("ger", 0, "x", origin...)
			n.other.ok(code.ConsumerSendMsgBack, handBack(group, n.awaitFirst("ger"), 1), nil)
			giveUp(n, own)
		}, proven},
		"popped with a producer's claim": {func(n neighbors) {
			n.other.send("ger", 0, "x", origin...)
			n.other.popped(group, "ger")
			giveUp(n, own+"_ger")
		}, proven},
	} {
		withNeighbors(t, name, nil, func(n neighbors) {
			n.createGroup(group)
			c.act(n)
			owner := rocketmq.OwnerOf(letters, n.awaitFirst(letters).Properties(), "")
			n.want("origin and claim", fmt.Sprint(owner.Origin, " ", owner.Claimed), c.want)
		})
	}
	filler := []string{rocketmq.PropPopOrigin, strings.Repeat("x", message.MaxProperties-80)}
	for name, send := range map[string]struct {
		topic string
		props []string
	}{
		"for POP retries": {own + "+led_ger", slices.Clone(filler)},
		"for retries":     {own, slices.Clone(filler)},
		"with a timer":    {own + "+led_ger", slices.Concat(filler, []string{message.PropTimerDelayMs, "2000"})},
	} {
		withNeighbors(t, "or it is not stored: "+name, nil, func(n neighbors) {
			check.NoError(n.t, n.meta.EnsureQueues(send.topic, 1))
			h := sendToQueueZero(send.topic)
			// The longest properties that are accepted must have left room for the marks.
			for padding := len(filler[1]); ; padding-- {
				send.props[1] = filler[1][:padding]
				if h.Properties = propText(send.props...); n.other.call(code.SendMessage, h, "x").Err() == nil {
					break
				}
			}
			owner := rocketmq.OwnerOf(send.topic, n.awaitFirst(send.topic).Properties(), "")
			n.want("group and claim", fmt.Sprint(owner.Group, " ", owner.Guessed, owner.Claimed), group+" false true")
		})
	}
}

func TestAMessageWithoutRoomForItsGroupIsStillRetried(t *testing.T) {
	withNeighbors(t, "of a group that shares no name", nil, func(n neighbors) {
		n.root.setRule("books", "Allow", "All", "Group:order_service")
		h := sendToQueueZero("led_ger")
		h.Properties = propText(message.PropUniqueKey, "A1", "f", strings.Repeat("x", message.MaxProperties-25))
		n.books.ok(code.SendMessage, h, "x")
		n.books.ok(code.ConsumerSendMsgBack, handBack("order_service", n.awaitFirst("led_ger"), 0), nil)
		n.awaitFirst("%RETRY%order_service")
		n.until("it is moved for pops", func() bool {
			n.books.popped("order_service", "led_ger")
			return n.offset("order_service", "%RETRY%order_service", 0) == 1
		})
	})
}

func TestTheRetryTopicsOfPopsAreChargedToTheirUser(t *testing.T) {
	popAll := func(n neighbors) {
		const names = 12
		n.meta.MaxEntries = 200
		n.root.setRule("other", "Allow", "All", "Topic:o*")
		n.root.setRule("books", "Allow", "All", "Topic:new")
		for i := range names {
			n.other.ok(code.UpdateAndCreateTopic, newTopic(fmt.Sprint("o", i), 1), nil)
			n.other.ok(code.UpdateAndCreateSubscriptionGroup, nil, fmt.Sprintf(`{"groupName":"tally_%d"}`, i))
			n.other.send(fmt.Sprint("o", i), 0, "x")
		}
		for i := range names * names {
			n.other.popped(fmt.Sprint("tally_", i/names), fmt.Sprint("o", i%names))
		}
	}
	withNeighbors(t, "by a master from which nobody has popped", nil, func(n neighbors) {
		popAll(n)
		n.prepare = func(b *Broker) { b.meta.MaxEntries = 200 }
		n.restartAsMaster()
		time.Sleep(30 * time.Second)
		n.login("books").ok(code.UpdateAndCreateTopic, newTopic("new", 1), nil)
	})
	withNeighbors(t, "of many groups and topics", nil, func(n neighbors) {
		popAll(n)
		time.Sleep(30 * time.Second)
		n.books.ok(code.UpdateAndCreateTopic, newTopic("new", 1), nil)
		n.retrySalary()
	})
}

func TestAClaimedOriginCostsNothingInAnotherTeamsTopic(t *testing.T) {
	const group, own = "tally_eu", "%RETRY%tally_eu"
	withNeighbors(t, "no topic for its retries", nil, func(n neighbors) {
		n.other.send(own, 0, "x", message.PropRetryTopic, "led_ger")
		n.until("the pop of the copy", func() bool { return n.other.popped(group, "ger") == "x" })
		n.want("a retry topic of the claimed one", n.meta.Topic(own+"+led_ger") != nil, false)
	})
	withNeighbors(t, "no label", nil, func(n neighbors) {
		for _, origin := range []string{"led_ger", "ger"} {
			h := sendToQueueZero(own)
			h.Properties = propText(message.PropRetryTopic, origin)
			h.ReconsumeTimes = header.Some[int32](99)
			n.other.ok(code.SendMessage, h, "x")
		}
		var topics []string
		n.stats.EachGroup(func(c stats.Consumption) { topics = append(topics, c.Topic) })
		slices.Sort(topics)
		n.want("the topics of dead letters", fmt.Sprintf("%q", topics), `["" "ger"]`)
	})
}

func TestInventedOffsetsCostOtherReplicasOneQuestionASecond(t *testing.T) {
	withNeighbors(t, "of one user", nil, func(n neighbors) {
		n.books.send("led_ger", 0, strings.Repeat("x", 200))
		stored := n.awaitFirst("led_ger")
		var questions atomic.Int32
		n.store.Integrity.SetPeers(func(context.Context, int64, int) ([]byte, error) {
			questions.Add(1)
			return nil, io.EOF
		})
		invent := func(p *peer) int32 {
			at := stored.PhyOffset() + 1
			id := string(message.AppendID(nil, stored.StoreHost(), at))
			h := rawHeader{
				"offset": fmt.Sprint(at), "commitLogOffset": fmt.Sprint(at), "msgId": id, "delayLevel": "0",
				"group": "tally_eu", "consumerGroup": "tally_eu", "producerGroup": "P", "tranStateTableOffset": "0",
				"commitOrRollback": "8",
			}
			for _, rc := range []code.Request{
				code.ViewMessageByID, code.ConsumerSendMsgBack, code.EndTransaction, code.ConsumeMessageDirectly,
			} {
				n.want(rc.String()+" fails", p.call(rc, h, nil).Err() != nil, true)
			}
			p.search(adminext.FindRequest{Key: id})
			return questions.Swap(0)
		}
		n.want("questions", invent(n.other)+invent(n.other), int32(1))
		n.want("questions for a user without restrictions", invent(n.root), int32(1))
		time.Sleep(time.Second)
		n.want("questions a second later", invent(n.other), int32(1))
	})
}
