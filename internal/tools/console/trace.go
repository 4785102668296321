package console

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/tools/adminclient"
	"github.com/castor-mq/castor/remoting/code"
)

// traceLayouts gives the positions of fields in the trace records of clients. Zero means absent.
var traceLayouts = map[string]struct {
	event                             label
	id, time, group, duration, result int
}{
	"pub":            {"Sent", 5, 1, 3, 10, 13},
	"subbefore":      {"Received", 5, 1, 3, 0, 0},
	"subafter":       {"Processed", 2, 7, 8, 3, 4},
	"endtransaction": {"Transaction ended", 5, 1, 3, 0, 11},
	"recall":         {"Recalled", 5, 1, 3, 0, 6},
}

type traceEvent struct {
	event                         label
	timeMs                        int64
	group, duration, result, host string
}

// parseTrace returns the events of one message in the body of a trace message.
func parseTrace(data, id string) (events []traceEvent) {
	for record := range strings.SplitSeq(data, "\x02") {
		fields := strings.Split(record, "\x01")
		at := func(i int) string {
			if i == 0 || i >= len(fields) {
				return ""
			}
			return fields[i]
		}
		if layout, ok := traceLayouts[strings.ToLower(fields[0])]; ok && at(layout.id) == id {
			e := traceEvent{
				event: layout.event, group: at(layout.group), duration: at(layout.duration), result: at(layout.result),
			}
			e.timeMs, _ = strconv.ParseInt(at(layout.time), 10, 64)
			events = append(events, e)
		}
	}
	return events
}

func (r *request) addTrace(m *adminclient.Message) {
	topic := cmp.Or(r.text("trace"), rocketmq.TraceTopic)
	brokers, err := r.admin.TopicBrokers(r.ctx, topic)
	r.warn(ignoring(err, code.TopicNotExist))
	var events []traceEvent
	for _, found := range gather(r, brokers, func(b adminclient.Broker) ([]*adminclient.Message, error) {
		found, err := r.admin.QueryMessages(r.ctx, []adminclient.Broker{b}, adminclient.KeyQuery{
			Topic: topic, Key: m.ID(), Type: adminclient.ByKey, End: math.MaxInt64, Limit: maxKeyMatches,
		})
		return found, ignoring(err, code.NoMessage)
	}) {
		seen := map[int64]bool{} // The index repeats a message that has the key twice.
		for _, trace := range found {
			if seen[trace.Record.PhyOffset()] {
				continue
			}
			seen[trace.Record.PhyOffset()] = true
			const maxTraceBytes = 4 << 20
			plain, _, err := trace.Preview(maxTraceBytes)
			r.warn(err)
			for _, e := range parseTrace(string(plain), m.ID()) {
				e.timeMs = cmp.Or(e.timeMs, trace.Record.BornTimestamp())
				e.host = trace.Record.BornHost().Addr().String()
				events = append(events, e)
			}
		}
	}
	slices.SortStableFunc(events, func(a, b traceEvent) int { return cmp.Compare(a.timeMs, b.timeMs) })
	results := map[string]cell{"true": badge(good, "Succeeded"), "false": badge(bad, "Failed")}
	t := newTable("Time (UTC)", "Event", "Group", "Address", "Duration (ms)", "State")
	for _, e := range paged(r, t, "events", events) {
		t.add(formatTime(e.timeMs), r.T(e.event), e.group, e.host, e.duration,
			cmp.Or(results[e.result], toCell(e.result)))
	}
	b := block{Heading: r.T("Trace"), Table: t}
	if len(events) == 0 {
		b.Note = "Only clients with tracing enabled write a trace."
		b.Form = getForm("Search", hidden("broker", m.Broker.Name), hidden("topic", m.Topic()),
			hidden("position", r.text("position")), input("text", "Trace topic", "trace", topic))
	}
	r.add(b)
}
