package masterslave

import (
	"slices"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const oneSlaveInSync = "the master and 1 of 1 slaves"

// pair starts a SYNC_MASTER that waits for its slave.
func (c *cluster) pair() (master, slave *node) {
	c.T.Helper()
	two := keys{"inSyncReplicas": "2"}
	master, slave = c.broker("a", "SYNC_MASTER", 0, two), c.broker("a", "SLAVE", 1, two)
	master.awaitStatus("acknowledged", oneSlaveInSync)
	master.create()
	return master, slave
}

func TestSlaveJoinsARunningMaster(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, nil)
		master := c.broker("a", "ASYNC_MASTER", 0, nil)
		master.create()
		master.send(code.Success, "before")
		master.awaitStatus("acknowledged", "there is no other copy")
		slave := c.broker("a", "SLAVE", 1, nil)
		master.awaitStatus("acknowledged", "slaves copy it afterwards")
		slave.send(code.Success, "forwarded")
		slave.holds(topic, "before", "forwarded")
		slave.kill()
		master.send(code.Success, "alone")
	})
}

func TestSlaveFollowsHaMasterAddressWithoutNameServers(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, keys{"namesrvAddr": ""})
		port := c.FreePort()
		master := c.broker("a", "ASYNC_MASTER", 0, keys{"totalReplicas": "2", "haListenPort": port})
		master.create()
		master.send(code.Success, "one")
		c.broker("a", "SLAVE", 1, keys{"haMasterAddress": "127.0.0.1:" + port}).holds(topic, "one")
	})
}

func TestSyncMasterWithoutItsSlave(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		master, slave := newCluster(t, nil).pair()
		master.send(code.Success, "two copies")
		slave.kill()
		master.send(code.FlushSlaveTimeout, "one copy")
		master.holds(topic, "two copies", "one copy")
		master.commit(2)
		slave.start(nil)
		master.awaitStatus("acknowledged", oneSlaveInSync)
		master.send(code.Success, "two again")
	})
}

func TestQuorumDegradesToTheMinimum(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, keys{"inSyncReplicas": "3", "minInSyncReplicas": "2", "enableAutoInSyncReplicas": "true"})
		master := c.broker("a", "SYNC_MASTER", 0, nil)
		first, second := c.broker("a", "SLAVE", 1, nil), c.broker("a", "SLAVE", 2, nil)
		master.create()
		master.awaitStatus("acknowledged", "the master and 2 of 2 slaves")
		master.send(code.Success, "three")
		first.kill()
		master.send(code.Success, "two")
		second.kill()
		master.awaitStatus("acknowledged", "nothing is acknowledged")
		master.send(code.SystemError, "refused")
		master.holds(topic, "three", "two")
	})
}

func TestSlaveServesConsumersWhileTheMasterIsAway(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		master, slave := newCluster(t, nil).pair()
		master.send(code.Success, "one")
		master.commit(1)
		master.send(code.Success, "two")
		master.kill()
		slave.holds(topic, "one", "two")
		slave.wantOffset(1)
		slave.commit(2)
		slave.wantOffset(2)
		slave.send(code.ServiceNotAvailable, "refused")
		master.start(nil)
		master.awaitStatus("acknowledged", oneSlaveInSync)
		master.send(code.Success, "three")
		slave.holds(topic, "one", "two", "three")
	})
}

func TestConsumerThatIsFarBehindIsSentToTheSlave(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		master := newCluster(t, nil).broker("a", "ASYNC_MASTER", 0, nil)
		master.create()
		master.send(code.Success, "one")
		for _, tt := range []struct {
			enabled, ratio string
			offset, want   int64
		}{{"false", "0", 0, 0}, {"true", "40", 0, 0}, {"true", "0", 0, 1}, {"true", "0", 1, 0}} {
			master.kill()
			master.start(keys{"slaveReadEnable": tt.enabled, "accessMessageInMemoryMaxRatio": tt.ratio})
			var h header.PullMessageResponse
			if err := master.pull(topic, tt.offset).Decode(&h); err != nil || h.SuggestWhichBrokerID != tt.want {
				t.Errorf("%+v: broker %d, %v", tt, h.SuggestWhichBrokerID, err)
			}
		}
	})
}

func TestMasterAndSlaveSwapRoles(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		first, second := newCluster(t, nil).pair()
		first.send(code.Success, "one")
		first.stop()
		second.stop()
		second.start(keys{"brokerRole": "SYNC_MASTER", "brokerId": "0"})
		first.start(keys{"brokerRole": "SLAVE", "brokerId": "1"})
		second.awaitStatus("acknowledged", oneSlaveInSync)
		second.send(code.Success, "two")
		first.holds(topic, "one", "two")
	})
}

func TestSlaveKeepsItsLogWhenTheMasterLosesItsDisk(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, nil)
		master, slave := c.unfinishedPair()
		master.send(code.Success, "one")
		master.kill()
		master.Wipe(master.Server)
		master.start(nil)
		check.Eventually(t, "the slave refuses the empty master", func() bool {
			return slices.ContainsFunc(c.Logged.All(), func(e observer.LoggedEntry) bool {
				return e.Level == zap.ErrorLevel && strings.HasPrefix(e.Message, "no replication")
			})
		})
		slave.holds(topic, "one")
		slave.awaitStatus("formatLevel", "7")
	})
}

func TestControllersTakeOverTheGroupInPlace(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := newCluster(t, nil)
		addr := check.Must(c.FreeAddrs(1))[0]
		check.NoError(t, c.AddController("n0-"+addr, []string{"n0-" + addr}))

		master, slave := c.pair()
		master.send(code.Success, "fixed")
		master.commit(1)
		for _, n := range []*node{master, slave} {
			n.stop()
			n.start(keys{"enableControllerMode": "true", "controllerAddr": addr})
			master.awaitStatus("brokerActive", "true")
		}
		master.awaitStatus("acknowledged", "all 2 replicas")
		master.send(code.Success, "elected")
		master.kill()
		slave.awaitStatus("brokerActive", "true")
		slave.holds(topic, "fixed", "elected")
		slave.wantOffset(1)
	})
}
