package console

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

func showCluster(r *request) error {
	r.Title = r.T("Cluster")
	r.RefreshSeconds = 2
	report, err := r.readStatus(status.Options{Prober: &r.session.prober})
	if err != nil {
		return err
	}
	if r.noteRefusal(report) {
		return nil
	}
	r.compareSettings(report)
	r.judgeConsumers(report)
	report.ChooseNext()
	controllers := answeringControllers(report)
	elections, err := r.admin.RecentElections(r.ctx, controllers)
	r.warn(ignoring(err, code.RequestCodeNotSupported))
	r.addVerdict(report)
	r.addClusterHour(report, r.electionMarks(elections))
	r.addTable("Hosts", "hosts", r.hostTable(report.Hosts))
	for _, g := range report.Groups {
		r.add(r.groupBlock(g))
	}
	if len(controllers) > 0 {
		r.addElections(elections)
	}
	return nil
}

// answeringControllers returns their addresses.
func answeringControllers(report *status.Status) (addrs []string) {
	for _, q := range report.Quorums {
		for _, m := range q.Members {
			if m.Error == "" {
				addrs = append(addrs, m.Addr)
			}
		}
	}
	return addrs
}

// noteRefusal reports whether no broker has given its state and one has refused this user. It then
// asks for another login.
func (p *page) noteRefusal(report *status.Status) bool {
	if report.Refused { // Another login would not help.
		return false
	}
	refusal := ""
	for _, g := range report.Groups {
		for _, replica := range g.Replicas {
			if replica.Error == "" {
				return false
			}
			if replica.Refused {
				refusal = replica.Error
			}
		}
	}
	if refusal != "" {
		p.RefreshSeconds = 0
		p.noteDenial(refusal)
	}
	return refusal != ""
}

func (p *page) groupBlock(g status.GroupStatus) block {
	b := block{Heading: strings.TrimSuffix(g.Name+" · "+g.Cluster, " · ")}
	confirmOffset := int64(status.Unknown)
	inSync := []string{}
	for _, r := range g.Replicas {
		if r.Master && r.Error == "" && r.LogEnd != status.Unknown && r.UnconfirmedBytes != status.Unknown {
			confirmOffset = r.LogEnd - r.UnconfirmedBytes
		}
		if r.InSync != nil && *r.InSync {
			inSync = append(inSync, fmt.Sprint("#", r.ID))
		}
	}
	b.Facts = []fact{{"Confirm offset", confirmOffset}}
	if confirmOffset == status.Unknown {
		b.Facts[0].Value = unknownCell()
	}
	if len(inSync) > 0 {
		b.Facts = append(b.Facts, fact{"Master epoch", g.MasterEpoch}, fact{"SyncStateSet", strings.Join(inSync, " ")})
	} else if g.ControllerMode {
		b.Facts = append(b.Facts, fact{"SyncStateSet", unknownCell()})
	}
	if g.Address != "" {
		b.Facts = append(b.Facts, fact{"Address for clients", g.Address})
	}
	if g.Guarantee != "" {
		b.Facts = append(b.Facts, fact{"An acknowledgement means", p.sentence(g.Guarantee)})
	}
	for _, replica := range g.KnownReplicas() {
		b.Nodes = append(b.Nodes, p.replicaNode(g.Name, replica, confirmOffset))
	}
	return b
}

func (p *page) replicaNode(group string, r status.ReplicaStatus, confirmOffset int64) node {
	n := node{Name: fmt.Sprintf("#%d %s", r.ID, r.Addr), Role: badge(neutral, "Replica"), Detail: p.sentence(r.Error)}
	switch {
	case r.Stale:
		n.Role = badge(caution, "Stale id")
	case r.Refused, r.Slow:
		n.Role = unknownCell()
	case r.Error != "" && !r.Drained:
		n.Role = badge(bad, "Down")
	case r.Error == "" && r.Master:
		n.Role = badge(good, "Master")
	case r.Drained:
		n.Role = badge(neutral, "Host drained")
	case r.Unhealthy != "":
		n.Role = badge(bad, "Unhealthy")
	case r.InSync != nil && *r.InSync:
		n.Role = badge(neutral, "In sync")
		n.Action = button("Make master", href("/switch", "broker", group, "id", r.ID))
	case r.InSync != nil:
		n.Role = badge(caution, "Out of sync")
	}
	if r.Error == "" && r.Unhealthy != "" {
		n.Role.Tone = bad
	}
	if r.Error == "" && r.Master {
		n.Facts = []fact{{"In replication", bytesCell(r.UnconfirmedBytes)}}
	} else if r.Error == "" {
		n.Facts = []fact{{"Replication lag", bytesCell(max(confirmOffset-r.LogEnd, 0))}}
		if confirmOffset == status.Unknown || r.LogEnd == status.Unknown {
			n.Facts[0].Value = unknownCell()
		}
	}
	verdict := r.Verdict()
	if verdict.Disk.Level >= status.LevelWarning {
		n.Facts = append(n.Facts, fact{"Disk", verdictBadge(verdict.Disk)})
	}
	if verdict.Cold.Level >= status.LevelWarning {
		n.Facts = append(n.Facts, fact{"Cold storage", verdictBadge(verdict.Cold)})
	}
	for _, f := range []fact{{"Pod", r.Pod.Name}, {"Node", r.Pod.Node}, {"Zone", r.Zone}} {
		if f.Value != "" {
			n.Facts = append(n.Facts, f)
		}
	}
	n.Detail = cmp.Or(n.Detail, p.sentence(cmp.Or(r.Unhealthy, r.Note, r.Retention)))
	n.Command = r.RemoveCommand
	if n.Command != "" {
		n.Detail = p.T("%s. If it will not return, remove it:", n.Detail)
	}
	return n
}

func (p *page) electionMarks(elections []adminext.Election) (marks []mark) {
	for _, e := range elections {
		text := p.T("Election in %s: %s", e.Group, p.sentence(e.Reason))
		marks = append(marks, mark{time.UnixMilli(e.TimeMs), text})
	}
	return marks
}

func (r *request) addElections(elections []adminext.Election) {
	t := newTable("Time", "Broker", "Master epoch", "Master", "Type", "Reason")
	for _, e := range elections {
		kind := badge(neutral, "Automatic")
		switch {
		case e.Master == "":
			kind = badge(bad, "No master")
		case e.Unclean:
			kind = badge(bad, "Unclean")
		case e.Planned:
			kind = badge(good, "Planned")
		}
		t.add(timeCell(e.TimeMs), e.Group, e.MasterEpoch, e.Master, kind, prose(r.sentence(e.Reason)))
	}
	r.addTable("Recent elections", "page", t)
}
