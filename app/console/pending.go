package console

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

type pendingRow struct {
	adminext.Pending
	broker adminclient.Broker
}

// link leads to the search, or to the record of a message without an id.
func (p pendingRow) link(storedIn string) cell {
	if p.ID == "" {
		return idLink(fmt.Sprint(p.Position), messageURL(p.broker.Name, storedIn, p.Position))
	}
	return idLink(p.ID, href("/find", "q", p.ID, "topic", p.Topic))
}

// pendingForm filters by topic. With a key it leads to the search, which no list's length limits.
func (r *request) pendingForm() *form {
	return getForm("Filter", r.topicField("topic"), r.textField("Key or message ID", "q"))
}

func (r *request) searchInstead() error {
	return r.redirect(nil, href("/find", "q", r.text("q"), "topic", r.text("topic")))
}

// pendingBlock lists pending messages in a table, to which addRow adds each row.
func (r *request) pendingBlock(
	t *table, storedIn string, list func(ctx context.Context, addr, topic string) (*adminext.PendingList, error),
	addRow func(p pendingRow, keys cell),
) block {
	brokers, err := r.masters()
	r.warn(err)
	var total int64
	var rows []pendingRow
	var needsTopic atomic.Bool
	ask := func(ctx context.Context, addr, topic string) (*adminext.PendingList, error) {
		part, err := list(ctx, addr, topic)
		if topic == "" && adminclient.Code(err) == code.InvalidParameter { // Rights are given by topic.
			needsTopic.Store(true)
			return &adminext.PendingList{}, nil
		}
		return part, err
	}
	for b, part := range askEachAbout(r, brokers, ask, r.text("topic")) {
		total += part.Total
		for _, p := range part.Messages {
			rows = append(rows, pendingRow{p, b})
		}
	}
	if needsTopic.Load() {
		return block{
			Form: r.pendingForm(), Note: "With access control, brokers list one topic at a time. Choose a topic.",
		}
	}
	slices.SortStableFunc(rows, func(a, b pendingRow) int { return cmp.Compare(a.TimeMs, b.TimeMs) })
	if topic := r.text("topic"); topic != "" && total == 0 && !r.incomplete {
		_, err := r.admin.Route(r.ctx, topic)
		r.warn(err)
	}
	b := block{Form: r.pendingForm(), Table: t}
	if !r.incomplete {
		b.Heading = r.T("Pending: %d", total)
	}
	if total > int64(len(rows)) {
		b.Note = "Only the earliest of each broker are listed. A search by key finds the others too."
	}
	rows = paged(r, t, "page", rows)
	keys := maps.Collect(gather(r, rows, func(p pendingRow) (cell, error) {
		m, err := r.admin.MessageAt(r.ctx, p.broker, storedIn, p.Position)
		if err != nil {
			return unknownCell(), nil
		}
		return keysCell(p.Topic, m.Properties[message.PropKeys]), nil
	}))
	for _, p := range rows {
		addRow(p, keys[p])
	}
	return b
}

func showTimers(r *request) error {
	r.Title = r.T("Timer messages")
	if r.text("q") != "" {
		return r.searchInstead()
	}
	t := newTable("Due", "Topic", "Keys", "Broker", "Message ID")
	r.add(r.pendingBlock(t, rocketmq.TimerTopic, r.admin.PendingTimers, func(p pendingRow, keys cell) {
		t.add(timeCell(p.TimeMs), topicLink(p.Topic), keys, p.broker.Name, p.link(rocketmq.TimerTopic))
	}))
	return nil
}

func showTransactions(r *request) error {
	r.Title = r.T("Transactions")
	if r.text("q") != "" {
		return r.searchInstead()
	}
	if r.text("show") != "discarded" {
		t := newTable("Time", "Topic", "Keys", "Producer", "Checks", "Broker", "Message ID")
		r.add(r.pendingBlock(t, rocketmq.HalfTopic, r.admin.OpenTransactions, func(p pendingRow, keys cell) {
			t.add(timeCell(p.TimeMs), topicLink(p.Topic), keys, p.ProducerGroup, p.Checks, p.broker.Name,
				p.link(rocketmq.HalfTopic))
		}))
	} else {
		r.Actions = []cell{action("Pending transactions", href("/transactions", "topic", r.text("topic")))}
	}
	r.addDiscarded()
	return r.invalid
}

// addDiscarded lists the transactions that stayed undecided beyond their last check.
func (r *request) addDiscarded() {
	t := newTable("Time", "Topic", "Keys", "Producer", "Body", "Message ID")
	b := block{
		Heading: r.T("Discarded transactions"), Table: t,
		Note: "These stayed undecided beyond their last check. Search for one to see whether it was resumed since.",
	}
	spans, err := r.admin.Spans(r.ctx, rocketmq.CheckMaxTopic, 0, adminclient.Latest)
	r.warn(ignoring(err, code.TopicNotExist, code.NoPermission))
	if adminclient.Code(err) == code.NoPermission {
		t.Empty = "You may not list them, but a search by key finds those of your topics."
	}
	r.browse(t, spans, func(_ adminclient.Queue, m *adminclient.Message) []any {
		topic := m.Properties[message.PropRealTopic]
		if r.text("topic") != "" && r.text("topic") != topic {
			return nil
		}
		return []any{
			timeCell(m.Record.StoreTimestamp()), topicLink(topic), keysCell(topic, m.Properties[message.PropKeys]),
			m.Properties[message.PropProducerGroup], r.bodyPreview(m),
			idLink(m.ID(), href("/find", "q", m.ID(), "topic", topic)),
		}
	})
	r.add(b)
}
