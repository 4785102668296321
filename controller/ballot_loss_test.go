package controller

import (
	"testing"

	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestControllersThatLearnAGroupLearnItsLoss(t *testing.T) {
	alone, all := map[int64]string{1: "a"}, map[int64]string{1: "a", 2: "b", 3: "c"}
	for name, c := range map[string]struct {
		known election.Membership
		want  bool
	}{
		"others have yet to follow": {election.Membership{LossEpoch: 5, Members: alone}, true},
		"all have followed":         {election.Membership{LossEpoch: 5, Members: all}, false},
		"there was no loss":         {election.Membership{Members: alone}, false},
	} {
		count := &tally{g: three(t).Group(testGroup).withoutHistory()}
		count.reports = map[int64]*election.Report{1: {Known: c.known}}
		promoted := count.promote(election.Verdict{Complete: []int64{1}}, First)
		check.Equal(t, name, promoted.Lossy, c.want)
		check.Equal(t, name+": the basis", promoted.Basis, First)
	}
}
