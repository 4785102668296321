package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store"
)

func (b *smallBroker) alter(attributes string) {
	b.t.Helper()
	b.client.ok(code.UpdateAndCreateTopic, topicOf("T", 1, attributes), nil)
}

func (b *smallBroker) resetTo(timeMs int64) {
	b.t.Helper()
	h := &header.ResetOffsetRequest{Topic: "T", Group: "G", Timestamp: timeMs, IsForce: true}
	b.client.ok(code.InvokeBrokerToResetOffset, h, nil)
}

func (b *smallBroker) wantPending(want bool) {
	b.t.Helper()
	b.want("the alert", strings.Contains(b.client.conditions(), "CastorDeletionPending G"), want)
}

// turnLogOver is outliveLog with pauses, because sends take no time here, and copying ahead does.
func (b *smallBroker) turnLogOver() {
	b.t.Helper()
	for end := b.store.Log.End(); b.store.Log.Min() < end; time.Sleep(100 * time.Millisecond) {
		b.sendSegments(1)
	}
}

// keptSlips has orders that release the backlog of G in T, and those that take them back.
var keptSlips = map[string][2]func(*smallBroker){
	"attribute": {
		func(b *smallBroker) { b.alter("-keep.unread") }, func(b *smallBroker) { b.alter("+keep.unread=true") },
	},
	"readers": {
		func(b *smallBroker) { b.alter("+keep.for=Prompt") }, func(b *smallBroker) { b.alter("+keep.for=G;Prompt") },
	},
	"reset": {func(b *smallBroker) { b.resetTo(-1) }, func(b *smallBroker) { b.resetTo(0) }},
	"subscription": {
		func(b *smallBroker) { b.client.unsubscribe("G", "T") },
		func(b *smallBroker) { b.client.restore("Group:G", 0) },
	},
	"group": {
		func(b *smallBroker) { b.client.dropGroup(true) }, func(b *smallBroker) { b.client.restore("Group:G", 0) },
	},
	"topic": {
		func(b *smallBroker) { b.client.dropTopic("T") }, func(b *smallBroker) { b.client.restore("Topic:T", 0) },
	},
	"emptying": {
		func(b *smallBroker) { check.Must(b.expiry.Empty("T")) },
		func(b *smallBroker) { b.client.restore("Topic:T", 0) },
	},
	"broadcast": {
		func(b *smallBroker) { b.setModel("broadcasting") }, func(b *smallBroker) { b.setModel("clustering") },
	},
}

func (b *smallBroker) setModel(model string) {
	b.client.ok(code.UpdateAndCreateSubscriptionGroup, nil,
		`{"groupName":"G","attributes":{"+message.model":"`+model+`"}}`)
}

func TestASlipWithinItsGraceCostsNoKeptMessage(t *testing.T) {
	for name, slip := range keptSlips {
		t.Run(name, func(t *testing.T) {
			whileKeeping(t, func(b *smallBroker, p popBroker) {
				b.setOffset("G", "T", 0)
				p.fill(0, "copied")
				b.turnLogOver()
				sent := 1 + b.fillShare(sendToQueueZero("T")) // That is more than a new backlog may take.
				b.setOffset("Prompt", "T", int64(sent))
				slip[0](b)
				b.turnLogOver()
				b.restart()
				time.Sleep(8 * time.Minute)
				b.turnLogOver()
				slip[1](b)
				time.Sleep(11 * time.Minute)
				b.turnLogOver()
				b.want("kept messages", len(b.readable("T")), sent)
			})
		})
	}
}

func TestAnOrderGivesRoomAtOnceAndReleasesAfterItsGrace(t *testing.T) {
	for name, slip := range keptSlips {
		t.Run(name, func(t *testing.T) {
			whileKeeping(t, func(b *smallBroker, _ popBroker) {
				b.setOffset("G", "T", 0)
				b.setOffset("Prompt", "T", int64(b.fillShare(sendToQueueZero("T"))))
				slip[0](b)
				time.Sleep(2 * time.Second)
				b.client.send("T", 0, bulk+bulk)
				time.Sleep(11 * time.Minute)
				b.turnLogOver()
				b.turnLogOver()
				b.want("the backlog is gone", len(b.readable("T")) <= 1, true)
				time.Sleep(time.Minute)
				b.want("rows of graces", len(b.store.State.Graces()), 0)
			})
		})
	}
}

func TestAGraceDoesNotFillTheDisk(t *testing.T) {
	whileKeeping(t, func(b *smallBroker, _ popBroker) {
		b.alter("-keep.unread")
		for range 34 * 16 {
			b.client.send("T", 0, bulk)
			time.Sleep(time.Second)
		}
	})
}

