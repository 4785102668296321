package broker

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// The catalogue of this file has a retention of three hours, so that an hour stands for a day. Its disks hold a
// tenth of that, and each of its busy topics gets two large messages for each queue in a minute.
const crowdedMinutes = 60

func (s *service) isBusy() {
	for minute := range crowdedMinutes {
		s.at(minute+1, func() {
			for i := range 4 {
				s.client.send(s.name, int32(i%2), bulk)
			}
		})
	}
}

// A refused send fails the test. The numbers are those of the missed messages, with -1 for many.
var applicationsOnASmallDisk = map[string]catalogued{
	"KeepsUp": {start: func(s *service) {
		s.isBusy()
		s.listener(consumesAll)
	}},
	"KeepsOffsetsElsewhere": {start: func(s *service) {
		s.isBusy()
		s.run(body.ConsumeActively, fetchesAll, s.name)
	}},
	"PullConsumerIsStuck": {start: func(s *service) {
		s.define(func(*body.SubscriptionGroupConfig) {})
		s.run(body.ConsumeActively, func(i *instance) {
			fetchesAll(i)
			if s.minute < 2 {
				consumesAll(i)
			}
		}, s.name)
		s.at(3, func() { s.produce(5) })
		s.at(crowdedMinutes, func() { check.Equal(s.t, "what it has not committed", len(s.readable(s.name)), 5) })
	}},
	"OrderedQueueIsStuck": {start: func(s *service) {
		for minute := range crowdedMinutes / 2 {
			s.at(minute+1, func() { s.produce(1) })
		}
		var got []popDelivery
		s.worker(func(i *instance) {
			if s.minute < crowdedMinutes-5 {
				i.receive(30*time.Second, popOrdered(fmt.Sprint(s.minute)))
				return
			}
			list := i.receive(30*time.Second, popOrdered(fmt.Sprint(s.minute)), popAtMost(32))
			got = append(got, list...)
			i.acknowledge(list)
		})
		s.at(crowdedMinutes, func() { check.Equal(s.t, "the messages of the stuck queues", len(got), crowdedMinutes) })
	}},
	"IsDownForADay": {start: func(s *service) {
		s.define(func(*body.SubscriptionGroupConfig) {})
		s.at(2, s.listener(consumesAll).kill)
		s.at(3, func() { s.produce(5) })
		s.at(crowdedMinutes, func() { check.Equal(s.t, "its messages", len(s.readable(s.name)), 5) })
	}},
	"RanOnceAndWasForgotten": {missed: -1, start: func(s *service) {
		s.isBusy()
		s.at(2, s.listener(consumesAll).shutDown)
	}},
	"HasMovedToAnotherTopic": {missed: -1, start: func(s *service) {
		s.isBusy()
		s.at(10, s.listener(consumesAll).shutDown)
		s.at(8, func() { s.run(body.ConsumePassively, doesNothing, "Other") })
	}},
	"DeclinesItsAlerts": {missed: -1, start: func(s *service) {
		s.isBusy()
		s.decline("lag.alerts")
		s.at(10, s.listener(consumesAll).kill)
	}},
}

func TestCatalogueOnASmallDisk(t *testing.T) {
	for _, replicas := range []int{1, 3} {
		t.Run(fmt.Sprint(replicas), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				var group []*smallBroker
				if replicas == 1 {
					group = append(group, startSmallBroker(t, clock.Real{}, 27, nil))
				} else {
					group = startSmallGroup(t, 27, 27, 24)
				}
				runOnSmallDisks(group)
			})
		})
	}
}

