package broker

import (
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// memberOfType is member for a consumer that is no push consumer of the remoting protocol.
func (b *testBroker) memberOfType(kind body.ConsumeType, id string, subscriptions ...string) *peer {
	p, d := b.connect(), pushBeat(id, subscriptions...)
	d.ConsumerDataSet[0].ConsumeType = kind
	p.beat(d)
	return p
}

// popTags returns the bodies that one pop gets at once.
func (p *peer) popTags(tags string, options ...popOption) string {
	reply := p.call(code.PopMessage, popHeader(append(options, popWhere("TAG", tags))...), nil)
	return fmt.Sprint(bodies(p.records(reply.Body)))
}

func TestMemberThatAddsATopicCoversNobody(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		old, canary := b.member("old", "T", "*"), b.member("canary", "T", "*", "New", "*")
		b.client.sendTagged("a")
		check.Equal(t, "the canary's pull", canary.pullAsMember("T", 0), "[a] 1")
		check.Equal(t, "lists", fmt.Sprint(old.list("G"), canary.list("G")), "[canary old] [canary old]")
		check.Equal(t, "pop", old.popTags("*"), "[a]")
		check.Equal(t, "alerts", b.client.conditions(), "")
		canary.Close()
		time.Sleep(time.Second)
		check.Equal(t, "after the canary was killed", fmt.Sprint(old.list("G")), "[old]")
	})
}

func TestNarrowerMemberPopsUpToAMessageOfAWiderOne(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		// The wider member lacks a topic of the other, so no list could give it the queues.
		old := b.memberOfType(body.ConsumePop, "old", "T", "paid", "U", "*")
		wide := b.memberOfType(body.ConsumePop, "wide", "T", "paid||refunded")
		check.Equal(t, "the first pop", wide.popTags("paid||refunded"), "[]")
		b.client.sendTagged("paid other refunded paid")
		check.Equal(t, "before the refund", old.popTags("paid"), "[paid]")

		waiting := make(chan string, 1)
		go func() { waiting <- old.popTags("paid", popWaiting) }()
		time.Sleep(5 * time.Second)
		check.Equal(t, "answers at the refund", len(waiting), 0)
		check.Equal(t, "the wider member", wide.popTags("paid||refunded", popAtMost(1)), "[refunded]")
		taken := time.Now()
		check.Equal(t, "after the refund", <-waiting, "[paid]")
		check.Equal(t, "within a second", time.Since(taken) <= time.Second, true)
		check.Equal(t, "missed and alerts", b.client.missed()+b.client.conditions(), "")
	})
}

func TestWiderMemberThatNeverPopsHoldsUpNobody(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		b.memberOfType(body.ConsumePop, "idle", "T", "*")
		listener := b.memberOfType(body.ConsumePop, "listener", "T", "paid")
		b.client.sendTagged("paid")
		check.Equal(t, "at once", listener.popTags("paid"), "[paid]")
		time.Sleep(21 * time.Second)
		b.client.sendTagged("refunded paid")
		check.Equal(t, "behind another tag", listener.popTags("paid"), "[paid]")
		check.Equal(t, "missed", b.client.missed(), "G T 0 1-2 1 member-filter") // No proxy says that it is unused.
	})
}

// beatAsSimple is a proxy's heartbeat for a simple consumer of all tags.
func (p *peer) beatAsSimple(uncalled bool) *peer {
	d, h := pushBeat("simple", "T", "*"), rocketmq.WithFields(nil)
	d.ConsumerDataSet[0].ConsumeType = body.ConsumePop
	if uncalled {
		h = rocketmq.WithFields(nil, adminext.UncalledField, "true")
	}
	p.ok(code.HeartBeat, h, d)
	return p
}

func TestUncalledSimpleConsumerIsNeverAwaited(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		b.connect().beatAsSimple(true)
		listener := b.memberOfType(body.ConsumePop, "listener", "T", "paid")
		for _, when := range []string{"at first", "after a restart"} {
			b.connect().beatAsSimple(true)
			b.client.sendTagged("refunded paid")
			check.Equal(t, when, listener.popTags("paid"), "[paid]")
			check.Equal(t, "missed and alerts", b.client.missed()+b.client.conditions(), "")
			time.Sleep(time.Second)
			b.restart()
			listener = b.memberOfType(body.ConsumePop, "listener", "T", "paid")
		}
	})
}

