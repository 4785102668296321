package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/deadletter"
	"github.com/castor-mq/castor/app/admin/find"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/jsonline"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// shownBodyBytes bounds the body that castor deadletter show prints.
	shownBodyBytes = 4 << 10
	// maxTraceReads is what a broker returns for one key.
	maxTraceReads = 64
)

// letterInfo describes a dead letter.
type letterInfo struct {
	ID       string                `json:"id"`
	Topic    string                `json:"topic"`
	Keys     []string              `json:"keys"`
	Tag      string                `json:"tag"`
	Broker   string                `json:"brokerGroup"`
	Offset   int64                 `json:"offset"`
	FailedAt string                `json:"failedAt"`
	State    string                `json:"state"`
	Attempts int32                 `json:"attempts"`
	Cause    adminclient.DeadCause `json:"cause"`

	// Only show has the rest.
	Failures   []adminclient.TraceEvent `json:"failures,omitzero"`
	Properties map[string]string        `json:"properties,omitzero"`
	Body       string                   `json:"body,omitzero"`
	BodyBase64 []byte                   `json:"bodyBase64,omitzero"`
	BodyCut    bool                     `json:"bodyCut,omitzero"`

	storedMs int64
}

// lastOfEachQueue cuts sorted spans down to the last n messages of each queue.
func lastOfEachQueue(spans []adminclient.Span, n int64) (kept []adminclient.Span) {
	taken := map[adminclient.Queue]int64{}
	for _, s := range slices.Backward(spans) {
		s.Begin = max(s.Begin, s.End-(n-taken[s.Queue]))
		taken[s.Queue] += s.End - s.Begin
		kept = append(kept, s)
	}
	slices.Reverse(kept)
	return kept
}

// readLetters describes the newest of some dead letters, in the order of their times.
func (t *tool) readLetters(ctx context.Context, l *letters, count int, withContent bool) ([]letterInfo, error) {
	if count < 1 {
		return nil, errors.New("-count must be at least 1")
	}
	queue := deadletter.Read(ctx, t.client, t.operand, l.spans)
	queue.Group = cmp.Or(queue.Group, l.group)
	list := []letterInfo{}
	err := t.client.ScanSpans(ctx, lastOfEachQueue(l.spans, int64(count)), func(m *adminclient.Message) error {
		letter := queue.Describe(m)
		info := letterInfo{
			ID: m.ID(), Topic: letter.Topic, Keys: strings.Fields(m.Properties[message.PropKeys]),
			Tag: m.Properties[message.PropTags], Broker: m.Broker.Name, Offset: m.QueueOffset(), State: "open",
			Attempts: letter.Attempts, Cause: letter.Cause,
			storedMs: letter.FailedAtMs, FailedAt: asTime(letter.FailedAtMs, l.zone),
		}
		if letter.State != adminext.Dead {
			info.State = string(letter.State)
		}
		if withContent {
			t.noteGap(info.addContent(m))
		}
		list = append(list, info)
		return nil
	})
	slices.SortStableFunc(list, func(a, b letterInfo) int { return cmp.Compare(a.storedMs, b.storedMs) })
	if total := adminclient.CountMessages(l.spans); total > int64(count) && err == nil {
		t.Remarkf("warning: these are the newest %d of %d dead letters; -count shows more", count, total)
	}
	return list[max(len(list)-count, 0):], err
}

func (info *letterInfo) addContent(m *adminclient.Message) error {
	info.Properties = maps.Clone(m.Properties)
	maps.DeleteFunc(info.Properties, func(name, _ string) bool { return jsonline.IsHistory(name) })
	data, whole, err := m.Preview(shownBodyBytes)
	info.BodyCut = !whole
	text := strings.ToValidUTF8(string(data), "")
	endsInCharacter := !whole && len(data)-len(text) < utf8.UTFMax && strings.HasPrefix(string(data), text)
	if len(text) == len(data) || endsInCharacter {
		info.Body = text
	} else {
		info.BodyBase64 = slices.Clone(data)
	}
	return err
}

func defineDeadLetterList(flags *flag.FlagSet) func(context.Context, *tool) error {
	f := letterFlags(flags).withHandled(flags)
	count := flags.Int("count", 100, "the `number` of recent dead letters to list")
	asJSON := cli.JSONFlag(flags)
	return func(ctx context.Context, t *tool) error {
		if t.operand == "" && f.isGiven() {
			return errors.New("name the consumer group whose dead letters the flags select")
		} else if t.operand == "" {
			return t.countDeadLetters(ctx, *asJSON)
		}
		l, err := t.selectLetters(ctx, f)
		if err != nil {
			return err
		}
		list, err := t.readLetters(ctx, l, *count, false)
		if err != nil {
			return err
		}
		return t.printResult(*asJSON, list, func() string {
			rows := table{{"ID", "FAILED AT", "TOPIC", "KEY", "STATE", "ATTEMPTS", "CAUSE"}}
			for _, i := range list {
				rows.add(i.ID, i.FailedAt, i.Topic, strings.Join(i.Keys, " "), i.State, asText(i.Attempts),
					i.Cause.Text())
			}
			return rows.withAdvice(fmt.Sprintf("For details: %v\nTo resend: %v, or -all",
				cmdline.Build("castor deadletter show %s -id ID", t.operand),
				l.resendCommand("ID")))
		})
	}
}