func runOnSmallDisks(group []*smallBroker) {
	master := group[0].testBroker
	master.setKeys("fileReservedTime=3")
	run := &catalogueRun{catalogue: applicationsOnASmallDisk, master: master, named: map[string][]string{}}
	for _, name := range slices.Sorted(maps.Keys(run.catalogue)) {
		master.client.ok(code.UpdateAndCreateTopic, newTopic(name, 2), nil)
		s := &service{replicas: []*testBroker{master}, name: name, plan: map[int][]func(){}}
		s.testBroker = master
		run.catalogue[name].start(s)
		run.services = append(run.services, s)
	}
	run.until(crowdedMinutes + 1)
	for _, s := range run.services {
		check.Equal(master.t, s.name+" has missed messages", s.missedCount() > 0, run.catalogue[s.name].missed < 0)
	}
	for _, b := range group {
		check.Equal(master.t, "the log has turned over twice", b.store.Log.Min() > b.store.Log.End()/2, true)
		b.wantReadable("IsDownForADay", "m m m m m")
	}
}

// startOwing returns a broker whose consumer group G has consumed nothing of the topic T.
func startOwing(t *testing.T, keys map[string]string) *smallBroker {
	b := startSmallBroker(t, clock.Real{}, 60, keys)
	b.owe("T")
	return b
}

func (b *smallBroker) owe(topic string) {
	b.client.ok(code.UpdateAndCreateTopic, newTopic(topic, 1), nil)
	b.setOffset("G", topic, 0)
}

// sendSlowly sends a large message, and lets retention see it.
func (b *smallBroker) sendSlowly(topic string) error {
	defer time.Sleep(time.Second)
	return b.client.call(code.SendMessage, sendToQueueZero(topic), bulk).Err()
}

func TestAnotherProgramsFileDeletesOnlyConsumedMessages(t *testing.T) {
	for mode, wantFirst := range map[string]int64{"consumed": 15, "true": 31, "false": 0} {
		t.Run(mode, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				b := startOwing(t, map[string]string{"cleanFileForciblyEnable": mode})
				for range 100 {
					b.client.send("T", 0, bulk)
				}
				b.setOffset("G", "T", 20)
				b.mem.SetFree(b.usedBytes() / 1000)
				time.Sleep(time.Minute)
				check.Equal(t, "the first message with "+mode, 100-int64(len(b.readable("T"))), wantFirst)
			})
		})
	}
}

func TestAnotherProgramsFileIsNotBlamedOnUnreadMessages(t *testing.T) {
	for _, tt := range []struct {
		name             string
		isKept           bool
		messages, others int64 // The other program's file takes this many of the disk's 60 segments.
	}{
		{"a backlog within one segment", false, 14, 53},
		{"a backlog on a disk that is full without the log", false, 40, 54},
		{"kept messages on such a disk", true, 14, 55},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				b := startOwing(t, nil)
				if tt.isKept {
					b.client.ok(code.UpdateAndCreateTopic, keptTopic("T"), nil)
				}
				for range tt.messages {
					b.client.send("T", 0, bulk)
				}
				other := check.Must(b.mem.Create("/other"))
				check.NoError(t, other.Allocate(0, tt.others*smallSegment))
				time.Sleep(time.Minute)
				refusal := fmt.Sprint(b.sendSlowly("T"))
				check.Equal(t, refusal, strings.Contains(refusal, "disk full"), true)
				alerts := b.client.conditions()
				isBlamed := strings.Contains(alerts, "BacklogFills") || strings.Contains(alerts, "KeptShare")
				check.Equal(t, alerts, isBlamed, false)
			})
		})
	}
}

// Another program's file keeps the disk short whatever retention deletes. The segment that is being written cannot
// go, so copies of its messages would only fill it.
func TestOnlyCompleteSegmentsAreCopiedOnADiskThatStaysShort(t *testing.T) {
	for name, wait := range map[string]func(b *smallBroker){
		"owed": func(b *smallBroker) { b.client.send("T", 0, bulk) },
		"kept": func(b *smallBroker) {
			b.client.ok(code.UpdateAndCreateTopic, keptTopic("T"), nil)
			b.client.send("T", 0, bulk)
		},
		"timer": func(b *smallBroker) { b.client.send("Timers", 0, bulk, "TIMER_DELAY_SEC", "86400") },
	} {
		for unowed, complete := range map[int]int64{3: 0, 20: 1} {
			t.Run(fmt.Sprint(name, "/", unowed), func(t *testing.T) {
				inVirtualTime(t, func(t *testing.T) {
					b := startOwing(t, nil)
					wait(b)
					b.client.ok(code.UpdateAndCreateTopic, newTopic("Unread", 1), nil)
					for range unowed {
						b.client.send("Unread", 0, bulk)
					}
					end := b.store.Log.End()
					other := check.Must(b.mem.Create("/other"))
					check.NoError(t, other.Allocate(0, 53*smallSegment-b.usedBytes()))
					time.Sleep(time.Minute)
					check.Equal(t, "copies", (b.store.Log.End()-end)/bulkBytes, complete)
					check.Equal(t, "deleted segments", b.store.Log.Min()/smallSegment, complete)
				})
			})
		}
	}
}

