package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/retention/unread"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// whileKeeping runs a test in virtual time, with the broker of startKeeping.
func whileKeeping(t *testing.T, test func(b *smallBroker, p popBroker)) {
	inVirtualTime(t, func(t *testing.T) { test(startKeeping(t)) })
}

// kill sends a message, and makes it a dead letter of a group.
func (b *smallBroker) kill(group, topic, text string) {
	b.t.Helper()
	_, position, err := message.ParseID(b.client.send(topic, 0, text).MsgID)
	check.NoError(b.t, err)
	b.client.ok(code.ConsumerSendMsgBack, back(group, position, -1), nil)
}

// fillShare sends to T, one message a second, until that is refused.
func (b *smallBroker) fillShare(h *header.SendMessageRequest) (sent int) {
	for ; sent < 500 && b.client.call(code.SendMessage, h, bulk).Err() == nil; sent++ {
		time.Sleep(time.Second)
	}
	return sent
}

func TestDeadLettersOfAPlainTopicDoNotFillTheDisk(t *testing.T) {
	whileKeeping(t, func(b *smallBroker, _ popBroker) {
		b.setOffset("G", "T", 0)
		for range 30 * 16 {
			b.kill("G", "Logs", bulk)
			time.Sleep(time.Second)
		}
	})
}

func TestDeadLettersOfAPlainTopicDoNotStopAKeptOne(t *testing.T) {
	whileKeeping(t, func(b *smallBroker, _ popBroker) {
		for range 80 {
			b.kill("G", "Logs", bulk)
		}
		time.Sleep(2 * time.Second)
		b.setOffset("G", "T", 0)
		time.Sleep(2 * time.Second)
		b.client.send("T", 0, "the first invoice")
	})
}

func TestRetriesOfAGroupNamedAfterAKeptTopicDoNotStopIt(t *testing.T) {
	whileKeeping(t, func(b *smallBroker, _ popBroker) {
		const retries = "%RETRY%G_T"
		b.setOffset("G", "T", 0)
		b.client.ok(code.UpdateAndCreateSubscriptionGroup, nil, `{"groupName":"G_T"}`)
		for range 120 {
			b.client.send(retries, 0, bulk, message.PropRetryTopic, "T")
			time.Sleep(time.Second)
		}
		b.client.send("T", 0, "the first invoice")
	})
}

func TestALargeBacklogIsCutAlsoAfterARestart(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startSmallBroker(t, clock.Real{}, 30, nil)
		b.sendSegments(30)
		b.client.ok(code.UpdateAndCreateTopic, keptTopic("bulk"), nil)
		b.restart() // It comes before the first measurement.
		for range 10 * 16 {
			b.client.send("Logs", 0, bulk)
			time.Sleep(time.Second)
		}
	})
}

func TestDeadLettersOfManyGroupsDoNotFillTheDisk(t *testing.T) {
	whileKeeping(t, func(b *smallBroker, _ popBroker) {
		b.fillShare(sendToQueueZero("T"))
		for _, v := range b.readable("T") {
			for _, group := range strings.Fields("A B C D E") {
				b.client.ok(code.ConsumerSendMsgBack, back(group, v.PhyOffset(), -1), nil)
				b.setOffset(group, "T", v.QueueOffset()+1)
			}
			time.Sleep(time.Second)
		}
		for range 10 * 16 {
			b.client.send("Logs", 0, bulk)
			time.Sleep(time.Second)
		}
	})
}

func TestTimersToAKeptTopicStayWithinTheShare(t *testing.T) {
	whileKeeping(t, func(b *smallBroker, _ popBroker) {
		h := sendToQueueZero("T")
		h.Properties = propText("TIMER_DELAY_SEC", "300")
		sent := b.fillShare(h) + b.fillShare(sendToQueueZero("T"))
		time.Sleep(301 * time.Second)
		b.outliveLog()
		b.want("kept messages", len(b.readable("T")), sent)
		fullness := b.unread.FreshReports()["T"].Fullness
		b.want(fmt.Sprint("the fullness ", fullness, " is bounded"), fullness <= 1.25, true)
	})
}

