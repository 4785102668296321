package clustersim

import (
	"context"
	"time"

	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// The brokers of a run with an upgrade begin by telling the controllers of a lower format level, so
// their group writes that level and, at level 2, has the old election. They are today's code all the
// same; tests/cluster/upgrade runs the released binaries.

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

// finishUpgrade requires that the group has not passed the automatic levels by itself, and that the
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
	reaches(format.Automatic)
	s.await(recoveryTime, func() bool {
		out, err := s.operator.mqadmin("finishUpgrade -c %s", clusterName)
		s.event("finish the upgrade: %q %v", out, err)
		return err == nil
	})
	reaches(format.Current)
}
