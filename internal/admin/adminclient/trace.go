package adminclient

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"strings"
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
var traceLayouts = map[TraceKind]struct{ id, time, group, duration, result int }{
	TraceSent:      {5, 1, 3, 10, 13},
	TraceReceived:  {5, 1, 3, 0, 0},
	TraceProcessed: {2, 7, 8, 3, 4},
	TraceEnded:     {5, 1, 3, 0, 11},
	TraceRecalled:  {5, 1, 3, 0, 6},
}

// TraceEvent is one step of a message, as a client has reported it. Absent fields are empty.
type TraceEvent struct {
	Kind                            TraceKind
	TimeMs                          int64
	Group, DurationMs, Result, Host string
}

// Trace returns the events of the message with the id q.Key, from the trace topic q.Topic. It also
// returns the readable events if some trace messages are damaged.
func (c *Client) Trace(ctx context.Context, brokers []Broker, q KeyQuery) (events []TraceEvent, failed error) {
	const maxTraceBytes = 4 << 20
	found, err := c.QueryMessages(ctx, brokers, q)
	if err != nil {
		return nil, err
	}
	seen := map[string]bool{} // The index repeats a message that has the key twice.
	for _, trace := range found {
		if seen[trace.OffsetID()] {
			continue
		}
		seen[trace.OffsetID()] = true
		plain, _, err := trace.Preview(maxTraceBytes)
		failed = errors.Join(failed, err)
		for _, e := range parseTrace(string(plain), q.Key) {
			e.TimeMs, e.Host = cmp.Or(e.TimeMs, trace.Record.BornTimestamp()), trace.Record.BornHost().Addr().String()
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
			}
			if kind == TraceSent && e.Result == "" { // Old clients write no offset id before it.
				e.Result = at(layout.result - 1)
			}
			e.TimeMs, _ = strconv.ParseInt(at(layout.time), 10, 64)
			events = append(events, e)
		}
	}
	return events
}
