package clustersim

import (
	"context"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// The brokers of a run with an upgrade begin by telling the controllers that they support only
// format.Oldest, so their group writes that level. They are today's code all the same;
// tests/cluster/upgrade runs the released binaries.

func TestUpgradeFromTheLatestRelease(t *testing.T) {
	t.Parallel()
	top := topology{level: format.Oldest, replicas: 3, controllers: 1, lossless: true, someKinds: true}
	r := simulate(t, 1, top, func(s *sim) {
		s.upgradeFault()
		s.finishRepairs()
	})
	if r.Exercised[upgradeFinishes] == 0 {
		t.Error("the run has not finished its upgrade")
	}
}

// upgradeFault restarts each replica as the current release, at a time of its own.
func (s *sim) upgradeFault() {
	for _, b := range s.brokers {
		s.after(s.duration(), func() {
			s.locked(func() { b.level = format.Current })
			s.event("upgrade %s", b)
			s.terminate(b)
			s.after(between(s.rng, 0, time.Second), func() { s.release(b) })
		})
	}
}

// finishUpgrade requires that the group has not left its level by itself, and that the
// operator's command takes it to the current one.
func (s *sim) finishUpgrade() {
	reaches := func(level format.Level) {
		var info adminext.BrokerStatus
		var err error
		ok := s.await(recoveryTime, func() bool {
			info, err = s.operator.admin.BrokerStatus(context.Background(), s.master().addr)
			return info.FormatLevel.V == int64(level)
		})
		s.locked(func() {
			s.expectLocked(upgradeFinishes, ok, "the level is %d (%v) in place of %d", info.FormatLevel.V, err, level)
		})
	}
	reaches(s.level)
	s.await(recoveryTime, func() bool {
		out, err := s.operator.mqadmin("finishUpgrade -c %s", clusterName)
		s.event("finish the upgrade: %q %v", out, err)
		return err == nil
	})
	reaches(format.Current)
}
