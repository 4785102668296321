package console

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/castor-mq/castor/internal/admin/adminclient"
	"github.com/castor-mq/castor/internal/cli"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// After scanTime a page shows what it has found. After scanTimeout it gives up a request too.
	scanTime    = 2 * time.Second
	scanTimeout = 10 * time.Second
	// maxSearchedBytes is the part of a body that a filter searches. It is the brokers' usual limit.
	maxSearchedBytes = 4 << 20
)

// messageFilter selects messages by their content.
type messageFilter struct {
	tags string
	text []byte
	// partial counts the bodies that did not match, but could not be searched to their end.
	partial int64
}

// matches also returns the number of bytes that it has examined.
func (f *messageFilter) matches(m *adminclient.Message) (_ bool, size int) {
	size = len(m.Record.Body())
	if tagged := m.MatchesTags(f.tags); !tagged || len(f.text) == 0 {
		return tagged, size
	}
	plain, whole, _ := m.Preview(maxSearchedBytes)
	found := bytes.Contains(plain, f.text)
	if !found && !whole {
		f.partial++
	}
	return found, max(size, len(plain))
}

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

// scan fills a table with one page of the messages that pass the request's filter, newest first.
func (r *request) scan(t *table, spans []adminclient.Span, row rowFunc) scanResult {
	soft, cancelSoft := context.WithTimeout(r.ctx, scanTime)
	defer cancelSoft()
	hard, cancelHard := context.WithTimeout(r.ctx, scanTimeout)
	defer cancelHard()
	filter := &messageFilter{tags: r.text("tag"), text: []byte(r.raw("text"))}
	client := r.bulkClient()
	result := scanNewest(soft, spans, func(s adminclient.Span) (list []scanned, _ error) {
		err := client.ScanSpans(hard, []adminclient.Span{s}, func(m *adminclient.Message) error {
			if offset := m.OffsetIn(s.Queue); offset < s.End {
				matches, size := filter.matches(m)
				if list = append(list, scanned{offset, m.Record.StoreTimestamp(), size, nil}); matches {
					list[len(list)-1].row = row(s.Queue, m)
				}
			}
			return nil
		})
		return list, err
	})
	for _, values := range result.rows {
		t.add(values...)
	}
	r.warn(result.err)
	if filter.partial > 0 {
		r.notify(caution, "Some data is missing.",
			r.T("Bodies that are damaged or longer than 4 MiB, and were not searched to their end: %d", filter.partial))
	}
	return result
}

// browse fills a table with the page of spans that the parameter "at" selects.
func (r *request) browse(t *table, spans []adminclient.Span, row rowFunc) {
	at := r.cursor("at")
	if r.invalid != nil {
		return
	}
	next := cursor{}
	if at != nil {
		t.Links = []cell{action("Newest", r.hrefWith("at", ""))}
		// A broker that does not answer keeps its offsets.
		next = maps.Clone(at)
		spans = slices.Clone(spans)
		for i, s := range spans {
			spans[i].End = min(s.End, at[nameOf(s.Queue)])
			delete(next, nameOf(s.Queue))
		}
	}
	result := r.scan(t, spans, row)
	for _, s := range result.rest {
		next[nameOf(s.Queue)] = s.End
	}
	if len(result.rest) == 0 {
		if result.examined > 0 && len(r.Notices) == 0 {
			t.Range = r.T("Messages examined: %d. There are no older ones.", result.examined)
		}
		return
	}
	t.Range = r.T("Messages examined: %d, back to %s. Older ones: %d.",
		result.examined, r.formatTime(result.oldestMs), adminclient.CountMessages(result.rest))
	t.Links = append(t.Links, action("Older", r.hrefWith("at", next)))
	t.Empty = "No match so far."
}

// tail fills a table with the messages after the parameter "after", and lets the page ask for more.
func (r *request) tail(t *table, spans []adminclient.Span, row rowFunc) {
	after := r.cursor("after")
	next := cursor{}
	if r.invalid != nil {
		return
	}
	maps.Copy(next, after)
	for i, s := range spans {
		spans[i].Begin = max(s.Begin, after[nameOf(s.Queue)])
		next[nameOf(s.Queue)] = s.End
	}
	result := r.scan(t, spans, row)
	if skipped := adminclient.CountMessages(result.rest); skipped > 0 && after != nil {
		t.add(r.T("Messages that the tail has passed over here: %d", skipped))
	}
	t.Empty = "Waiting for messages…"
	r.RefreshSeconds = 1
	r.TailURL = r.hrefWith("after", next)
}

// bulkClient returns a client that, unlike r.admin, asks a server again after a failure.
func (r *request) bulkClient() *adminclient.Client {
	return r.server.client(r.session.credentials, r.server.cfg.Admin.Transport)
}

func browseMessages(r *request) error {
	r.Title = r.T("Messages")
	topic := r.text("topic")
	following := r.text("tail") != ""
	begin, end := r.timeRange()
	if key := r.text("key"); key != "" { // Earlier releases searched here.
		return r.redirect(r.invalid, href("/find", "q", key, "topic", topic, "from", r.text("from"),
			"before", r.text("before")))
	}
	queues, err := r.readQueues(topic)
	f := getForm("Show", r.topicField("topic").required(), queueChoice(queues, r.text("queue")),
		r.textField("Tag", "tag"), input("text", "Body contains", "text", r.raw("text")))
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
		r.notify(caution, "Check the tag filter.", r.sentence(err.Error()))
	}
	filters := []any{"topic", topic, "queue", r.text("queue"), "tag", r.text("tag"), "text", r.raw("text")}
	t := newTable("Time", "Queue", "Tag", "Keys", "Body", "Message ID")
	if following {
		r.Actions = []cell{action("Stop the tail", href("/messages", filters...))}
		r.tail(t, spans, r.messageRow)
	} else {
		r.Actions = []cell{action("Live tail", href("/messages", append(filters, "tail", 1)...))}
		r.browse(t, spans, r.messageRow)
	}
	r.add(block{Table: t})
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
		timeCell(m.Record.StoreTimestamp()), clipped(toCell(nameOf(q))),
		clipped(toCell(m.Properties[message.PropTags])), keysCell(m.Topic(), m.Properties[message.PropKeys]),
		r.bodyPreview(m), messageLink(q, m),
	}
}