// wantNoMoreCopies lets the copies that are due be made, and fails the test if more follow.
func (b *smallBroker) wantNoMoreCopies() {
	b.t.Helper()
	b.eachSecond(60, func() {})
	end := b.store.Log.End()
	b.eachSecond(60, func() {})
	check.Equal(b.t, "copies in the second minute", (b.store.Log.End()-end)/bulkBytes, 0)
}

// eachSecond calls f once a second. It ends the test if copies rotate the log, which would take minutes of real time.
func (b *smallBroker) eachSecond(seconds int64, f func()) {
	b.t.Helper()
	for range seconds {
		end := b.store.Log.End()
		f()
		time.Sleep(time.Second)
		if b.store.Log.End()-end > b.segments*smallSegment {
			b.t.Fatal("as much as the disk holds was copied within a second")
		}
	}
}

// Each kind takes half of the log, so neither alone shows that copies would free nothing.
func TestKeptAndOwedMessagesAreNotCopiedWithoutEnd(t *testing.T) {
	for _, tt := range []struct {
		name, owed string
		isReleased bool
	}{
		{"a backlog", "T", false},
		{"dead letters of a topic that is not kept", "%DLQ%G", false},
		{"a backlog beside messages that a grace keeps", "T", true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				b := startOwing(t, nil)
				b.client.ok(code.UpdateAndCreateTopic, keptTopic("Kept"), nil)
				for range 30 {
					b.client.send(tt.owed, 0, bulk)
					b.client.send("Kept", 0, bulk)
				}
				if tt.isReleased {
					time.Sleep(time.Minute) // The grace takes their size from the last measurement.
					b.client.ok(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: "Kept"}, nil)
				}
				other := check.Must(b.mem.Create("/other"))
				check.NoError(t, other.Allocate(0, 52*smallSegment-b.usedBytes()))
				b.wantNoMoreCopies()
				check.Equal(t, "owed messages", len(b.readable(tt.owed)), 30)
				if !tt.isReleased {
					check.Equal(t, "kept messages", len(b.readable("Kept")), 30)
				}
			})
		})
	}
}

// Kept messages are copied ahead of need, and take the copies of a backlog in their segment with them.
func TestKeptMessagesAmongTheCopiesOfABacklogDoNotRotateTheLog(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startOwing(t, nil)
		b.client.ok(code.UpdateAndCreateTopic, keptTopic("Kept"), nil)
		const kept, owedForEach = 9 * 15, 3 // Together they take two thirds of the capacity.
		for range kept {
			check.NoError(t, b.sendSlowly("Kept"))
			for range owedForEach {
				check.NoError(t, b.sendSlowly("T"))
			}
		}
		b.eachSecond(b.segments*16, func() { b.client.send("Other", 0, bulk) }) // That is as much as the disk holds.
		b.wantNoMoreCopies()
		check.Equal(t, "messages", len(b.readable("T"))+len(b.readable("Kept")), kept*(1+owedForEach))
	})
}

func TestRefusalForUnreadMessagesLogsTheProducer(t *testing.T) {
	for _, isKept := range []bool{false, true} {
		t.Run(fmt.Sprint("kept=", isKept), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				b := startOwing(t, nil)
				if isKept {
					b.client.ok(code.UpdateAndCreateTopic, keptTopic("T"), nil)
				}
				for b.sendSlowly("T") == nil {
				}
				line := b.logs.FilterMessageSnippet("share of a limit").All()[0].ContextMap()
				check.Equal(t, fmt.Sprint(line), limits.ParseOwner(fmt.Sprint(line["owner"])).Addr.IsValid(), true)
			})
		})
	}
}

