package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
)

func except(all []*process, p *process) []*process {
	return slices.DeleteFunc(slices.Clone(all), func(other *process) bool { return other == p })
}

func storedLevel(p *process) format.Level {
	text, err := os.ReadFile(filepath.Join(p.Dir, "store", "castor.level"))
	if os.IsNotExist(err) {
		return format.Level1
	}
	check.NoError(p.T, err)
	level, err := format.Parse(strings.TrimSpace(string(text)))
	check.NoError(p.T, err)
	return level
}

func (c *cluster) awaitLevel(level format.Level) {
	c.T.Helper()
	for _, p := range c.brokers {
		eventually(c.T, fmt.Sprint(p.Name, " records level ", level), func() bool { return storedLevel(p) == level })
	}
}

func TestRollingUpgradeFromFirstRelease(t *testing.T) {
	t.Parallel()
	old, current := build(t, firstRelease), build(t, "")
	l := startLoad(startCluster(t, old))
	l.upgrade(old, current, format.Level1)
	l.verify()
}

func TestRollingUpgradeFromSecondRelease(t *testing.T) {
	t.Parallel()
	old, current := build(t, secondRelease), build(t, "")
	keepsAllState(t, old, format.Level2, func(l *load) { l.upgrade(old, current, format.Level2) })
}

// Every process can return to the fourth release until the upgrade is finished.
func TestRollingUpgradeFromFourthReleaseAndBack(t *testing.T) {
	t.Parallel()
	old, current := build(t, fourthRelease), build(t, "")
	keepsAllState(t, old, format.Level4, func(l *load) {
		l.roll(current, nil)
		for _, p := range []*process{l.leader(), l.awaitInSync()} {
			l.restart(p, old)
			l.restart(p, current)
		}
		l.awaitLevel(format.Level4)
		l.finish(current)
	})
}

// fromRecentReleases runs a change under keepsAllState for each release from the fifth on, and then
// finishes the upgrade if there is a level to turn on.
func fromRecentReleases(t *testing.T, change func(l *load, old, current string)) {
	levels := map[string]format.Level{
		fifthRelease: format.Level5, sixthRelease: format.Level6, seventhRelease: format.Level7,
	}
	if _, ok := levels[latestRelease()]; !ok {
		t.Fatalf("the latest release, %s, has no case", latestRelease())
	}
	for commit, level := range levels {
		t.Run(commit, func(t *testing.T) {
			t.Parallel()
			old, current := build(t, commit), testcluster.Binary(t)
			keepsAllState(t, old, level, func(l *load) {
				change(l, old, current)
				l.awaitLevel(level)
				if level < format.Current {
					l.finish(current)
				}
			})
		})
	}
}

func TestRollingUpgradeAndBack(t *testing.T) {
	t.Parallel()
	fromRecentReleases(t, func(l *load, old, current string) {
		l.roll(current, nil)
		master := l.awaitInSync()
		leader := l.leader()
		l.restart(leader, old)
		l.restart(master, old)
		l.elect(master)
		l.awaitProgress()
		l.restart(leader, current)
		l.restart(master, current)
	})
}

// The new build recovers what a killed broker of the release has left. Only a master answers from its
// own key index, so each broker is elected.
func TestUpgradeOfKilledBrokers(t *testing.T) {
	t.Parallel()
	fromRecentReleases(t, func(l *load, old, current string) {
		for _, p := range append([]*process{l.namesrv}, l.controllers...) {
			l.restart(p, current)
		}
		for _, p := range l.brokers {
			l.restart(p, old) // This saves the index, so the kill leaves some keys on the disk and loses others.
		}
		for _, p := range l.brokers {
			p.End(syscall.SIGKILL)
			p.Launch(current).AwaitLog("boot success", 1)
			l.awaitInSync()
			l.awaitProgress()
		}
		for _, p := range l.brokers {
			l.elect(p)
			elected := time.Now()
			l.awaitProgress()
			l.lookUp(p, elected)
		}
	})
}

// keepsAllState gives a cluster of an old release state of every kind, changes the cluster under
// load, and requires that all of that state is still there.
func keepsAllState(t *testing.T, old string, level format.Level, change func(*load)) {
	c, bucket := startFullCluster(t, old)
	c.awaitLevel(level)
	checks := map[string]func(*cluster){
		"cold segments": c.holdColdSegments(bucket), // It comes first, because it shortens the retention.
		"transactions":  c.holdTransactions(),
		"timers":        c.holdTimers(),
		"leases":        c.holdLeases(),
		"users":         c.holdUsers(),
	}
	l := startLoad(c)
	change(l)
	l.verify() // It comes first, because the checks count all open transactions and leases.
	for name, verify := range checks {
		t.Run(name, func(t *testing.T) {
			sub := *c
			sub.T = t
			verify(&sub)
		})
	}
}

// upgrade replaces one process at a time, in mixed order, and then kills the master. The old
// release supports the format levels up to oldLevel.
func (l *load) upgrade(old, current string, oldLevel format.Level) {
	c, t := l.cluster, l.T
	replace := func(p *process, binary string) {
		t.Helper()
		for _, b := range c.brokers {
			if level := storedLevel(b); level != oldLevel {
				t.Fatalf("%s is at level %d before the last process is upgraded", b.Name, level)
			}
		}
		if oldLevel == format.Level1 { // That release cannot take its ports over from a keeper.
			stopWithKeeper(p, syscall.SIGTERM)
		} else {
			p.End(syscall.SIGTERM)
		}
		p.Launch(binary)
		c.leader()
		c.awaitInSync()
		l.awaitProgress()
	}
	awaitStatus := func(text string) { c.awaitAdmin(current, "status", text) }

	// A new replica follows an old master, can be rolled back, and then leads old replicas.
	first := except(c.brokers, c.awaitInSync())[0]
	replace(first, current)
	replace(first, old)
	replace(first, current)
	c.elect(first)
	l.awaitProgress()
	replace(c.namesrv, current)

	// New controllers follow an old leader, and then lead an old follower.
	lastController := c.leader()
	for _, p := range except(c.controllers, lastController) {
		replace(p, current)
	}
	replace(lastController, old)
	rest := except(c.brokers, first)
	replace(rest[0], current)
	awaitStatus(lastController.Addr)
	replace(lastController, current)
	awaitStatus(" at " + rest[1].Addr)

	// The last old process stops as master.
	c.elect(rest[1])
	replace(rest[1], current)
	c.awaitLevel(format.Automatic)
	awaitStatus(fmt.Sprintf("format level %d\n", format.Automatic))

	late := c.startBroker("late", old)
	eventually(t, "an old broker is refused", func() bool { return strings.Contains(late.Log(), "format level") })
	stopWithKeeper(late, syscall.SIGKILL)
	c.finish(current)
	l.failOver(current)
}

func TestControllersAreLostAndReplaced(t *testing.T) {
	t.Parallel()
	binary := build(t, "")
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
