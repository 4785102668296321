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
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
)

// maxOthersShown bounds the further deletions of a name that a restoration mentions.
const maxOthersShown = 5

const restoreDetails = `Without NAME it lists what can be restored, and until when. It refuses if the name
is in use again, except by a topic that a producer has created, whose messages it appends. If a
broker group is left out, the exit code is 3, and a later run finishes the rest.`

func restoreTopicCommand(env cli.Env) cli.Command {
	c := bind(env, defineRestore(adminext.TopicSubject), cli.Command{
		Name: "topic restore", Operands: "[NAME]", Details: restoreDetails,
		Brief:   "bring back a deleted or emptied topic, with its messages and offsets",
		Example: "castor topic restore\ncastor topic restore Orders",
	})
	c.Name = "restore"
	return c
}

func restoreConsumerCommand(env cli.Env) cli.Command {
	c := bind(env, defineRestore(adminext.GroupSubject), cli.Command{
		Name: "consumer restore", Operands: "[NAME]", Details: restoreDetails,
		Brief:   "bring back a deleted consumer group or an ended subscription, with offsets and retries",
		Example: "castor consumer restore\ncastor consumer restore billing",
	})
	c.Name = "restore"
	return c
}

// defineRestore returns the definition of the command for adminext.TopicSubject or adminext.GroupSubject.
func defineRestore(kind string) definition {
	return func(flags *flag.FlagSet) func(context.Context, *tool) error {
		var q adminclient.RestoreQuery
		flags.StringVar(&q.ID, "id", "", "the `id` of the deletion to undo (default the newest that is not restored)")
		flags.StringVar(&q.Broker, "broker", "", "restore only on the broker group with this `brokername`")
		asJSON := cli.JSONFlag(flags)
		return func(ctx context.Context, t *tool) error {
			if t.operand == "" && q.ID+q.Broker != "" {
				return errors.New(
					"-id and -broker need the name of the deleted topic or consumer group to restore, as an argument")
			}
			if t.operand == "" {
				return t.listDeletions(ctx, kind, *asJSON)
			}
			err := cli.CheckName(t.operand)
			if err != nil {
				return err
			}
			q.Subject = kind + t.operand
			return t.restore(ctx, q, *asJSON)
		}
	}
}

func (t *tool) listDeletions(ctx context.Context, kind string, asJSON bool) error {
	kept, err := t.client.Deletions(ctx, kind)
	if err != nil {
		return err
	}
	kept.Deletions = slices.DeleteFunc(kept.Deletions, func(d adminclient.Deletion) bool {
		isRetryTopic := !d.IsGroup() && message.IsRetryTopic(d.Name())
		return d.State == adminext.Restored || isRetryTopic
	})
	text := deletionsText(kept, cmp.Or(t.Zone(), time.UTC))
	if asJSON {
		text, err = indentedJSON(kept)
	}
	err = cmp.Or(err, t.Print(text))
	if err != nil || len(kept.Gaps) == 0 {
		return err
	}
	return &cli.Exit{Code: incompleteCode, Err: fmt.Errorf("the list lacks the deletions of %s; "+
		"run the command again later", adminclient.DescribeGaps(kept.Gaps))}
}

func deletionsText(kept *adminclient.Deletions, zone *time.Location) string {
	if len(kept.Deletions) == 0 && !kept.More {
		return "Nothing was found that can be restored.\n"
	}
	rows := table{{"NAME", "ID", "WHAT", "WHEN", "MESSAGES", "OFFSETS", "WHOLE UNTIL", "KEPT UNTIL", "BROKER GROUPS"}}
	for _, d := range kept.Deletions {
		rows.add(d.Name(), d.ID, verbOf(&d), formatMs(d.TimeMs, zone), asText(d.Messages), asText(d.Offsets),
			formatMs(d.WholeUntilMs, zone), formatMs(d.UntilMs, zone), strings.Join(d.Brokers(), ","))
	}
	if kept.More {
		return rows.String() + "Older deletions are left out. You can still restore them by their names.\n"
	}
	return rows.String()
}

