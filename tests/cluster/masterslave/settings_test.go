package masterslave

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/remoting/code"
)

func (n *node) awaitKey(line string) {
	n.T.Helper()
	check.Eventually(n.T, n.Addr+" has "+line, func() bool {
		return strings.Contains(string(n.call(code.GetBrokerConfig, nil, nil).Body), "\n"+line+"\n")
	})
}

// The store of a Java broker has no rows of settings, and neither has one from before format level 4.
func TestReplicasThatDifferAtTheMoveKeepTheirValues(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, keys{"inSyncReplicas": "2", "fileReservedTime": "100"})
		master := c.broker("a", "SYNC_MASTER", 0, keys{"flushDiskType": "SYNC_FLUSH"})
		master.stop()
		master.Wipe(master.Server)
		topics := filepath.Join(master.StorePath(), "config", "topics.json")
		check.NoError(t, os.MkdirAll(filepath.Dir(topics), 0o700))
		const table = `{"dataVersion":{"counter":3},"topicConfigTable":{"Old":{"topicName":"Old"}}}`
		check.NoError(t, os.WriteFile(topics, []byte(table), 0o600))
		master.start(nil)
		master.create()
		slave := c.broker("a", "SLAVE", 1, keys{"flushDiskType": "ASYNC_FLUSH"})
		master.awaitStatus("acknowledged", oneSlaveInSync)
		rows := ""
		check.Eventually(t, "the equal values are logged", func() bool {
			rows = string(master.call(code.SyncGroupSettings, nil, []byte(`{"group":"a"}`)).Body)
			return strings.Contains(rows, `"fileReservedTime":"100"`)
		})
		check.Equal(t, "a row for the key that differs", strings.Contains(rows, "flushDiskType"), false)

		slave.kill()
		slave.Wipe(slave.Server)
		slave.start(keys{"fileReservedTime": "1"})
		slave.awaitKey("fileReservedTime=100")
		slave.awaitKey("flushDiskType=ASYNC_FLUSH")
		check.NoError(t, slave.call(code.UpdateBrokerConfig, nil, []byte("flushDiskType=ASYNC_FLUSH")).Err())
		master.awaitKey("flushDiskType=ASYNC_FLUSH")

		master.kill()
		reply := slave.call(code.UpdateBrokerConfig, nil, []byte("fileReservedTime=5"))
		check.Equal(t, "without a master", code.Response(reply.Code), code.ServiceNotAvailable)
	})
}

func TestShorterRetentionNeedsTheFilesOfMasterAndSlave(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, keys{"inSyncReplicas": "2", "fileReservedTime": "100"})
		master, slave := c.broker("a", "SYNC_MASTER", 0, nil), c.broker("a", "SLAVE", 1, nil)
		master.awaitStatus("acknowledged", oneSlaveInSync)
		time.Sleep(10 * time.Second)
		for _, step := range []struct {
			edited      *node
			hours, want string
		}{{master, "48", "100"}, {slave, "48", "48"}, {slave, "24", "48"}, {master, "24", "24"}} {
			step.edited.stop()
			step.edited.start(keys{"fileReservedTime": step.hours})
			time.Sleep(20 * time.Second)
			master.awaitKey("fileReservedTime=" + step.want)
			slave.awaitKey("fileReservedTime=" + step.want)
		}
	})
}
