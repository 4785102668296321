package status

import (
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestTheNextStepIsTheFirstOfARescue(t *testing.T) {
	remedy := func(name, text string, o operands) Alert {
		return Alert{Name: name, Remedy: Reason{Text: text, operands: o}}
	}
	leader := remedy(adminext.ControllersHaveNoLeader, "revive", nil)
	copies := remedy(adminext.GroupRefusesSends, "fewer copies", operands{"COPIES": {"1"}})
	removed := remedy(adminext.GroupRefusesSends, "forget the group", operands{"REMOVED_NAME": {"g"}})
	for want, c := range map[string]struct {
		alerts  []Alert
		waiting string
	}{
		"revive":             {[]Alert{copies, leader}, "accept the loss"},
		"g: accept the loss": {[]Alert{copies}, "accept the loss"},
		"fewer copies":       {[]Alert{removed, copies}, ""},
		"":                   {[]Alert{removed}, ""},
	} {
		s := &survey{quorums: []*quorumReport{{waiting: map[string]string{"g": c.waiting}}}}
		step := s.rescueStep(&Status{Alerts: c.alerts, Groups: []GroupStatus{{Name: "g"}}})
		check.Equal(t, "the step", step.Text, want)
	}
}

func TestOnlyAClusterInTroubleHasANextStep(t *testing.T) {
	w := newWatched()
	check.Equal(t, "healthy", w.status(t).Next.Text, "")
	w.down = []string{"c1", "c3"}
	next := w.status(t).Next.Text
	check.Equal(t, next, strings.HasSuffix(next, "run `castor admin reviveQuorum -a c2`."), true)
}

func TestALongStatusEndsWithAStepForAnyTrouble(t *testing.T) {
	for _, c := range scenarios {
		w := newWatched()
		c.change(w)
		s := w.status(t)
		check.Equal(t, c.want+": a long one", s.EndsWithNext(longStatusLines+1), s.NeedsAttention())
		check.Equal(t, c.want+": a short one", s.EndsWithNext(longStatusLines), s.NeedsRescue)
	}
	trouble := []Reason{{Text: "it"}}
	for want, s := range map[string]*Status{
		"mend this: it":         {Problems: trouble, Findings: []Alert{{Severity: "warning"}}},
		"checked: it":           {Unchecked: trouble},
		"mend this: it differs": {Differences: []string{"it differs"}},
		"upgrade finish`":       {UnfinishedUpgrades: []string{"g"}},
	} {
		s.ChooseNext()
		check.Equal(t, s.Next.Text, strings.HasSuffix(s.Next.Text, want), true)
	}
}
