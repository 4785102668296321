package console

import (
	"fmt"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/lag"
)

// replays are the values of the parameter "to" that go back by a duration, and skip nothing.
var replays = []option{
	{"15m", "Replay the last 15 minutes"}, {"1h", "Replay the last hour"}, {"24h", "Replay the last day"},
}

// planReset returns the reset of the parameters. With "since", a replay keeps the time of its preview.
func (r *request) planReset() (*adminclient.ResetPlan, error) {
	reset := adminclient.Reset{Group: r.text("group"), Topic: r.text("topic"), Force: true}
	reset.Within = r.shown().Within()
	to := r.text("to")
	isReplay := slices.ContainsFunc(replays, func(o option) bool { return o.Value == to })
	switch timed := r.text("time") != ""; {
	case to == "start" && !timed:
	case to == "end" && !timed:
		reset.Timestamp = adminclient.Latest
	case isReplay && !timed:
		reset.Timestamp = r.timeMs("since", r.timeMs("to", 0))
	case to == "" && timed:
		reset.Timestamp = r.timeMs("time", 0)
	default:
		return nil, r.refuse("to", "Choose either a time, a replay, the start or the end.")
	}
	if r.invalid != nil {
		return nil, r.invalid
	}
	brokers, err := r.topicBrokers()
	if err != nil {
		return nil, err
	}
	p, err := r.admin.PreviewReset(r.ctx, brokers, reset)
	if err != nil {
		return nil, err
	}
	if isReplay {
		p.AvoidSkips()
	}
	for _, note := range p.Notes() {
		r.notify(neutral, "", r.sentence(note))
	}
	return p, nil
}

func previewReset(r *request) error {
	r.Title = r.T("Reset offsets")
	targets := append([]option{{"", "A time"}, {"start", "The start"}, {"end", "The end"}}, replays...)
	f := getForm("Preview", r.groupField("group").required(), r.topicField("topic").required(),
		choice("Move to", "to", r.text("to"), targets...), r.timeField("Time", "time"))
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
	for _, m := range paged(r, t, "page", p.Moves) {
		t.add(m.Queue.BrokerName, m.Queue.QueueID, m.From, m.To, m.Skipped(), m.Replayed())
	}
	skipped, replayed := adminclient.SumMoves(p.Moves)
	facts := []fact{{"Skipped", skipped}, {"Replayed", replayed}}
	if p.Timestamp > 0 {
		facts = append(facts, fact{"From", timeCell(p.Timestamp)})
	}
	r.add(block{
		Heading: r.T("Preview"), Facts: facts, Table: t,
		Form: postForm(r.http.URL.RequestURI(), "Reset offsets", hidden("since", fmt.Sprint(p.Timestamp))),
	})
	return nil
}

func resetOffsets(r *request) error {
	const question = "Reset %s in %s? It will skip %d messages and receive up to %d again."
	p, err := r.planReset()
	if err != nil {
		return err
	}
	conclude, err := r.dataRoster(p.Topic)
	if err != nil {
		return err
	}
	r.terms.StateReset(p)
	skipped, replayed := adminclient.SumMoves(p.Moves)
	if !r.confirmed("Reset offsets", question, p.Group, p.Topic, figure(skipped), figure(replayed)) {
		return nil
	}
	return r.redirect(conclude(r.admin.ApplyReset(r.ctx, p)), href("/group", "group", p.Group, "done", 1))
}

// replayAction leads to the preview of a replay, or first to the choice of its topic.
func replayAction(g *lag.Group) cell {
	topic := ""
	if len(g.Topics) == 1 {
		topic = g.Topics[0]
	}
	return action("Replay the last hour", href("/reset", "group", g.Group, "topic", topic, "to", "1h"))
}
