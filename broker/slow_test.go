package broker

import (
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/remoting/code"
)

func TestFollowerWithASlowDiskIsNamed(t *testing.T) {
	t.Parallel()
	keys := map[string]string{
		"enableControllerMode": "true", "controllerAddr": startController(t), "haListenPort": "0",
		"flushDiskType": "SYNC_FLUSH", "metricsExporterType": "PROM", "metricsPromExporterPort": "0",
		"metricsPromExporterHost": "127.0.0.1",
	}
	var g []*smallBroker
	for i := range 3 {
		g = append(g, startSmallBroker(t, clock.Real{}, 100, keys))
		g[0].awaitInSync(i + 1)
	}
	master := g[0]
	master.expectSeries("rocketmq_go_replica_slow", `replica="3"`, "0")
	g[2].mem.Inject(func(op vfs.Op, path string, _, _ int64) error {
		if op == vfs.OpSyncData && strings.Contains(path, "commitlog") {
			time.Sleep(200 * time.Millisecond)
		}
		return nil
	})
	defer g[2].mem.Inject(nil)
	master.until("the follower is named", func() bool {
		if master.ha.Status().Guarantee.InSync == 3 { // After a timeout the follower returns when the log rests.
			master.client.call(code.SendMessage, sendToQueueZero("T"), "x")
		}
		return master.gauges.Status()["replicaNote.3"] == "much slower than the other replicas"
	})
	master.expectSeries("rocketmq_go_replica_slow", `replica="3"`, "1")
}
