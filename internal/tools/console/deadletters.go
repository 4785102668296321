package console

import (
	"cmp"
	"io"
	"maps"
	"math"
	"net/http"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/tools/adminclient"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

func showDeadLetterGroups(r *request) error {
	r.Title = r.T("Dead letters")
	topics, err := r.admin.Topics(r.ctx)
	if err != nil {
		return err
	}
	var groups []string
	for _, topic := range topics {
		if group, ok := strings.CutPrefix(topic, message.DLQPrefix); ok && r.matches(group) {
			groups = append(groups, group)
		}
	}
	t := newTable("Group", "Messages", "Last message (UTC)")
	groups = paged(r, t, "page", groups)
	sizes := maps.Collect(gather(r, groups, func(g string) (topicSize, error) {
		return r.topicSize(message.DLQPrefix + g)
	}))
	for _, group := range groups {
		t.add(link(group, href("/dead/group", "group", group)), sizes[group].messages, sizes[group].last)
	}
	r.add(block{Form: getForm("Filter", r.textField("Name contains", "q")), Table: t})
	if jobs := r.server.jobs.ofUser(r.User); len(jobs) > 0 {
		t := newTable("Group", "Messages", "State")
		for _, j := range slices.Backward(jobs) {
			t.add(link(j.group, href("/job", "id", j.id)), j.sent.Load(), j.state())
		}
		r.addTable("Resend", "jobs", t)
	}
	return nil
}

// deadLetters locates a time range of a group's dead letters, or the one at a position.
func (r *request) deadLetters() ([]adminclient.Span, error) {
	topic := message.DLQPrefix + r.text("group")
	if r.text("offset") != "" {
		queue, offset := r.number("queue", 0, math.MaxInt32), r.number("offset", 0, math.MaxInt64-1)
		b, err := r.admin.TopicBroker(r.ctx, topic, r.text("broker"))
		if err = cmp.Or(r.invalid, err); err != nil {
			return nil, err
		}
		return []adminclient.Span{{Queue: b.Queue(topic, int32(queue)), Begin: offset, End: offset + 1}}, nil
	}
	begin, end := r.timeMs("from", 0), r.timeMs("before", adminclient.Latest)
	if r.invalid != nil {
		return nil, r.invalid
	}
	return r.admin.Spans(r.ctx, topic, begin, end)
}

func showDeadLetters(r *request) error {
	group := r.text("group")
	r.Title = r.T("Dead letters") + " · " + group
	spans, err := r.deadLetters()
	r.warn(ignoring(err, code.TopicNotExist))
	if selection := []any{"group", group, "from", r.text("from"), "before", r.text("before"), "tz", r.text("tz")}; len(spans) > 0 {
		r.Actions = []cell{
			action("Export", href("/dead/export", selection...)),
			button("Resend all", href("/dead/resend", selection...)),
		}
	}
	t := newTable("Time", "Topic", "Attempts", "Body", "Message ID", "")
	r.browse(t, spans, func(q adminclient.Queue, m *adminclient.Message) []any {
		resend := href("/dead/resend", "group", group, "broker", m.Broker.Name, "queue", m.Record.QueueID(),
			"offset", m.Record.QueueOffset())
		return []any{timeCell(m.Record.StoreTimestamp()), m.OriginalTopic(), m.Record.ReconsumeTimes(),
			r.bodyPreview(m), messageLink(q, m), button("Resend", resend)}
	})
	r.add(block{Table: t, Form: getForm("Filter", hidden("group", group),
		r.timeField("From (UTC)", "from"), r.timeField("Before (UTC)", "before"))})
	return nil
}

func exportDeadLetters(r *request) error {
	spans, err := r.deadLetters()
	if err == nil { // A refusal can be shown only before the download begins.
		err = r.bulkClient().ExportDeadLetters(r.ctx, firstOf(spans), io.Discard, func() {})
	}
	if err != nil {
		return err
	}
	r.beginDownload("dead-letters.jsonl")
	err = r.bulkClient().ExportDeadLetters(r.ctx, spans, r.w, func() {})
	if r.audit(err); err != nil {
		panic(http.ErrAbortHandler) // The browser must not take a partial file for a complete one.
	}
	return nil
}

func resendDeadLetters(r *request) error {
	spans, err := r.deadLetters()
	if err != nil {
		return err
	}
	resend := adminclient.Resend{Group: r.text("group"), Spans: spans, ToTopic: r.text("to") == "topic"}
	const question = "Resend %d dead letters of %s? They also stay in this list until they expire."
	if !r.confirmed("Resend", question, adminclient.CountMessages(spans), resend.Group) {
		f := r.Blocks[0].Form
		f.Fields = append(f.Fields, choice("Deliver to", "to", "",
			option{"", "This group only"}, option{"topic", "The original topic and all its groups"}))
		return nil
	}
	j := r.server.jobs.start(r.User, r.bulkClient(), resend)
	if j == nil {
		return r.errorf("A resend of this group, or too many others, are still running.")
	}
	return r.redirect(nil, href("/job", "id", j.id))
}

// firstOf returns the span of the first message, if there is one.
func firstOf(spans []adminclient.Span) []adminclient.Span {
	if len(spans) == 0 {
		return nil
	}
	return []adminclient.Span{{Queue: spans[0].Queue, Begin: spans[0].Begin, End: spans[0].Begin + 1}}
}
