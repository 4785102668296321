package masterslave

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/remoting/code"
)

// formerDefaults stand in for the defaults of release 0.8.0.
var formerDefaults = keys{"flushDiskType": "ASYNC_FLUSH", "inSyncReplicas": "1"}

// upgrade restarts a broker as if release 0.8.0 had run it, with a file that names only these of formerDefaults.
func (n *node) upgrade(named keys) {
	n.stop()
	path := filepath.Join(n.StorePath(), format.SettingsFile)
	line, _, _ := bytes.Cut(check.Must(os.ReadFile(path)), []byte("\n"))
	line = bytes.Replace(line, []byte(`,"unset":{}`), nil, 1)
	check.NoError(n.T, os.WriteFile(path, fmt.Appendf(line, "\n%08x\n", crc32.ChecksumIEEE(line)), 0o600))
	for key := range formerDefaults {
		delete(n.Conf, key)
	}
	n.start(named)
	time.Sleep(20 * time.Second) // The master asks its slaves every five seconds.
}

func TestNewDefaultsReachAGroupThatNeverSetTheKeys(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, nil)
		master, slave := c.broker("a", "SYNC_MASTER", 0, formerDefaults), c.broker("a", "SLAVE", 1, formerDefaults)
		master.awaitStatus("acknowledged", "slaves copy it afterwards")
		master.upgrade(nil)
		master.awaitKey("flushDiskType=ASYNC_FLUSH") // The file of the slave may name it.
		slave.upgrade(nil)
		master.awaitStatus("acknowledged", oneSlaveInSync+" in sync have the message, on disk")
		slave.awaitKey("flushDiskType=SYNC_FLUSH")

		// A command holds, although no file can take it.
		check.NoError(t, slave.call(code.UpdateBrokerConfig, nil, []byte("flushDiskType=ASYNC_FLUSH")).Err())
		for _, n := range []*node{master, slave} {
			n.stop()
			n.start(nil)
			time.Sleep(20 * time.Second) // As in upgrade.
			n.awaitKey("flushDiskType=ASYNC_FLUSH")
		}
	})
}

func TestOneFileKeepsAFormerDefault(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, nil)
		master, slave := c.broker("a", "SYNC_MASTER", 0, formerDefaults), c.broker("a", "SLAVE", 1, formerDefaults)
		master.awaitStatus("acknowledged", "slaves copy it afterwards")
		slave.upgrade(keys{"flushDiskType": "ASYNC_FLUSH"})
		master.upgrade(keys{"inSyncReplicas": "1"})
		for _, n := range []*node{master, slave} {
			n.awaitKey("flushDiskType=ASYNC_FLUSH")
			n.awaitKey("inSyncReplicas=1")
		}
	})
}

func TestSyncMasterWaitsForItsSlaveByDefault(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, nil)
		master, slave := c.broker("a", "SYNC_MASTER", 0, nil), c.broker("a", "SLAVE", 1, nil)
		master.awaitStatus("acknowledged", oneSlaveInSync)
		master.create()
		master.send(code.Success, "two copies")
		slave.kill()
		master.send(code.Success, "alone")
		master.awaitStatus("acknowledged", "the master alone has the message")
		slave.start(nil)
		master.awaitStatus("acknowledged", oneSlaveInSync)

		// This is the remedy of CastorSingleCopy.
		check.NoError(t, master.call(code.UpdateBrokerConfig, nil, []byte("minInSyncReplicas=2")).Err())
		slave.kill()
		master.awaitStatus("acknowledged", "nothing is acknowledged")
		master.send(code.SystemError, "one copy")
		master.holds(topic, "two copies", "alone")
	})
}

func TestCommandDuringAnUpgradeKeepsAFormerDefault(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, nil)
		master, slave := c.broker("a", "SYNC_MASTER", 0, formerDefaults), c.broker("a", "SLAVE", 1, formerDefaults)
		master.awaitStatus("acknowledged", "slaves copy it afterwards")
		master.upgrade(nil)
		check.NoError(t, master.call(code.UpdateBrokerConfig, nil, []byte("flushDiskType=ASYNC_FLUSH")).Err())
		slave.upgrade(nil)
		master.awaitKey("inSyncReplicas=0")
		master.awaitKey("flushDiskType=ASYNC_FLUSH")
	})
}

func TestCommandOutlastsTheReplacementOfEveryStore(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, nil)
		master := c.broker("a", "SYNC_MASTER", 0, nil)
		check.NoError(t, master.call(code.UpdateBrokerConfig, nil, []byte("flushDiskType=ASYNC_FLUSH")).Err())
		successor := c.broker("a", "SLAVE", 1, nil)
		master.awaitStatus("acknowledged", oneSlaveInSync)
		successor.awaitKey("flushDiskType=ASYNC_FLUSH")
		master.stop()
		successor.stop()
		successor.start(keys{"brokerRole": "SYNC_MASTER", "brokerId": "0"})
		time.Sleep(20 * time.Second) // As in upgrade.
		successor.awaitKey("flushDiskType=ASYNC_FLUSH")
	})
}
