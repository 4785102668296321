package console

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/content"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// After scanTime a page shows what it has found. After scanTimeout it gives up a request too.
	scanTime    = 2 * time.Second
	scanTimeout = 10 * time.Second
	// maxTailRows is the number of messages that a tail keeps, as in console.js.
	maxTailRows = 500
)

// cursor returns a parameter, or nil if it is absent. The caller must check r.invalid.
func (r *request) cursor(name string) cursor {
	c, ok := parseCursor(r.raw(name))
	if !ok && r.raw(name) != "" {
		r.invalid = cmp.Or(r.invalid, r.errorf("The position in this link is damaged. Search again."))
	}
	return c
}

// rowFunc returns the cells of a message, or nil to leave it out.
type rowFunc func(adminclient.Queue, *adminclient.Message) []any

// scan fills a table with up to limit messages that pass the request's filter, newest first.
func (r *request) scan(t *table, search *search, spans []adminclient.Span, limit int, row rowFunc) scanResult {
	soft, cancelSoft := context.WithTimeout(r.ctx, scanTime)
	defer cancelSoft()
	hard, cancelHard := context.WithTimeout(r.ctx, scanTimeout)
	defer cancelHard()
	client := r.bulkClient()
	result := scanNewest(soft, spans, limit, func(s adminclient.Span) (list []scanned, _ error) {
		err := client.ScanSpans(hard, []adminclient.Span{s}, func(m *adminclient.Message) error {
			if offset := m.OffsetIn(s.Queue); offset < s.End {
				one := scanned{offset: offset, storedMs: m.Record.StoreTimestamp(), tally: content.Tally{Examined: 1}}
				if m.MatchesTags(r.text("tag")) {
					one.tally, one.bytes = search.filter.Examine(m)
				}
				one.bytes = max(one.bytes, len(m.Record.Body()))
				if one.tally.Matched > 0 {
					one.row = row(s.Queue, m)
				}
				list = append(list, one)
			}
			return nil
		})
		return list, err
	})
	for _, values := range result.rows {
		t.add(values...)
	}
	r.warn(result.err)
	search.Add(result.tally)
	r.reportGaps(search)
	return result
}

// browse fills a table with the page of spans that the parameter "at" selects.
func (r *request) browse(t *table, spans []adminclient.Span, row rowFunc) {
	at := r.cursor("at")
	search := r.search()
	if r.invalid != nil {
		return
	}
	next := cursor{}
	if at == nil {
		search.Incomplete = r.incomplete
	} else {
		t.Links = []cell{action("Newest", r.hrefWith("at", "", "seen", ""))}
		// A broker that does not answer keeps its offsets.
		next = maps.Clone(at)
		spans = slices.Clone(spans)
		for i, s := range spans {
			spans[i].End = min(s.End, at[nameOf(s.Queue)])
			delete(next, nameOf(s.Queue))
		}
	}
	result := r.scan(t, search, spans, pageSize, row)
	for _, s := range result.rest {
		next[nameOf(s.Queue)] = s.End
	}
	if len(result.rest) == 0 {
		if search.Examined > 0 && !r.incomplete {
			t.Range = r.T("Messages examined: %d. There are no older ones.", search.Examined)
		}
		if r.isFiltered() {
			t.Empty = "No message matches."
		}
		if len(next) > 0 && r.incomplete {
			t.Links = append(t.Links, action("Search the rest", r.hrefWith("at", next, "seen", search)))
		}
		return
	}
	older := adminclient.CountMessages(result.rest)
	t.Range = r.T("Messages examined: %d, back to %s. Older ones: %d.",
		search.Examined, r.formatTime(result.oldestMs), older)
	target := r.hrefWith("at", next)
	if r.isFiltered() {
		target = r.hrefWith("at", next, "seen", search)
		t.Searched = &progress{search.Examined, search.Examined + older}
		if result.err == nil {
			t.More = target
		}
	}
	t.Links = append(t.Links, action("Older", target))
	t.Empty = "No match so far."
}

