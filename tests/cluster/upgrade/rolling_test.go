package upgrade

import (
	"syscall"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/tests/cluster/olddata"
)

// underLoad gives a cluster of each release that can be upgraded under load every kind of state. It
// changes the cluster under load, finishes the upgrade, and requires that all of that state is
// still there.
func underLoad(t *testing.T, change func(l *load, old, current string)) {
	for _, r := range olddata.Releases(t) {
		if r.Level < format.Oldest {
			continue
		}
		t.Run(r.Number, func(t *testing.T) {
			if r == latestRelease(t) {
				t.Parallel()
			} else {
				long(t)
			}
			old, current := build(t, r), testcluster.Binary(t)
			c, state := startFullCluster(t, r)
			l := startLoad(c)
			change(l, old, current)
			l.awaitLevel(r.Level)
			if r.Level < format.Current {
				l.finish(current)
			}
			l.verify()
			olddata.Check(c.group(), state)
		})
	}
}

func TestRollingUpgradeAndBack(t *testing.T) {
	t.Parallel()
	underLoad(t, func(l *load, old, current string) {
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

// The new build recovers what a killed broker of the release has left. Only a master answers from
// its own key index, so each broker is elected.
func TestUpgradeOfKilledBrokers(t *testing.T) {
	t.Parallel()
	underLoad(t, func(l *load, old, current string) {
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
