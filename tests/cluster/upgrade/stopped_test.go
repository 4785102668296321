package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/tests/cluster/olddata"
)

// stopAll stops the brokers, the controllers and the name server in order.
func (c *cluster) stopAll() {
	for _, p := range slices.Backward(c.processes()) {
		p.End(syscall.SIGTERM)
	}
}

// checkAndFinish requires a cluster that has been started with this code to serve all that was
// written.
func (c *cluster) checkAndFinish(current string, state *olddata.State) {
	if out, err := c.tool(current, "status -wait 2m"); err != nil {
		c.T.Fatalf("castor status: %v\n%s", err, out)
	}
	g := c.group()
	for _, p := range c.brokers {
		check.Equal(c.T, "the level at which "+p.Name+" serves", storedLevel(p), format.Oldest)
	}
	olddata.CheckRecords(g, state)
	c.finish(current)
	c.elect(except(c.brokers, c.awaitInSync())[0])
	olddata.Check(c.group(), state)
}

func TestEachReleaseIsStoppedAndStartsWithThisCode(t *testing.T) {
	long(t)
	for _, r := range olddata.Releases(t) {
		t.Run(r.Number, func(t *testing.T) {
			t.Parallel()
			current := testcluster.Binary(t)
			c, state := startFullCluster(t, r)
			c.stopAll()
			for _, p := range c.processes() {
				p.Launch(current)
			}
			c.checkAndFinish(current, state)
		})
	}
}

// The operator forgets to install the new release on one machine. Its servers start with their
// data, and then without any.
func TestOlderPeersAreRefusedWithAdvice(t *testing.T) {
	long(t)
	r := release(t, "0.6.0")
	old, current := build(t, r), testcluster.Binary(t)
	c, state := startFullCluster(t, r)
	c.stopAll()
	controller, broker := c.controllers[2], c.brokers[2]
	upgraded := *c
	upgraded.controllers = c.controllers[:2]
	upgraded.brokers = c.brokers[:2]
	for _, p := range upgraded.processes() {
		p.Launch(current)
	}
	// A broker of that release logs only its first failure, so the quorum must have a leader.
	upgraded.group()

	advice := format.ErrOldPeer.Error()
	broker.Launch(old).AwaitLog(advice, 1)
	controller.Launch(old)
	refusal := r.Level.CheckPeer("the controller " + controller.Addr).Error()
	eventually(t, "a new controller names the old one, which logs no answer", func() bool {
		return strings.Contains(c.controllers[0].LatestLog()+c.controllers[1].LatestLog(), refusal)
	})
	olddata.CheckRecords(upgraded.group(), state)
	check.Equal(t, "the level of the old broker's store", storedLevel(broker), r.Level)
	for _, p := range []*process{controller, broker} {
		stopWithKeeper(p, syscall.SIGKILL)
		p.Launch(current)
	}
	c.group()

	before := c.election()
	controller.End(syscall.SIGTERM)
	check.NoError(t, os.RemoveAll(filepath.Join(controller.Dir, "store")))
	controller.Launch(old).AwaitLog("boot success", 1)
	late := c.startBroker("late", old)
	late.AwaitLog(advice, 1)
	stopWithKeeper(late, syscall.SIGKILL)
	controller.End(syscall.SIGKILL)
	controller.Launch(current)
	check.Equal(t, "the group as the controllers know it", c.election(), before)
	c.checkAndFinish(current, state)
}

// The operator tries an upgrade under load, although the cluster is too old for that.
func TestServerBesideAnOlderClusterChangesNothing(t *testing.T) {
	long(t)
	r := release(t, "0.6.0")
	old, current := build(t, r), testcluster.Binary(t)
	c, _ := startFullCluster(t, r)
	advice := format.ErrOldPeer.Error()
	for _, command := range []string{"status", "host drain 127.0.0.1"} {
		if out, err := c.tool(current, command); err == nil || !strings.Contains(string(out), advice) {
			t.Errorf("castor %s: %v\n%s", command, err, out)
		}
	}
	broker := except(c.brokers, c.awaitInSync())[0]
	stopWithKeeper(broker, syscall.SIGTERM)
	broker.Launch(current).AwaitLog(advice, 1)
	stopWithKeeper(broker, syscall.SIGKILL)
	check.Equal(t, "the level of its store", storedLevel(broker), r.Level)
	broker.Launch(old)
	c.awaitInSync()
}

// election describes the master epoch and the replicas that the controllers know.
func (c *cluster) election() string {
	return fmt.Sprint(olddata.AskControllers(c.Client, []string{c.leader().Addr}))
}
