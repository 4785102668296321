package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/app/admin/lag"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

const resetDetails = `The command says how many messages the consumer group skips and how many it receives again,
including those that its filter excludes. Its members may keep running. It then says whether they have
followed. A reset waits for them, also through their restart.

A consumer group that has not yet reached the time moves forward, unless you give -no-skip.
-to latest also skips the waiting retries of gRPC and POP consumers. Those of push consumers stay.

-skip passes only one message, and keeps it as a dead letter. castor consumer show prints the command
for the offset at which a queue is stuck. If the consumer takes batches, the bad message may come later.
Give its offset then. The consumer receives the other messages of its batch again, in their order.`

// The command asks followChecks times whether the consumers have followed, with followPause in between.
const (
	followChecks = 7
	followPause  = 500 * time.Millisecond
)

func resetCommand(env cli.Env) cli.Command {
	return subcommand(env, defineReset, cli.Command{
		Name: "consumer reset", Operands: "GROUP", Details: resetDetails,
		Brief: "replay or skip messages, by moving a consumer group's offsets",
		Example: "castor consumer reset billing -topic Orders -to -1h -no-skip  # replay the last hour\n" +
			"castor consumer reset billing -topic Orders -to latest -dry-run\n" +
			"castor consumer reset billing -topic Orders -skip broker-a/3@1207\n" +
			"castor consumer reset billing -topic Orders -undo",
	})
}

// resetFlags is what the command line of a reset says.
type resetFlags struct {
	actionFlags
	topic, to, skip     *string
	noSkip, undo, force *bool
}

func defineReset(flags *flag.FlagSet) func(context.Context, *tool) error {
	f := resetFlags{
		actionFlags: newActionFlags(flags),
		topic:       flags.String("topic", "", "the `topic` in which the offsets move"),
		to: flags.String("to", "",
			"`earliest|latest|TIME`, where a time is in ISO 8601, or relative such as -2h"),
		skip:   flags.String("skip", "", "instead of -to: make a dead letter of the message at `BROKER/QUEUE@OFFSET`"),
		noSkip: flags.Bool("no-skip", false, "only replay: keep every message that is not consumed yet"),
		undo:   flags.Bool("undo", false, "instead of -to: return to the offsets from before the last reset"),
		force: flags.Bool("force", false,
			"go on despite a broker group that is down, a topic never read, a broadcast or expired offsets"),
	}
	cli.Short(flags, "t", "topic")
	return func(ctx context.Context, t *tool) error {
		hasTarget := *f.undo || *f.to != ""
		switch {
		case *f.skip != "" && hasTarget:
			return errors.New("give -skip without -to and -undo")
		case *f.skip == "" && *f.undo == (*f.to != ""):
			return errors.New("give either -undo, or -to with earliest, latest or a time such as -1h")
		case *f.to == "" && *f.noSkip:
			return errors.New("-no-skip needs -to")
		case rocketmq.IsLMQ(*f.topic):
			return errLightQueue(t.operand, *f.topic, f)
		}
		r, tables, err := t.existingGroup(ctx, *f.topic)
		if err != nil {
			return err
		}
		if *f.topic == "" {
			return fmt.Errorf("give the topic with -topic%s", t.topicsHint(ctx, r))
		}
		if config, _ := tables.first(t.operand); config.Attributes[schema.LiteParent] == *f.topic {
			return cmp.Or(errLiteReset(f), errLiteGroup(t.operand, *f.topic))
		}
		// A broker group that is missing may have had a later reset, so nothing is undone without it.
		mayBePartial := *f.force && !*f.undo
		if !mayBePartial && *f.skip == "" && !*f.dryRun && len(t.gaps) > 0 {
			return unchanged("%s; -force with -to resets the other broker groups", strings.Join(t.gaps, "; "))
		}
		brokers, err := t.topicMasters(ctx, r, *f.topic)
		if err != nil {
			return err
		}
		if *f.skip != "" {
			return t.skipMessage(ctx, brokers, tables, f)
		}
		if *f.undo {
			return t.undoReset(ctx, brokers, f)
		}
		return t.reset(ctx, r, brokers, f)
	}
}

