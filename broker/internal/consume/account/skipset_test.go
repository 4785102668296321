package account

import (
	"math/rand/v2"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// The model has the reason for each offset. The group moves forward, and sometimes reports a range twice.
func TestSkipSetForgetsNoOffsetAndCountsEachOnce(t *testing.T) {
	reasons := []adminext.Reason{adminext.Retention, adminext.Damaged, adminext.MemberFilter, adminext.Seek}
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		var l skipSet
		var next, open int64
		want := map[int64]adminext.Reason{}
		for range 100 {
			s := Skip{Begin: next + random.Int64N(3), Reason: reasons[random.IntN(len(reasons))]}
			s.End, s.Open = s.Begin+1+random.Int64N(4), s.Reason.Missed()
			l, next = l.with(s), s.End
			if random.IntN(4) == 0 {
				l = l.with(s)
			}
			for offset := s.Begin; offset < s.End; offset++ {
				want[offset] = s.Reason
			}
			if s.Open {
				open += s.Count()
			}
			if random.IntN(40) == 0 {
				l, open = l.dismissed(), 0
			}
		}
		for _, s := range l {
			if s.Open {
				open -= s.Count()
			}
		}
		if open != 0 || len(l) > maxSkips {
			t.Fatalf("seed %d: %d skips lack %d messages", seed, len(l), open)
		}
		rewound := random.Int64N(next)
		for _, c := range []struct {
			skipSet
			end int64
		}{{l, next}, {l.before(rewound), rewound}} {
			for offset := range next {
				s, found := c.at(offset)
				if found && (offset >= c.end || s.Exact() && s.End-s.Begin > 1 && s.Reason != want[offset]) ||
					!found && offset < c.end && want[offset] != "" {
					t.Fatalf("seed %d: offset %d is %q, and lies in %+v", seed, offset, want[offset], s)
				}
			}
		}
	}
}

func TestMergedSkipKeepsItsCount(t *testing.T) {
	count := func(l skipSet) (n int64) {
		for _, s := range l {
			n += s.Count()
		}
		return n
	}
	merged := func(reason adminext.Reason) skipSet { return skipSet{{Begin: 10, End: 20, Others: 7, Reason: reason}} }
	for reason, want := range map[adminext.Reason]int64{adminext.MemberFilter: 3, adminext.Retention: 4} {
		check.Equal(t, string(reason), count(merged(reason).with(Skip{Begin: 12, End: 13, Reason: reason})), want)
	}
	for rewound, want := range map[int64]int64{10: 0, 11: 1, 18: 3} {
		check.Equal(t, "after a rewind", count(merged(adminext.Retention).before(rewound)), want)
	}
}
