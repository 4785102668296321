package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/find"
	"github.com/castor-mq/castor/app/admin/redeliver"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/base/nearest"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

// incompleteCode is the exit code of a search that has gaps.
const incompleteCode = 3

func defineFind(flags *flag.FlagSet) func(context.Context, *tool) error {
	var q find.Query
	flags.StringVar(&q.Topic, "topic", "", "only messages of this `topic`")
	flags.StringVar(&q.Group, "group", "", "only the state in this consumer `group`")
	cli.Short(flags, "t", "topic")
	cli.Short(flags, "g", "group")
	withTrace := flags.Bool("trace", false, "also show who has sent and received the message, and when")
	traceTopic := flags.String("trace-topic", rocketmq.TraceTopic, "the `topic` that -trace reads")
	times := cli.TimeRangeFlags(flags)
	var options find.Options
	flags.BoolVar(&options.All, "all", false, "go on to the oldest message, however long that takes")
	asJSON := flags.Bool("json", false, "print JSON")
	return func(ctx context.Context, t *tool) (err error) {
		zone := t.Zone()
		q.BeginMs, q.EndMs, err = times.Millis(time.Now(), zone)
		if err != nil {
			return err
		}
		q.Key = t.operand
		if q.EndMs > 1 {
			q.EndMs-- // The bound of a query is inclusive.
		}
		out := findOutput{tool: t, zone: cmp.Or(zone, time.UTC), showsProgress: options.All}
		if !*asJSON {
			options.Show = out.round
		}
		report, err := options.Search(ctx, t.client, q)
		if adminclient.Code(err) == code.TopicNotExist {
			return t.missingTopic(ctx, q.Topic, "")
		} else if err != nil {
			return err
		}
		var traceErr error
		if *withTrace {
			traceErr = report.AddTraces(ctx, t.client, *traceTopic, q.Key)
		}
		lacksTraceTopic := errors.Is(traceErr, find.ErrNoTraceTopic)
		if traceErr != nil && !lacksTraceTopic {
			return traceErr
		}
		t.warnOfUnknownGroup(ctx, q.Group)
		if *asJSON {
			text, failure := indentedJSON(report)
			err = cmp.Or(failure, t.Print(text))
		} else {
			err = out.print(find.Report{Traces: report.Traces, Gaps: report.Gaps})
			if slices.ContainsFunc(report.Gaps, func(g adminext.Gap) bool { return g.Resume != 0 }) {
				t.Remarkf("To search the older messages too, add -all.")
			}
			t.pointToDeadLetter(report)
			t.suggestRedelivery(report)
			t.suggestTracing(report, *traceTopic, lacksTraceTopic)
		}
		if !*asJSON && len(report.Matches) == 0 {
			t.Remarkf(`To search by content: castor consume TOPIC -where "body.FIELD = 'VALUE'"`)
		}
		return cmp.Or(err, traceErr, verdict(q, report))
	}
}

// findOutput prints a report in parts, as they arrive.
type findOutput struct {
	*tool
	zone          *time.Location
	showsProgress bool
	separator     string
}

func (o *findOutput) round(matches []find.Match, rest []adminext.Gap) error {
	err := o.print(find.Report{Matches: matches})
	if o.showsProgress {
		for _, g := range rest {
			o.Remarkf("%s on %s.", cmp.Or(find.DescribeReach(g, o.zone), "Searching the kept messages"), g.Broker)
		}
	}
	return err
}

func (o *findOutput) print(part find.Report) error {
	var b strings.Builder
	if err := part.WriteText(&b, o.zone); err != nil || b.Len() == 0 {
		return err
	}
	text := o.separator + b.String()
	o.separator = "\n"
	return o.Print(text)
}

// findLine returns the command that shows the state of a message.
func findLine(id, topic string) string {
	line := cmdline.Build("castor find %s", id)
	if rocketmq.IsGroupTopic(topic) {
		return line.String()
	}
	return line.With("-topic %s", topic).String()
}

// suggestRedelivery prints the command for the first consumer group that has lost a match.
func (t *tool) suggestRedelivery(report *find.Report) {
	lost := []adminext.State{adminext.Dead, adminext.Missed, adminext.Skipped}
	for _, m := range report.Matches {
		for _, g := range m.Groups {
			if !slices.Contains(lost, g.State) || redeliver.Obstacle(&m, g) != nil {
				continue
			}
			t.Remarkf("To send it to %s again:\n  %v",
				g.Group, cmdline.Build("castor consumer redeliver %s -topic %s -id %s", g.Group, m.Topic, m.ID))
			return
		}
	}
}

func (t *tool) suggestTracing(report *find.Report, topic string, lacksTopic bool) {
	if lacksTopic {
		t.Remarkf("To create the trace topic: %v", cmdline.Build("castor topic create %s", topic))
	}
	if lacksTopic || slices.ContainsFunc(report.Traces, func(t find.Trace) bool { return t.Reason != "" }) {
		t.Remarkf("To trace, set enableMsgTrace in remoting clients, and grpcTraceTopic=%s in proxies.", topic)
		t.Remarkf("To see which proxies trace: castor config get grpcTraceTopic")
	}
}

// warnOfUnknownGroup does not fail, because a group that has never been online is a valid answer.
func (t *tool) warnOfUnknownGroup(ctx context.Context, group string) {
	if group == "" {
		return
	}
	if names, err := t.client.GroupNames(ctx); err == nil && !slices.Contains(names, group) {
		t.Remarkf("warning: there is no consumer group %q%s", group, nearest.Hint(group, names))
	}
}

// verdict returns nil only if a search has matches and no gaps.
func verdict(q find.Query, report *find.Report) error {
	switch {
	case len(report.Gaps) > 0 && len(report.Matches) > 0:
		return &cli.Exit{Code: incompleteCode, Err: errors.New("the search was incomplete, so there may be more")}
	case len(report.Gaps) > 0:
		return &cli.Exit{Code: incompleteCode, Err: errors.New("nothing was found, but the search was incomplete")}
	case len(report.Matches) > 0:
		return nil
	}
	where := ""
	if q.Topic != "" {
		where = " in the topic " + q.Topic
	}
	if q.BeginMs != 0 || q.EndMs != 0 {
		where += " in that time"
	}
	return fmt.Errorf("no message%s has the key or id %q; it was not sent with that key, or has expired", where, q.Key)
}
