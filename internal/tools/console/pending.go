package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/tools/adminclient"
)

type pendingRow struct {
	adminext.Pending
	broker string
}

func (p pendingRow) link(storedIn string) cell {
	return idLink(cmp.Or(p.ID, fmt.Sprint(p.Position)), messageURL(p.broker, storedIn, p.Position))
}

// addPending adds a table of pending messages, and returns the rows that the caller must add to it.
func (r *request) addPending(
	t *table, list func(ctx context.Context, addr, topic string) (*adminext.PendingList, error),
) (rows []pendingRow) {
	brokers, err := r.masters()
	r.warn(err)
	var total int64
	for b, part := range gather(r, brokers, func(b adminclient.Broker) (*adminext.PendingList, error) {
		return list(r.ctx, b.Addr, r.text("topic"))
	}) {
		total += part.Total
		for _, p := range part.Messages {
			rows = append(rows, pendingRow{p, b.Name})
		}
	}
	slices.SortStableFunc(rows, func(a, b pendingRow) int { return cmp.Compare(a.TimeMs, b.TimeMs) })
	b := block{Heading: r.T("Pending: %d", total), Form: getForm("Filter", r.textField("Topic", "topic")), Table: t}
	if len(r.Notices) > 0 { // The total lacks a broker.
		b.Heading = ""
	}
	if total > int64(len(rows)) {
		b.Note = "Only the earliest of each broker are listed."
	}
	r.add(b)
	return paged(r, t, "page", rows)
}

func showTimers(r *request) error {
	r.Title = r.T("Timers")
	t := newTable("Message ID", "Topic", "Broker", "Due (UTC)")
	for _, p := range r.addPending(t, r.admin.PendingTimers) {
		t.add(p.link(rocketmq.TimerTopic), topicLink(p.Topic), p.broker, formatTime(p.TimeMs))
	}
	return nil
}

func showTransactions(r *request) error {
	r.Title = r.T("Transactions")
	t := newTable("Message ID", "Topic", "Broker", "Producer", "Time (UTC)", "Checks")
	for _, p := range r.addPending(t, r.admin.OpenTransactions) {
		t.add(p.link(rocketmq.HalfTopic), topicLink(p.Topic), p.broker, p.ProducerGroup, formatTime(p.TimeMs), p.Checks)
	}
	return nil
}
