package status

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/alertrule"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	electionWindow = 15 * time.Minute
	// maxSilence is the time without a report after which a mirror or proxy counts as down.
	maxSilence = time.Minute
)

// findings collects the cases of the shipped rules. Here every condition has a subject.
type findings struct {
	survey     survey // It has the names for the remedies.
	conditions []adminext.Condition
	causes     map[caseID][]caseID // By effect, beyond those of the rules.
	unchecked  []Reason
	pods       podTable
	catchingUp []string
	remarks    map[adminext.Condition]float64 // The keys have no Value.
	spared     []adminext.Condition           // What those replicas would raise otherwise.
	// openDeadLetters has the sums by consumer group, which lack a master if it is not complete.
	openDeadLetters     map[string]int64
	deadLettersComplete bool
}

func (f *findings) add(name, subject, detail string, value float64) {
	f.conditions = append(f.conditions, adminext.Condition{Name: name, Subject: subject, Detail: detail, Value: value})
}

// askConditions completes the report of a broker that has answered.
func askConditions(ctx context.Context, c *adminclient.Client, b *brokerReport) {
	if b.CastorVersion == "" {
		b.unchecked = fmt.Errorf("%s reports no alerts, because it lacks that feature; only its disk is checked",
			b.Version())
		return
	}
	b.unchecked = askAlerts(ctx, c, b)
	if b.unchecked == nil && b.Active {
		b.deadLetters, b.unchecked = c.DeadLetterCounts(ctx, b.Addr, "")
		b.knowsDeadLetters = b.unchecked == nil
	}
}

// askAlerts reads the conditions of a broker, and what their remedies need.
func askAlerts(ctx context.Context, c *adminclient.Client, b *brokerReport) error {
	req := cluster.Request{Code: code.GetAlertConditions}
	answer, err := cluster.Body[adminext.Conditions](c.Call(ctx, b.Addr, req))
	if err != nil {
		return err
	}
	b.alerts = *answer
	askOperands(ctx, c, b)
	return nil
}

// askElections reads the histories of the controllers that have answered. A follower on a drained
// host may stop at any moment, so it is left out.
func askElections(ctx context.Context, c *adminclient.Client, q *quorumReport, isDrained func(addr string) bool) {
	var addrs []string
	for _, m := range q.Members {
		isInService := m.Leader || !isDrained(m.Addr)
		if m.Error == "" && isInService {
			addrs = append(addrs, m.Addr)
		}
	}
	var err error
	q.elections, err = c.RecentElections(ctx, addrs)
	if adminclient.Code(err) != code.RequestCodeNotSupported {
		q.unchecked = err // A controller without the request has none of the rule's metrics either.
	}
}

// findInNameServers also covers the brokers that only the name servers remember.
func (s *survey) findInNameServers(f *findings) {
	for i, n := range s.nameServers {
		switch {
		case s.isDrained(n.Addr), n.Refused:
		case n.Error != "":
			f.add(adminext.ProcessDown, n.Addr, "", 0)
		case s.health[i].NotReady != "":
			f.add(adminext.ProcessNotReady, n.Addr, s.health[i].NotReady, 0)
		}
		isOnItsHost := func(b *brokerReport) bool { return adminclient.HostOf(b.Addr) == adminclient.HostOf(n.Addr) }
		if s.health[i].FullFolder != "" && s.answering(isOnItsHost).Addr == "" { // A broker that answers says more.
			f.add(adminext.DiskAlmostFull, n.Addr, s.health[i].FullFolder, 1)
		}
		f.addConflicts(n.Addr, s.health[i].Conflicts)
		for _, d := range s.health[i].Departed {
			if s.accountsFor(d) {
				continue
			}
			if !s.isDrained(d.Addr) {
				server := cmp.Or(d.Addr, fmt.Sprint(d.Name, "/", d.ID))
				f.add(adminext.ProcessDown, server, "", 0)
				f.explainByDownReplica(d.Name, server)
			}
			if !slices.ContainsFunc(s.brokers, func(b *brokerReport) bool { return b.Name == d.Name }) {
				f.add(adminext.GroupRefusesSends, d.Name, "", 0)
			}
		}
	}
}