func TestSimpleConsumerIsAwaitedFromItsFirstReceive(t *testing.T) {
	for name, receive := range map[string]func(simple *peer){
		"from another broker group": func(p *peer) { p.beatAsSimple(false) },
		"through another proxy":     func(p *peer) { p.b.connect().popTags("*") },
		"and an older heartbeat":    func(p *peer) { p.beatAsSimple(false).beatAsSimple(true) },
		"and a new proxy and master": func(p *peer) {
			p.beatAsSimple(false)
			time.Sleep(time.Second)
			p.b.restart()
			p.b.connect().beatAsSimple(true)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				b := startPopBroker(t, 1)
				b.memberOfType(body.ConsumePop, "listener", "T", "paid")
				receive(b.connect().beatAsSimple(true))
				listener := b.memberOfType(body.ConsumePop, "listener", "T", "paid")
				b.client.sendTagged("refunded paid")
				check.Equal(t, "at the refund", listener.popTags("paid"), "[]")
			})
		})
	}
}

func TestWiderMemberIsAwaitedAfterItsProxyHasLostIt(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		wide := b.memberOfType(body.ConsumePop, "wide", "T", "*")
		listener := b.memberOfType(body.ConsumePop, "listener", "T", "paid")
		wide.popTags("*")
		lost := &lostClient{}
		lost.ClientID, lost.ConsumerGroup = "wide", "G"
		wide.ok(code.UnregisterClient, lost, nil)
		b.client.sendTagged("refunded paid")
		check.Equal(t, "at the refund", listener.popTags("paid"), "[]")
		time.Sleep(36 * time.Second)
		check.Equal(t, "later", listener.popTags("paid"), "[paid]")
	})
}

func TestWiderMemberThatStopsPoppingIsAwaitedOnce(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startPopBroker(t, 1)
		wide := b.memberOfType(body.ConsumePop, "wide", "T", "*")
		listener := b.memberOfType(body.ConsumePop, "listener", "T", "paid")
		pass := func(seconds int) {
			for range seconds / 10 {
				time.Sleep(10 * time.Second)
				for id, p := range map[string]*peer{"wide": wide, "listener": listener} {
					d := pushBeat(id, "T", map[string]string{"wide": "*", "listener": "paid"}[id])
					d.ConsumerDataSet[0].ConsumeType = body.ConsumePop
					p.beat(d)
				}
				b.client.missed() // An idle connection is closed.
			}
		}
		wide.popTags("*")
		pass(300)
		b.client.sendTagged("refunded paid")
		check.Equal(t, "at the refund", listener.popTags("paid"), "[]")
		pass(110)
		check.Equal(t, "while it may be busy", listener.popTags("paid"), "[]")
		pass(20)
		check.Equal(t, "later", listener.popTags("paid"), "[paid]")
		check.Equal(t, "missed", b.client.missed(), "G T 0 0-1 1 member-filter")
	})
}

func TestLitePullConsumerCoversOthersOnlyWhileItCommits(t *testing.T) {
	for _, commits := range []bool{false, true} {
		t.Run(fmt.Sprint("commits=", commits), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				b := startBroker(t, nil)
				b.client.sendTagged("paid refunded paid")
				listener := b.member("listener", "T", "paid")
				lite := b.memberOfType(body.ConsumeActively, "lite", "T", "*")
				lite.ok(code.UpdateConsumerOffset, commitOf(0), nil)
				lite.pullAsMember("T", 0)
				check.Equal(t, "at first", fmt.Sprint(listener.list("G")), "[listener lite]")
				check.Equal(t, "before the refund", listener.pullAsMember("T", 0), "[paid] 1")
				check.Equal(t, "at the refund", listener.pullAsMember("T", 1), "waits")
				check.Equal(t, "in the trial", fmt.Sprint(listener.list("G")), "[lite]")

				time.Sleep(10 * time.Second)
				lite.pullAsMember("T", 0)
				if commits {
					lite.ok(code.UpdateConsumerOffset, commitOf(1), nil)
				}
				time.Sleep(11 * time.Second)
				want := map[bool]string{true: "[lite]waits", false: "[listener lite][paid] 3"}[commits]
				check.Equal(t, "after the trial", fmt.Sprint(listener.list("G"), listener.pullAsMember("T", 1)), want)
			})
		})
	}
}

