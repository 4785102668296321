package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func (p *peer) setQuota(subject, kind string, limit int64) {
	p.b.t.Helper()
	p.ok(code.UpdateQuotas, nil, []adminext.Quota{{Subject: subject, Limits: map[string]int64{kind: limit}}})
}

func (p *peer) quotas(filter string) []adminext.QuotaUse {
	p.b.t.Helper()
	return decode[[]adminext.QuotaUse](p.b.t, p.ok(code.ListQuotas, nil, filter).Body)
}

// takesAtLeast checks a lower bound, which a slow machine cannot break.
func takesAtLeast(t *testing.T, what string, least time.Duration, f func()) {
	t.Helper()
	start := time.Now()
	if f(); time.Since(start) < least {
		t.Errorf("%s took %v, but the quota needs %v", what, time.Since(start), least)
	}
}

func TestRatesPaceSendsWithoutRefusals(t *testing.T) {
	t.Parallel()
	s := startTeams(t, nil)
	kilobyte := strings.Repeat("x", 1000)
	for _, c := range []struct {
		subject, kind string
		limit         int64
		send          func()
	}{
		{"User:a", "messagesIn", 40, func() { s.a.send("a-t", 0, "x") }},
		{"Topic:a-t", "bytesIn", 40_000, func() { s.root.send("a-t", 0, kilobyte) }},
		{"Topic:a-t", "messagesIn", 120, func() { s.a.sendBatch("a-t", "", "", "") }},
	} {
		s.root.setQuota(c.subject, c.kind, c.limit)
		takesAtLeast(t, c.subject+" "+c.kind, 300*time.Millisecond, func() {
			for range 20 {
				c.send()
			}
		})
		if use := s.root.quotas(""); len(use) != 1 || use[0].Limit != c.limit || use[0].Use == 0 {
			t.Errorf("%+v", use)
		}
		s.root.setQuota(c.subject, c.kind, 0)
	}
	s.want("stored messages", len(s.all("a-t", 0)), 1+20+20+60)
	s.want("quotas that are left", len(s.root.quotas("")), 0)
}

func TestASendFarOverItsRateIsRefusedAndNotStored(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, secured(nil))
		s := addTeams(g.master)
		s.root.setQuota("User:a", "bytesIn", 10)
		s.a.send("a-t", 0, bulk)
		g.replica.until("the message arrives", func() bool { return len(g.replica.all("a-t", 0)) == 2 })
		for _, b := range []*testBroker{g.master, g.replica} {
			for version, want := range map[code.Version]code.Response{317: code.ServiceNotAvailable,
				code.Current: code.SystemBusy} {
				p := b.login("a")
				p.Represent(remoting.Origin{Language: code.Go, Version: version})
				takesAtLeast(t, "the refusal", 400*time.Millisecond, func() {
					p.refused(code.SendMessage, sendToQueueZero("a-t"), "x", want,
						"[QUOTA]User:a is over its quota bytesIn=10")
				})
			}
		}
		s.want("requests that reached the master", s.root.quotas("User:a")[0].Throttled, int64(4))
		s.b.send("b-t", 0, "not throttled")
		s.root.setQuota("User:a", "bytesIn", 1<<30)
		s.a.send("a-t", 0, "after the raise")
		s.want("stored messages", len(s.all("a-t", 0)), 3)
	})
}

func TestARefusedSendIsNotCharged(t *testing.T) {
	t.Parallel()
	s := startTeams(t, nil)
	s.root.setQuota("Topic:a-t", "bytesIn", 10)
	h := sendToQueueZero("a-t")
	h.QueueID = 99
	s.a.refused(code.SendMessage, h, bulk, code.InvalidParameter, "queueId")
	s.a.send("a-t", 0, "x")
}

func TestOnewaySendsWaitForTheirRate(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s := startTeams(t, nil)
		s.root.setQuota("User:a", "messagesIn", 100)
		takesAtLeast(t, "the sends", 1300*time.Millisecond, func() {
			for range 150 {
				check.NoError(t,
					s.a.Oneway(t.Context(), s.Addr(), code.SendMessage, sendToQueueZero("a-t"), []byte("x")))
			}
			s.until("all are stored", func() bool { return len(s.all("a-t", 0)) == 151 })
		})
	})
}

func TestRatesPaceConsumers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s := startTeams(t, nil)
		const messages = 40
		for range messages - 1 {
			s.a.send("a-t", 0, strings.Repeat("x", 1000))
		}
		for i, c := range []struct {
			subject, kind string
			limit         int64
		}{{"User:a", "messagesOut", 80}, {"Topic:a-t", "bytesOut", 80_000}, {"Group:a-2", "messagesOut", 80}} {
			group := fmt.Sprint("a-", i)
			pop := popHeader(popAs(group))
			pop.Topic = "a-t"
			s.root.setQuota(c.subject, c.kind, c.limit)
			for _, rc := range []code.Request{code.PullMessage, code.PopMessage} {
				takesAtLeast(t, fmt.Sprint(rc, c), 250*time.Millisecond, func() {
					for next := int64(0); next < messages; {
						h := map[code.Request]header.Appender{code.PullMessage: pullRequest(group, "a-t", 0, next),
							code.PopMessage: pop}
						for _, v := range s.a.records(s.a.call(rc, h[rc], nil).Body) {
							s.want("offset", v.QueueOffset(), next)
							next++
						}
					}
				})
			}
			s.root.setQuota(c.subject, c.kind, 0)
		}
	})
}

