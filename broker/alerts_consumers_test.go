package broker

import (
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// application is the consumer group G on a broker that has one message in each of two queues of T.
type application struct {
	*testBroker
	ages *shiftedClock
}

// unreadLag has the alerts of a group that is online and does not pull.
const unreadLag = "CastorConsumerLagging G T; CastorQueuesUnread G T"

// noted is enough time for the broker to note the members of a group.
const noted = 21 * time.Second

func startApplication(t *testing.T) application {
	a := application{newTestBroker(t, clock.Real{}, nil), &shiftedClock{}}
	a.prepare = func(b *Broker) { b.gauges.Clock = a.ages }
	a.start()
	a.client.ok(code.UpdateAndCreateTopic, newTopic("T", 2), nil)
	a.client.send("T", 0, "a")
	a.client.send("T", 1, "b")
	a.ages.stepMs.Store((11 * time.Minute).Milliseconds())
	return a
}

// define creates or changes G as an operator does.
func (a application) define(attributes map[string]string) {
	g := meta.DefaultGroup("G")
	g.Attributes = attributes
	a.client.ok(code.UpdateAndCreateSubscriptionGroup, nil, g)
}

// join connects a consumer that has consumed nothing of queue 0, and all of queue 1.
func (a application) join(id string, consumeType body.ConsumeType) *peer {
	p, beat := a.connect(), consumerBeat(id, "G", "T")
	beat.ConsumerDataSet[0].ConsumeType = consumeType
	p.beat(beat)
	a.commitOffset("G", "T", 0, 0)
	a.commitOffset("G", "T", 1, 1)
	time.Sleep(noted)
	return p
}

func (a application) push(id string) *peer { return a.join(id, body.ConsumePassively) }

// alerts returns the conditions, and marks those of an offline group.
func (a application) alerts() string {
	text := a.client.conditions()
	for _, c := range decode[adminext.Conditions](a.t, a.client.ok(code.GetAlertConditions, nil, nil).Body).Conditions {
		if c.Offline {
			text += " (offline)"
		}
	}
	return text
}

func (a application) backlog() adminext.Backlog {
	reply := a.client.ok(code.GetBacklogs, nil, &adminext.BacklogQuery{Groups: []string{"G"}})
	return decode[adminext.Backlogs](a.t, reply.Body).Groups[0]
}

// expireAll removes both messages.
func (a application) expireAll() {
	a.expire(0, 1)
	a.expire(1, 1)
}

// lostClient is how a proxy unregisters a consumer whose stream has broken.
type lostClient struct{ header.UnregisterClientRequest }

func (h *lostClient) AppendFields(w *header.Writer) {
	h.UnregisterClientRequest.AppendFields(w)
	w.String(adminext.LostClientField, "true")
}

func TestOfflineGroupIsJudgedByItsLastMembers(t *testing.T) {
	const offline, missed = "CastorConsumerLagging G T (offline)", "CastorMessagesMissed G T\nretention"
	for name, c := range map[string]struct {
		live          func(application)
		lags, expires string
	}{
		"thrown away in order": {live: func(a application) { a.push("c").leaveG("c") }},
		"thrown away and killed": {live: func(a application) {
			a.push("c").Close()
			time.Sleep(time.Minute)
		}},
		"killed after a long life": {func(a application) {
			p := a.push("c")
			for range 11 {
				p.beat(consumerBeat("c", "G", "T"))
				time.Sleep(time.Minute)
			}
			p.Close()
		}, offline, missed},
		"defined and killed": {func(a application) {
			a.define(nil)
			a.push("c").Close()
			time.Sleep(time.Minute)
		}, offline, missed},
		"two consumers, killed": {func(a application) {
			first := a.push("c")
			a.push("d").leaveG("d")
			first.Close()
			time.Sleep(time.Minute)
		}, offline, missed},
		"lost by a proxy": {func(a application) {
			a.define(nil)
			a.push("c").ok(code.UnregisterClient, &lostClient{header.UnregisterClientRequest{
				ClientID: "c", ConsumerGroup: "G",
			}}, nil)
		}, offline, missed},
		"older than its first known member": {func(a application) {
			a.commitOffset("G", "T", 0, 0)
			a.push("c").Close()
			time.Sleep(time.Minute)
		}, offline, missed},
		"a nightly job": {func(a application) {
			a.define(map[string]string{"+alerts.lagging": "false"})
			a.push("c").leaveG("c")
		}, "", missed},
		"defined and stopped": {func(a application) {
			a.define(nil)
			a.push("c").leaveG("c")
		}, offline, missed},
		"exempt": {live: func(a application) {
			a.define(map[string]string{"+lag.alerts": "false"})
			a.push("c").Close()
		}},
		"has left the topic": {live: func(a application) {
			a.define(nil)
			p := a.push("c")
			p.beat(consumerBeat("c", "G", "Other"))
			p.Close()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				a := startApplication(t)
				c.live(a)
				time.Sleep(noted)
				check.Equal(t, "alerts", a.alerts(), c.lags)
				a.restart()
				check.Equal(t, "after a restart", a.alerts(), c.lags)
				check.Equal(t, "the lag", a.client.lagOf(), 1)
				a.expireAll()
				check.Equal(t, "after the expiry", a.alerts(), c.expires)
			})
		})
	}
}