func TestTheFirstGroupStartsAtTheKeptMessages(t *testing.T) {
	for _, kind := range []body.ConsumeType{body.ConsumePassively, body.ConsumeActively} {
		t.Run(fmt.Sprint(kind), func(t *testing.T) {
			whileKeeping(t, func(b *smallBroker, p popBroker) {
				p.fill(0, "a b")
				b.outliveLog()
				beat := consumerBeat("c", "G", "T")
				beat.ConsumerDataSet[0].ConsumeType = kind
				b.client.beat(beat)
				b.want("the start", b.client.startOffset("G", "T", 0), int64(0))
			})
		})
	}
}

func TestANewWorkerDoesNotReleaseKeptDeadLetters(t *testing.T) {
	whileKeeping(t, func(b *smallBroker, _ popBroker) {
		b.kill("G", "T", "dead")
		b.setOffset("G", "T", 1)
		b.outliveLog()
		b.client.ok(code.UpdateAndCreateSubscriptionGroup, nil, `{"groupName":"Worker","retryMaxTimes":3}`)
		b.client.beat(consumerBeat("c", "Worker", "%DLQ%G"))
		time.Sleep(time.Minute)
		b.outliveLog()
		b.wantReadable("%DLQ%G", "dead")
	})
}

func TestAStrayBroadcasterDoesNotReleaseTheBacklogOfItsGroup(t *testing.T) {
	whileKeeping(t, func(b *smallBroker, p popBroker) {
		p.fill(0, "a b")
		b.setOffset("G", "T", 0)
		b.setOffset("Other", "T", 2)
		beat := consumerBeat("c", "G", "T")
		beat.ConsumerDataSet[0].MessageModel = body.Broadcasting
		b.client.beat(beat)
		time.Sleep(time.Minute)
		b.client.leaveG("c")
		b.outliveLog()
		b.wantReadable("T", "a b")
	})
}

func TestDeletingTheGroupThatIsBehindEndsTheRefusal(t *testing.T) {
	for _, alone := range []bool{false, true} {
		t.Run(fmt.Sprint("alone=", alone), func(t *testing.T) {
			whileKeeping(t, func(b *smallBroker, _ popBroker) {
				b.setOffset("G", "T", 0)
				if sent := b.fillShare(sendToQueueZero("T")); !alone {
					b.setOffset("Other", "T", int64(sent))
				}
				b.client.dropGroup(false)
				if alone { // The topic waits for its next group.
					time.Sleep(2 * time.Second)
					b.client.refused(code.SendMessage, sendToQueueZero("T"), bulk+bulk, code.ServiceNotAvailable,
						"no consumer group")
					b.client.ok(code.UpdateAndCreateTopic, topicOf("T", 1, "-keep.unread"), nil)
				}
				time.Sleep(2 * time.Second)
				b.client.send("T", 0, bulk+bulk)
			})
		})
	}
}

func TestKeptCopiesServeFiltersAndOrderedPops(t *testing.T) {
	whileKeeping(t, func(b *smallBroker, p popBroker) {
		b.set("enablePropertyFilter=true")
		b.setOffset("G", "T", 0)
		p.fill(0, "a", message.PropTags, "x", "n", "1")
		p.fill(0, "b c", message.PropTags, "y", "n", "2")
		b.outliveLog()
		b.want("by tag", fmt.Sprint(bodies(b.readFrom(0, "y"))), "[b c]")
		p.pop("a", popAs("Selecting"), popWhere("SQL92", "n < 2"))
		brief := func(h *header.PopMessageRequest) { h.InvisibleTime = 60_000 }
		p.ack(p.pop("a b c", popOrdered("1"), brief)[0])
		b.outliveLog()
		b.restart()
		time.Sleep(2 * time.Minute)
		p.pop("b c", popOrdered("2"))
	})
}

