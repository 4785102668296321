package console

import (
	"github.com/castor-mq/castor/internal/admin/adminclient"
)

// resetPlan is a reset of offsets with its present effect.
type resetPlan struct {
	adminclient.Reset
	brokers           []adminclient.Broker
	moves             []adminclient.OffsetMove
	skipped, replayed int64
}

func (r *request) planReset() (_ *resetPlan, err error) {
	p := &resetPlan{Reset: adminclient.Reset{Group: r.text("group"), Topic: r.text("topic"), Force: true}}
	switch to, timed := r.text("to"), r.text("time") != ""; {
	case to == "start" && !timed:
	case to == "end" && !timed:
		p.Timestamp = adminclient.Latest
	case to == "" && timed:
		p.Timestamp = r.timeMs("time", 0)
	default:
		return nil, r.errorf("Choose either a time, the start or the end.")
	}
	if r.invalid != nil {
		return nil, r.invalid
	}
	p.brokers, err = r.topicBrokers()
	if err != nil {
		return nil, err
	}
	p.moves, err = r.admin.PreviewReset(r.ctx, p.brokers, p.Reset)
	for _, m := range p.moves {
		p.skipped = p.skipped + m.Skipped()
		p.replayed = p.replayed + m.Replayed()
	}
	return p, err
}

func previewReset(r *request) error {
	r.Title = r.T("Reset offsets")
	f := getForm("Preview", r.groupField("group").required(), r.topicField("topic").required(),
		choice("Move to", "to", r.text("to"),
			option{"", "A time"}, option{"start", "The start"}, option{"end", "The end"}),
		r.timeField("Time", "time"))
	r.add(block{Form: f})
	if r.text("group") == "" {
		return nil
	}
	g, err := r.readGroup()
	if err != nil {
		return err
	}
	if r.text("topic") == "" {
		if topic := &f.Fields[1]; len(g.Topics) == 1 {
			topic.Value = g.Topics[0]
		} else if len(g.Topics) > 1 {
			*topic = choice("Topic", "topic", "").withValues(g.Topics...)
		}
		return nil
	}
	p, err := r.planReset()
	if err != nil {
		return err
	}
	t := newTable("Broker", "Queue", "Offset", "New offset", "Skipped", "Replayed")
	for _, m := range paged(r, t, "page", p.moves) {
		t.add(m.Queue.BrokerName, m.Queue.QueueID, m.From, m.To, m.Skipped(), m.Replayed())
	}
	r.add(block{
		Heading: r.T("Preview"), Facts: []fact{{"Skipped", p.skipped}, {"Replayed", p.replayed}}, Table: t,
		Form: postForm(r.http.URL.RequestURI(), "Reset offsets"),
	})
	return nil
}

func resetOffsets(r *request) error {
	const question = "Reset %s in %s? It will skip %d messages and receive %d again."
	p, err := r.planReset()
	if err != nil || !r.confirmed("Reset offsets", question, p.Group, p.Topic, p.skipped, p.replayed) {
		return err
	}
	err = r.changeTopicData(p.Topic, func() error {
		_, err := r.admin.ResetOffsets(r.ctx, p.brokers, p.Reset)
		return err
	})
	return r.redirect(err, href("/group", "group", p.Group, "done", 1))
}
