package broker

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// The catalogues in this file run for hours of virtual time. tests/clients/interop/catalogue has official clients.

// Each topic gets 10 messages for each queue right after faultMinute. They have expired by lastMinute.
const faultMinute, lastMinute = 15, 85

type catalogued struct {
	// named has the alerts and remarks that precede the first loss, in the order in which they come.
	named string
	// missed is the size of the account at the end, and reported is what names it then.
	missed   int64
	reported string
	start    func(*service)
}

const (
	namedAsLate   = "ConsumerLagging MessagesExpiring"
	namedAsUnread = "ConsumerLagging QueuesUnread MessagesExpiring"
	missedAlert   = "MessagesMissed"
)

var brokenApplications = map[string]catalogued{
	"ReleaseNeverStarts": {namedAsLate, 20, missedAlert, func(s *service) {
		s.at(faultMinute, s.listener(consumesAll).shutDown)
	}},
	"FirstReleaseEndsAtOnce": {"waiting", 20, "missed", func(s *service) { s.listener(consumesAll).shutDown() }},
	"ServiceDies": {namedAsLate, 20, missedAlert, func(s *service) {
		s.at(faultMinute, s.listener(consumesAll).kill)
	}},
	"WorkerDies": {namedAsLate, 20, missedAlert, func(s *service) {
		s.at(faultMinute, s.worker(acknowledgesAll).kill)
	}},
	"CrashLoop": {namedAsUnread, 20, missedAlert, func(s *service) {
		for minute := 1; minute < lastMinute; minute += 4 {
			s.at(minute, func() { s.at(minute+1, s.listener(doesNothing).kill) })
		}
	}},
	"StuckThread": {namedAsLate, 10, missedAlert, func(s *service) {
		s.listener(fromTheFault(consumesAll, func(i *instance) {
			i.consume(0, 32)
			i.fetch(1, 32)
		}))
	}},
	"StuckListenerBehindAProxy": {namedAsLate, 20, missedAlert, func(s *service) {
		var held []popDelivery
		stuck := s.worker(func(i *instance) {
			held = append(held, i.receive(2*time.Minute)...)
			for _, d := range held {
				i.putOff(d, 2*time.Minute, adminext.RenewalField, "true")
			}
		})
		s.at(lastMinute-5, stuck.kill)
	}},
	"MemberNeverPulls": {namedAsUnread, 10, missedAlert, func(s *service) {
		s.listener(consumesFirstQueue)
		s.listener(doesNothing)
	}},
	"NoMemberEverPulls":   {namedAsUnread, 20, missedAlert, func(s *service) { s.listener(doesNothing) }},
	"WorkerNeverReceives": {namedAsLate, 20, missedAlert, func(s *service) { s.worker(doesNothing) }},
	"HalfLackTheTopic": {namedAsUnread, 10, missedAlert, func(s *service) {
		s.run(body.ConsumePassively, doesNothing, "Other")
		s.run(body.ConsumePassively, consumesFirstQueue, "Other", s.name)
	}},
	"HalfLackATopicWithMessages": {namedAsUnread, 10, missedAlert, func(s *service) {
		s.run(body.ConsumePassively, doesNothing, "Other")
		s.at(faultMinute+1, func() { s.run(body.ConsumePassively, consumesFirstQueue, "Other", s.name) })
	}},
	"OneOfTwoApplicationsDies": {namedAsUnread, 20, missedAlert, func(s *service) {
		s.at(faultMinute, s.listener(consumesAll).kill)
		s.run(body.ConsumePassively, doesNothing, "Other")
	}},
	"ReleaseForgetsTheTopic": {"waiting", 20, "missed", func(s *service) {
		s.at(faultMinute, s.run(body.ConsumePassively, consumesAll, "Other", s.name).shutDown)
		s.at(faultMinute-1, func() { s.run(body.ConsumePassively, doesNothing, "Other") })
	}},
	"ReaderOverlooksAQueue": {"waiting", 10, "missed", func(s *service) {
		s.run(body.ConsumeActively, consumesFirstQueue)
	}},
	"SuspendedAndForgotten": {namedAsUnread, 20, missedAlert, func(s *service) {
		s.listener(fromTheFault(consumesAll, doesNothing))
	}},
	"DisabledAndForgotten": {namedAsUnread, 20, missedAlert, func(s *service) {
		s.listener(consumesAll)
		s.at(faultMinute, func() { s.define(func(g *body.SubscriptionGroupConfig) { g.ConsumeEnable = false }) })
	}},
	"JobLosesItsSchedule": {namedAsLate, 20, missedAlert, func(s *service) {
		s.worker(acknowledgesAll).kill()
		s.at(faultMinute-1, func() { s.worker(acknowledgesAll).kill() })
	}},
	"JobDiesBeforeItsEnd": {namedAsLate, 19, missedAlert, func(s *service) {
		s.define(func(*body.SubscriptionGroupConfig) {})
		s.at(faultMinute+5, func() {
			s.worker(func(i *instance) { i.acknowledge(i.receive(time.Minute, popAtMost(1))) }).kill()
		})
	}},
	"NeverAcknowledges": {"ConsumerLagging", 0, "", func(s *service) { // Its messages become dead letters later.
		s.worker(func(i *instance) { i.receive(30 * time.Minute) })
	}},
	"StuckBesideACatchUp": {namedAsLate, 30, missedAlert, func(s *service) {
		s.at(faultMinute, func() { s.produce(20) })
		s.listener(func(i *instance) {
			i.consume(0, 1)
			i.fetch(1, 32)
		})
		s.at(faultMinute+12, func() { s.expect("ConsumerLagging") })
	}},
	"StuckAndThenReset": {namedAsLate, 20, missedAlert, func(s *service) {
		s.at(lastMinute-3, s.listener(fromTheFault(consumesAll, fetchesAll)).kill)
		s.at(lastMinute-2, func() {
			reset := &header.ResetOffsetRequest{Topic: s.name, Group: s.name, Timestamp: -1}
			s.client.ok(code.InvokeBrokerToResetOffset, reset, nil)
		})
	}},
	"BroadcasterJoinsADeadGroup": {namedAsLate, 20, missedAlert, func(s *service) {
		s.at(faultMinute, s.listener(consumesAll).kill)
		s.at(lastMinute-3, func() { s.listener(doesNothing).data.ConsumerDataSet[0].MessageModel = body.Broadcasting })
	}},
	"DismissedWhileItIsStillDown": {namedAsUnread, 2, missedAlert, func(s *service) {
		s.at(faultMinute, s.listener(consumesAll).shutDown)
		s.run(body.ConsumePassively, doesNothing, "Other")
		s.at(faultMinute+5, func() { s.produce(1) })
		s.at(faultMinute+63, func() { s.client.ok(code.DismissMissed, nil, &adminext.MissQuery{Group: s.name}) })
	}},
	"DeadLetterIsForgotten": {"MessagesExpiring", 1, missedAlert, func(s *service) {
		s.listener(consumesAll)
		letters := newTopic("%DLQ%"+s.name, 1)
		letters.Attributes = "+reserve.time=1"
		s.client.ok(code.UpdateAndCreateTopic, letters, nil)
		s.at(faultMinute, func() { s.client.send("%DLQ%"+s.name, 0, "m") })
	}},
	"LagIsDeclined": {"waiting MessagesExpiring", 20, missedAlert, func(s *service) {
		s.decline("alerts.lagging")
		s.at(faultMinute, s.listener(consumesAll).kill)
	}},
	"AllIsDeclined": {"waiting", 20, "missed", func(s *service) {
		s.decline("lag.alerts")
		s.at(faultMinute, s.listener(consumesAll).kill)
	}},
}

