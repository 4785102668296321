package broker

import (
	"bytes"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

func TestARestoredBackupIsReportedAsALossUntilItIsDismissed(t *testing.T) {
	for _, topology := range []string{"a single broker", "controllers"} {
		t.Run(topology, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				old := startBroker(t, nil)
				old.client.send("T", 0, "kept")
				keys := map[string]string{"storePathRootDir": restoredStore(t, old, func() {})}
				if topology == "controllers" {
					keys["enableControllerMode"] = "true"
					keys["controllerAddr"] = startController(t)
					keys["haListenPort"] = "0"
				}
				b := startBroker(t, keys)
				isReported := func(b *testBroker) bool {
					time.Sleep(time.Minute)
					b.restart()
					b.until("it is the master", func() bool { return b.journal.Accepting() != nil })
					return bytes.Contains(b.client.ok(code.GetMissed, nil, "{}").Body, []byte(adminext.Unclean))
				}
				check.Equal(t, "the report of the original", isReported(old), false)
				check.Equal(t, "the report", isReported(b), true)
				b.client.ok(code.DismissMissed, nil, "{}")
				check.Equal(t, "the dismissed report", isReported(b), false)
			})
		})
	}
}