func TestOneLostSegmentHidesNoOtherKeptMessage(t *testing.T) {
	whileKeeping(t, func(b *smallBroker, p popBroker) {
		b.setOffset("Pullers", "T", 0)
		b.setOffset("G", "T", 0)
		p.fill(0, "a b")
		b.sendSegments(8)
		p.fill(0, "lost")
		b.sendSegments(8)
		p.fill(0, "d")
		q := b.store.Queues.Get("T", 0)
		expireBelow := func(offset int64) {
			for q.Min() < offset {
				b.sendSegments(1)
				time.Sleep(11 * time.Second)
			}
		}
		expireBelow(2)
		b.alter("-keep.unread")
		b.wantPending(true)
		time.Sleep(11 * time.Minute)
		expireBelow(3)
		b.wantReadable("T", "a b d")
		b.want("the earliest by time", check.Must(b.store.OffsetByTime(q, 0, store.Lower)), int64(0))
		b.wantPending(true)
		b.alter("+keep.unread=true")
		time.Sleep(2 * time.Second)
		b.wantPending(false)
		b.turnLogOver()
		b.restart()
		b.wantReadable("T", "a b d")
		b.client.pull("Pullers", "T", 0, 2)
		p.pop("a b")
		p.pop("d", func(h *header.PopMessageRequest) { h.PollTime = 5000 })
		time.Sleep(time.Second)
		for _, group := range []string{"Pullers", "G"} {
			misses := b.account.Missed(adminext.MissQuery{Group: group})
			b.want(fmt.Sprint(group, misses), len(misses) == 1 && misses[0].Begin == 2 && misses[0].Count == 1, true)
		}
	})
}

func TestOnlyNamedGroupsHoldAndReleaseMessages(t *testing.T) {
	whileKeeping(t, func(b *smallBroker, p popBroker) {
		b.alter("+keep.for=billing,-keep.unread")
		time.Sleep(11 * time.Minute)
		p.fill(0, "a b")
		b.setOffset("biling", "T", 2)
		b.turnLogOver()
		b.wantReadable("T", "a b")
		b.setOffset("look", "T", 0)
		b.setOffset("billing", "T", 2)
		b.turnLogOver()
		b.wantReadable("T", "")
		b.client.refused(code.UpdateAndCreateTopic, topicOf("T", 1, "+keep.for=a;;b"), nil, code.SystemError,
			"cannot be a consumer group")
	})
}

func TestDeadLettersStopOnlyTheirOwnTopic(t *testing.T) {
	whileKeeping(t, func(b *smallBroker, _ popBroker) {
		b.client.ok(code.UpdateAndCreateTopic, keptTopic("Audit"), nil)
		b.setOffset("G", "Audit", 0)
		for range 130 {
			b.kill("G", "Logs", bulk)
			time.Sleep(time.Second)
		}
		b.client.send("T", 0, bulk)
		b.client.send("Audit", 0, bulk)
	})
}

func TestASmallFollowerDoesNotStopAKeptTopic(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startSmallGroup(t, 120, 120, 16)
		g[0].client.ok(code.UpdateAndCreateTopic, keptTopic("T"), nil)
		for range 100 {
			g[0].client.send("T", 0, bulk)
			time.Sleep(200 * time.Millisecond)
		}
	})
}

func TestTheAlertLastsUntilTheHourOfDeletion(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startWithBacklog(t)
		b.set(fmt.Sprint("diskMaxUsedSpaceRatio=75\ndeleteWhen=", (time.Now().Hour()+1)%24))
		b.set("fileReservedTime=0")
		b.after(20*time.Minute, false)
		b.wantPending(true)
		b.after(45*time.Minute, true)
		b.wantPending(false)
	})
}

func TestAGraceOutlastsASwitchToAWipedReplica(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startSmallGroup(t, 30, 30, 30)
		g[0].alter("+keep.unread=true")
		g[0].setOffset("G", "T", 0)
		g[0].client.send("T", 0, "invoice")
		g[0].alter("-keep.unread")
		for _, wiped := range g[1:] {
			wiped.stop()
			check.NoError(t, wiped.mem.RemoveAll(wiped.store.Dir()))
			wiped.start()
			time.Sleep(20 * time.Second)
			g[0].awaitInSync(3)
		}
		g[0].stop()
		g[1].until("another master", func() bool { return g[1].leads(2) || g[2].leads(2) })
		if g[2].leads(2) {
			g[1], g[2] = g[2], g[1]
		}
		for range 40 {
			g[1].sendSegments(1, g[2])
			time.Sleep(time.Second)
		}
		g[1].wantReadable("T", "invoice")
		g[1].wantPending(true)
	})
}

func TestAResetBeforeTheFirstRunCanBeUndone(t *testing.T) {
	whileKeeping(t, func(b *smallBroker, p popBroker) {
		b.client.ok(code.UpdateAndCreateSubscriptionGroup, nil, meta.DefaultGroup("G"))
		p.fill(0, "a b")
		b.resetTo(-1)
		b.turnLogOver()
		b.client.undo(false)
		time.Sleep(11 * time.Minute)
		b.turnLogOver()
		b.wantReadable("T", "a b")
	})
}
