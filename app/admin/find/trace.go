package find

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/printable"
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
	// Reason says why there are no events, if every broker group has answered.
	Reason string `json:"reason,omitempty"`
}

// AddTraces reads the timelines of the matches from a trace topic. Without a match it takes the key for
// an id, because a failed send has a trace too. A broker group that fails, or that may have more
// than it returns, is a gap of the report.
func (r *Report) AddTraces(ctx context.Context, c *adminclient.Client, topic, key string) error {
	brokers, err := c.TopicBrokers(ctx, topic)
	if adminclient.Code(err) == code.TopicNotExist {
		err = ErrNoTraceTopic
	}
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
	found := make([][]adminclient.Trace, len(brokers))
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
			r.Gaps = append(r.Gaps, t.Gaps...)
		}
	}
	reason := sync.OnceValue(func() string { return WhyNoTrace(ctx, c, brokers, topic) })
	for i, t := range r.Traces {
		if len(t.Events) == 0 && cmp.Or(failures...) == nil {
			r.Traces[i].Reason = reason()
		}
		slices.SortStableFunc(t.Events, func(a, b adminclient.TraceEvent) int {
			return cmp.Compare(a.TimeMs, b.TimeMs)
		})
	}
	return nil
}

// ErrNoTraceTopic means that the trace topic does not exist.
var ErrNoTraceTopic = errors.New("tracing is off, because the trace topic does not exist")

// WhyNoTrace explains why the brokers of a trace topic have no trace of a message.
func WhyNoTrace(ctx context.Context, c *adminclient.Client, brokers []adminclient.Broker, topic string) string {
	for _, b := range brokers {
		// A user who may not read the settings or the offsets gets the general answer.
		if settings, err := c.BrokerConfig(ctx, b.Addr); err == nil && settings["traceOn"] == "false" {
			return fmt.Sprintf("tracing is off for remoting clients, because %s has traceOn=false", b.Name)
		}
	}
	if spans, err := c.Spans(ctx, topic, 0, adminclient.Latest); err == nil && len(spans) == 0 {
		return "tracing is off in all clients and proxies, or has only just begun: the trace topic is empty"
	}
	return "tracing is off in its clients, or its trace has expired or is not written yet"
}

// readTraces returns what one broker has of each trace, up to its first failure.
func readTraces(
	ctx context.Context, c *adminclient.Client, b adminclient.Broker, topic string, wanted []Trace,
) (found []adminclient.Trace, _ error) {
	for _, t := range wanted {
		part, err := c.Trace(ctx, []adminclient.Broker{b}, adminclient.KeyQuery{
			Topic: topic, Key: t.ID, Type: adminclient.ByKey, End: math.MaxInt64, Limit: maxTraceMessages,
		})
		found = append(found, part)
		if err != nil && adminclient.Code(err) != code.NoMessage {
			return found, err
		}
	}
	return found, nil
}

func (p printer) trace(out *strings.Builder, t Trace) {
	if len(t.Events) == 0 {
		fmt.Fprintf(out, "No trace of %s\n", printable.Name(t.ID))
		if t.Reason != "" {
			fmt.Fprintf(out, "  %s\n", printable.Name(t.Reason))
		}
		return
	}
	const layout = "2006-01-02T15:04:05.000Z07:00"
	fmt.Fprintf(out, "Trace of %s\n", printable.Name(t.ID))
	var table printable.Table
	for _, e := range t.Events {
		detail := ""
		if e.DurationMs != "" {
			detail = "after " + printable.Name(e.DurationMs) + " ms"
		}
		if e.Client != "" {
			detail = sentence(detail, ", ", "client "+printable.Name(e.Client))
		}
		table.Add("  "+time.UnixMilli(e.TimeMs).In(p.zone).Format(layout), step(e),
			printable.Name(e.Group), cmp.Or(detail, "-"))
	}
	out.WriteString(table.String())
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