func TestReadsFarOverTheirRateEndWithoutMessages(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s := startTeams(t, nil)
		s.a.send("a-t", 1, bulk)
		s.root.setQuota("Group:a-g", "bytesOut", 10)
		s.a.ok(code.PullMessage, pullRequest("a-g", "a-t", 1, 0), nil)
		pop := popHeader(popAs("a-g"))
		pop.Topic = "a-t"
		s.a.refused(code.PullMessage, pullRequest("a-g", "a-t", 0, 0), nil, code.FlowControl, "bytesOut=10")
		s.a.refused(code.PopMessage, pop, nil, code.PollingTimeout, "bytesOut=10")
		s.a.refused(code.PeekMessage, pop, nil, code.SystemBusy, "bytesOut=10")
		s.a.ok(code.PullMessage, pullRequest("a-other", "a-t", 0, 0), nil)
	})
}

func TestQuotasOfAUserHoldOnTheNextMaster(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, secured(map[string]string{"recallMessageEnable": "true"}))
		s := addTeams(g.master)
		s.root.setQuota("User:a", "timers", 3)
		s.root.setQuota("User:a", "transactions", 2)
		handle := s.a.send("a-t", 0, "recalled", "TIMER_DELAY_SEC", "900").RecallHandle
		var pipelined []chan *remoting.Reply
		for range 20 {
			pipelined = append(pipelined, s.a.post(code.SendMessage, timerSend("a-t"), "x"))
		}
		for _, answer := range pipelined {
			<-answer
		}
		_, _ = s.a.sendUntilRefused(timerSend("a-t"), "x")
		_, _ = s.a.sendUntilRefused(halfSend("a-t"), "x")
		uses := func(p *peer) string { list := p.quotas("a"); return fmt.Sprint(list[0].Use, list[1].Use) }
		s.want("timers and transactions", uses(s.root), "3 2")

		g.replica.until("it has them", func() bool {
			return g.replica.transactions.OpenOf(limits.Owner{User: "a"}) == 2
		})
		g.master.stop()
		g.replica.until("it is master", func() bool { return g.replica.journal.Accepting() != nil })
		g.replica.restart()
		a, b, root := g.replica.login("a"), g.replica.login("b"), g.replica.login("root")
		g.replica.until("it has measured", func() bool { return uses(root) == "3 2" })
		a.refused(code.SendMessage, timerSend("a-t"), "x", code.SystemBusy, "timers=3")
		a.refused(code.SendMessage, halfSend("a-t"), "x", code.SystemBusy, "transactions=2")
		b.ok(code.SendMessage, timerSend("b-t"), "x")
		a.ok(code.RecallMessage, rawHeader{"topic": "a-t", "recallHandle": handle}, nil)
		a.send("a-t", 0, "soon", "TIMER_DELAY_MS", "1")
		root.ok(code.DeleteTopicInBroker, rawHeader{"topic": "a-t"}, nil)
		g.replica.until("the quotas are free", func() bool { return uses(root) == "0 0" })
	})
}

func TestTheOwnerOfATransactionIsNeitherForgedNorDelivered(t *testing.T) {
	t.Parallel()
	s := startTeams(t, nil)
	s.root.setRule("a", "Allow", "All", "Topic:T")
	commit := s.a.begin("key", rocketmq.PropOwner, limits.Owner{User: "b"}.Key())
	s.want("open ones of a", s.transactions.OpenOf(limits.Owner{User: "a"}), int64(1))
	s.a.ok(code.EndTransaction, commit, nil)
	delivered := s.last("T", 1)
	s.want("the owner", string(delivered.Properties().Lookup(rocketmq.PropOwner)), "")
}

func TestAQuotaOfConnections(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, secured(nil))
		s := addTeams(g.master)
		s.root.setQuota("User:a", "connections", 2)
		s.root.setQuota("User:root", "connections", 1)
		second, third := s.login("a"), s.login("a")
		second.send("a-t", 0, "x")
		third.refused(code.SendMessage, sendToQueueZero("a-t"), "x", code.SystemBusy, "connections=2")
		g.replica.until("the quota arrives", func() bool { return g.replica.access.Quotas().Len() == 2 })
		g.replica.login("a").send("a-t", 0, "the replica's connection does not count")
		s.want("use, as a further administrator sees it", s.login("root").quotas("User:a")[0].Use, 2.0)
		second.Close()
		s.until("there is room", func() bool {
			return granted(third.call(code.SendMessage, sendToQueueZero("a-t"), "x"))
		})
	})
}

// timerFor is the header with which a proxy sends a timer for a user.
func timerFor(user, topic string) rawHeader {
	return rawHeader{
		"producerGroup": "p", "topic": topic, "defaultTopic": "TBW102", "defaultTopicQueueNums": "1", "queueId": "0",
		"sysFlag": "0", "bornTimestamp": "0", "flag": "0", "properties": timerSend("").Properties,
		rocketmq.UserField: user,
	}
}