func TestConnectedPullConsumerIsJudgedByItsPulls(t *testing.T) {
	for consumeType, want := range map[body.ConsumeType][2]string{
		body.ConsumeActively:  {"", "1 uncommitted, 0 late"},
		body.ConsumePassively: {"CastorConsumerLagging G T", "0 uncommitted, 1 late"}, // Its listener is stuck.
	} {
		t.Run(string(consumeType), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				a := startApplication(t)
				p := a.join("c", consumeType)
				check.Equal(t, "before it reads", a.alerts(), unreadLag)
				p.pull("G", "T", 0, 0)
				check.Equal(t, "alerts", a.alerts(), want[0])
				b := a.backlog()
				check.Equal(t, "backlog", fmt.Sprint(b.Uncommitted, " uncommitted, ", b.LateQueues, " late"), want[1])
				check.Equal(t, "lag", b.Lag, 1)
			})
		})
	}
}

func TestStoppedGroupThatNeverCommitsIsJudgedByItsPulls(t *testing.T) {
	const expiring = "CastorConsumerLagging G T; CastorMessagesExpiring G T (offline)"
	for name, c := range map[string]struct {
		live func(application, *peer)
		want string
	}{
		"has read all": {live: func(_ application, p *peer) {
			p.pull("G", "T", 0, 0)
			p.leaveG("c")
		}},
		"has read nothing": {func(_ application, p *peer) { p.leaveG("c") }, expiring},
		"has committed a part": {func(a application, p *peer) {
			a.client.send("T", 0, "only fetched")
			p.pull("G", "T", 0, 0)
			a.commitOffset("G", "T", 0, 1)
			p.leaveG("c")
		}, expiring},
		"was killed": {func(_ application, p *peer) {
			p.pull("G", "T", 0, 0)
			p.Close()
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				a := startApplication(t)
				a.define(nil)
				c.live(a, a.join("c", body.ConsumeActively))
				time.Sleep(noted)
				a.ages.stepMs.Store((60 * time.Hour).Milliseconds())
				check.Equal(t, "alerts", a.alerts(), c.want)
			})
		})
	}
}

func assigningBeat() *body.HeartbeatData {
	beat := consumerBeat("c", "G")
	beat.ConsumerDataSet[0].ConsumeType = body.ConsumeActively
	return beat
}

func TestQueueThatAGroupLeavesOutRaisesNothing(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := startApplication(t)
		a.client.beat(assigningBeat())
		a.commitOffset("G", "T", 0, 1)
		a.client.send("T", 1, "after its start")
		a.client.pull("G", "T", 0, 1)
		check.Equal(t, "alerts", a.alerts(), "")
		check.Equal(t, "untaken", a.backlog().Untaken, 2)
		a.expire(1, 2)
		check.Equal(t, "after the expiry", a.alerts(), "")
	})
}

func TestAttributeMakesAGroupOweEveryQueue(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := startApplication(t)
		a.define(map[string]string{"+lag.alerts": "true"})
		a.client.beat(assigningBeat())
		a.commitOffset("G", "T", 0, 1)
		a.client.send("T", 1, "after its start")
		a.client.pull("G", "T", 0, 1)
		check.Equal(t, "alerts", a.alerts(), unreadLag)
		a.expire(1, 2)
		check.Equal(t, "after the expiry", a.alerts(), "CastorMessagesMissed G T\nunsubscribed")
	})
}

func TestGroupThatChangesToBroadcastingHasNoLag(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := startApplication(t)
		a.define(nil)
		p, beat := a.push("c"), consumerBeat("c", "G", "T")
		check.Equal(t, "lag before", a.client.lagOf(), 1)
		beat.ConsumerDataSet[0].MessageModel = body.Broadcasting
		p.beat(beat)
		check.Equal(t, "lag", a.client.lagOf(), 0)
		p.Close()
		time.Sleep(noted)
		check.Equal(t, "lag while it is offline", a.client.lagOf(), 0)
		check.Equal(t, "alerts", a.alerts(), "")
	})
}

