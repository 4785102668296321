package console

import (
	"errors"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/find"
	"github.com/castor-mq/castor/app/admin/redeliver"
)

func redeliverURL(m *find.Match, group string) string {
	return href("/message/redeliver", "broker", m.Broker, "topic", m.StoredIn, "position", m.Position, "group", group)
}

// redeliverButton is empty if the message's state shows that the group would not receive it.
func redeliverButton(m *find.Match, g find.GroupState) cell {
	if redeliver.Obstacle(m, g) != nil {
		return cell{}
	}
	return button("Send again", redeliverURL(m, g.Group))
}

// redeliverForm serves the consumer groups that have no row of their own.
func (r *request) redeliverForm(m *find.Match) *form {
	return postForm(redeliverURL(m, ""), "Send again", r.groupField("group").required())
}

func (r *request) sentRedeliverForm() *form {
	target := href("/message/redeliver", "broker", r.text("broker"), "topic", r.text("topic"),
		"position", r.text("position"))
	return postForm(target, "Send again", r.groupField("group").required())
}

func redeliverMessage(r *request) error {
	r.Title = r.T("Send again")
	m, err := r.message()
	if err != nil {
		return err
	}
	client := r.bulkClient()
	topic := m.Topic()
	plan, err := redeliver.Plan(r.ctx, client, r.text("group"), topic, m.OffsetID())
	if errors.Is(err, adminclient.ErrUnsubscribed) || errors.Is(err, adminclient.ErrBroadcasts) {
		return r.blame("group", err)
	} else if err != nil {
		return err
	}
	r.terms.State(plan.Warnings, plan.DeadLetter != nil)
	const question = "Send the message %s of %s to %s again? No other consumer group gets it."
	if !r.confirmed("Send again", question, abbreviate(m.ID()), plan.Topic, plan.Group) {
		for _, warning := range plan.Warnings {
			r.notify(caution, "Note:", r.sentence(warning))
		}
		return nil
	}
	page := messageURL(m.Broker.Name, topic, m.Record.PhyOffset())
	return r.redirect(client.Redeliver(r.ctx, plan), page+"&done=1")
}
