package console

import (
	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/lag"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// addMisses lists what a group has missed, if it has missed anything.
func (r *request) addMisses(g *lag.Group) {
	if len(g.Misses) == 0 {
		return
	}
	r.Actions = append(r.Actions, button("Dismiss missed messages", href("/group/dismiss", "group", g.Group)))
	t := newTable("Topic", "Broker", "Queue", "First offset", "Last offset", "Messages", "Reason", "Time")
	for _, m := range g.Misses {
		reason := toCell(string(m.Reason)) // A later release may have more reasons.
		if text := stateReasons[m.Reason]; text != "" {
			reason = cell{Text: r.T(text), Style: "prose wide"}
		}
		t.add(topicLink(m.Topic), m.Broker, toCell(m.QueueID), m.Begin, m.End-1, m.Count, reason, timeCell(m.TimeMs))
	}
	r.addTable("Missed messages", "missed", t)
}

func dismissMissed(r *request) error {
	q := adminext.MissQuery{Group: r.text("group")}
	if q.Group == "" || q.Group == adminext.EveryGroup { // Brokers would take it for more than one group.
		return r.errorf("Name a consumer group.")
	}
	brokers, err := r.allGroups()
	if err != nil {
		return err
	}
	brokers = r.admin.WithoutNeighbors(brokers)
	list, err := adminclient.AskMisses(r.ctx, brokers, q, r.admin.Missed)
	const text = "Dismiss %d missed messages of %s? They are no longer listed, and raise no alert."
	if err != nil || !r.confirmed("Dismiss", text, count(adminclient.CountMissed(list)), q.Group) {
		return err
	}
	_, err = adminclient.AskMisses(r.ctx, brokers, q, r.admin.DismissMissed)
	return r.redirect(err, href("/group", "group", q.Group, "done", 1))
}

func chooseSubscription(r *request) error {
	r.Title = r.T("Unsubscribe")
	r.add(block{Form: r.unsubscribeForm()})
	return nil
}

func (r *request) unsubscribeForm() *form {
	return postForm("/group/unsubscribe", "Unsubscribe",
		r.groupField("group").required(), r.topicField("topic").required())
}

func unsubscribe(r *request) error {
	const question = "Unsubscribe %s from %s? It gives up %d unread messages. You can undo that in the history."
	group := r.text("group")
	r.Title = r.T("Unsubscribe")
	roster, err := r.admin.Roster(r.ctx, r.admin.Cluster)
	if err != nil {
		return err
	}
	var approved bool
	_, err = r.admin.Unsubscribe(r.ctx, roster, group, r.text("topic"), func(n int64) bool {
		approved = r.confirmed("Unsubscribe", question, group, r.text("topic"), count(n))
		return approved
	})
	if !approved {
		return err
	}
	return r.redirect(err, href("/group", "group", group, "done", 1))
}