// parseTarget returns the time of -to as adminclient.Reset takes it.
func parseTarget(text string, now time.Time, zone *time.Location) (int64, error) {
	switch strings.ToLower(text) {
	case "earliest":
		return 0, nil
	case "latest", "now":
		return adminclient.Latest, nil
	}
	at, err := cli.ParseTime(text, now, zone, cli.Past)
	if err != nil {
		return 0, fmt.Errorf("-to takes earliest, latest or a time: %w", err)
	}
	if at.After(now) {
		return 0, fmt.Errorf("%s is in the future; -to latest skips all messages", at.Format(time.RFC3339))
	}
	return max(at.UnixMilli(), 0), nil
}

// topicsHint names the topics of the command line's consumer group, if they are known.
func (t *tool) topicsHint(ctx context.Context, r *adminclient.Roster) string {
	groups, _ := lag.Read(ctx, t.client, r.Masters(), lag.One(t.operand))
	if len(groups) == 0 || len(groups[0].Topics) == 0 {
		return ""
	}
	return " (the consumer group reads " + strings.Join(groups[0].Topics, ", ") + ")"
}

// topicMasters returns those masters of a roster that have a topic.
func (t *tool) topicMasters(ctx context.Context, r *adminclient.Roster, topic string) ([]adminclient.Broker, error) {
	brokers, err := t.client.TopicBrokers(ctx, topic)
	if adminclient.Code(err) == code.TopicNotExist {
		return nil, cmp.Or(t.incomplete("the topic was not found, but may exist"), t.missingTopic(ctx, topic, ""))
	}
	brokers = slices.DeleteFunc(brokers, func(b adminclient.Broker) bool { return !hasMaster(r, b.Name) })
	if err == nil && len(brokers) == 0 {
		err = fmt.Errorf("no master of this cluster has the topic %q", topic)
	}
	return brokers, err
}

func (t *tool) reset(ctx context.Context, r *adminclient.Roster, brokers []adminclient.Broker, f resetFlags) error {
	ms, err := parseTarget(*f.to, t.dialog.Began, t.Zone())
	if err != nil {
		return err
	}
	reset := adminclient.Reset{Group: t.operand, Topic: *f.topic, Timestamp: ms, Force: true}
	reset.Within = t.dialog.Shown.Within()
	p, err := t.client.PlanReset(ctx, brokers, reset)
	switch {
	case err != nil:
		return err
	case len(p.Moves) == 0:
		return fmt.Errorf("the members of %q do not subscribe to %q%s", p.Group, p.Topic, t.topicsHint(ctx, r))
	case *f.force:
	case p.Broadcast:
		return fmt.Errorf("%q broadcasts, so each member keeps its own offsets; -force tries anyway", p.Group)
	case p.NewTopic:
		return fmt.Errorf("%q has never read %q%s; -force sets where it starts", p.Group, p.Topic, t.topicsHint(ctx, r))
	}
	if *f.noSkip {
		p.AvoidSkips()
	}
	report := newResetReport(t.operand, f, p.Moves)
	report.terms.StateReset(p)
	if ms > 0 {
		report.Time = asTime(ms, t.Zone())
	}
	report.Notes = append(report.Notes, p.Notes()...)
	report.SkippedRetries = p.SkippedRetries
	if !p.MoreRetries {
		report.KeptRetries = &p.KeptRetries
	}
	if report.Skipped > 0 && ms != adminclient.Latest {
		report.Notes = append(report.Notes, "The skipped messages are older than that time. -no-skip keeps them.")
	}
	hasEffect := report.Skipped+report.Repeated+p.SkippedRetries > 0
	if !hasEffect && !*f.dryRun && !*f.force {
		return unchanged("%s", strings.Join(append([]string{"no message would be skipped or repeated."},
			report.remarks()...), " "))
	}
	return t.moveOffsets(ctx, brokers, f, report, func() (string, error) {
		if err := t.client.ApplyReset(ctx, p); err != nil {
			return "", err
		}
		t.warnOfUnprotected(ctx, t.client.WithoutNeighbors(brokers), p.Topic)
		return t.afterReset(ctx, brokers, p), nil
	})
}

// afterReset returns the commands that may follow a reset.
func (t *tool) afterReset(ctx context.Context, brokers []adminclient.Broker, p *adminclient.ResetPlan) (advice string) {
	skipped, _ := adminclient.SumMoves(p.Moves)
	brokers, _ = t.client.SplitUndoable(ctx, brokers, p.Group, p.Topic) // The plan has named the others.
	if _, err := t.client.PlanUndo(ctx, brokers, adminext.Undo{Group: p.Group, Topic: p.Topic}); err == nil {
		advice = fmt.Sprintf("To undo this: %v\n",
			cmdline.Build("castor consumer reset %s -topic %s -undo", p.Group, p.Topic))
		if skipped+p.SkippedRetries > 0 {
			advice += fmt.Sprintf("The skipped messages count as missed: %v\n",
				cmdline.Build("castor missed list %s", p.Group))
		}
	}
	if p.KeptRetries > 0 && p.Timestamp == adminclient.Latest && !message.IsRetryTopic(p.Topic) {
		advice += fmt.Sprintf("To skip the retries that are due: %v\n",
			cmdline.Build("castor consumer reset %s -topic %s -to latest", p.Group, message.RetryPrefix+p.Group))
	}
	return advice
}