func verbOf(d *adminclient.Deletion) string {
	if d.Emptied {
		return "emptied"
	}
	if topic := d.Parts[0].Topic; topic != "" {
		return "unsubscribed from " + topic
	}
	return "deleted"
}

// formatMs returns a time of a deletion, in which 0 means that there is no limit.
func formatMs(ms int64, zone *time.Location) string {
	if ms == 0 {
		return "unlimited"
	}
	return time.UnixMilli(ms).In(zone).Format(time.RFC3339)
}

func (t *tool) restore(ctx context.Context, q adminclient.RestoreQuery, asJSON bool) error {
	plan, err := t.client.PlanRestore(ctx, q)
	if err != nil {
		return err
	}
	already := plan.Done()
	shown := map[string]int64{} // The tenth of its progress that each part is to show next.
	err = t.client.Restore(ctx, plan, func(p adminclient.DeletionPart) {
		key := p.Broker + " " + p.Subject
		if p.Percent/10 >= shown[key] {
			shown[key] = p.Percent/10 + 1
			t.Remarkf("%s: restoring %s, %d%% of the log searched", p.Broker, p.Subject, p.Percent)
		}
	})
	wayOn := plan.WayOn()
	if wayOn != nil {
		t.Remarkf("The name is in use again. Stop the clients that create it, and then run these commands.")
		t.Remarkf("What they delete is kept too.")
		for _, line := range wayOn {
			t.Remarkf("  %s", line)
		}
	}
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("%w; the brokers go on with what they have begun; to finish, run %s",
			err, plan.Command(plan.Selected()))
	}
	if err != nil {
		return err
	}
	text := restoredText(plan, already, cmp.Or(t.Zone(), time.UTC))
	if asJSON {
		text, err = indentedJSON(plan)
	}
	err = cmp.Or(err, t.Print(text))
	if err != nil || len(plan.Gaps) == 0 {
		return err
	}
	return &cli.Exit{Code: incompleteCode, Err: fmt.Errorf("the restoration is not finished on %s; "+
		"run the command again later: %s", adminclient.DescribeGaps(plan.Gaps), plan.Command(plan.Selected()))}
}

// restoredText says what a plan has brought back, and what it has not.
func restoredText(plan *adminclient.RestorePlan, already bool, zone *time.Location) string {
	var b strings.Builder
	add := func(format string, args ...any) { b.WriteString(printable.Sprintf(format, args...)) }
	outcome := "restored"
	if already {
		outcome = "was restored already"
	}
	for _, d := range plan.Steps {
		add("%s, %s at %s (id %s)\n", d.Subject, verbOf(&d), formatMs(d.TimeMs, zone), d.ID)
		for _, name := range d.Brokers() {
			p := d.Parts[slices.IndexFunc(d.Parts, func(p adminclient.DeletionPart) bool { return p.Broker == name })]
			switch {
			case p.State == adminext.Restored && p.Topic != "":
				add("  %s: %s, with its offsets in %s\n", name, outcome, p.Topic)
			case p.State == adminext.Restored:
				add("  %s: %s, with %d of %d messages\n", name, outcome, p.RestoredMessages, p.Messages)
			default:
				add("  %s: not restored\n", name)
			}
		}
	}
	for _, loss := range plan.Losses {
		add("%s\n", loss)
	}
	for _, d := range plan.Others[:min(len(plan.Others), maxOthersShown)] {
		add("It was also %s at %s, with %d messages. To undo that, run %s\n",
			verbOf(&d), formatMs(d.TimeMs, zone), d.Messages, plan.Command(&d))
	}
	if len(plan.Others) > maxOthersShown {
		add("Without a name, the command lists %d more.\n", len(plan.Others)-maxOthersShown)
	}
	return b.String()
}
