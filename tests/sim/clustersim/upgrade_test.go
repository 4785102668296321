package clustersim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// The brokers of a run with an upgrade begin by telling the controllers of a lower format level, so
// their group writes that level and, below level 3, has the old election. They are today's code all the
// same; tests/cluster/upgrade runs the released binaries.

func earlierLevels() (levels []format.Level) {
	for level := format.Level1; level < format.Current; level++ {
		levels = append(levels, level)
	}
	return levels
}

func TestUpgradeFromEveryLevel(t *testing.T) {
	t.Parallel()
	for _, level := range earlierLevels() {
		t.Run(fmt.Sprint(level), func(t *testing.T) {
			t.Parallel()
			top := topology{level: level, replicas: 3, controllers: 1, lossless: true, someKinds: true}
			r := simulate(t, 1, top, func(s *sim) {
				s.upgradeFault()
				s.finishRepairs()
			})
			if r.Exercised[upgradeFinishes] == 0 {
				t.Error("the run has not finished its upgrade")
			}
		})
	}
}

// hasKind reports whether the run's first format level has a flow or a setting of the workload.
func (t topology) hasKind(name string) bool {
	switch t.level {
	case format.Level1:
		return slices.Contains([]string{"plain", "ordered", "retried", "delay-level", "offset", "lock", "topic"}, name)
	case format.Level2:
		return !strings.HasPrefix(name, "lmq") && !slices.Contains([]string{"lite", "compacted", "emptied"}, name)
	}
	return true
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
	reaches(max(s.level, format.Automatic))
	s.await(recoveryTime, func() bool {
		out, err := s.operator.mqadmin("finishUpgrade -c %s", clusterName)
		s.event("finish the upgrade: %q %v", out, err)
		return err == nil
	})
	reaches(format.Current)
}
