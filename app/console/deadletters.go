package console

import (
	"cmp"
	"io"
	"maps"
	"math"
	"net/http"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/deadletter"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

// deadLetterCounts sums the brokers' counts by group. If a broker does not tell its counts, the
// result has every group with a dead-letter topic, and is not complete.
func (r *request) deadLetterCounts() (_ map[string]adminext.DeadLetterCount, complete bool, _ error) {
	brokers, err := r.mastersWithNeighbors()
	if err != nil {
		return nil, false, err
	}
	sums, failures := deadletter.Count(r.ctx, r.admin, brokers)
	for _, b := range brokers {
		r.warn(failures[b.Name])
	}
	if len(failures) == 0 {
		return sums, true, nil
	}
	topics, err := r.visibleTopics()
	for _, topic := range topics {
		if group, ok := strings.CutPrefix(topic, message.DLQPrefix); ok {
			sums[group] = adminext.DeadLetterCount{Total: sums[group].Total, Open: sums[group].Open}
		}
	}
	return sums, false, err
}

func showDeadLetterGroups(r *request) error {
	r.Title = r.T("Dead letters")
	counts, complete, err := r.deadLetterCounts()
	if err != nil {
		return err
	}
	groups := slices.DeleteFunc(slices.Collect(maps.Keys(counts)), func(g string) bool { return !r.matches(g) })
	slices.SortFunc(groups, func(a, b string) int {
		return cmp.Or(cmp.Compare(counts[b].Open, counts[a].Open), cmp.Compare(a, b))
	})
	t := newTable("Consumer group", "State", "To do", "Resent or dismissed", "Total")
	groups = paged(r, t, "page", groups)
	whole := complete && len(r.absent) == 0
	var totals map[string]int64
	if !complete {
		totals = maps.Collect(gather(r, groups, func(group string) (int64, error) {
			spans, err := r.admin.Spans(r.ctx, message.DLQPrefix+group, 0, adminclient.Latest)
			return adminclient.CountMessages(spans), err
		}))
	}
	for _, group := range groups {
		c := counts[group]
		state := unknownCell()
		switch {
		case c.Open > 0:
			state = badge(bad, "To do")
		case whole:
			state = badge(good, "Handled")
		}
		t.add(link(group, href("/dead/group", "group", group)), state, leastCell(whole, c.Open),
			leastCell(whole, c.Total-c.Open), leastCell(whole, max(c.Total, totals[group])))
	}
	filter := r.groupField("q")
	filter.Label = "Name contains"
	r.add(block{Form: getForm("Filter", filter), Table: t})
	if jobs := r.server.jobs.ofUser(r.User); len(jobs) > 0 {
		t := newTable("Consumer group", "Messages", "State")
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
	begin, end := r.timeRange()
	if r.invalid != nil {
		return nil, r.invalid
	}
	spans, err := r.admin.Spans(r.ctx, topic, begin, end)
	if r.text("offset") == "" {
		return spans, err
	}
	queue := queueName{r.text("broker"), int32(r.number("queue", 0, math.MaxInt32))}
	offset := r.number("offset", 0, math.MaxInt64-1)
	for _, s := range spans {
		if nameOf(s.Queue) == queue && s.Begin <= offset && offset < s.End {
			return []adminclient.Span{{Queue: s.Queue, Begin: offset, End: offset + 1}}, r.invalid
		}
	}
	return nil, cmp.Or(r.invalid, err, r.errorf("There is no dead letter at this position. It may have expired."))
}

// selectedDeadLetters returns those that are still to do, unless the request selects all. After a
// confirmation it leaves out those that have arrived since the question.
func (r *request) selectedDeadLetters(all bool) ([]adminclient.Span, error) {
	spans, err := r.deadLetters()
	spans = r.shown().Within().Cut(spans)
	if err = cmp.Or(err, r.invalid); err == nil && !all {
		var unmarked []adminclient.Span
		spans, unmarked, err = r.admin.SplitDeadLetters(r.ctx, r.text("group"), spans)
		if r.http.Method == http.MethodGet { // An export repeats nothing.
			spans = append(spans, unmarked...)
		}
		r.noteUnmarked(unmarked)
	}
	if err == nil && adminclient.CountMessages(spans) == 0 {
		err = r.errorf("No dead letter of this selection is still to do.")
	}
	return spans, err
}

// noteUnmarked names the dead letters of brokers that keep no marks.
func (r *request) noteUnmarked(spans []adminclient.Span) {
	const text = "Dead letters on %s, which cannot mark them: %d. Resend them one by one, or with Resend all."
	for _, s := range spans {
		r.notify(caution, "Note:", r.T(text, s.Queue.BrokerName, s.End-s.Begin))
	}
}

// confirmedFor asks a question about spans, with their length and their group as its arguments.
func (r *request) confirmedFor(spans []adminclient.Span, action, question label, choices ...field) bool {
	r.terms.Bounds = adminclient.BoundsOf(spans)
	if r.confirmed(action, question, count(adminclient.CountMessages(spans)), r.text("group")) {
		return true
	}
	f := r.Blocks[0].Form
	for _, c := range choices { // A repeated question keeps the earlier choice.
		f.Fields = append(slices.DeleteFunc(f.Fields, func(old field) bool { return old.Name == c.Name }), c)
	}
	return false
}

// deadLetterQueue reads what is known about some dead letters, and notes the brokers without marks.
func (r *request) deadLetterQueue(spans []adminclient.Span) *deadletter.Queue {
	queue := deadletter.Read(r.ctx, r.admin, r.text("group"), spans)
	for _, s := range spans {
		if err := queue.Unmarked[s.Queue.BrokerName]; adminclient.Code(err) == code.RequestCodeNotSupported {
			r.noteUnmarked([]adminclient.Span{s})
		} else {
			r.warn(err)
		}
	}
	return queue
}

// deadLetterURL returns the URL of a path with the request's selection.
func (r *request) deadLetterURL(path string, all bool) string {
	var pairs []any
	for _, name := range []string{"group", "from", "before", zoneParameter, "broker", "queue", "offset"} {
		pairs = append(pairs, name, r.text(name))
	}
	if all {
		pairs = append(pairs, "show", "all")
	}
	return href(path, pairs...)
}

func showDeadLetters(r *request) error {
	group := r.text("group")
	r.Title = r.T("Dead letters") + " · " + group
	spans, err := r.deadLetters()
	if adminclient.Code(err) == code.TopicNotExist { // The topic appears with the first dead letter.
		err = r.checkGroup(group)
	}
	if err != nil && len(spans) == 0 {
		return err
	}
	r.warn(err)
	queue := r.deadLetterQueue(spans)
	counts := queue.Marks.Count(spans)
	all := r.text("show") == "all" || counts[adminext.Unknown] > 0
	total := func(state adminext.State) cell {
		return leastCell(!r.incomplete && counts[adminext.Unknown] == 0, counts[state])
	}
	r.add(block{Form: r.withRange(getForm("", hidden("group", group), hidden("show", r.text("show")))), Facts: []fact{
		{"To do", total(adminext.Dead)}, {"Resent", total(adminext.Resent)}, {"Dismissed", total(adminext.Dismissed)},
	}})
	r.addDeadLetterActions(counts[adminext.Dead], adminclient.CountMessages(spans), all)
	t := newTable("Time", "State", "Topic", "Keys", "Attempts", "Reason", "Body", "Message ID", "", "")
	if !all {
		t.Empty = "Nothing is left to do."
		for i, s := range spans {
			spans[i] = queue.Marks.Trim(s)
		}
	}
	r.browse(t, spans, func(q adminclient.Queue, m *adminclient.Message) []any {
		if letter := queue.Describe(m); all || letter.State == adminext.Dead {
			return r.deadLetterRow(q, m, letter)
		}
		return nil
	})
	const note = "Clients do not send their errors. Look for the message ID in the consumer's log."
	r.add(block{Table: t, Note: note, Tabs: []menuItem{
		{"To do", r.deadLetterURL("/dead/group", false), !all}, {"All", r.deadLetterURL("/dead/group", true), all},
	}})
	return r.invalid
}

// checkGroup fails if a consumer group is known not to exist.
func (r *request) checkGroup(group string) error {
	r.session.groups.forget()
	names, err := r.groupNames()
	if err == nil && len(r.Notices) == 0 && !slices.Contains(names, group) {
		return r.errorf("There is no consumer group %s.", group)
	}
	return err
}

func (r *request) addDeadLetterActions(open, total int64, all bool) {
	showsHandled := all && total > 0
	if open > 0 || showsHandled {
		r.Actions = append(r.Actions, action("Export", r.deadLetterURL("/dead/export", all)))
	}
	if open > 0 {
		r.Actions = append(r.Actions, button("Resend those to do", r.deadLetterURL("/dead/resend", false)),
			button("Dismiss those to do", r.deadLetterURL("/dead/dismiss", false)))
	}
	if all && total > open {
		r.Actions = append(r.Actions, button("Resend all", r.deadLetterURL("/dead/resend", true)))
	}
}

func (r *request) deadLetterRow(q adminclient.Queue, m *adminclient.Message, letter deadletter.Letter) []any {
	place := []any{"group", r.text("group"), "broker", q.BrokerName, "queue", q.QueueID, "offset", m.QueueOffset()}
	mark := stateBadge(letter.State)
	resend := href("/dead/resend", append(place, "show", "all")...)
	dismiss := cell{}
	if letter.State == adminext.Dead {
		mark = badge(bad, "To do")
		resend = href("/dead/resend", place...)
		dismiss = button("Dismiss", href("/dead/dismiss", place...))
	}
	return []any{
		timeCell(letter.FailedAtMs), mark, clipped(toCell(letter.Topic)),
		keysCell(letter.Topic, m.Properties[message.PropKeys]), letter.Attempts, r.sentence(letter.Cause.Text()),
		r.bodyPreview(m), messageLink(q, m), button("Resend", resend), dismiss,
	}
}

func exportDeadLetters(r *request) error {
	spans, err := r.selectedDeadLetters(r.text("show") == "all")
	if err != nil {
		return err
	}
	first := spans[0] // A refusal can be shown only before the download begins.
	first.End = first.Begin + 1
	if err := r.bulkClient().ExportDeadLetters(r.ctx, []adminclient.Span{first}, io.Discard, func() {}); err != nil {
		return err
	}
	r.beginDownload("dead-letters.jsonl")
	err = r.bulkClient().ExportDeadLetters(r.ctx, spans, r.w, func() {})
	r.audit(err)
	if err != nil {
		panic(http.ErrAbortHandler) // The browser must not take a partial file for a complete one.
	}
	return nil
}

func resendDeadLetters(r *request) error {
	all := r.text("show") == "all"
	question := label("Resend %d dead letters of %s that are still to do?")
	if all {
		question = "Resend %d dead letters of %s, even if they were resent or dismissed before?"
	}
	// The letters of a deleted consumer group can still go to their topic.
	if isForGroup := r.http.PostForm.Has(confirmedField) && r.text("to") != "topic"; isForGroup {
		if err := r.checkGroup(r.text("group")); err != nil {
			return err
		}
	}
	spans, err := r.selectedDeadLetters(all)
	if err != nil {
		return err
	}
	conclude, err := r.dataRoster(message.DLQPrefix + r.text("group"))
	if err != nil || !r.confirmedFor(spans, "Resend", question, choice("Deliver to", "to", r.text("to"),
		option{"", "This consumer group only"}, option{"topic", "The original topic and all its consumer groups"})) {
		return err
	}
	resend := adminclient.Resend{Group: r.text("group"), Spans: spans, ToTopic: r.text("to") == "topic"}
	j := r.server.jobs.start(r.User, r.bulkClient(), resend)
	if j == nil {
		return r.errorf("A resend of this consumer group, or too many others, are still running.")
	}
	page := href("/job", "id", j.id)
	r.Actions = []cell{action("Details", page)} // A resend that leaves a broker group out runs all the same.
	return r.redirect(conclude(nil), page)
}

func dismissDeadLetters(r *request) error {
	const text = "Dismiss %d dead letters of %s? They no longer count as to do, but can be resent until they expire."
	spans, err := r.selectedDeadLetters(false)
	if err != nil {
		return err
	}
	conclude, err := r.dataRoster(message.DLQPrefix + r.text("group"))
	if err != nil || !r.confirmedFor(spans, "Dismiss", text) {
		return err
	}
	err = r.bulkClient().DismissDeadLetters(r.ctx, r.text("group"), spans)
	return r.redirect(conclude(err), href("/dead/group", "group", r.text("group"), "done", 1))
}
