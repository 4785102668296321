package console

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

// restoreWait is how long a page waits for a restoration. The brokers go on afterwards.
const restoreWait = 25 * time.Second

// restoreLink returns the link to the restoration of what an event has removed, or an empty cell.
func restoreLink(e *adminext.Event) cell {
	deleting := []code.Request{
		code.DeleteTopicInBroker, code.DeleteTopicInBrokerList, code.EmptyTopic,
		code.DeleteSubscriptionGroup, code.DeleteSubscriptionGroupList, code.EndSubscription,
	}
	if !slices.ContainsFunc(deleting, func(rc code.Request) bool { return rc.String() == e.Request }) {
		return cell{}
	}
	return action("Restore", href("/restore", "subject", e.Subject, "at", e.TimeMs))
}

func (r *request) planRestore(client *adminclient.Client) (*adminclient.RestorePlan, error) {
	r.Title = r.T("Restore")
	q := adminclient.RestoreQuery{Subject: r.text("subject"), ID: r.text("id")}
	if r.text("at") != "" {
		q.AtMs = r.number("at", 1, math.MaxInt64)
	}
	if r.invalid != nil {
		return nil, r.invalid
	}
	return client.PlanRestore(r.ctx, q)
}

// previewRestore is the page of one deletion.
func previewRestore(r *request) error {
	plan, err := r.planRestore(r.admin)
	if err != nil {
		return err
	}
	r.showRestoration(plan)
	return nil
}

func restoreDeletion(r *request) error {
	// The client of a page gives up a server at its first failure, so it cannot follow a failover.
	client := r.client(r.session.credentials, r.server.cfg.Admin.Transport)
	plan, err := r.planRestore(client)
	if err != nil {
		return err
	}
	r.stateRestoration(plan)
	if !r.isCovered() {
		r.showRestoration(plan)
		return nil
	}
	ctx, cancel := context.WithTimeout(r.ctx, restoreWait)
	defer cancel()
	before := countRestored(plan)
	err = client.Restore(ctx, plan, func(adminclient.DeletionPart) {})
	isComplete := err == nil && len(plan.Gaps) == 0
	if isComplete || countRestored(plan) > before || errors.Is(err, context.DeadlineExceeded) {
		r.status = http.StatusOK
	}
	if err == nil || plan.Refusal() != nil {
		r.audit(err) // The server audits only redirections and returned errors, and this page shows the outcome.
		err = nil
	}
	if errors.Is(err, context.DeadlineExceeded) {
		r.audit(err)
		r.notify(neutral, "The brokers are still restoring. Press Restore again to finish.", "")
		err = nil
	}
	r.showRestoration(plan)
	return err
}

// stateRestoration sets the terms under which the page of a deletion offers to restore it.
func (r *request) stateRestoration(plan *adminclient.RestorePlan) {
	r.terms = change.Terms{}
	r.terms.Count(int64(len(plan.Losses)), int64(len(plan.Gaps)))
}

// offerRestoration leads from the page of a name that does not exist to its last deletion, if that
// is kept.
func (r *request) offerRestoration(subject string) {
	plan, err := r.admin.PlanRestore(r.ctx, adminclient.RestoreQuery{Subject: subject})
	if err == nil && !plan.Done() {
		d := plan.Selected()
		r.add(block{
			Heading: r.T("It was deleted"), Facts: []fact{{"Deleted", timeCell(d.TimeMs)}},
			Actions: []cell{action("Restore", href("/restore", "subject", subject, "id", d.ID))},
		})
	}
}

func countRestored(plan *adminclient.RestorePlan) (parts int) {
	for _, step := range plan.Steps {
		for _, p := range step.Parts {
			if p.State == adminext.Restored {
				parts++
			}
		}
	}
	return parts
}

// showRestoration shows a plan before or after it is carried out.
func (r *request) showRestoration(plan *adminclient.RestorePlan) {
	d := plan.Selected()
	for _, g := range plan.Gaps {
		r.notify(caution, "A broker group is left out. Restore again later.", g.Broker+": "+r.sentence(g.Reason))
	}
	t := newTable("Subject", "Broker", "State", "Messages", "Restored messages", "Whole until", "Kept until")
	for _, step := range plan.Steps {
		for _, p := range step.Parts {
			t.add(p.Subject, p.Broker, partState(p), p.Messages, p.RestoredMessages,
				timeCell(p.WholeUntilMs), timeCell(p.UntilMs))
		}
	}
	what := label("Deleted")
	if d.Emptied {
		what = "Emptied"
	}
	card := block{Facts: []fact{{"Subject", d.Subject}, {what, timeCell(d.TimeMs)}}, Table: t}
	if topic := d.Parts[0].Topic; topic != "" {
		card.Facts = append(card.Facts, fact{"Topic", topic})
	}
	refusal := plan.Refusal()
	switch {
	case refusal != nil:
		r.notify(bad, "This cannot be restored now.", r.sentence(refusal.Error()))
	case plan.Done() && len(plan.Gaps) == 0:
		r.notify(good, "It is restored.", "")
	default:
		r.stateRestoration(plan)
		card.Form = postForm(href("/restore", "subject", d.Subject, "id", d.ID), "Restore", r.termsField())
	}
	r.add(card)
	wayOn := plan.WayOn()
	if wayOn != nil {
		commands := newTable("Command")
		for _, line := range wayOn {
			commands.add(prose(asCode(line)))
		}
		r.add(block{Heading: r.T("The name is in use again"), Table: commands,
			Note: "Stop the clients that create it, and then run these commands. What they delete is kept too."})
	}
	if len(plan.Losses) > 0 {
		losses := newTable("What does not come back")
		for _, loss := range plan.Losses {
			losses.add(prose(r.sentence(loss)))
		}
		r.add(block{Table: losses})
	}
	r.showOtherDeletions(plan.Others)
}

func partState(p adminclient.DeletionPart) cell {
	switch p.State {
	case adminext.Restored:
		return badge(good, "Restored")
	case adminext.Restoring:
		return cell{Text: fmt.Sprint(p.Percent, "%")}
	}
	return badge(neutral, "Not restored")
}

func (r *request) showOtherDeletions(others []adminclient.Deletion) {
	if len(others) == 0 {
		return
	}
	t := newTable("Time", "Messages", "Kept until", "")
	for _, d := range others[:min(len(others), pageSize)] {
		t.add(timeCell(d.TimeMs), d.Messages, timeCell(d.UntilMs),
			action("Restore", href("/restore", "subject", d.Subject, "id", d.ID)))
	}
	r.add(block{Heading: r.T("Other deletions of this name"), Table: t})
}

// showWaiting adds to the question before a deletion the messages that are not in the topic's queues.
func (r *request) showWaiting(brokers []adminclient.Broker, topic string) {
	w := r.admin.TopicWaiting(r.ctx, brokers, topic)
	if w == nil || w.Partial {
		r.notify(caution, "Not all messages that wait for this topic could be counted.", "")
	}
	if w != nil {
		r.add(block{Heading: r.T("Messages that wait for this topic"), Facts: []fact{
			{"Timer messages", w.Timers}, {"Delayed messages", w.Delayed},
			{"Open transactions", w.Transactions}, {"Retries", w.Retries},
		}})
	}
}
