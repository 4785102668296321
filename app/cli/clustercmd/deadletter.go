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
	"github.com/castor-mq/castor/app/admin/content"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

const deadLetterDetails = `A message becomes a dead letter when a consumer group fails on its last attempt.
It is open until you resend or dismiss it. To read dead letters, a user needs Sub and Get on
Topic:%DLQ%GROUP.`

func deadLetterCommand(env cli.Env) cli.Command {
	const brief = "list, show, resend, dismiss and export the messages that have failed for good"
	return cli.Command{Name: "deadletter", Brief: brief, Details: deadLetterDetails, Sub: []cli.Command{
		subcommand(env, defineDeadLetterList, cli.Command{
			Name: "deadletter list", Operands: "[GROUP]",
			Brief:   "list a consumer group's dead letters with their causes, or count those of all",
			Example: "castor deadletter list\ncastor deadletter list billing -from 2h -where \"body.customer = 'ada'\"",
		}),
		subcommand(env, defineDeadLetterShow, cli.Command{
			Name: "deadletter show", Operands: "GROUP", Brief: "show why dead letters have failed, and their bodies",
			Example: "castor deadletter show billing -key order-42",
		}),
		subcommand(env, defineDeadLetterResend, cli.Command{
			Name: "deadletter resend", Operands: "GROUP", Brief: "deliver dead letters to their consumer group again",
			Details: "Repair the consumer first. No other consumer group gets them, and their order is not kept.",
			Example: "castor deadletter resend billing -key order-42\ncastor deadletter resend billing -all",
		}),
		subcommand(env, defineDeadLetterDismiss, cli.Command{
			Name: "deadletter dismiss", Operands: "GROUP", Brief: "mark dead letters as needing no more work",
			Details: "They raise no alert afterwards. Until they expire, -handled lists and resends them.",
			Example: "castor deadletter dismiss billing -until 7d\ncastor deadletter dismiss billing -all",
		}),
		subcommand(env, defineDeadLetterExport, cli.Command{
			Name: "deadletter export", Operands: "GROUP",
			Brief:   "print dead letters as castor produce -json reads them",
			Example: "castor deadletter export billing > dead.jsonl",
		}),
	}}
}

// letterFilter is what the flags say that select dead letters.
type letterFilter struct {
	ids        []string
	key, topic string
	times      cli.TimeRange
	handled    bool
	forResend  bool // See withoutRepeats.
	where      *content.Filter
	tally      content.Tally
}

func letterFlags(flags *flag.FlagSet) *letterFilter {
	f := &letterFilter{times: cli.TimeRangeFlags(flags)}
	cli.ListFlag(flags, "id", "only the message with this `id`", func(id string) error {
		if id == "" {
			return errors.New("the id is empty")
		}
		f.ids = append(f.ids, id)
		return nil
	})
	flags.Func("where", "only messages with this `condition`, as in castor consume", func(text string) (err error) {
		if strings.TrimSpace(text) == "" {
			return errors.New("the condition is empty")
		}
		f.where, err = content.NewFilter(text, "", maxSearchedBytes)
		return err
	})
	flags.StringVar(&f.key, "key", "", "only messages with this `key`")
	flags.StringVar(&f.topic, "topic", "", "only messages from this `topic`")
	cli.Short(flags, "t", "topic")
	return f
}

func (f *letterFilter) withHandled(flags *flag.FlagSet) *letterFilter {
	flags.BoolVar(&f.handled, "handled", false, "also those that were resent or dismissed before")
	return f
}

func (f *letterFilter) readsContent() bool {
	return len(f.ids) > 0 || f.key+f.topic != "" || f.where != nil
}
func (f *letterFilter) isGiven() bool { return f.readsContent() || f.times.IsGiven() }

func (f *letterFilter) matches(m *adminclient.Message) bool {
	hasID := len(f.ids) == 0 || slices.ContainsFunc(m.IDs(), func(id string) bool { return slices.Contains(f.ids, id) })
	hasKey := f.key == "" || slices.Contains(strings.Fields(m.Properties[message.PropKeys]), f.key)
	hasTopic := f.topic == "" || f.topic == m.OriginalTopic()
	if isSelected := hasID && hasKey && hasTopic; !isSelected || f.where == nil {
		return isSelected
	}
	one, _ := f.where.Examine(m)
	f.tally.Add(one)
	return one.Matched > 0
}