// tail fills a table with the messages after the parameter "after", and lets the page ask for more.
func (r *request) tail(t *table, spans []adminclient.Span, row rowFunc) {
	after := r.cursor("after")
	search := r.search()
	next := cursor{}
	if r.invalid != nil {
		return
	}
	maps.Copy(next, after)
	for i, s := range spans {
		spans[i].Begin = max(s.Begin, after[nameOf(s.Queue)])
		next[nameOf(s.Queue)] = s.End
	}
	limit := maxTailRows - 1 // The link to the others must stay too.
	if after == nil {
		limit = pageSize
	}
	result := r.scan(t, search, spans, limit, row)
	if skipped := adminclient.CountMessages(result.rest); skipped > 0 && after != nil {
		rest := cursor{}
		for _, s := range result.rest {
			rest[nameOf(s.Queue)] = s.End
		}
		t.add(link(r.T("Messages that the tail has passed over here: %d", skipped),
			r.hrefWith("tail", "", "after", "", "seen", "", "at", rest)))
	}
	t.Empty = "Waiting for messages…"
	r.RefreshSeconds = 1
	r.TailURL = r.hrefWith("after", next, "seen", search)
}

// bulkClient returns a client that, unlike r.admin, asks a server again after a failure.
func (r *request) bulkClient() *adminclient.Client {
	return r.client(r.session.credentials, r.server.cfg.Admin.Transport)
}

func browseMessages(r *request) error {
	r.Title = r.T("Messages")
	topic := r.text("topic")
	following := r.text("tail") != ""
	begin, end := r.timeRange()
	queues, err := r.readQueues(topic)
	f := getForm("Show", r.topicField("topic").required(), queueChoice(queues, r.text("queue")),
		r.textField("Tag", "tag"), input("text", "Body contains", "text", r.raw("text")), r.conditionField())
	r.add(block{Form: f})
	if following {
		f.Fields = append(f.Fields, hidden("tail", "1"))
	} else {
		r.withRange(f)
	}
	if adminclient.Code(err) == code.TopicNotExist {
		names, _ := r.topicNames() // The first error says enough.
		r.addSimilar(topic, names, "/messages", r.topicField("topic"))
		r.Blocks[1].Form = nil
	}
	if err = cmp.Or(r.invalid, err); topic == "" || err != nil {
		return err
	}
	selected := func(q adminclient.Queue) bool { return r.text("queue") == "" || nameOf(q).String() == r.text("queue") }
	spans, err := r.admin.Spans(r.ctx, topic, begin, end)
	spans = slices.DeleteFunc(spans, func(s adminclient.Span) bool { return !selected(s.Queue) })
	if len(spans) == 0 && r.text("queue") != "" && !slices.ContainsFunc(queues, selected) {
		return r.errorf("The topic has no queue %s.", r.text("queue"))
	}
	r.warn(err)
	if _, err := cli.ParseTags(r.text("tag")); err != nil {
		return r.errorf("%s", r.sentence(err.Error()))
	}
	filters := []any{
		"topic", topic, "queue", r.text("queue"), "tag", r.text("tag"), "text", r.raw("text"), "where", r.text("where"),
	}
	t := newTable("Time", "Queue", "Offset", "Tag", "Keys", "Body", "Message ID")
	if following {
		r.Actions = []cell{action("Stop the tail", href("/messages", filters...))}
		r.tail(t, spans, r.messageRow)
	} else {
		r.Actions = []cell{action("Live tail", href("/messages", append(filters, "tail", 1)...))}
		r.browse(t, spans, r.messageRow)
	}
	if r.invalid == nil {
		r.add(block{Table: t})
	}
	return r.invalid
}

func (r *request) readQueues(topic string) ([]adminclient.Queue, error) {
	if topic == "" {
		return nil, nil
	}
	return r.admin.ReadQueues(r.ctx, topic)
}

func queueChoice(queues []adminclient.Queue, value string) field {
	options := []option{{"", "All"}}
	for _, q := range queues {
		options = append(options, option{Value: nameOf(q).String()})
	}
	return choice("Queue", "queue", value, options...)
}

func (r *request) messageRow(q adminclient.Queue, m *adminclient.Message) []any {
	return []any{
		timeCell(m.Record.StoreTimestamp()), clipped(toCell(nameOf(q))), m.OffsetIn(q),
		clipped(toCell(m.Properties[message.PropTags])), keysCell(m.Topic(), m.Properties[message.PropKeys]),
		r.bodyPreview(m), messageLink(q, m),
	}
}