func (t *tool) undoReset(ctx context.Context, brokers []adminclient.Broker, f resetFlags) error {
	u := adminext.Undo{Group: t.operand, Topic: *f.topic, AllowExpired: *f.force}
	brokers, final := t.client.SplitUndoable(ctx, brokers, u.Group, u.Topic)
	if len(final) > 0 {
		t.Remarkf("warning: a reset cannot be undone on %s; use -to with -cluster there", strings.Join(final, ", "))
	}
	parts, err := t.client.PlanUndo(ctx, brokers, u)
	if errors.Is(err, adminclient.ErrOffsetsExpired) {
		return fmt.Errorf("%w; -force goes to the oldest that are left", err)
	} else if err != nil {
		return err
	}
	report := newResetReport(u.Group, f, adminclient.UndoMoves(parts, u.Topic))
	for _, part := range parts {
		report.terms.State(part.Broker.Name, part.ID, part.TimeMs)
	}
	report.terms.Count(report.Skipped)
	return t.moveOffsets(ctx, brokers, f, report, func() (string, error) {
		_, err := t.client.UndoReset(ctx, parts, u)
		return "", err
	})
}

// skipOperand matches the value of -skip. Its numbers cannot overflow.
var skipOperand = regexp.MustCompile(`^(.+)/(\d{1,9})@(\d{1,18})$`)

func (t *tool) skipMessage(ctx context.Context, brokers []adminclient.Broker, tables groupTables, f resetFlags) error {
	parts := skipOperand.FindStringSubmatch(*f.skip)
	if parts == nil {
		return errors.New("-skip takes a broker group, a queue and an offset, such as broker-a/3@1207")
	}
	i := adminclient.IndexOf(brokers, parts[1])
	if i < 0 {
		return fmt.Errorf("no master of a broker group %q has the topic %q", parts[1], *f.topic)
	}
	if config, ok := tables[parts[1]][t.operand]; ok && config.RetryQueueNums <= 0 {
		return unchanged("%q has no retry queues, and so keeps no dead letters", t.operand)
	}
	id, _ := strconv.Atoi(parts[2])
	offset, _ := strconv.ParseInt(parts[3], 10, 64)
	s, err := t.client.PlanSkip(ctx, brokers[i], t.operand, *f.topic, int32(id), offset)
	if err != nil {
		return err
	}
	t.gaps = nil // No other broker group is needed.
	report := newResetReport(t.operand, f, []adminclient.OffsetMove{s.OffsetMove})
	report.Skipped = 1 // Also if the offset stays.
	report.Queues[0].Skipped = 1
	report.Notes = append(report.Notes, skipNotes(s)...)
	report.terms.State(s.Message.ID())
	return t.moveOffsets(ctx, brokers[i:i+1], f, report, func() (string, error) {
		advice := fmt.Sprintf("For the dead letter: %v\n", cmdline.Build("castor deadletter list %s", t.operand))
		return advice, t.client.ApplySkip(ctx, s)
	})
}

// skipNotes says what a skip does to the message and to its neighbors.
func skipNotes(s *adminclient.Skip) []string {
	notes := []string{"The message " + plain(s.Message.ID()) + " becomes a dead letter."}
	if s.IsAhead() {
		notes = append(notes, fmt.Sprintf(
			"The consumer group stays at offset %d, and receives the other messages from there on.", s.From))
	} else if s.HasLater {
		notes = append(notes, lag.BatchWarning)
	}
	return append(notes, "A consumer that does not keep the order of the queue receives the later messages again.")
}