// none says that a consumer group has no dead letter that the filter selects.
func (f *letterFilter) none(group string) string {
	text := plain(group) + " has no open dead letter"
	if f.handled {
		text = plain(group) + " has no dead letter"
	}
	if f.isGiven() {
		text += " that the flags select"
	}
	return text
}

// letters are some dead letters of the command line's consumer group.
type letters struct {
	spans    []adminclient.Span
	unmarked []adminclient.Span            // The queues whose letters are included because they may be open.
	name     string                        // That of the consumer group.
	group    *body.SubscriptionGroupConfig // It is nil if the consumer group is deleted.
	zone     *time.Location
}

// resendCommand returns the command that resends one of the letters.
func (l *letters) resendCommand(id string) cmdline.Line {
	line := cmdline.Build("castor deadletter resend %s -id %s", l.name, id)
	if l.group != nil && l.group.Attributes[schema.LiteParent] != "" {
		return line.With("-to-topic")
	}
	return line
}

// dropUnmarked keeps only the letters that are known to be open.
func (t *tool) dropUnmarked(l *letters) {
	for _, u := range l.unmarked {
		before := adminclient.CountMessages(l.spans)
		l.spans = slices.DeleteFunc(l.spans, func(s adminclient.Span) bool { return s.Queue == u.Queue })
		if n := before - adminclient.CountMessages(l.spans); n > 0 {
			t.Remarkf("warning: this leaves out %s on %s, which cannot mark them; "+
				"resend them with -cluster and -handled",
				counted(n, "dead letter"), u.Queue.BrokerName)
		}
	}
}

// groupOfLetters returns the command line's consumer group, or nil if only its dead letters are left, as the
// console leaves them. Those can still be read and dismissed, but no consumer would get them again.
func (t *tool) groupOfLetters(
	ctx context.Context, r *adminclient.Roster, forResend bool,
) (*body.SubscriptionGroupConfig, error) {
	tables, err := t.searchGroups(ctx, r, t.askMasters)
	if group, found := tables.first(t.operand); found || err != nil {
		return &group, err
	}
	if routed, _ := t.client.TopicBrokers(ctx, message.DLQPrefix+t.operand); len(routed) == 0 {
		return nil, t.groupNotFound(ctx, r, tables)
	}
	missing := fmt.Sprintf("there is no consumer group %q, but its dead letters remain; dismiss them, or first run %v",
		t.operand, cmdline.Build("castor consumer create %s", t.operand))
	if forResend {
		return nil, errors.New(missing)
	}
	t.Remarkf("warning: %s", missing)
	return nil, nil
}

// selectLetters locates dead letters, and notes the broker groups that are left out. It fails for
// an id that it does not find.
func (t *tool) selectLetters(ctx context.Context, f *letterFilter) (*letters, error) {
	l := &letters{name: t.operand, zone: t.Zone()}
	fromMs, untilMs, err := f.times.Millis(t.dialog.Began, l.zone)
	if err != nil {
		return nil, err
	}
	r, err := t.routeRoster(ctx, message.DLQPrefix+t.operand)
	if err != nil {
		return nil, err
	}
	l.group, err = t.groupOfLetters(ctx, r, f.forResend)
	if err != nil {
		return nil, err
	}
	t.warnOfMissing(ctx, r, "Topic:"+f.topic)
	l.spans, err = t.client.Spans(ctx, message.DLQPrefix+t.operand, fromMs, cmp.Or(untilMs, adminclient.Latest))
	if isDenied(err) {
		return nil, err
	} else if adminclient.Code(err) != code.TopicNotExist { // The topic appears with the first dead letter.
		t.noteGap(err)
	}
	l.spans = slices.DeleteFunc(l.spans, func(s adminclient.Span) bool { return !hasMaster(r, s.Queue.BrokerName) })
	l.spans = t.dialog.Shown.Within().Cut(l.spans)
	if !f.handled {
		l.spans, l.unmarked, err = t.client.SplitDeadLetters(ctx, t.operand, l.spans)
		if adminclient.Code(err) == code.RequestCodeNotSupported {
			return nil, errors.New("a broker cannot mark dead letters as handled; -handled lists or resends all")
		} else if err != nil {
			return nil, err
		}
		l.spans = append(l.spans, l.unmarked...)
	}
	if !f.readsContent() {
		return l, nil
	}
	unseen := slices.Clone(f.ids)
	l.spans, err = t.client.FilterSpans(ctx, l.spans, func(m *adminclient.Message) bool {
		if !f.matches(m) {
			return false
		}
		unseen = slices.DeleteFunc(unseen, func(id string) bool { return slices.Contains(m.IDs(), id) })
		return true
	})
	if f.where != nil {
		for _, gap := range f.where.Gaps(f.tally) {
			t.Remarkf("warning: not searched: %s", gap)
		}
		for _, hint := range f.where.Hints(f.tally) {
			t.Remarkf("warning: %s", hint)
		}
	}
	if err == nil && len(unseen) > 0 {
		text := fmt.Sprintf("the id %q was not found: %s", unseen[0], f.none(t.operand))
		return nil, cmp.Or(t.incomplete(text), errors.New(text))
	}
	if len(f.ids) > 0 { // All were found, so no other broker group matters.
		t.gaps = nil
	}
	return l, err
}