func TestOnlyAnAdministratorSendsForAnotherUser(t *testing.T) {
	t.Parallel()
	s := startTeams(t, nil)
	s.root.setQuota("User:b", "timers", 9)
	h := timerFor("b", "a-t")
	s.a.ok(code.SendMessage, h, "x")
	s.want("timers of b", s.root.quotas("")[0].Use, 0.0)
	s.login("root").ok(code.SendMessage, h, "x")
	s.want("timers of b", s.root.quotas("")[0].Use, 1.0)
}

func TestInvalidQuotasChangeNothing(t *testing.T) {
	t.Parallel()
	b := promBroker(t, nil)
	for text, remark := range map[string]string{
		`[]`: "1 to 1000",
		`{`:  "the body",
		`[{"subject":"orders","limits":{"bytesIn":1}}]`: "is not " +
			"User:name",
		`[{"subject":"Topic:a*","limits":{"bytesIn":1}}]`: "wildcard",
		`[{"subject":"Topic:T"}]`:                         "no quota",
		`[{"subject":"Topic:T","limits":{"timers":1}}]`:   "only messagesIn",
		`[{"subject":"Group:G","limits":{"bytesIn":1}}]`: "only " +
			"messagesOut",
		`[{"subject":"User:u","limits":{"bytes":0}}]`:                                                `"bytes"`,
		`[{"subject":"User:u","limits":{"bytesIn":1}},{"subject":"User:v","limits":{"bytesIn":-1}}]`: "negative",
	} {
		b.client.refused(code.UpdateQuotas, nil, text, code.InvalidParameter, remark)
	}
	b.want("quotas", len(b.client.quotas("")), 0)
	b.client.setQuota("topic:T", "bytesIn", 7)
	b.want("the metric", b.scraped()[series("rocketmq_go_quota_limit", `quota="bytesIn",subject="Topic:T"`)], "7")
}

func (p *peer) sendOneway(topic, text string) {
	p.b.t.Helper()
	check.NoError(p.b.t, p.Oneway(p.b.t.Context(), p.b.Addr(), code.SendMessage, sendToQueueZero(topic), []byte(text)))
}

func TestRaisingARateReleasesItsOnewaySends(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		for _, limit := range []int64{0, 1 << 30} {
			s := startTeams(t, nil)
			s.root.setQuota("User:a", "bytesIn", 1)
			for range 5 {
				s.a.sendOneway("a-t", bulk)
			}
			s.until("they wait", func() bool { return s.root.quotas("")[0].Throttled == 4 })
			s.root.setQuota("User:a", "bytesIn", limit)
			s.until("all are stored", func() bool { return len(s.all("a-t", 0)) == 6 })
			s.want("bytes that wait", s.server.Adapter.Throttled.Used(), int64(0))
		}
	})
}

func TestAOnewaySendThatCreatesATopicWaitsOnce(t *testing.T) {
	t.Parallel()
	s := startTeams(t, nil)
	s.root.setQuota("User:a", "bytesIn", 1000)
	s.a.sendOneway("a-t", strings.Repeat("x", 1000))
	s.a.sendOneway("a-new", "x")
	s.a.sendOneway("a-t", strings.Repeat("x", 1<<20)) // Its debt lasts longer than the test.
	s.until("the message is stored", func() bool { return s.meta.Topic("a-new") != nil && len(s.all("a-new", 0)) == 1 })
}

func TestAThrottledReadEndsWithItsConnection(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s := startTeams(t, nil)
		s.a.send("a-t", 1, bulk)
		s.root.setQuota("Group:a-g", "bytesOut", 1)
		s.a.ok(code.PullMessage, pullRequest("a-g", "a-t", 1, 0), nil)
		s.a.post(code.PopMessage, waitingPop("a"), nil)
		throttled := &s.server.Adapter.Throttled
		s.until("the pop waits", func() bool { return throttled.Used() > 0 })
		s.a.Close()
		idle := 0 // A pop that goes on waiting leaves the budget for a moment too.
		s.until("the pop has ended", func() bool {
			if idle++; throttled.Used() > 0 {
				idle = 0
			}
			return idle > 20
		})
	})
}

func TestAThrottledPopTakesNothingForAConsumerThatHasLeft(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s := startTeams(t, nil)
		s.a.beat(consumerBeat("id", "a-g", "a-t"))
		s.a.send("a-t", 3, bulk)
		s.root.setQuota("Group:a-g", "bytesOut", 1)
		s.a.ok(code.PullMessage, pullRequest("a-g", "a-t", 3, 0), nil)
		answer := s.a.post(code.PopMessage, waitingPop("a"), nil)
		s.a.ok(code.UnregisterClient, &header.UnregisterClientRequest{ClientID: "id", ConsumerGroup: "a-g"}, nil)
		s.root.setQuota("Group:a-g", "bytesOut", 0)
		s.a.send("a-t", 3, "for the other consumers")
		s.want("messages of the consumer that has left", len(s.a.records((<-answer).Body)), 0)
	})
}
