package console

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/alertrule"
)

// maxKeptFor bounds the time for which a session keeps a costly part of the status.
const maxKeptFor = 30 * time.Second

// comparison says how the broker groups' settings differ.
type comparison struct {
	differences []string
	problems    []status.Reason
	at          time.Time
}

// judgedConsumers holds the verdicts on the consumer groups until they must be read again.
type judgedConsumers struct {
	status.Consumers
	until time.Time
}

// compareSettings completes a status. Reading all topics costs too much for every refresh of the page, so a session
// keeps the result for a while.
func (r *request) compareSettings(report *status.Status) {
	c := r.session.compared.Load()
	now := r.server.clock.Now()
	if c == nil || now.Sub(c.at) > maxKeptFor {
		groups := status.Status{Groups: report.Groups}
		c = &comparison{differences: status.DifferingSettings(r.ctx, r.admin, &groups), at: now}
		c.problems = groups.Problems
		if r.ctx.Err() == nil {
			r.session.compared.Store(c)
		}
	}
	report.Differences = c.differences
	report.Problems = append(report.Problems, c.problems...)
	report.Healthy = report.Healthy && len(c.problems) == 0
}

// judgeConsumers completes a status. A session keeps the verdicts for a multiple of the time that they took, so the
// page of a small cluster is as new as castor status, and that of a large one does not load its brokers.
func (r *request) judgeConsumers(report *status.Status) {
	const idleFactor, cheap = 100, 50 * time.Millisecond
	c := r.session.judged.Load()
	began := r.server.clock.Now()
	if c == nil || began.After(c.until) {
		c = &judgedConsumers{Consumers: report.JudgeConsumers(r.ctx, r.admin)}
		if took := r.server.clock.Now().Sub(began); took > cheap && r.ctx.Err() == nil {
			c.until = began.Add(min(idleFactor*took, maxKeptFor))
			r.session.judged.Store(c)
		}
	}
	report.AddConsumers(c.Consumers)
}

// addTroubledConsumers shows the verdicts that the status has on consumer groups.
func (r *request) addTroubledConsumers(c status.Consumers) {
	t := newTable("Consumer group", "State", "Reason")
	for _, v := range c.Troubled {
		t.add(groupLink(v.Name), findingBadge(v.Finding), wideProse(r.reason(v.Finding)))
	}
	if c.More > 0 {
		t.Links = []cell{link(r.T("Further consumer groups that need attention: %d", c.More), "/groups")}
	}
	if len(t.Rows) > 0 {
		r.add(block{
			Heading: r.T("Consumer groups that are not keeping up"), Table: t,
			Note: "A consumer group changes the state of the cluster only when it raises an alert.",
		})
	}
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
	for _, fault := range report.Faults {
		t.add(badge(caution, "Warning"), prose(p.explain(fault.Reason)), "", "")
	}
	for _, line := range report.Unchecked {
		t.add(unknownCell(), prose(p.explain(line)), "", "")
	}
	for _, name := range report.UnfinishedUpgrades {
		text := p.withCode("The upgrade of %s waits for `castor upgrade finish`.", name)
		t.add(badge(caution, "Warning"), prose(text), "", "")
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
	case adminext.QueuesUnread, adminext.ConsumerFailing, adminext.BacklogFillsDisk,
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
func (r *request) addVerdict(report *status.Status) {
	t := r.findings(report)
	critical := len(t.Rows) > 0 && t.Rows[0][0].Tone == bad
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
	if len(t.Rows) > 1 && report.Next.Text != "" {
		r.notify(neutral, "Next step:", r.explain(report.Next))
	}
	for _, line := range report.NotProbed {
		r.notify(neutral, "A path of clients was not probed.", r.explain(line))
	}
	for _, note := range report.DrainNotes() {
		r.notify(neutral, "A host is drained.", r.explain(note))
	}
	if len(t.Rows) > 0 {
		r.addTable("", "findings", t)
	}
	r.addTroubledConsumers(report.Consumers)
	r.addRemarks(report.Remarks)
}

// addRemarks must follow all other advice, because a remark may advise to give messages up.
func (r *request) addRemarks(remarks []status.Reason) {
	t := newTable("Finding")
	for _, remark := range remarks {
		t.add(prose(r.explain(remark)))
	}
	if len(remarks) > 0 {
		r.add(block{Note: "Some unread messages raise no alert.", Table: t})
	}
}
