package status

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/alertrule"
)

// An incident raises many findings at once, and most of their remedies need a master or a quorum. This file picks
// the one that comes first.

// longStatusLines is the length above which the first lines of a status may have left a small terminal.
const longStatusLines = 20

// EndsWithNext reports whether a text of so many lines must end with the next step.
func (s *Status) EndsWithNext(lines int) bool {
	isNeeded := s.NeedsRescue || s.lacksMaster() || lines > longStatusLines
	return isNeeded && s.Next.Text != ""
}

// lacksMaster reports whether a broker group has no master that answers, or no broker group is known.
func (s *Status) lacksMaster() bool {
	isLost := func(g GroupStatus) bool { return g.master() == nil }
	isLacking := len(s.Groups) == 0 || slices.ContainsFunc(s.Groups, isLost)
	return isLacking && !s.Refused
}

// lacksNameServers reports whether all name servers are silent.
func (s *Status) lacksNameServers() bool {
	return !s.Refused && len(s.NameServers) > 0 && !anyResponds(s.NameServers)
}

func anyResponds(nameServers []NameServerStatus) bool {
	return slices.ContainsFunc(nameServers, func(n NameServerStatus) bool { return n.Error == "" })
}

// ChooseNext sets Next, unless the cluster needs a rescue. A caller that adds to a status calls it again.
func (s *Status) ChooseNext() {
	if !s.NeedsRescue {
		s.Next = s.firstRepair()
	}
}

// firstRepair picks a critical finding before a problem, which is often its effect, and those before the rest.
func (s *Status) firstRepair() Reason {
	hasFinding := len(s.Findings) > 0 && !s.Refused
	cause := s.causeOfProblems()
	problem := slices.IndexFunc(s.Findings, func(a Alert) bool { return a.isProblem })
	switch {
	case hasFinding && s.Findings[0].Severity == alertrule.Critical:
		return s.Findings[0].step()
	case s.lacksNameServers():
		return reasonf("no name server responds: start the hosts, or check their addresses and the network").
			inBrief(briefOfNoNameServer)
	case hasFinding && cause != nil:
		return cause.step()
	case hasFinding && problem >= 0:
		return s.Findings[problem].step()
	case len(s.Problems) > 0:
		return mend(s.Problems[0]).inBrief(briefOfProblem)
	case hasFinding:
		return s.Findings[0].step()
	case len(s.Faults) > 0:
		return mend(s.Faults[0].Reason).inBrief(briefOfFault)
	case len(s.Unchecked) > 0:
		return reasonf("find out why this could not be checked: %v", s.Unchecked[0]).inBrief(briefOfUnchecked)
	case len(s.UnfinishedUpgrades) > 0:
		return reasonf("when you no longer need the way back, run `castor upgrade finish`")
	case len(s.UnknownSettings) > 0:
		return mend(s.UnknownSettings[0]).inBrief(briefOfUnknownSetting)
	case len(s.Differences) > 0:
		return mend(Reason{Text: s.Differences[0]}).inBrief(briefOfDifference)
	}
	return Reason{}
}

// causeOfProblems returns a finding about a broker group that takes no sends or cannot fail over, and prefers one
// about a server that is down. It returns nil if there is none, or if some problem lies elsewhere.
func (s *Status) causeOfProblems() (cause *Alert) {
	if len(s.OtherProblems()) > 0 {
		return nil
	}
	for _, a := range s.Findings {
		hitsGroup := slices.ContainsFunc(s.Groups, func(g GroupStatus) bool {
			return a.concerns(&g) && g.SendProblem.Text+g.FailoverProblem.Text != ""
		})
		if hitsGroup && a.Name == adminext.ProcessDown {
			return s.causeOfStop(&a)
		} else if hitsGroup && cause == nil {
			cause = &a
		}
	}
	return cause
}

// causeOfStop returns the finding about a disk without room on the host of a server that is down, or else that about
// the server. A broker cannot start on such a disk, while the other servers of its host report it.
func (s *Status) causeOfStop(down *Alert) *Alert {
	for _, a := range s.Findings {
		if a.hasNoRoom && adminclient.HostOf(a.Subject) == adminclient.HostOf(down.Subject) {
			return &a
		}
	}
	return down
}

