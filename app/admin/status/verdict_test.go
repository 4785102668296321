package status

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestTheStateOfADisk(t *testing.T) {
	f := func(table fields, want State) {
		s := adminclient.BrokerState{BrokerStatus: adminext.DecodeBrokerStatus(map[string]string(table))}
		s.Config = map[string]string{"diskSpaceCleanForciblyRatio": "85", "diskSpaceWarningLevelRatio": "90"}
		check.Equal(t, fmt.Sprint(table), JudgeBroker(s).Disk, want)
	}
	const log = "commitLogDiskRatio"
	f(fields{}, DiskUnknown)
	f(fields{log: "-1"}, DiskUnknown)
	f(fields{log: "0.8"}, DiskHasRoom)
	f(fields{log: "0.81"}, DiskFilling)
	f(fields{log: "0.86"}, DiskDeletesEarly)
	f(fields{log: "0.9"}, DiskDeletesEarly)
	f(fields{log: "0.1", "consumeQueueDiskRatio": "0.91"}, DiskRefusesSends)
	f(fields{"consumeQueueDiskRatio": "0.91"}, DiskRefusesSends)
	f(fields{log: "0.87", "sendRefusal": "store: disk full"}, DiskRefusesSends)
	f(fields{log: "0.1", "retentionHeld": "timers"}, DiskHeld)
	f(fields{log: "0.1", "commitLogFailed_/a": "true"}, DiskFolderFailed)
}

func TestAFaultIsListedUnlessAnAlertStatesIt(t *testing.T) {
	w := newWatched()
	w.info["b2"]["coldStoreCheck"] = "warning: why"
	s := w.status(t)
	check.Equal(t, "faults", fmt.Sprint(s.Faults), "[on b2, cold storage needs attention: why]")
	check.Equal(t, "attention", s.NeedsAttention(), true)
	w.info["b3"]["coldStoreCheck"] = "warning: why"
	check.Equal(t, "on two replicas", fmt.Sprint(w.status(t).Faults), "[on b2, b3, cold storage needs attention: why]")
	w.says("b2", adminext.ColdStorageFailing, "", "", 0)
	check.Equal(t, "beside the alert", fmt.Sprint(w.status(t).Faults[0].Addrs), "[b3]")
}
