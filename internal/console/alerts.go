package console

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/admin/adminclient"
	"github.com/castor-mq/castor/internal/admin/lag"
	"github.com/castor-mq/castor/internal/admin/status"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/alertrule"
)

// comparison has the costly findings: how the broker groups' settings differ, and which consumer groups
// need a person.
type comparison struct {
	differences  []string
	problems     []status.Reason
	consumers    []troubledGroup // The worst comes first.
	consumersErr error
	at           time.Time
}

// troubledGroup is a consumer group that the page Consumers shows in red.
type troubledGroup struct {
	name string
	lag.Finding
}

func (r *request) troubledGroups(report *status.Status) (list []troubledGroup, _ error) {
	var masters []adminclient.Broker
	for _, g := range report.Groups {
		for _, replica := range g.Replicas {
			if replica.Master && replica.Error == "" { // The status reports the others.
				masters = append(masters, adminclient.Broker{Cluster: g.Cluster, Name: g.Name, Addr: replica.Addr})
			}
		}
	}
	groups, err := lag.Read(r.ctx, r.admin, masters, adminext.BacklogQuery{})
	lag.SortWorstFirst(groups)
	for _, g := range groups {
		if worst := g.Diagnose()[0]; worst.Severity == lag.Critical && !g.Excused {
			list = append(list, troubledGroup{g.Group, worst})
		}
	}
	return list, err
}

// addTroubledGroups lists the first of those that no alert names.
func (r *request) addTroubledGroups(t *table, report *status.Status, groups []troubledGroup) {
	const maxListed = 5
	groups = slices.DeleteFunc(slices.Clone(groups), func(g troubledGroup) bool {
		return slices.ContainsFunc(report.Alerts, func(a status.Alert) bool { return a.Subject == g.name })
	})
	for _, g := range groups[:min(len(groups), maxListed)] {
		text := r.T("Consumer group %s: %s", g.name, r.reason(g.Finding))
		t.add(findingBadge(g.Finding), prose(text), "", action("Details", href("/group", "group", g.name)))
	}
	if more := len(groups) - maxListed; more > 0 {
		text := r.T("Further consumer groups that need attention: %d", more)
		t.add(badge(caution, "Warning"), prose(text), "", action("Details", "/groups"))
	}
}

// compareSettings completes a status, and returns the troubled consumer groups. Reading all topics and lags
// costs too much for every refresh of the page, so a session keeps the result for a while.
func (r *request) compareSettings(report *status.Status) []troubledGroup {
	const keptFor = 30 * time.Second
	c := r.session.compared.Load()
	now := r.server.clock.Now()
	if c == nil || now.Sub(c.at) > keptFor {
		groups := status.Status{Groups: report.Groups}
		c = &comparison{differences: status.DifferingSettings(r.ctx, r.admin, &groups), at: now}
		c.consumers, c.consumersErr = r.troubledGroups(report)
		c.problems = groups.Problems
		if r.ctx.Err() == nil {
			r.session.compared.Store(c)
		}
	}
	report.Differences = c.differences
	report.Problems = append(report.Problems, c.problems...)
	report.Healthy = report.Healthy && len(c.problems) == 0
	r.warn(c.consumersErr)
	return c.consumers
}

// findings lists all that is wrong or unknown, the worst first.
func (p *page) findings(report *status.Status) *table {
	t := newTable("Severity", "Finding", "Alert", "")
	for _, problem := range report.Problems {
		isAlert := func(a status.Alert) bool { return a.Summary.Text == problem.Text }
		if !slices.ContainsFunc(report.Alerts, isAlert) {
			t.add(badge(bad, "Critical"), prose(p.explain(problem)), "", "")
		}
	}
	for _, a := range report.Findings {
		severity := badge(caution, "Warning")
		if a.Severity == alertrule.Critical {
			severity = badge(bad, "Critical")
		}
		t.add(severity, prose(p.describeAlert(a)), a.Name, alertAction(a))
	}
	for _, name := range slices.Sorted(maps.Keys(report.MoreFindings)) {
		text := p.T("Further alerts of this kind: %d", report.MoreFindings[name])
		t.add(badge(caution, "Warning"), prose(text), name, "")
	}
	for _, line := range report.Unchecked {
		t.add(unknownCell(), prose(p.explain(line)), "", "")
	}
	for _, name := range report.UnfinishedUpgrades {
		t.add(badge(caution, "Warning"), prose(p.T("The upgrade of %s waits for castor upgrade finish.", name)), "", "")
	}
	for _, line := range report.UnknownSettings {
		t.add(badge(caution, "Warning"), prose(p.explain(line)), "", "")
	}
	for _, line := range report.Differences {
		t.add(badge(caution, "Settings differ"), prose(p.sentence(line)), "", "")
	}
	return t
}