// concerns reports whether an alert, or one of its effects, is about a broker group or one of its replicas.
func (a Alert) concerns(g *GroupStatus) bool {
	isReplica := slices.ContainsFunc(g.Replicas, func(r ReplicaStatus) bool { return r.Addr == a.Subject })
	return isReplica || g.Name == a.Subject ||
		slices.ContainsFunc(a.Effects, func(effect Alert) bool { return effect.concerns(g) })
}

func (a Alert) step() Reason {
	if a.Remedy.Text == "" { // Only a newer castor knows it.
		return mend(a.Summary).inBrief(briefOfAlert(a.Name))
	}
	return reasonf("%v What to do: %v", a.Summary, a.Remedy).inBrief(briefOfAlert(a.Name))
}

func mend(trouble Reason) Reason { return reasonf("mend this: %v", trouble) }

// rescueStep returns the first step that brings a cluster back, or the zero Reason if it needs no rescue. Each step
// needs those before it: room for the servers to start, a leading controller, a master, enough replicas for a send, a
// whole quorum, and the messages that its returning hosts have saved.
func (s *survey) rescueStep(st *Status) Reason {
	if st.Refused {
		return Reason{}
	}
	var steps []Reason
	if i := slices.IndexFunc(st.Alerts, func(a Alert) bool { return a.hasNoRoom }); i >= 0 && st.lacksMaster() {
		steps = append(steps, st.Alerts[i].step())
	}
	steps = append(steps, remediesOf(st.Alerts, adminext.ControllersHaveNoLeader)...)
	for _, g := range st.Groups {
		steps = append(steps, s.stepToMaster(&g))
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
			remedies = append(remedies, a.Remedy.inBrief(briefOfAlert(a.Name)))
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
func (s *survey) stepToMaster(g *GroupStatus) Reason {
	for _, q := range s.quorums {
		if waiting := q.waiting[g.Name]; waiting != "" {
			return reasonf("%v: %v", g.Name, waitingReason(g.Name, waiting, g.Replicas)).inBrief(briefOfWait(g.Name))
		}
	}
	return Reason{}
}

// waitingReason returns the controllers' words on a group without a master. The words of a server are never offered
// as a command, so it builds theirs anew.
//
// It withholds that command while an awaited replica runs and has a log. Controllers that have just begun to lead
// may not have heard that replica yet, and the command would give up its messages for nothing. Only the controllers
// can tell which log is the better one, because that depends on the epochs.
func waitingReason(group, words string, replicas []ReplicaStatus) Reason {
	cause, offer, _ := strings.Cut(words, "; to go on with the log of replica ")
	replica, flags, _ := strings.Cut(offer, ", run mqadmin electMaster -c ")
	cluster, _, _ := strings.Cut(flags, " ")
	if id, err := strconv.Atoi(replica); err == nil {
		if awaited := runningAmong(replicas, cause); awaited != nil {
			return reasonf("%v; replica %d runs, so wait or mend its connection to the controllers; "+
				"to give its messages up instead, stop it first", Reason{Text: cause}, awaited.ID)
		}
		elect := cmdline.Build("mqadmin electMaster -c %s -bn %s -b %d --acceptLoss", cluster, group, id)
		r := reasonf("%v; to go on with the log of replica %d, run %v", Reason{Text: cause}, id, elect)
		if r.Text == words {
			return r.inBrief(briefOfLoss(elect))
		}
	}
	return Reason{Text: words}
}

// runningAmong returns a replica that the controllers' words name, and that answers with a log, or nil.
func runningAmong(replicas []ReplicaStatus, words string) *ReplicaStatus {
	words = strings.ReplaceAll(words, ",", " ") + " "
	for i, r := range replicas {
		isNamed := strings.Contains(words, fmt.Sprintf("replica %d at %s ", r.ID, r.Addr))
		if isNamed && r.Error == "" && r.LogEnd > 0 {
			return &replicas[i]
		}
	}
	return nil
}