func TestPushConsumerCoversOthersOnlyWhileItReads(t *testing.T) {
	reads := map[string]func(wide *peer){
		"pulls":              func(wide *peer) { wide.pullAsMember("T", 0) },
		"pulls by VIP port":  func(wide *peer) { wide.b.client.pullAsMember("T", 0) },
		"commits at the end": func(wide *peer) { wide.ok(code.UpdateConsumerOffset, commitOf(1), nil) },
		"is suspended":       func(wide *peer) { wide.ok(code.UpdateConsumerOffset, commitOf(0), nil) },
	}
	for name, read := range reads {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				b := startBroker(t, nil)
				b.client.sendTagged("paid")
				read(b.member("wide", "T", "*"))
				wide := b.member("wide", "T", "*")
				old := b.connect()
				beat := pushBeat("old", "T", "paid")
				// Only the version tells from which member a pull at the VIP port comes.
				beat.ConsumerDataSet[0].SubscriptionDataSet[1].SubVersion = 2
				old.beat(beat)
				for range 9 {
					time.Sleep(10 * time.Second)
					read(wide)
				}
				want := map[bool]string{true: "[old wide]", false: "[wide]"}[name == "is suspended"]
				check.Equal(t, "list", fmt.Sprint(old.list("G")), want)
			})
		})
	}
}

func TestMemberWithItsOwnStrategyKeepsItsQueues(t *testing.T) {
	for strategy, want := range map[string]string{averagely: "[wide]waits", "shop.Gray@1f": "[old wide][paid] 2"} {
		t.Run(strategy, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				b := startBroker(t, nil)
				b.client.sendTagged("refunded paid")
				old, wide := b.member("old", "T", "paid"), b.connect()
				wide.runningInfo.Store(&body.ConsumerRunningInfo{
					Properties: map[string]string{"allocateMessageQueueStrategy": strategy},
				})
				wide.beat(pushBeat("wide", "T", "*"))
				time.Sleep(time.Second)
				check.Equal(t, "list and pull", fmt.Sprint(old.list("G"), old.pullAsMember("T", 0)), want)
			})
		})
	}
}

func TestMemberThatIgnoresItsListDoesNotWaitForever(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startBroker(t, nil)
		b.client.sendTagged("refunded paid")
		old, wide := b.member("old", "T", "paid"), b.member("wide", "T", "*")
		for range 5 {
			time.Sleep(13 * time.Second)
			wide.pullAsMember("T", 2)
			check.Equal(t, "in the first minute", old.pullAsMember("T", 0), "waits")
		}
		check.Equal(t, "then", old.pullAsMember("T", 0), "[paid] 2")
		check.Equal(t, "missed", b.client.missed(), "G T 0 0-1 1 member-filter")
	})
}

func TestWaitAtAFollowerBeginsTheTrialOnTheMaster(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, nil)
		g.master.client.sendTagged("refunded") // The topic has one message already.
		var old *peer
		for _, b := range []*testBroker{g.master, g.follower} {
			b.memberOfType(body.ConsumeActively, "lite", "T", "*")
			old = b.member("old", "T", "paid")
		}
		time.Sleep(time.Second)
		check.Equal(t, "pull", old.pullAsMember("T", 1), "waits")
		check.Equal(t, "list", fmt.Sprint(old.list("G")), "[lite]")
	})
}

// A follower sees no pop of the wider member, and must not conclude from this that it never reads.
func TestNewMasterAwaitsAWiderMemberThatItHasNotSeenReading(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startTrio(t, nil)
		g.master.client.sendTagged("refunded") // The topic has one message already.
		old := map[*testBroker]*peer{}
		for _, b := range []*testBroker{g.follower, g.other} {
			b.member("wide", "T", "*")
			old[b] = b.member("old", "T", "paid")
		}
		time.Sleep(time.Minute)
		g.master.stop()
		var next *testBroker
		g.follower.until("a new master", func() bool {
			for b := range old {
				if b.journal.Active() != nil {
					next = b
				}
			}
			return next != nil
		})
		time.Sleep(time.Second)
		check.Equal(t, "list", fmt.Sprint(old[next].list("G")), "[wide]")
		check.Equal(t, "pull", old[next].pullAsMember("T", 1), "waits")
	})
}
