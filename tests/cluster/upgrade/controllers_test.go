package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
)

func TestControllersAreLostAndReplaced(t *testing.T) {
	long(t)
	binary := testcluster.Binary(t)
	c := startCluster(t, binary)
	l := startLoad(c)

	// A replica restarts while no controller runs.
	master := c.awaitInSync()
	replica := except(c.brokers, master)[0]
	eventually(t, "the replica knows the SyncStateSet", func() bool {
		role, err := os.ReadFile(filepath.Join(replica.Dir, "store", "brokerIdentity-role"))
		return err == nil && strings.Contains(string(role), "[1,2,3]")
	})
	for _, p := range c.controllers {
		p.End(syscall.SIGKILL)
	}
	before := len(master.Log())
	for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM} {
		replica.End(signal)
		replica.Launch(binary)
		l.awaitProgress()
	}
	if n := strings.Count(master.Log()[before:], "the SyncStateSet is not changed"); n > 1 {
		t.Errorf("the master repeated a warning %d times", n)
	}
	for _, p := range c.controllers {
		p.Launch(binary)
	}

	c.awaitLevel(format.Current) // A new cluster needs no operator.

	// Every controller is replaced, by way of a follower, and the brokers' files stay as they are.
	for i := range 3 {
		follower := except(c.controllers, c.leader())[0]
		retired, newcomer := c.controllers[0], testcluster.NewProcess(t, "controller", fmt.Sprint("n", 3+i), nil)
		c.controllers = append(c.controllers[1:], newcomer)
		c.startController(newcomer, binary)
		run(t, ".", binary, "admin", "updateControllerConfig", "-a", follower.Addr,
			"-k", "controllerDLegerPeers", "-v", c.peers())
		c.leader()
		out := run(t, ".", binary, "admin", "getControllerMetaData", "-a", newcomer.Addr)
		if strings.Contains(out, retired.Addr) {
			t.Errorf("%s is still listed:\n%s", retired.Name, out)
		}
		retired.End(syscall.SIGTERM)
		l.awaitProgress()
	}
	master = c.awaitInSync()
	master.End(syscall.SIGKILL)
	l.awaitProgress()
	master.Launch(binary)
	c.awaitInSync()
	l.verify()
}
