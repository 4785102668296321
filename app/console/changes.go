package console

import (
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// maxShownChanges bounds the events that the page of the history reads.
const maxShownChanges = 1000

var actionLabels = map[adminext.Action]label{
	adminext.Created: "Created", adminext.Changed: "Changed", adminext.Deleted: "Deleted",
	adminext.Requested: "Requested", adminext.Unconfirmed: "Not confirmed",
}

// showChanges is the page of the history of administrative changes.
func showChanges(r *request) error {
	r.Title = r.T("History")
	r.add(block{
		Note: "Give a subject's exact name, such as orders or Topic:orders. A final * stands for any text.",
		Form: getForm("Filter", r.textField("Subject", "subject"), r.textField("User", "user"),
			r.timeField("Since", "since"), r.timeField("Before", "before")),
	})
	q := adminext.HistoryQuery{
		Subject: r.text("subject"), User: r.text("user"), SinceMs: r.timeMs("since", 0), UntilMs: r.timeMs("before", 0),
		Limit: maxShownChanges,
	}
	if r.invalid != nil {
		return r.invalid
	}
	h, err := r.admin.History(r.ctx, q)
	if err != nil {
		return err
	}
	for _, g := range h.Gaps {
		r.notify(caution, "The changes of a broker group may be missing.", g.Broker+": "+r.sentence(g.Reason))
	}
	if h.More {
		r.notify(neutral, "Older changes are left out. Narrow the filter to see them.", "")
	}
	slices.Reverse(h.Events)
	t := newTable("Time", "Subject", "Topic", "Change", "Values", "User", "Address", "Broker", "")
	for _, e := range paged(r, t, "page", h.Events) {
		what := toCell(string(e.Action)) // A later release may have more actions.
		if text := actionLabels[e.Action]; text != "" {
			what = cell{Label: text}
		}
		values := adminclient.ChangeLines(&e.Event)
		if e.Omitted > 0 {
			values = append(values, r.T("Further values were not kept: %d", e.Omitted))
		}
		if e.Error != "" {
			values = append(values, r.T("The request has failed: %s", r.sentence(e.Error)))
		}
		if len(values) == 0 {
			values = []string{e.Request}
		}
		where := e.Broker
		if replica := adminclient.ChangedReplica(&e.Event); replica != "" {
			where += " · " + replica
		}
		t.add(timeCell(e.TimeMs), link(e.Subject, href("/history", "subject", e.Subject)), e.Topic, what,
			cell{Text: strings.Join(values, "; "), Style: "prose wide"}, e.User, e.Address, where,
			restoreLink(&e.Event))
	}
	r.add(block{Table: t})
	return nil
}