func TestFilterThatCannotBeEvaluatedIsVisible(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const expression = "price > 3"
		b := startPopBroker(t, 1, "enablePropertyFilter", "true")
		failures := func() string {
			series, _ := b.metrics.Reader()("rocketmq_go_consumer_filter_failures_total")
			counts := map[string]float64{}
			for _, s := range series {
				counts[s.Labels[0]+" "+s.Labels[1]] = s.Value
			}
			return fmt.Sprint(counts)
		}
		pull := func(offset int64) string {
			h := pullRequest("G", "T", 0, offset)
			h.Subscription, h.ExpressionType = expression, session.TypeSQL
			return fmt.Sprint(bodies(b.client.records(b.client.call(code.PullMessage, h, nil).Body)))
		}
		b.client.order("decimal", "price", "4.5")
		b.client.order("absent")
		b.client.order("cheap", "price", "2")
		check.Equal(t, "pulled", pull(0), "[decimal]")
		check.Equal(t, "ordinary messages", failures()+b.client.conditions(), "map[]")

		b.client.order("text", "price", "n/a")
		check.Equal(t, "pulled then", pull(3), "[]")
		check.Equal(t, "alerts", b.client.conditions(), "CastorFilterFails G T")
		b.pop("decimal", popAs("P"), popWhere(session.TypeSQL, expression))
		check.Equal(t, "failures", failures(), "map[G T:1 P T:1]")

		b.commitOffset("G", "T", 0, 4)
		time.Sleep(time.Second)
		for key, want := range map[string]string{"text": `filter: property value "n/a" is not a number`, "absent": ""} {
			g := b.client.search(adminext.FindRequest{Key: key, Group: "G"}).Matches[0].Groups[0]
			check.Equal(t, "the state of "+key, fmt.Sprint(g.State, " ", g.FilterError), "filtered "+want)
		}
		b.client.ok(code.DeleteSubscriptionGroup, &header.DeleteSubscriptionGroupRequest{GroupName: "P"}, nil)
		time.Sleep(11 * time.Minute)
		check.Equal(t, "later", b.client.conditions(), "")
	})
}

func TestHeldPullGetsNothingOnceReadingIsForbidden(t *testing.T) {
	for name, forbid := range map[string]func(application){
		"group": func(a application) {
			a.putGroup("G", func(g *body.SubscriptionGroupConfig) { g.ConsumeEnable = false })
		},
		"topic": func(a application) {
			topic := newTopic("T", 2)
			topic.Perm = rocketmq.PermWrite
			a.client.ok(code.UpdateAndCreateTopic, topic, nil)
		},
		"read ban": func(a application) {
			ban := rawHeader{"group": "G", "topic": "T", "readable": "false"}
			a.client.ok(code.UpdateAndGetGroupForbidden, ban, nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				a := startApplication(t)
				p, h, size := a.push("c"), pullRequest("G", "T", 0, 1), make(chan int)
				h.SysFlag, h.SuspendTimeoutMillis = h.SysFlag|rocketmq.PullSuspend, 10_000
				go func() { size <- len(p.call(code.PullMessage, h, nil).Body) }()
				time.Sleep(time.Second)
				forbid(a)
				a.client.send("T", 0, "later")
				check.Equal(t, "bytes", <-size, 0)
			})
		})
	}
}

func TestAnsweredChecksAreProgressUntilFewAreLeft(t *testing.T) {
	for answers, wantMinute := range map[int]int{0: 3, 2: 5, 99: 8} {
		t.Run(fmt.Sprint(answers), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				b := startPopBroker(t, 2, "transactionCheckInterval", "59000", "transactionCheckMax", "10")
				unknown := b.client.begin("payment")
				unknown.CommitOrRollback, unknown.FromTransactionCheck = 0, true
				minute := 0
				for ; b.client.conditions() == ""; minute++ {
					b.client.joinProducers("P")
					time.Sleep(time.Minute)
					if b.client.nextCheck(); minute < answers {
						b.client.ok(code.EndTransaction, unknown, nil)
					}
				}
				check.Equal(t, "alerts", b.client.conditions(), "CastorTransactionUndecided T")
				check.Equal(t, "minute", minute, wantMinute)
			})
		})
	}
}

func TestGroupThatReadsLateStartsAtItsSubscription(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		b.fill(0, "expired old")
		b.expire(0, 1)
		pulls := consumerBeat("c", "Pulls", "T")
		pulls.ConsumerDataSet[0].ConsumeType = body.ConsumeActively
		b.client.beat(pulls)
		b.client.beat(consumerBeat("c", "Pushes", "T"))
		b.memberOfType(body.ConsumePop, "c", "T", "*")
		b.fill(0, "a b c")
		b.pop("a b c", popFromEnd)
		query := &header.QueryConsumerOffsetRequest{ConsumerGroup: "Pushes", Topic: "T"}
		var answer header.QueryConsumerOffsetResponse
		check.NoError(t, b.client.ok(code.QueryConsumerOffset, query, nil).Decode(&answer))
		check.Equal(t, "the start of a push consumer", answer.Offset, 2)
		query.ConsumerGroup = "Pulls"
		b.client.refused(code.QueryConsumerOffset, query, nil, code.QueryNotFound, "")
	})
}