func TestEveryKindOfSendIsKept(t *testing.T) {
	whileKeeping(t, func(b *smallBroker, p popBroker) {
		b.client.ok(code.UpdateAndCreateTopic, newTopic("T", 2), nil)
		batch := message.AppendBatchItem(message.AppendBatchItem(nil, 0, []byte("a"), nil), 0, []byte("b"), nil)
		b.client.ok(code.SendBatchMessage, &header.SendMessageRequestV2{Topic: "T", Batch: header.Some(true)}, batch)
		b.client.ok(code.EndTransaction, b.client.begin("half"), nil)
		p.fill(0, "delayed", message.PropDelay, "1")
		p.fill(0, "timer", "TIMER_DELAY_SEC", "3", message.PropKeys, "k")
		time.Sleep(5 * time.Second)
		b.outliveLog()
		b.client.ok(code.CleanExpiredConsumeQueue, nil, nil)
		b.client.ok(code.CleanUnusedTopic, nil, nil)
		b.outliveLog()
		b.wantReadable("T", "a b delayed timer")
		_, committed := b.client.pull("G", "T", 1, 0)
		b.want("the transaction", fmt.Sprint(bodies(committed)), "[half]")
		b.want("found", len(b.client.search(adminext.FindRequest{Topic: "T", Key: "k"}).Matches), 1)
	})
}

func TestALeaseOutlivesTheAttribute(t *testing.T) {
	whileKeeping(t, func(b *smallBroker, p popBroker) {
		p.fill(0, "a")
		p.pop("a", func(h *header.PopMessageRequest) { h.InvisibleTime = 600_000 })
		b.outliveLog()
		b.client.ok(code.UpdateAndCreateTopic, topicOf("T", 1, "-keep.unread"), nil)
		b.outliveLog()
		time.Sleep(11 * time.Minute)
		p.pop("a")
	})
}

func TestADamagedKeptMessageCostsOnlyItself(t *testing.T) {
	for _, copied := range []bool{false, true} {
		t.Run(fmt.Sprint("copied=", copied), func(t *testing.T) {
			whileKeeping(t, func(b *smallBroker, p popBroker) {
				p.fill(0, "a spoiled c", message.PropKeys, "k")
				if copied {
					b.outliveLog()
					at := b.waiting.Pinned()
					path := b.store.Log.Segments()[(at-b.store.Log.Min())/smallSegment].Path
					index := strings.Index(string(check.Must(b.mem.ReadFile(path))), "spoiled")
					check.Must(check.Must(b.mem.Open(path)).WriteAt([]byte("S"), int64(index)))
				} else {
					b.flip("spoiled")
				}
				b.outliveLog()
				b.wantReadable("T", "a c")
				b.want("found", len(b.client.search(adminext.FindRequest{Topic: "T", Key: "k"}).Matches), 2)
				p.pop("a c", popOrdered("1"))
			})
		})
	}
}

func TestKeptMessagesOutliveLostConsumeQueues(t *testing.T) {
	whileKeeping(t, func(b *smallBroker, p popBroker) {
		p.fill(0, "a b")
		b.outliveLog()
		b.stop()
		check.NoError(b.t, b.mem.RemoveAll(b.store.Dir("consumequeue")))
		b.start()
		b.outliveLog()
		p.fill(0, "c")
		b.wantReadable("T", "a b c")
	})
}

// A log that consists of kept messages is not copied, so its segments stay although they have expired.
func TestQuietKeptQueuesOutliveExpiryAndWipedReplicas(t *testing.T) {
	for name, padding := range map[string]int{"copied": 4, "not copied": 0} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) { expireAndWipe(t, padding) })
		})
	}
}

func expireAndWipe(t *testing.T, padding int) {
	g := startSmallGroup(t, 40, 40, 40)
	h := keptTopic("T")
	h.ReadQueueNums, h.WriteQueueNums = 3, 3
	g[0].client.ok(code.UpdateAndCreateTopic, h, nil)
	for i := range int32(36) {
		g[0].client.send("T", i%3, bulk)
	}
	g[0].sendSegments(padding)
	time.Sleep(2 * time.Second)
	g[0].set("fileReservedTime=0")
	g[0].client.ok(code.DeleteExpiredCommitLog, nil, nil)
	time.Sleep(20 * time.Second)
	g[0].set("fileReservedTime=72")
	g[0].want("segments are deleted", g[0].store.Log.Min() > 0, padding > 0)
	g[0].want("alerts", g[0].client.conditions(), "")
	for _, wiped := range g[1:] {
		wiped.stop()
		check.NoError(t, wiped.mem.RemoveAll(wiped.store.Dir()))
		wiped.start()
		time.Sleep(20 * time.Second)
		g[0].awaitInSync(3)
	}
	g[0].stop()
	g[1].until("another master", func() bool { return g[1].leads(2) || g[2].leads(2) })
	for _, b := range g[1:] {
		b.want("kept messages", len(b.readable("T")), 12)
		for id := range int32(3) {
			b.want("the first offset", check.Must(b.store.MinOffset(b.store.Queues.Get("T", id))), int64(0))
		}
	}
}

