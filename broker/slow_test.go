package broker

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

// startSyncingGroup returns three replicas that need a majority of their disks. The first is master.
func startSyncingGroup(t *testing.T) (g []*smallBroker) {
	keys := map[string]string{
		"enableControllerMode": "true", "controllerAddr": startController(t), "haListenPort": "0",
		"flushDiskType": "SYNC_FLUSH", "metricsExporterType": "PROM", "metricsPromExporterPort": "0",
		"metricsPromExporterHost": "127.0.0.1",
	}
	for i := range 3 {
		g = append(g, startSmallBroker(t, clock.Real{}, 100, keys))
		g[0].awaitInSync(i + 1)
	}
	g[0].until("the rule is in force", func() bool { return g[0].ha.Status().Guarantee.Disks == 2 })
	return g
}

// beforeSyncs calls f before each sync of the log, until the test ends.
func (b *smallBroker) beforeSyncs(f func()) {
	b.mem.Inject(func(op vfs.Op, path string, _, _ int64) error {
		if op == vfs.OpSyncData && strings.Contains(path, "commitlog") {
			f()
		}
		return nil
	})
	b.t.Cleanup(func() { b.mem.Inject(nil) })
}

// slowDown lets each sync of the log take some time.
func (b *smallBroker) slowDown(d time.Duration) {
	b.beforeSyncs(func() { clock.Sleep(b.t.Context(), clock.Real{}, d) })
}

func TestSendIsAnsweredBeforeOneDiskHasSynced(t *testing.T) {
	t.Parallel()
	g := startSyncingGroup(t)
	for _, b := range g { // No sync is then so quick that it is made in line.
		b.slowDown(time.Millisecond)
	}
	g[0].client.send("T", 0, "first")
	for _, b := range g {
		g[0].until("all have synced", func() bool { return b.store.Log.Flushed() == g[0].store.Log.End() })
		release := make(chan struct{})
		b.beforeSyncs(func() { <-release })
		g[0].client.send("T", 0, "x")
		isSynced := b.store.Log.Flushed() == b.store.Log.End()
		b.slowDown(time.Millisecond)
		close(release)
		check.Equal(t, "the disk has synced", isSynced, false)
		check.Equal(t, "replicas in sync", g[0].ha.Status().Guarantee.InSync, 3)
	}
}

func TestFollowerWithASlowDiskIsNamed(t *testing.T) {
	t.Parallel()
	g := startSyncingGroup(t)
	master := g[0]
	master.expectSeries("rocketmq_go_replica_slow", `replica="3"`, "0")
	g[2].slowDown(40 * time.Millisecond)
	master.until("the follower is named", func() bool {
		master.client.call(code.SendMessage, sendToQueueZero("T"), "x")
		return strings.HasPrefix(master.gauges.Status()["replicaNote.3"], "slow disk: a sync takes")
	})
	master.expectSeries("rocketmq_go_replica_slow", `replica="3"`, "1")
}

func TestFollowerThatIsFarBehindLeaves(t *testing.T) {
	t.Parallel()
	g := startSyncingGroup(t)
	master := g[0]
	g[2].slowDown(200 * time.Millisecond)
	master.until("the follower is out", func() bool {
		if master.ha.Status().Guarantee.InSync == 3 { // After a timeout the follower returns when the log rests.
			master.client.call(code.SendMessage, sendToQueueZero("T"), "x")
		}
		status := master.ha.Status()
		return slices.Equal(status.Slow, []int64{3}) && status.Guarantee.InSync == 2
	})
	master.expectSeries("rocketmq_go_replica_slow", `replica="3"`, "1")
}

func TestMasterWithASlowDiskHandsOver(t *testing.T) {
	t.Parallel()
	g := startSyncingGroup(t)
	g[0].expectSeries("rocketmq_go_replica_slow", `replica="1"`, "0")
	g[0].slowDown(60 * time.Millisecond)
	g[0].until("another replica is master", func() bool {
		g[0].client.call(code.SendMessage, sendToQueueZero("T"), "x")
		return g[1].ha.Role().IsMaster || g[2].ha.Role().IsMaster
	})
}