// countDeadLetters lists the consumer groups that have dead letters.
func (t *tool) countDeadLetters(ctx context.Context, asJSON bool) error {
	r, err := t.routeRoster(ctx, "")
	if err != nil {
		return err
	}
	sums, failures := deadletter.Count(ctx, t.client, r.Masters())
	err = t.askMasters(r, func(b adminclient.Broker) error {
		if adminclient.Code(failures[b.Name]) == code.RequestCodeNotSupported {
			return fmt.Errorf("%s does not count dead letters; name a consumer group, and give -handled", b.Name)
		}
		return failures[b.Name]
	})
	if err != nil {
		return err
	}
	list := []cli.Object{}
	rows := table{{"GROUP", "OPEN", "HANDLED"}}
	for _, group := range sortedKeys(sums) {
		c := sums[group]
		list = append(list, cli.Object{"group": group, "open": c.Open, "handled": c.Total - c.Open})
		rows.add(group, asText(c.Open), asText(c.Total-c.Open))
	}
	return t.printResult(asJSON, list, func() string {
		return rows.withAdvice("To list them: castor deadletter list GROUP")
	})
}

func defineDeadLetterShow(flags *flag.FlagSet) func(context.Context, *tool) error {
	f := letterFlags(flags)
	f.handled = true
	count := flags.Int("count", 5, "the `number` of recent dead letters to show")
	traceTopic := flags.String("trace-topic", rocketmq.TraceTopic, "the `topic` that has the consumers' traces")
	asJSON := cli.JSONFlag(flags)
	return func(ctx context.Context, t *tool) error {
		l, err := t.selectLetters(ctx, f)
		if err != nil {
			return err
		}
		list, err := t.readLetters(ctx, l, *count, true)
		if err != nil || len(list) == 0 {
			return cmp.Or(err, t.incomplete("no dead letter was found"), errors.New(f.none(t.operand)))
		}
		var texts []string
		for i := range list {
			list[i].Failures = t.tracedFailures(ctx, *traceTopic, list[i].ID)
			texts = append(texts, list[i].text(l))
		}
		return t.printResult(*asJSON, list, func() string { return strings.Join(texts, "\n") })
	}
}

// tracedFailures returns the failed attempts of the command line's consumer group in a message's trace.
func (t *tool) tracedFailures(ctx context.Context, topic, id string) []adminclient.TraceEvent {
	var trace adminclient.Trace
	brokers, err := t.client.TopicBrokers(ctx, topic)
	if err == nil {
		trace, err = t.client.Trace(ctx, brokers, adminclient.KeyQuery{
			Topic: topic, Key: id, Type: adminclient.ByKey, End: math.MaxInt64, Limit: maxTraceReads,
		})
	}
	if rc := adminclient.Code(err); rc != code.TopicNotExist && rc != code.NoMessage {
		t.noteUnknown("the traces", err)
	}
	for _, gap := range trace.Gaps {
		t.Remarkf("warning: %s", find.DescribeGap(gap))
	}
	_, withoutNamespace, _ := strings.Cut(t.operand, "%") // Java's consumers trace their group in this form.
	return slices.DeleteFunc(trace.Events, func(e adminclient.TraceEvent) bool {
		isOwn := e.Group == t.operand || e.Group == cmp.Or(withoutNamespace, t.operand)
		return !isOwn || e.Failure == ""
	})
}

func (info *letterInfo) text(l *letters) string {
	cause := info.Cause.Text()
	switch info.Cause {
	case adminclient.GivenUp:
		cause += ": the consumer has reached its own limit of retries, or the message was rejected or skipped"
	case adminclient.Undeliverable:
		cause += ": its deliveries over gRPC have broken off, as they do if it is above the client's limit of size"
	default:
		cause += ": on every attempt, the consumer has failed or has not answered in time"
	}
	rows := table{
		{"Message:", info.ID}, {"Topic:", info.Topic}, {"State:", info.State}, {"Failed at:", info.FailedAt},
		{"Attempts:", asText(info.Attempts)},
		{"Cause:", cause + "."},
	}
	for _, e := range info.Failures {
		rows.add(" ", fmt.Sprintf("%s on %s: %s after %s ms",
			asTime(e.TimeMs, l.zone), e.Host, e.Failure, e.DurationMs))
	}
	if len(info.Failures) == 0 {
		rows.add(" ", "No trace of the attempts was found.")
	}
	rows.add(" ", "Clients do not send their errors. Look for this id and time in the consumer's log.")
	rows.add("Properties:", asPairs(info.Properties))
	if info.BodyBase64 != nil {
		rows.add("Body in hex:", fmt.Sprintf("%x", info.BodyBase64))
	} else {
		rows.add("Body:", info.Body)
	}
	if info.BodyCut {
		rows.add(" ", "The body is cut. castor deadletter export prints all of it.")
	}
	resend := l.resendCommand(info.ID)
	if info.State != "open" {
		resend = resend.With("-handled")
	}
	rows.add("To resend:", resend.String())
	return rows.String()
}

// pointToDeadLetter names the command for the first open dead letter that a search has found.
func (t *tool) pointToDeadLetter(report *find.Report) {
	for _, m := range report.Matches {
		for _, g := range m.Groups {
			if g.State == adminext.Dead {
				t.Remarkf("To see why it has failed, and to resend it: %v",
					cmdline.Build("castor deadletter show %s -id %s", g.Group, m.ID))
				return
			}
		}
	}
}