func TestAnIdleBrokerStopsCopyingKeptMessages(t *testing.T) {
	for _, setting := range []string{mistypedRatio, "fileReservedTime=0\ndiskMaxUsedSpaceRatio=10"} {
		t.Run(setting, func(t *testing.T) {
			whileKeeping(t, func(b *smallBroker, _ popBroker) {
				for range 50 {
					b.client.send("T", 0, bulk)
				}
				b.set(setting)
				end := b.store.Log.End()
				for range 300 {
					time.Sleep(time.Second)
					copied := (b.store.Log.End() - end) / smallSegment
					b.want(fmt.Sprint(copied, " segments of copies are few"), copied < 20, true)
				}
			})
		})
	}
}

func TestAnExportJudgesReadersAsTheBrokerDoes(t *testing.T) {
	whileKeeping(t, func(b *smallBroker, p popBroker) {
		p.fill(0, "a b")
		b.setOffset("TOOLS_CONSUMER", "T", 2)
		b.outliveLog()
		b.wantReadable("T", "a b")
		export := unread.JavaConverter{Table: &b.derived.waiting, OldestLease: b.derived.pop.OldestLease}
		b.want("the export is refused", export.ExportJava(b.store, "") != nil, true)
	})
}

func TestAGraceCoversUnreadMessagesInTheLastSegment(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startWithBacklog(t)
		check.NoError(t, check.Must(b.mem.Create("/other")).Allocate(0, 8*smallSegment))
		b.setOffset("G", "T", 30)
		b.client.send("T", 0, "unread")
		b.set(mistypedRatio)
		b.sendSegments(2)
		time.Sleep(time.Minute)
		rc, _ := b.client.pull("G", "T", 0, 30)
		b.want("the pull", rc, code.Success)
	})
}

func TestAMistypedWarningLevelDeletesNothingAtOnce(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startWithBacklog(t)
		b.client.ok(code.SendMessage, timerSend("T"), "a pin")
		b.sendSegments(12)
		b.set("diskSpaceWarningLevelRatio=9")
		b.after(time.Minute, false)
	})
}

func TestAGraceCoversTurningOnDeletionForSpace(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startWithBacklog(t)
		b.set("cleanFileForciblyEnable=false\n" + mistypedRatio)
		b.after(time.Minute, false)
		b.set("cleanFileForciblyEnable=true")
		b.after(time.Minute, false)
	})
}

func TestAGraceCoversTheRetentionOfColdStorageAndOfATopic(t *testing.T) {
	for name, shorten := range map[string]func(*peer){
		"cold storage": func(p *peer) { p.ok(code.UpdateBrokerConfig, nil, "coldStoreReservedTime=1") },
		"topic":        func(p *peer) { p.ok(code.UpdateAndCreateTopic, reserving("T", 1), nil) },
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				b := startColdStoreBroker(t, "coldStorePath", t.TempDir(), "coldStoreReservedTime", "100")
				b.setOffset("G", "T", 0)
				b.fill(0, "a b")
				b.awaitColdOnly(b.sealSegment())
				b.skip(3 * time.Hour)
				b.awaitColdOnly(b.sealSegment())
				b.wantReadable("T", "a b")
				shorten(b.client)
				time.Sleep(time.Minute)
				b.wantReadable("T", "a b")
				b.want("threatened messages", b.unread.Threat().Counts["G"], int64(2))
				b.skip(10 * time.Minute)
				time.Sleep(time.Minute)
				b.wantReadable("T", "")
			})
		})
	}
}
