package adminclient

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// TraceKind is the type of a trace record, in lower case. Java: TraceType.
type TraceKind string

// The kinds of trace records.
const (
	TraceSent      TraceKind = "pub"
	TraceReceived  TraceKind = "subbefore"
	TraceProcessed TraceKind = "subafter"
	TraceEnded     TraceKind = "endtransaction"
	TraceRecalled  TraceKind = "recall"
)

// traceLayouts gives the positions of fields in the trace records of clients. Zero means absent.
var traceLayouts = map[TraceKind]struct{ id, time, group, duration, result, client int }{
	TraceSent:      {5, 1, 3, 10, 13, 14},
	TraceReceived:  {5, 1, 3, 0, 0, 8},
	TraceProcessed: {2, 7, 8, 3, 4, 0},
	TraceEnded:     {5, 1, 3, 0, 11, 0},
	TraceRecalled:  {5, 1, 3, 0, 6, 0},
}

// A proxy marks a dead letter by an outcome that Java's ConsumeReturnType does not have.
const outcomeField, deadLetterOutcome = 6, "5"

// failureNames has the outcomes of ConsumeReturnType that say more than that an attempt has failed.
var failureNames = map[string]string{"1": "timeout", "2": "exception", "3": "no result"}

// TraceEvent is one step of a message, as a client or a proxy has reported it. Absent fields are empty.
type TraceEvent struct {
	Kind       TraceKind `json:"kind"`
	TimeMs     int64     `json:"timestamp"`
	Group      string    `json:"group"`
	DurationMs string    `json:"durationMs,omitempty"`
	Result     string    `json:"result,omitempty"`
	// Host has written the record. For a gRPC client, that is its proxy.
	Host string `json:"host"`
	// Client is the sender or the receiver. Only proxies and some clients name it.
	Client string `json:"client,omitempty"`
	// DeadLetter is set if a proxy has made the message a dead letter.
	DeadLetter bool `json:"deadLetter,omitempty"`
	// Failure says how an attempt to consume has failed.
	Failure string `json:"failure,omitempty"`
}

// Trace is what a trace topic has about one message.
type Trace struct {
	Events []TraceEvent
	// Gaps names the broker groups that may have older events than they have returned.
	Gaps []adminext.Gap
}

// Trace returns the events of the message with the id q.Key, from the trace topic q.Topic. It also
// returns the readable events if some trace messages are damaged.
func (c *Client) Trace(ctx context.Context, brokers []Broker, q KeyQuery) (t Trace, _ error) {
	found, cutShort, err := c.queryMessages(ctx, brokers, q)
	if err != nil {
		return t, err
	}
	for _, name := range cutShort {
		t.Gaps = append(t.Gaps, adminext.Gap{Broker: name, Cause: adminext.LongTrace, Detail: q.Key})
	}
	t.Events, err = traceEvents(found, q.Key)
	return t, err
}

// traceEvents returns the events of one message in trace messages, even if some of those are damaged.
func traceEvents(found []*Message, id string) (events []TraceEvent, failed error) {
	const maxTraceBytes = 4 << 20
	seen := map[string]bool{} // The index repeats a message that has the key twice, and a failover a send.
	for _, trace := range found {
		if seen[trace.ID()] {
			continue
		}
		seen[trace.ID()] = true
		plain, _, err := trace.Preview(maxTraceBytes)
		failed = errors.Join(failed, err)
		for _, e := range parseTrace(string(plain), id) {
			e.TimeMs = cmp.Or(e.TimeMs, trace.Record.BornTimestamp())
			e.Host = trace.Record.BornHost().Addr().String()
			events = append(events, e)
		}
	}
	return events, failed
}

// parseTrace returns the events of one message in the body of a trace message.
func parseTrace(data, id string) (events []TraceEvent) {
	for record := range strings.SplitSeq(data, "\x02") {
		fields := strings.Split(record, "\x01")
		at := func(i int) string {
			if i == 0 || i >= len(fields) {
				return ""
			}
			return fields[i]
		}
		kind := TraceKind(strings.ToLower(fields[0]))
		if layout, ok := traceLayouts[kind]; ok && at(layout.id) == id {
			e := TraceEvent{
				Kind: kind, Group: at(layout.group), DurationMs: at(layout.duration), Result: at(layout.result),
				Client: at(layout.client), DeadLetter: kind == TraceProcessed && at(outcomeField) == deadLetterOutcome,
			}
			if kind == TraceSent && e.Result == "" { // Old clients write no offset id before it.
				e.Result = at(layout.result - 1)
			}
			if kind == TraceProcessed && e.Result == "false" {
				e.Failure = cmp.Or(failureNames[at(outcomeField)], "failure")
			}
			e.TimeMs, _ = strconv.ParseInt(at(layout.time), 10, 64)
			events = append(events, e)
		}
	}
	return events
}