func TestBacklogThatOutgrowsTheDiskStopsItsProducersAfterAnAlert(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startOwing(t, nil)
		sent, wasAlerted := 0, false
		var err error
		for ; err == nil; sent++ {
			wasAlerted = wasAlerted || strings.Contains(b.client.conditions(), "CastorBacklogFillsDisk G T")
			if err = b.sendSlowly("T"); sent%2 == 0 {
				check.NoError(t, b.sendSlowly("Other"))
			}
		}
		check.Equal(t, "the alert came first", wasAlerted, true)
		check.Equal(t, err.Error(), strings.Contains(err.Error(), "castor consumer reset G -topic T -to latest"), true)
		for range 60 * 16 { // The other topic gets a whole disk more.
			check.NoError(t, b.sendSlowly("Other"))
		}
		check.Equal(t, "the backlog", len(b.readable("T")), sent-1)

		reset := &header.ResetOffsetRequest{Topic: "T", Group: "G", Timestamp: -1, IsForce: true}
		b.client.ok(code.InvokeBrokerToResetOffset, reset, nil)
		time.Sleep(time.Minute)
		check.NoError(t, b.sendSlowly("T"))
		check.Equal(t, "the alert after the remedy", strings.Contains(b.client.conditions(), "BacklogFills"), false)
	})
}

func TestOwedMessageIsCopiedUntilItExpires(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startOwing(t, map[string]string{"fileReservedTime": "1"})
		b.client.send("T", 0, "old")
		b.outliveLog()
		time.Sleep(40 * time.Minute)
		b.client.send("T", 0, "young")
		b.client.send("Timers", 0, "pins", "TIMER_DELAY_SEC", "86400") // Its copies come with marks.
		b.outliveLog()
		b.restart()
		b.wantReadable("T", "old young")
		time.Sleep(25 * time.Minute)
		b.outliveLog()
		b.wantReadable("T", "young")
	})
}

func TestOwedMessagesSurviveTheMasterThatCopiedThem(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startSmallGroup(t, 30, 30, 30)
		g[0].owe("T")
		g[0].client.send("T", 0, "owed")
		g[0].outliveLog(g[1], g[2])
		g[0].stop()
		check.Eventually(t, "another replica leads", func() bool { return g[1].leads(2) || g[2].leads(2) })
		if g[2].leads(2) {
			g[1], g[2] = g[2], g[1]
		}
		g[1].outliveLog(g[2])
		g[1].wantReadable("T", "owed")
		g[2].wantReadable("T", "owed")
	})
}

// The copies of keep.unread are made ahead of need, and their marks must not drop those of other topics.
func TestSmallFollowerJoinsAMasterThatHasTooFewReplicas(t *testing.T) {
	for _, isOwed := range []bool{false, true} {
		t.Run(fmt.Sprint("owed=", isOwed), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				g := startSmallGroup(t, 100, 100, 30)
				master, other, small := g[0], g[1], g[2]
				if isOwed {
					master.owe("T")
				}
				master.client.send("T", 0, "unread")
				small.stop()
				master.awaitInSync(2)
				master.sendSegments(40)
				other.stop()
				master.until("the master keeps progress aside", master.journal.Forked)
				small.start()
				master.awaitInSync(2)
				master.trySegment()
				master.want("the messages", len(master.all("T", 0)), 1)
			})
		})
	}
}

func TestCopiesOfOwedMessagesOutlastThoseOfKeptOnes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startOwing(t, nil)
		b.client.ok(code.UpdateAndCreateTopic, keptTopic("Kept"), nil)
		b.client.send("T", 0, "owed")
		b.outliveLog()
		for range 40 {
			b.client.send("Kept", 0, bulk)
		}
		b.outliveLog()
		b.outliveLog()
		b.wantReadable("T", "owed")
	})
}
