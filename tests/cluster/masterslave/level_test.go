package masterslave

import (
	"testing"

	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/oldstore"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/remoting/code"
)

// unfinishedPair returns a master and a slave whose stores the latest release has left.
func (c *cluster) unfinishedPair() (master, slave *node) {
	master, slave = c.pair()
	for _, n := range []*node{slave, master} {
		n.awaitStatus("formatLevel", "8")
		n.stop()
		oldstore.SetLevel(c.T, n.StorePath(), format.Oldest)
	}
	master.start(nil)
	slave.start(nil)
	master.awaitStatus("acknowledged", oneSlaveInSync)
	return master, slave
}

func TestOnlyTheMasterFinishesAnUpgrade(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		master, slave := newCluster(t, nil).unfinishedPair()
		slave.kill()
		slave.Wipe(slave.Server)
		slave.start(nil)
		for _, step := range []struct {
			to          *node
			body, level string
			want        code.Response
		}{
			{slave, `{"level":8}`, "7", code.SystemError},
			{master, `{"level":200}`, "7", code.InvalidParameter},
			{master, `{"level":8,"checkOnly":true}`, "7", code.Success},
			{master, `{"level":8}`, "8", code.Success},
		} {
			master.awaitStatus("acknowledged", oneSlaveInSync)
			got := step.to.call(code.FinishUpgrade, nil, []byte(step.body))
			check.Equal(t, step.body, code.Response(got.Code), step.want)
			master.awaitStatus("formatLevel", step.level)
			slave.awaitStatus("formatLevel", step.level)
		}
	})
}

func TestNewMasterOfJavaSlavesStartsAtTheCurrentLevel(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		master := newCluster(t, nil).broker("a", "ASYNC_MASTER", 0, keys{"enableJavaReplication": "true"})
		master.awaitStatus("formatLevel", "8")
	})
}
