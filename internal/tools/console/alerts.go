package console

import (
	"maps"
	"slices"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/tools/adminclient"
)

// comparison is the result of comparing the groups' settings.
type comparison struct {
	differences []string
	problems    []adminclient.Reason
	at          time.Time
}

// compareSettings completes a status. Reading all topics costs too much for every refresh of the
// page, so a session keeps the result for a while.
func (r *request) compareSettings(status *adminclient.Status) {
	const keptFor = 30 * time.Second
	c, now := r.session.compared.Load(), r.server.clock.Now()
	if c == nil || now.Sub(c.at) > keptFor {
		groups := adminclient.Status{Groups: status.Groups}
		c = &comparison{differences: r.admin.DifferingSettings(r.ctx, &groups), at: now}
		if c.problems = groups.Problems; r.ctx.Err() == nil {
			r.session.compared.Store(c)
		}
	}
	status.Differences, status.Problems = c.differences, append(status.Problems, c.problems...)
	status.Healthy = status.Healthy && len(c.problems) == 0
}

// findings lists all that is wrong or unknown, the worst first.
func (p *page) findings(status *adminclient.Status) *table {
	t := newTable("Severity", "Finding", "Alert", "")
	for _, problem := range status.Problems {
		isAlert := func(a adminclient.Alert) bool { return a.Summary.Text == problem.Text }
		if !slices.ContainsFunc(status.Alerts, isAlert) {
			t.add(badge(bad, "Critical"), prose(p.explain(problem)), "", "")
		}
	}
	for _, a := range status.Alerts {
		severity := badge(caution, "Warning")
		if a.Severity == adminclient.SeverityCritical {
			severity = badge(bad, "Critical")
		}
		t.add(severity, prose(p.explain(a.Summary)), a.Name, alertAction(a))
	}
	for _, name := range slices.Sorted(maps.Keys(status.MoreAlerts)) {
		text := p.T("Further alerts of this kind: %d", status.MoreAlerts[name])
		t.add(badge(caution, "Warning"), prose(text), name, "")
	}
	for _, line := range status.Unchecked {
		t.add(unknownCell(), prose(p.explain(line)), "", "")
	}
	for _, name := range status.UnfinishedUpgrades {
		t.add(badge(caution, "Warning"), prose(p.T("The upgrade of %s waits for mqadmin finishUpgrade.", name)), "", "")
	}
	for _, line := range status.Differences {
		t.add(badge(caution, "Settings differ"), prose(p.sentence(line)), "", "")
	}
	return t
}

// alertAction leads to the page on which an alert is dealt with.
func alertAction(a adminclient.Alert) cell {
	switch a.Name {
	case adminext.ConsumerLagging, adminext.MessagesMissed, adminext.MessagesExpiring, adminext.QueuesUnreadable,
		adminext.SubscriptionsDiffer, adminext.ClientIDShared, adminext.OrderIgnored:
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
func (r *request) addVerdict(status *adminclient.Status) {
	t := r.findings(status)
	switch {
	case len(t.Rows) > 0 && t.Rows[0][0].Tone == bad:
		r.notify(bad, "The cluster needs attention.", "")
	case len(t.Rows) > 0 || len(r.Notices) > 0 || !status.AllWell():
		r.notify(caution, "Every broker group accepts sends, but there are warnings.", "")
	default:
		r.notify(good, "Every broker group accepts sends, and no alert fires.", "")
	}
	for _, note := range status.DrainNotes() {
		r.notify(neutral, "A host is drained.", r.explain(note))
	}
	if len(t.Rows) > 0 {
		r.addTable("", "findings", t)
	}
}
