package find

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/castor-mq/castor/internal/admin/adminclient"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

// maxTraceMessages is what a broker returns for one key.
const maxTraceMessages = 64

// Trace is the timeline of the messages with one id.
type Trace struct {
	ID     string                   `json:"id"`
	Events []adminclient.TraceEvent `json:"events"` // Oldest first.

	cutShort bool // The broker has returned as many trace messages as it can.
}

// AddTraces reads the timelines of the matches from a trace topic. Without a match it takes the key for
// an id, because a failed send has a trace too. A broker group that fails, or that may have more
// than it returns, is a gap of the report.
func (r *Report) AddTraces(ctx context.Context, c *adminclient.Client, topic, key string) error {
	brokers, err := c.TopicBrokers(ctx, topic)
	if err != nil {
		return fmt.Errorf("reading traces from %s: %w", topic, err)
	}
	for _, m := range r.Matches {
		if !slices.ContainsFunc(r.Traces, func(t Trace) bool { return t.ID == m.ID }) {
			r.Traces = append(r.Traces, Trace{ID: m.ID, Events: []adminclient.TraceEvent{}})
		}
	}
	if len(r.Traces) == 0 {
		r.Traces = []Trace{{ID: strings.TrimSpace(key), Events: []adminclient.TraceEvent{}}}
	}
	found := make([][]Trace, len(brokers))
	failures := make([]error, len(brokers))
	cluster.Parallel(brokers, func(i int, b adminclient.Broker) {
		found[i], failures[i] = readTraces(ctx, c, b, topic, r.Traces)
	})
	for i, err := range failures {
		if isRefusal(err) {
			return fmt.Errorf("reading traces from %s: %w", topic, err)
		} else if err != nil {
			detail := "reading traces: " + err.Error()
			r.Gaps = append(r.Gaps, adminext.Gap{Broker: brokers[i].Name, Cause: adminext.Unreachable, Detail: detail})
		}
		for j, t := range found[i] {
			r.Traces[j].Events = append(r.Traces[j].Events, t.Events...)
			if t.cutShort {
				r.Gaps = append(r.Gaps, adminext.Gap{Broker: brokers[i].Name, Cause: adminext.LongTrace, Detail: t.ID})
			}
		}
	}
	for _, t := range r.Traces {
		slices.SortStableFunc(t.Events, func(a, b adminclient.TraceEvent) int {
			return cmp.Compare(a.TimeMs, b.TimeMs)
		})
	}
	return nil
}

// readTraces returns what one broker has of each trace, up to its first failure.
func readTraces(
	ctx context.Context, c *adminclient.Client, b adminclient.Broker, topic string, wanted []Trace,
) (found []Trace, _ error) {
	for _, t := range wanted {
		messages, err := c.QueryMessages(ctx, []adminclient.Broker{b}, adminclient.KeyQuery{
			Topic: topic, Key: t.ID, Type: adminclient.ByKey, End: math.MaxInt64, Limit: maxTraceMessages,
		})
		if err != nil && adminclient.Code(err) != code.NoMessage {
			return found, err
		}
		events, err := adminclient.TraceEvents(messages, t.ID)
		found = append(found, Trace{ID: t.ID, Events: events, cutShort: len(messages) >= maxTraceMessages})
		if err != nil {
			return found, err
		}
	}
	return found, nil
}

func (p printer) trace(out *strings.Builder, t Trace) {
	if len(t.Events) == 0 {
		fmt.Fprintf(out, "No trace of %s\n", printable(t.ID))
		return
	}
	const layout = "2006-01-02T15:04:05.000Z07:00"
	fmt.Fprintf(out, "Trace of %s\n", printable(t.ID))
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, e := range t.Events {
		detail := ""
		if e.DurationMs != "" {
			detail = "after " + printable(e.DurationMs) + " ms"
		}
		if e.Client != "" {
			detail = sentence(detail, ", ", "client "+printable(e.Client))
		}
		fmt.Fprintf(table, "  %s\t%s\t%s\t%s\n", time.UnixMilli(e.TimeMs).In(p.zone).Format(layout), step(e),
			printable(e.Group), cmp.Or(detail, "-"))
	}
	_ = table.Flush() // A strings.Builder does not fail.
}

// step names an event together with its result.
func step(e adminclient.TraceEvent) string {
	either := func(success, failure string) string {
		if e.Result == "true" {
			return success
		}
		return failure
	}
	switch {
	case e.DeadLetter:
		return "dead letter"
	case e.Kind == adminclient.TraceSent:
		return either("sent", "send failed")
	case e.Kind == adminclient.TraceReceived:
		return "delivered"
	case e.Kind == adminclient.TraceProcessed:
		return either("consumed", "failed")
	case e.Kind == adminclient.TraceRecalled:
		return either("recalled", "recall failed")
	}
	return cmp.Or(map[string]string{"COMMIT_MESSAGE": "committed", "ROLLBACK_MESSAGE": "rolled back"}[e.Result],
		"undecided")
}
