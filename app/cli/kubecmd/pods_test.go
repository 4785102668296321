package kubecmd

import (
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/simnet"
)

func TestAPodWithANewVolumeNeedsNoPerson_Slow(t *testing.T) {
	for _, restartsControllers := range []bool{false, true} {
		simnet.AloneInVirtualTime(t, func(t *testing.T) {
			r := install(t, 3, nil)
			r.expect("status", 0, "pod/mq-broker-a-2 node/node-2")
			r.Crash(r.Brokers[0]) // It is the master.
			r.AwaitInSync(2)
			if restartsControllers {
				r.Crash(r.Quorum...)
				r.Restart(r.Quorum...)
			}
			time.Sleep(time.Minute)
			out := r.expect("status", 1, "(pod/mq-broker-a-2 node/node-2) is down", "kubectl describe",
				"out of sync: id 1 (pod/mq-broker-a-2 node/node-2)")
			if strings.Contains(out, "host replace") {
				t.Errorf("a remedy is for hosts:\n%s", out)
			}
			r.expect("host list", 0, "node-1 (zone-1)", "mq-broker-a-2 (down)")
			r.addPod("broker-a", 2)
			r.await("status", "all is well")
			r.AwaitStatus(r.AwaitMaster(""), minReplicasKey, "2")
		})
	}
}

func TestAReplicaThatOnlySharesAPodsNameStays(t *testing.T) {
	simnet.AloneInVirtualTime(t, func(t *testing.T) {
		r := install(t, 2, nil)
		r.addPod("broker-a", 0)
		r.AwaitInSync(3)
		r.Crash(r.Brokers[1])
		r.AwaitInSync(2)
		time.Sleep(time.Minute)
		r.expect("status", 1, "out of sync: id 2", "minInSyncReplicas is 2")
	})
}
