package broker

import (
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

const mistypedRatio = "diskSpaceCleanForciblyRatio=9"

// startWithBacklog returns a broker on a quarter-full disk, where the group G has not read 20 messages.
func startWithBacklog(t *testing.T) *smallBroker {
	b := startSmallBroker(t, clock.Real{}, 40, map[string]string{"diskMaxUsedSpaceRatio": "1"})
	for range 30 {
		b.client.send("T", 0, "invoice")
	}
	b.sendSegments(8)
	b.setOffset("G", "T", 10)
	b.setOffset("G", "bulk", 8*16)
	return b
}

func (b *smallBroker) set(text string) (remark string) {
	b.t.Helper()
	return string(b.client.ok(code.UpdateBrokerConfig, nil, text).Remark)
}

func (b *smallBroker) after(d time.Duration, deleted bool) {
	b.t.Helper()
	time.Sleep(d)
	b.want("messages are deleted", b.store.Log.Min() > 0, deleted)
}

func TestASettingDeletesUnreadMessagesOnlyAfterItsGrace(t *testing.T) {
	for wrong, right := range map[string]string{
		mistypedRatio: "diskSpaceCleanForciblyRatio=85", "fileReservedTime=0": "fileReservedTime=72",
	} {
		t.Run(wrong, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				b := startWithBacklog(t)
				deadline := time.Now().Add(10 * time.Minute).Format("15:04")
				remark := b.set(wrong)
				b.want(remark, strings.Contains(remark, deadline) && strings.HasSuffix(remark, ": 20 of G"), true)
				b.want("the alert", strings.Contains(b.client.conditions(), "CastorDeletionPending G"), true)
				b.after(9*time.Minute, false)
				b.want("the remark of the correction", b.set(right), "")
				b.want("the alert", strings.Contains(b.client.conditions(), "CastorDeletionPending"), false)
				b.set(wrong)
				b.after(9*time.Minute, false)
				b.after(90*time.Second, true)
			})
		})
	}
}

func TestWhatEndsAGraceAtOnce(t *testing.T) {
	for name, act := range map[string]func(*smallBroker){
		"an order":           func(b *smallBroker) { b.client.ok(code.DeleteExpiredCommitLog, nil, nil) },
		"the group has read": func(b *smallBroker) { b.setOffset("G", "T", 30) },
		"a full disk": func(b *smallBroker) {
			b.setOffset("G", "bulk", 0)
			check.NoError(b.t, check.Must(b.mem.Create("/other")).Allocate(0, 35*smallSegment-b.usedBytes()))
			time.Sleep(time.Minute)
			b.want("only the needed room is made", b.store.Log.Min() <= 2*smallSegment, true)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				b := startWithBacklog(t)
				b.set("fileReservedTime=0\n" + mistypedRatio)
				b.after(time.Minute, false)
				act(b)
				b.after(time.Minute, true)
			})
		})
	}
}

func TestAGraceCoversARestartWithAnotherValue(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startWithBacklog(t)
		b.keys["diskSpaceCleanForciblyRatio"] = "9"
		b.restart()
		b.after(9*time.Minute, false)
		b.after(90*time.Second, true)
	})
}

func TestAGraceOutlastsAFailover(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startFilledGroup(t)
		for _, b := range g {
			b.set("fileReservedTime=0\ndiskMaxUsedSpaceRatio=1\n" + mistypedRatio)
		}
		g[0].after(time.Minute, false)
		g[0].stop()
		g[1].after(8*time.Minute, false)
		g[2].after(0, false)
		g[1].after(90*time.Second, true)
	})
}