var healthyApplications = map[string]catalogued{
	"LongJobs": {start: func(s *service) {
		s.worker(func(i *instance) {
			jobs := i.receive(30 * time.Minute)
			s.at(s.minute+15, func() { i.acknowledge(jobs) })
		})
	}},
	"PutsOneOff": {start: func(s *service) {
		s.worker(func(i *instance) {
			list := i.receive(time.Minute)
			if s.minute == faultMinute+1 {
				i.putOff(list[0], 30*time.Minute)
				list = list[1:]
			}
			i.acknowledge(list)
		})
	}},
	"CatchesUp": {start: func(s *service) {
		s.at(faultMinute, func() { s.produce(15) })
		s.at(faultMinute+12, func() {
			s.listener(func(i *instance) {
				i.consume(0, 1)
				i.consume(1, 1)
			})
		})
	}},
	"JobWithoutShutdown": {named: "waiting", start: func(s *service) {
		s.decline("alerts.lagging")
		for minute := 1; minute < lastMinute; minute += 30 {
			s.at(minute, func() { s.worker(acknowledgesAll).kill() })
			s.at(minute+1, func() { s.produce(1) })
		}
	}},
	"BacksOffAgain": {start: func(s *service) {
		s.worker(func(i *instance) {
			for _, d := range i.receive(time.Minute) {
				i.putOff(d, 20*time.Minute)
			}
		})
	}},
	"KeepsOffsetsElsewhere": {start: func(s *service) { s.run(body.ConsumeActively, fetchesAll, s.name) }},
	"TakesQueuesInTurn": {start: func(s *service) {
		s.at(faultMinute, func() { s.produce(5) })
		s.run(body.ConsumeActively, func(i *instance) {
			if i.consume(0, 1); i.next[0] == 15 {
				i.consume(1, 1)
			}
		}, s.name)
	}},
	"MovesToAnotherTopic": {"waiting", 20, "missed", func(s *service) {
		s.at(faultMinute, s.listener(consumesAll).shutDown)
		s.at(faultMinute-2, func() { s.run(body.ConsumePassively, doesNothing, "Other") })
	}},
	"OneOfTwoIsRetired": {"waiting", 20, "missed", func(s *service) {
		s.at(faultMinute, s.listener(consumesAll).shutDown)
		s.run(body.ConsumePassively, doesNothing, "Other")
		query := &adminext.MissQuery{Group: s.name, Topic: s.name}
		s.at(faultMinute+1, func() { s.client.ok(code.DismissMissed, nil, query) })
	}},
	"Listener": {start: func(s *service) { s.listener(consumesAll) }},
	"RareTag":  {start: func(s *service) { s.listener(consumesAll).subscribe("rare") }},
	"RareTagWithoutCommits": {start: func(s *service) {
		s.produce(1)
		i := s.run(body.ConsumeActively, consumesAll, s.name)
		i.work = fetchesAll
		i.subscribe("rare")
		s.at(faultMinute+5, i.shutDown)
	}},
	"IsUnsubscribed": {start: func(s *service) {
		s.at(faultMinute, s.listener(consumesAll).kill)
		s.at(faultMinute+5, func() { s.client.unsubscribe(s.name, s.name) })
	}},
	"RollingRelease": {start: func(s *service) {
		s.at(faultMinute, s.listener(consumesAll).shutDown)
		s.at(faultMinute-1, func() { s.run(body.ConsumePassively, consumesAll, s.name, "Other") })
	}},
	"BlueAndGreen": {start: func(s *service) {
		s.at(faultMinute, s.listener(consumesFirstQueue).shutDown)
		s.listener(fromTheFault(doesNothing, consumesAll))
	}},
	"CommitsWhenItStops": {start: func(s *service) {
		reader := s.run(body.ConsumeActively, fetchesAll, s.name)
		s.at(faultMinute+30, func() {
			consumesAll(reader)
			reader.shutDown()
		})
	}},
	"SeeksBack": {start: func(s *service) {
		reader := s.run(body.ConsumeActively, consumesAll, s.name)
		s.at(faultMinute+30, func() { reader.next = [2]int64{} })
	}},
	"ChangesToBroadcasting": {start: func(s *service) {
		i := s.listener(consumesAll)
		s.at(faultMinute-1, func() { i.data.ConsumerDataSet[0].MessageModel, i.work = body.Broadcasting, fetchesAll })
	}},
	"NightlyJob": {named: "waiting", start: func(s *service) {
		s.decline("alerts.lagging")
		for _, minute := range []int{1, faultMinute, faultMinute + 30} {
			s.at(minute, func() { s.run(body.ConsumeActively, consumesAll, s.name).shutDown() })
		}
	}},
	"SlowPayment": {start: func(s *service) {
		const began = faultMinute + 1
		s.at(began, func() {
			producer := s.connect()
			producer.joinProducers("P")
			commit := producer.begin("payment")
			unknown := *commit
			unknown.CommitOrRollback, unknown.FromTransactionCheck = 0, true
			for minute := range 4 {
				s.at(began+1+minute, func() {
					producer.joinProducers("P")
					producer.nextCheck()
					producer.ok(code.EndTransaction, &unknown, nil)
				})
			}
			s.at(began+5, func() { producer.ok(code.EndTransaction, commit, nil) })
		})
	}},
}

