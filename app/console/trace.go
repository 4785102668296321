package console

import (
	"cmp"
	"math"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/find"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/code"
)

var traceLabels = map[adminclient.TraceKind]label{
	adminclient.TraceSent: "Sent", adminclient.TraceReceived: "Received", adminclient.TraceProcessed: "Processed",
	adminclient.TraceEnded: "Transaction ended", adminclient.TraceRecalled: "Recalled",
}

// traceResults has the badges for the Failure of an event, and for its Result.
var traceResults = map[string]cell{
	"true": badge(good, "Succeeded"), "false": badge(bad, "Failed"), "exception": badge(bad, "Failed: exception"),
	"timeout": badge(bad, "Failed: timeout"), "no result": badge(bad, "Failed: no result"),
}

func (r *request) addTrace(m *adminclient.Message) {
	topic := cmp.Or(r.text("trace"), rocketmq.TraceTopic)
	brokers, err := r.admin.TopicBrokers(r.ctx, topic)
	r.warn(ignoring(err, code.TopicNotExist))
	var events []adminclient.TraceEvent
	for _, found := range gather(r, brokers, func(b adminclient.Broker) (adminclient.Trace, error) {
		found, err := r.admin.Trace(r.ctx, []adminclient.Broker{b}, adminclient.KeyQuery{
			Topic: topic, Key: m.ID(), Type: adminclient.ByKey, End: math.MaxInt64, Limit: maxKeyMatches,
		})
		return found, ignoring(err, code.NoMessage)
	}) {
		events = append(events, found.Events...)
		for _, g := range found.Gaps {
			r.notify(caution, "Some data is missing.", g.Broker+": "+r.T(gapCauses[g.Cause]))
		}
	}
	slices.SortStableFunc(events, func(a, b adminclient.TraceEvent) int { return cmp.Compare(a.TimeMs, b.TimeMs) })
	t := newTable("Time", "Event", "Producer or consumer group", "Address", "Duration (ms)", "State")
	for _, e := range paged(r, t, "events", events) {
		event := traceLabels[e.Kind]
		if e.DeadLetter {
			event = "Moved to the dead letters"
		}
		t.add(timeCell(e.TimeMs), r.T(event), e.Group, cmp.Or(e.Client, e.Host), e.DurationMs,
			cmp.Or(traceResults[e.Failure], traceResults[e.Result], toCell(r.sentence(e.Result))))
	}
	b := block{Heading: r.T("Trace"), Table: t}
	if len(events) == 0 {
		b.Remark = r.T("To trace, set enableMsgTrace in remoting clients, and grpcTraceTopic in proxies.")
		reason := ""
		if adminclient.Code(err) == code.TopicNotExist {
			reason = find.ErrNoTraceTopic.Error()
		} else if !r.incomplete {
			reason = find.WhyNoTrace(r.ctx, r.admin, brokers, topic)
		}
		if reason != "" {
			b.Remark = r.join(r.T("No trace: %s.", r.sentence(reason)), b.Remark)
			b.Table = nil
		}
		b.Form = getForm("Search", hidden("broker", m.Broker.Name), hidden("topic", m.Topic()),
			hidden("position", r.text("position")), input("text", "Trace topic", "trace", topic))
	}
	r.add(b)
}
