package group

import (
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/remoting/code"
)

// TestFullDiskOfTheMaster: a replica with room takes its place, and sends go on.
func TestFullDiskOfTheMaster(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, map[string]string{
			"cleanResourceInterval": "100", "diskMaxUsedSpaceRatio": "95", "diskSpaceCleanForciblyRatio": "100",
			"diskSpaceWarningLevelRatio": "100",
		})
		const topic = "Room"
		master := f.AwaitMaster("")
		f.makeTopic(master, topic)
		check.NoError(t, f.send(master, topic, 0, "before"))
		// as if the disk were full to the brim
		f.OK(master, code.UpdateBrokerConfig, nil, []byte("diskSpaceWarningLevelRatio=1"))
		next := f.AwaitMaster(master)
		f.until("a send to the new master", func() bool { return f.send(next, topic, 0, "after") == nil })
		f.OK(master, code.UpdateBrokerConfig, nil, []byte("diskSpaceWarningLevelRatio=100"))
		f.whole()
	})
}