// describeAlert returns an alert with its effects and its remedy.
func (p *page) describeAlert(a status.Alert) string {
	parts := []string{p.explain(a.Summary)}
	if a.Name == adminext.DeadLetters {
		return p.join(parts[0], p.T("Repair the consumer. Then follow Details to resend or dismiss them."))
	}
	for _, e := range a.Effects {
		parts = append(parts, strings.TrimSpace(p.explain(e.Summary)+" "+p.explain(e.Remedy)))
	}
	if a.MoreEffects > 0 {
		parts = append(parts, p.T("Further findings with this cause: %d.", a.MoreEffects))
	}
	return strings.TrimSpace(strings.Join(append(parts, p.explain(a.Remedy)), " "))
}

// alertAction leads to the page on which an alert is dealt with.
func alertAction(a status.Alert) cell {
	if a.Name == adminext.QueuesUnreadable && slices.Contains(a.Args, "") { // It names no consumer group.
		return action("Details", href("/topic", "topic", a.Subject))
	}
	switch a.Name {
	case adminext.QueuesUnread, adminext.ConsumerFailing,
		adminext.ConsumerLagging, adminext.MessagesMissed, adminext.MessagesExpiring, adminext.QueuesUnreadable,
		adminext.SubscriptionsDiffer, adminext.ClientIDShared, adminext.OrderIgnored, adminext.FilterFails:
		return action("Details", href("/group", "group", a.Subject))
	case adminext.DeadLetters:
		return action("Details", href("/dead/group", "group", a.Subject))
	case adminext.TransactionUndecided:
		return action("Details", href("/transactions"))
	case adminext.TransactionsDiscarded:
		return action("Details", href("/transactions", "show", "discarded"))
	}
	return cell{}
}

// addVerdict opens the page. It is green only if nothing is wrong, unknown or missing.
func (r *request) addVerdict(report *status.Status, consumers ...troubledGroup) {
	t := r.findings(report)
	critical := len(t.Rows) > 0 && t.Rows[0][0].Tone == bad
	r.addTroubledGroups(t, report, consumers)
	switch {
	case critical:
		r.notify(bad, "The cluster needs attention.", "")
	case len(t.Rows) > 0 || len(r.Notices) > 0 || report.NeedsAttention():
		r.notify(caution, "Every broker group accepts sends, but there are warnings.", "")
	case len(report.CatchingUp) > 0:
		r.notify(neutral, "No fault was found, but a replica is still catching up.", "")
	case !report.AllWell():
		r.notify(neutral, "No fault was found, but not every path of clients was probed.", "")
	default:
		r.notify(good, "Every broker group accepts sends, and no alert fires.", "")
	}
	for _, line := range report.NotProbed {
		r.notify(neutral, "A path of clients was not probed.", r.explain(line))
	}
	var remarks []string
	for _, remark := range report.Remarks {
		remarks = append(remarks, r.explain(remark))
	}
	if len(remarks) > 0 {
		r.notify(neutral, "Some unread messages raise no alert.", strings.Join(remarks, ". "))
	}
	for _, note := range report.DrainNotes() {
		r.notify(neutral, "A host is drained.", r.explain(note))
	}
	if len(t.Rows) > 0 {
		r.addTable("", "findings", t)
	}
}
