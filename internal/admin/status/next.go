package status

import (
	"slices"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// An incident raises many findings at once, and most of their remedies need a master or a quorum. This file picks
// the one that comes first.

// nextStep returns the first step that brings a cluster back, or the zero Reason if it needs no rescue. Each step
// needs those before it: a leading controller, a master, enough replicas for a send, a whole quorum, and the messages
// that its returning hosts have saved.
func (s *survey) nextStep(st *Status) Reason {
	if st.Refused {
		return Reason{}
	}
	steps := remediesOf(st.Alerts, adminext.ControllersHaveNoLeader)
	for _, g := range st.Groups {
		steps = append(steps, s.stepToMaster(g.Name))
	}
	steps = append(steps, slices.DeleteFunc(remediesOf(st.Alerts, adminext.GroupRefusesSends), needsNoRescue)...)
	for _, q := range s.quorums {
		steps = append(steps, s.quorumProblems(q)...)
	}
	steps = append(steps, remediesOf(st.Alerts, adminext.SavedMessages)...)
	for _, step := range steps {
		if step.Text != "" {
			return step
		}
	}
	return Reason{}
}

func remediesOf(alerts []Alert, name string) (remedies []Reason) {
	for _, a := range alerts {
		if a.Name == name {
			remedies = append(remedies, a.Remedy)
		}
	}
	return remedies
}

// needsNoRescue reports whether the remedy for refused sends has no command that goes on with fewer copies.
func needsNoRescue(remedy Reason) bool {
	return remedy.operands["SITE"] == nil && remedy.operands["COPIES"] == nil
}

// stepToMaster returns the controllers' words on a group that has no master. They end with the command that accepts
// a loss, if only that can end the wait.
func (s *survey) stepToMaster(group string) Reason {
	for _, q := range s.quorums {
		if waiting := q.waiting[group]; waiting != "" {
			return reasonf("%v: %v", group, Reason{Text: waiting})
		}
	}
	return Reason{}
}
