package replica

import "testing"

func TestMinimumRule(t *testing.T) {
	pair := MinimumRule{PairRunsAlone: true}
	for _, c := range []struct {
		rule                     MinimumRule
		registered, inSync, want int
	}{
		{pair, 0, 1, 2}, {pair, 1, 1, 1}, {pair, 2, 1, 1}, {pair, 2, 2, 1}, {pair, 2, 3, 2},
		{pair, 3, 1, 2}, {pair, 5, 5, 2},
		{MinimumRule{}, 1, 1, 1}, {MinimumRule{}, 1, 2, 2}, {MinimumRule{}, 2, 1, 2},
		{MinimumRule{Configured: 1}, 3, 3, 1}, {MinimumRule{Configured: 2, PairRunsAlone: true}, 2, 1, 2},
	} {
		if got := c.rule.For(&Role{Replicas: c.registered, SyncStateSet: make([]int64, c.inSync)}); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