func TestCatalogueOfBrokenApplications(t *testing.T) { runCatalogueAlone(t, brokenApplications) }

func TestCatalogueOfHealthyApplications(t *testing.T) { runCatalogueAlone(t, healthyApplications) }

func runCatalogueAlone(t *testing.T, catalogue map[string]catalogued) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 2)
		run := startCatalogue(catalogue, b.testBroker)
		run.until(lastMinute)
		run.judge("at the end")
		b.restart()
		run.judge("after a restart")
	})
}

// The new master has seen none of the pulls, and the running consumers stay at the former one.
func TestCataloguesThroughASwitch(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, nil)
		g.master.client.ok(code.UpdateAndCreateTopic, newTopic("T", 2), nil)
		both := maps.Clone(brokenApplications)
		maps.Copy(both, healthyApplications)
		run := startCatalogue(both, g.master, g.follower, g.other)
		run.until(faultMinute)
		g.beginSwitch()
		g.follower.awaitMastership()
		run.master = g.follower
		run.until(lastMinute)
		run.judge("at the end")
	})
}

// catalogueRun has all applications of a catalogue on one broker group.
type catalogueRun struct {
	catalogue map[string]catalogued
	master    *testBroker
	services  []*service
	minute    int
	named     map[string][]string // By service. See catalogued.named.
}