// accountsFor reports whether a departed broker has a report, or belongs to another cluster.
func (s *survey) accountsFor(d routeext.Departure) bool {
	if s.cluster != "" && d.Cluster != s.cluster {
		return true
	}
	return slices.ContainsFunc(s.brokers, func(b *brokerReport) bool {
		controlled := b.replica != nil || len(b.controllers) > 0 // Controllers know their replicas.
		coversID := b.ID == d.ID || controlled
		isSameReplica := b.Name == d.Name && coversID
		return b.Addr == d.Addr || isSameReplica
	})
}

func (s *survey) findInControllers(f *findings) {
	f.conditions = append(f.conditions, s.rivals...)
	for _, v := range s.controllers {
		f.addConflicts(v.Addr, v.Health.Conflicts)
		// A broker's controllerAddr may still name a replaced one. A new one reports trouble.
		isReplaced := !s.isMember(v.Addr) && v.Health.Trouble == ""
		if isReplaced || s.isDrained(v.Addr) || cluster.Advice(v.Err) != "" {
			continue
		}
		if v.Err != nil {
			f.add(adminext.ProcessDown, v.Addr, "", 0)
		} else if v.ControllerLeaderAddress == "" {
			f.add(adminext.ProcessNotReady, v.Addr, cmp.Or(v.Health.Trouble, "no leader of the quorum is known"), 0)
		}
		if used := v.Health.DiskRatio; used != nil && *used > adminext.MaxDiskRatio {
			f.add(adminext.DiskAlmostFull, v.Addr, v.Health.StorePath, *used)
		}
	}
	for _, q := range s.quorums {
		addrs := q.Addrs()
		slices.Sort(addrs)
		if q.Error == leaderUnknown {
			f.unchecked = append(f.unchecked, reasonf("the elections: %v", Reason{Text: leaderUnknown}))
		} else if q.Leader == "" {
			leaderless := caseID{adminext.ControllersHaveNoLeader, strings.Join(addrs, ", ")}
			f.add(leaderless.name, leaderless.subject, "", 0)
			s.explainLeaderless(f, leaderless, addrs)
		} else if q.Error != "" {
			f.unchecked = append(f.unchecked,
				reasonf("the replicas that %s knows: %v", q.Leader, Reason{Text: firstLine(q.Error)}))
		}
		if q.unchecked != nil {
			f.unchecked = append(f.unchecked, reasonf("the elections: %v", reasonOf(q.unchecked)))
		}
		for name, g := range q.groups {
			if n := q.countElections(name, g, s.now); float64(n) > alertrule.Named(adminext.FrequentElections).Limit {
				f.add(adminext.FrequentElections, name, "", float64(n))
			}
		}
	}
}

// countElections counts epochs, so it includes the elections of a leader that has been lost since.
// As in the rule for Prometheus, a group's first master is no change.
func (q *quorumReport) countElections(name string, g body.ReplicasInfo, now time.Time) (n int32) {
	const leastJump = 1 << 10 // The first election after a revival skips many epochs.
	epochs := []int32{g.MasterEpoch}
	for _, e := range q.elections {
		if e.Group == name && now.Sub(time.UnixMilli(e.TimeMs)) <= electionWindow {
			epochs = append(epochs, min(max(e.MasterEpoch-1, 1), g.MasterEpoch))
		}
	}
	slices.Sort(epochs)
	for i, epoch := range epochs[1:] {
		if step := epoch - epochs[i]; step < leastJump {
			n += step
		} else {
			n++
		}
	}
	return n
}