// moveOffsets prints a report. Unless this is a dry run, it first asks, and calls move.
func (t *tool) moveOffsets(
	ctx context.Context, brokers []adminclient.Broker, f resetFlags, report *resetReport,
	move func() (advice string, _ error),
) error {
	if *f.dryRun {
		text := report.text("would skip", "repeat") + dryRunNote
		return t.printResult(*f.asJSON, report, func() string { return text })
	}
	err := f.agree(ctx, t, func(terms *change.Terms) string {
		*terms = report.terms
		return strings.TrimSpace(report.summary("will skip", "repeat"))
	})
	if err != nil {
		return err
	}
	advice, err := move()
	if err != nil {
		return err
	}
	seen := t.awaitConsumers(ctx, brokers, report)
	return t.printChange(*f.asJSON, report, report.text("now skips", "repeats")+seen+"\n"+advice)
}

// awaitConsumers gives the consumers a moment to follow a reset. It sets report.Waiting, and says what it has seen.
func (t *tool) awaitConsumers(ctx context.Context, brokers []adminclient.Broker, report *resetReport) string {
	show := cmdline.Build("castor consumer show %s", report.Group).String()
	for checks := 1; ; checks++ {
		var online bool
		report.Waiting, report.Ignored, online = lag.ReadReset(ctx, t.client, brokers, report.Group, report.Topic)
		switch {
		case report.Waiting == nil:
			return "Not every broker group tells whether the consumers have followed. Watch their offsets: " + show
		case report.Ignored != nil:
			return fmt.Sprintf(lag.IgnoredReset, plain(lag.NameQueues(report.Ignored)))
		case !online:
			return "No consumer is online. The reset applies when one starts."
		case len(report.Waiting) == 0:
			return "The consumers have followed."
		case checks == followChecks || !clock.Sleep(ctx, t.client.Clock, followPause):
			return "The reset still waits for the consumers of " + plain(lag.NameQueues(report.Waiting)) +
				".\nTo see when they have followed: " + show
		}
	}
}

// resetReport describes the effect of a reset.
type resetReport struct {
	Group          string      `json:"group"`
	Topic          string      `json:"topic"`
	DryRun         bool        `json:"dryRun"`
	Skipped        int64       `json:"skipped"`
	Repeated       int64       `json:"repeated"`
	SkippedRetries int64       `json:"skippedRetries"`
	KeptRetries    *int64      `json:"keptRetries"`
	Notes          []string    `json:"notes"`
	Queues         []queueMove `json:"queues"`
	// Time is the instant of -to, if that is a time.
	Time string `json:"time,omitempty"`
	// Waiting names the queues whose consumers have not followed yet. It is nil if that is unknown.
	Waiting []string `json:"waiting"`
	// Ignored names those whose consumers have gone on at offsets of their own.
	Ignored []string `json:"ignored,omitempty"`

	terms change.Terms // Those of the question.
}

type queueMove struct {
	Broker    string `json:"brokerGroup"`
	ID        int32  `json:"id"`
	Offset    int64  `json:"offset"`
	NewOffset int64  `json:"newOffset"`
	Skipped   int64  `json:"skipped"`
	Repeated  int64  `json:"repeated"`
}

func newResetReport(group string, f resetFlags, moves []adminclient.OffsetMove) *resetReport {
	r := &resetReport{Group: group, Topic: *f.topic, DryRun: *f.dryRun, Notes: []string{}}
	r.Skipped, r.Repeated = adminclient.SumMoves(moves)
	for _, m := range moves {
		r.Queues = append(r.Queues,
			queueMove{m.Queue.BrokerName, m.Queue.QueueID, m.From, m.To, m.Skipped(), m.Replayed()})
	}
	return r
}

// remarks returns the sentences that follow the numbers.
func (r *resetReport) remarks() []string {
	if r.Time == "" {
		return r.Notes
	}
	return append([]string{"The target is the first message from " + r.Time + " on."}, r.Notes...)
}

func (r *resetReport) summary(skip, repeat string) string {
	first := fmt.Sprintf("In %s, %s %s %s and %s %d.",
		plain(r.Topic), plain(r.Group), skip, counted(r.Skipped, "message"), repeat, r.Repeated)
	return strings.Join(append([]string{first}, r.remarks()...), "\n") + "\n"
}

func (r *resetReport) text(skip, repeat string) string {
	rows := table{{"BROKER GROUP", "QUEUE", "OFFSET", "NEW OFFSET", "SKIPPED", "REPEATED"}}
	for _, q := range r.Queues {
		rows.add(q.Broker, asText(q.ID), asText(q.Offset), asText(q.NewOffset), asText(q.Skipped), asText(q.Repeated))
	}
	return rows.String() + "\n" + r.summary(skip, repeat)
}
