package status

import (
	"regexp"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/alertrule"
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

func TestAFullDiskComesFirstWhileThereIsNoMaster(t *testing.T) {
	w := newWatched()
	w.health.FullFolder = "/data/namesrv"
	check.Equal(t, "a rescue with a master", w.status(t).NeedsRescue, false)
	w.down = []string{"b1", "c1", "c3"}
	check.Equal(t, "the step", w.status(t).BriefNext(),
		"mend CastorDiskAlmostFull as told above, then run `castor status -wait 2m`")
}

func TestAShortStatusWithoutAMasterEndsWithAStep(t *testing.T) {
	w := newWatched()
	w.down = []string{"ns"}
	s := w.status(t)
	check.Equal(t, "without name servers", s.EndsWithNext(1), true)
	check.Equal(t, "the step", s.BriefNext(),
		"start the hosts, or check their addresses and the network, then run `castor status -wait 2m`")

	s = &Status{Groups: []GroupStatus{{Name: "g"}}, Problems: []Reason{{Text: "g cannot take sends"}}}
	s.ChooseNext()
	check.Equal(t, "without a master that has a fixed role", s.EndsWithNext(1), true)
}

func TestALongStatusEndsWithAStepForAnyTrouble(t *testing.T) {
	for _, c := range scenarios {
		w := newWatched()
		c.change(w)
		s := w.status(t)
		check.Equal(t, c.want+": a long one", s.EndsWithNext(longStatusLines+1), s.NeedsAttention())
		check.Equal(t, c.want+": a short one", s.EndsWithNext(longStatusLines), s.NeedsRescue || s.lacksMaster())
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

func TestTheBriefOfAStepHasACommandAndRepeatsNoAlert(t *testing.T) {
	const longest = 160
	for _, c := range scenarios {
		w := newWatched()
		c.change(w)
		s := w.status(t)
		brief := s.BriefNext()
		check.Equal(t, c.want+": a command in "+brief, strings.Contains(brief, "run `"), s.NeedsAttention())
		check.Equal(t, "the length of "+brief, len(brief) <= longest, true)
		for _, a := range s.Findings {
			check.Equal(t, a.Name+" is repeated in "+brief, strings.Contains(brief, a.Summary.Text), false)
		}
	}
	w := newWatched()
	w.down = []string{"c1", "c3"}
	check.Equal(t, "a rescue", w.status(t).BriefNext(), "start the controllers, "+
		"or if most have lost their data for good, run `castor admin reviveQuorum -a c2`")

	fixable := Reason{Text: "it is wrong"}.run(cmdline.Build("castor site switch %s", "a b"))
	s := &Status{Problems: []Reason{reasonf("%v: %v", "g", fixable)}}
	s.ChooseNext()
	check.Equal(t, "a problem", s.BriefNext(), "run `castor site switch 'a b'`")
}

func TestTheNextOfARuleHasOnlyCommandsOfItsRemedy(t *testing.T) {
	for _, rule := range alertrule.All() {
		for _, command := range regexp.MustCompile("`[^`]+`").FindAllString(rule.Next, -1) {
			check.Equal(t, rule.Name+" has "+command, strings.Contains(rule.Remedy, command), true)
		}
	}
}

func TestALostHostComesBeforeTheProblemsThatItCauses(t *testing.T) {
	problem := Reason{Text: "no healthy in-sync replica can take over"}
	f := &findings{}
	host := f.newAlert(adminext.Condition{Name: adminext.ProcessDown, Subject: hostPrefix + "h1"})
	host.Effects = []Alert{{Name: adminext.ProcessDown, Subject: "h1:1"}}
	s := &Status{
		Problems: []Reason{problem},
		Groups:   []GroupStatus{{FailoverProblem: problem, Replicas: []ReplicaStatus{{Addr: "h1:1"}, {Addr: "h2:1"}}}},
		Findings: []Alert{{Name: adminext.DiskAlmostFull, Subject: "h2:1"}, host},
	}
	s.ChooseNext()
	check.Equal(t, "the step", s.Next.Text, host.step().Text)
	check.Equal(t, "the subject can be translated", host.Summary.Args[0].(Reason).ID, "host %s")
}

func TestAFullDiskComesBeforeTheServerThatCannotStartOnIt(t *testing.T) {
	problem := Reason{Text: "no healthy in-sync replica can take over"}
	down := Alert{Name: adminext.ProcessDown, Subject: "h1:1"}
	for subject, want := range map[string]string{"h1:2": adminext.DiskAlmostFull, "h3:2": adminext.ProcessDown} {
		s := &Status{
			Problems: []Reason{problem},
			Groups:   []GroupStatus{{FailoverProblem: problem, Replicas: []ReplicaStatus{{Addr: "h1:1"}}}},
			Findings: []Alert{{Name: adminext.DiskAlmostFull, Subject: subject, hasNoRoom: true}, down},
		}
		s.ChooseNext()
		check.Equal(t, "with no room on "+subject, s.BriefNext(), briefOfAlert(want))
		s.Findings[0].hasNoRoom = false
		s.ChooseNext()
		check.Equal(t, "with some room on "+subject, s.BriefNext(), briefOfAlert(adminext.ProcessDown))
	}
}

func TestTheCommandOfARescueIsBuiltAnew(t *testing.T) {
	const words = "it waits; to go on with the log of replica 3, run mqadmin electMaster -c C -bn g -b 3 --acceptLoss"
	for text, isOurs := range map[string]bool{
		words: true, words + "; reboot": false, strings.Replace(words, "-c C", "-c $(C)", 1): false, "it waits": false,
	} {
		r := waitingReason("g", text, nil)
		check.Equal(t, "the text", r.Text, text)
		check.Equal(t, text, r.ID != "", isOurs)
	}
}

func TestNoLossIsOfferedWhileTheAwaitedReplicaRuns(t *testing.T) {
	const words = "the election waits for replica 2 at b:1, which may hold acknowledged messages that the others " +
		"lack; to go on with the log of replica 4, run mqadmin electMaster -c C -bn g -b 4 --acceptLoss"
	offered := ReplicaStatus{ID: 4, Addr: "d:1", LogEnd: 10}
	for name, c := range map[string]struct {
		other      ReplicaStatus
		offersLoss bool
	}{
		"it runs":                 {ReplicaStatus{ID: 2, Addr: "b:1", LogEnd: 20}, false},
		"it is down":              {ReplicaStatus{ID: 2, Addr: "b:1", LogEnd: 20, Error: "absent"}, true},
		"its log is shorter":      {ReplicaStatus{ID: 2, Addr: "b:1", LogEnd: 5}, false},
		"its log is empty":        {ReplicaStatus{ID: 2, Addr: "b:1"}, true},
		"another has its address": {ReplicaStatus{ID: 5, Addr: "b:1", LogEnd: 20}, true},
		"it is not awaited":       {ReplicaStatus{ID: 3, Addr: "c:1", LogEnd: 20}, true},
	} {
		r := waitingReason("g", words, []ReplicaStatus{c.other, offered})
		for _, text := range []string{r.Text, r.brief} {
			check.Equal(t, name+": "+text, strings.Contains(text, "--acceptLoss"), c.offersLoss)
		}
	}
}