// startCatalogue takes the master first.
func startCatalogue(catalogue map[string]catalogued, replicas ...*testBroker) *catalogueRun {
	r := &catalogueRun{catalogue: catalogue, master: replicas[0], named: map[string][]string{}}
	for _, name := range slices.Sorted(maps.Keys(catalogue)) {
		topic := newTopic(name, 2)
		topic.Attributes = "+reserve.time=1"
		r.master.client.ok(code.UpdateAndCreateTopic, topic, nil)
		s := &service{replicas: replicas, name: name, plan: map[int][]func(){}}
		s.testBroker = r.master
		catalogue[name].start(s)
		s.at(faultMinute, func() { s.produce(10) })
		r.services = append(r.services, s)
	}
	return r
}

func (r *catalogueRun) until(minute int) {
	for r.minute < minute {
		time.Sleep(time.Minute)
		r.minute++
		found := r.master.client.conditionsAndRemarks()
		check.Equal(r.master.t, "alerts about transactions", fmt.Sprint((&service{name: "T"}).namesIn(found)), "[]")
		for _, s := range r.services {
			s.minute, s.testBroker = r.minute, r.master
			for _, name := range s.namesIn(found) {
				if !slices.Contains(r.named[s.name], name) && s.missedCount() == 0 {
					r.named[s.name] = append(r.named[s.name], name)
				}
			}
			for _, i := range s.instances {
				i.step()
			}
			for _, f := range s.plan[r.minute] {
				f()
			}
		}
	}
}

func (r *catalogueRun) judge(when string) {
	found := r.master.client.conditionsAndRemarks()
	isOther := func(name string) bool { return name != missedAlert && name != adminext.QuietMisses }
	for _, s := range r.services {
		want := r.catalogue[s.name]
		got := fmt.Sprint(r.named[s.name], s.missedCount(), slices.DeleteFunc(s.namesIn(found), isOther))
		if text := fmt.Sprintf("[%s] %d [%s]", want.named, want.missed, want.reported); got != text {
			r.master.t.Errorf("%s %s: got %s, want %s", s.name, when, got, text)
		}
	}
}

func (p *peer) conditionsAndRemarks() []adminext.Condition {
	report := decode[adminext.Conditions](p.b.t, p.ok(code.GetAlertConditions, nil, nil).Body)
	return append(report.Conditions, report.Remarks...)
}