// findInGroup takes a group's brokers. master and q may be nil.
func (f *findings) findInGroup(name string, brokers []*brokerReport, master *brokerReport, q *quorumReport) {
	if master == nil || !master.runs() || master.reports(adminext.GroupRefusesSends) {
		f.add(adminext.GroupRefusesSends, name, "", 0)
	}
	if master == nil || !master.knowsDeadLetters {
		f.deadLettersComplete = false
	} else {
		for group, count := range master.deadLetters {
			f.openDeadLetters[group] += count.Alerting()
		}
	}
	f.explainByDownReplicas(name, inService(brokers))
	var outOfSync []string
	var absent []*brokerReport
	for _, b := range inService(brokers) {
		gains := b.gainsOn(master)
		f.findInBroker(b, brokers, gains)
		if gains {
			f.catchingUp = append(f.catchingUp, b.Addr)
			f.spared = append(f.spared, adminext.Condition{
				Name: adminext.ReplicaOutOfSync, Subject: name, Detail: strconv.FormatInt(b.replica.BrokerID, 10),
			})
			continue
		}
		if q != nil && b.replica != nil && !slices.Contains(q.groups[name].InSyncReplicas, *b.replica) &&
			!slices.Contains(q.learners[name], b.replica.BrokerID) && b.Config["asyncLearner"] != "true" {
			outOfSync = append(outOfSync, strconv.FormatInt(b.replica.BrokerID, 10))
			absent = append(absent, b)
			f.explainBySlowness(name, b, master)
		}
	}
	slices.Sort(outOfSync)
	if len(outOfSync) > 0 {
		f.add(adminext.ReplicaOutOfSync, name, strings.Join(outOfSync, ", "), 0)
		f.explainByReplicas(caseID{adminext.ReplicaOutOfSync, name}, absent)
	}
}

// gainsOn reports whether the replica's catch-up needs no person, as its master judges. master may be nil.
func (b *brokerReport) gainsOn(master *brokerReport) bool {
	return master != nil && b.err == nil && b.replica != nil &&
		master.Table[alertrule.GainingKey(b.replica.BrokerID)] != ""
}

func (b *brokerReport) reports(name string) bool {
	return slices.ContainsFunc(b.alerts.Conditions, func(c adminext.Condition) bool { return c.Name == name })
}

func (f *findings) findInBroker(b *brokerReport, group []*brokerReport, gains bool) {
	switch {
	case b.stale, cluster.Advice(b.err) != "": // The latter is a problem.
		return
	case b.refuses(), b.isSlow():
		f.unchecked = append(f.unchecked, reasonf("%v: %v", b.Addr, reasonOf(b.err)))
		return
	case b.err != nil:
		f.add(adminext.ProcessDown, b.Addr, "", 0)
		return
	case b.unchecked != nil:
		f.unchecked = append(f.unchecked, reasonf("%v: %v", b.Addr, reasonOf(b.unchecked)))
	}
	if b.LogDiskRatio > adminext.MaxDiskRatio && !b.reports(adminext.DiskAlmostFull) {
		f.add(adminext.DiskAlmostFull, b.Addr, "commitlog", b.LogDiskRatio)
	}
	if b.NotReady != "" && !gains {
		f.add(adminext.ProcessNotReady, b.Addr, b.NotReady, 0)
	}
	f.addRemarks(b.Addr, b.alerts.Remarks)
	for _, c := range b.alerts.Conditions {
		switch c.Name {
		case adminext.GroupRefusesSends: // Every replica but the master reports it.
		case adminext.SingleCopy, adminext.ReplicaSlow, adminext.SiteBehind, adminext.UncleanElection:
			if !isDrainedReplica(group, c.Detail) {
				f.add(c.Name, b.Name, c.Detail, c.Value)
			}
		default:
			c.Subject = cmp.Or(c.Subject, b.Addr)
			f.conditions = append(f.conditions, c)
		}
	}
}

// findInMirrors judges each mirror by the newest report that any broker has.
func (s *survey) findInMirrors(f *findings) {
	reports := slices.DeleteFunc(s.newestReports(), func(r heardReport) bool { return r.Kind == "proxy" })
	for _, r := range reports {
		hasSuccessor := r.Job != "" && slices.ContainsFunc(reports, func(next heardReport) bool {
			return next.Job == r.Job && next.UptimeMs+next.AgeMs < r.AgeMs // It began after the last report.
		})
		ended := r.Stopped || hasSuccessor
		if !ended && r.AgeMs > maxSilence.Milliseconds() {
			f.add(adminext.ProcessDown, r.Kind+" "+r.Instance, "", 0)
		}
		for _, c := range r.Conditions { // A mirror's rights do not extend to other alerts.
			isAboutProgress := c.Name == adminext.MirrorStalled || c.Name == adminext.MirrorLagging
			stillHolds := isAboutProgress && !ended
			if c.Name == adminext.MirrorLostMessages || stillHolds {
				f.add(c.Name, cmp.Or(c.Subject, r.Instance), "", c.Value)
			}
		}
	}
}