// letterAction adds the flags of a command that changes dead letters. plan completes its action.
func letterAction(
	flags *flag.FlagSet, f *letterFilter, plan func(context.Context, *tool, []adminclient.Span) bulkAction,
) func(context.Context, *tool) error {
	all := flags.Bool("all", false, "all open dead letters of the consumer group")
	action := newActionFlags(flags)
	return func(ctx context.Context, t *tool) error {
		if *all == f.isGiven() {
			return errors.New("either give -all, or select dead letters, for example with -id or -key")
		}
		l, err := t.selectLetters(ctx, f)
		if err != nil {
			return err
		}
		t.dropUnmarked(l)
		if f.forResend {
			l.spans, err = t.withoutRepeats(ctx, l.spans, f.handled)
		}
		if err != nil {
			return err
		}
		if len(l.spans) == 0 && !*action.dryRun {
			if len(l.unmarked) > 0 {
				return t.nothingToDo("no selected dead letter is known to be open")
			}
			return t.nothingToDo(f.none(t.operand))
		}
		a := plan(ctx, t, l.spans)
		a.noun = "dead letter"
		a.total = adminclient.CountMessages(l.spans)
		a.bounds = adminclient.BoundsOf(l.spans)
		return t.act(ctx, action, a)
	}
}

func defineDeadLetterResend(flags *flag.FlagSet) func(context.Context, *tool) error {
	toTopic := flags.Bool("to-topic", false,
		"resend to the original topic, for all its consumer groups; lite, pull and broadcasting consumers need this")
	f := letterFlags(flags).withHandled(flags)
	f.forResend = true
	return letterAction(flags, f, func(ctx context.Context, t *tool, spans []adminclient.Span) bulkAction {
		rest := " to " + plain(t.operand) + "."
		if *toTopic {
			rest = " to the original topic, for all its consumer groups."
		}
		return bulkAction{verb: "resend", past: "Resent", rest: rest, run: func(progress func(int64)) error {
			resend := adminclient.Resend{Group: t.operand, Spans: spans, ToTopic: *toTopic}
			err := t.client.ResendDeadLetters(ctx, resend, func() { progress(1) })
			if errors.Is(err, adminclient.ErrNeedsOriginalTopic) {
				return fmt.Errorf("%w: add -to-topic, and all consumer groups of that topic receive them", err)
			}
			return err
		}}
	})
}

func defineDeadLetterDismiss(flags *flag.FlagSet) func(context.Context, *tool) error {
	f := letterFlags(flags)
	return letterAction(flags, f, func(ctx context.Context, t *tool, spans []adminclient.Span) bulkAction {
		rest := " of " + plain(t.operand) + "."
		return bulkAction{verb: "dismiss", past: "Dismissed", rest: rest, run: func(progress func(int64)) error {
			for part := range slices.Chunk(spans, 1) {
				if err := t.client.DismissDeadLetters(ctx, t.operand, part); err != nil {
					return err
				}
				progress(adminclient.CountMessages(part))
			}
			return nil
		}}
	})
}

func defineDeadLetterExport(flags *flag.FlagSet) func(context.Context, *tool) error {
	f := letterFlags(flags).withHandled(flags)
	return func(ctx context.Context, t *tool) error {
		l, err := t.selectLetters(ctx, f)
		if err != nil {
			return err
		}
		err = t.client.ExportDeadLetters(ctx, l.spans, printable.Writer{W: t.Stdout}, func() {})
		return cmp.Or(err, t.incomplete("the export is incomplete"))
	}
}
