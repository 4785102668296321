package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

const missedResendDetails = `Only messages that a reset or a member's filter has skipped can still be stored.
No other consumer group gets them, and their order is not kept. The filter of the online members
selects them. Afterwards they are dismissed, unless others of their topic are gone or -tags leaves
some out.`

func missedCommand(env cli.Env) cli.Command {
	const brief = "list, resend and dismiss the messages that consumer groups have passed unread"
	return cli.Command{Name: "missed", Brief: brief, Sub: []cli.Command{
		subcommand(env, defineMissedList, cli.Command{
			Name: "missed list", Operands: "[GROUP]", Brief: "list the missed messages with their reasons",
			Example: "castor missed list\ncastor missed list billing -topic Orders -json",
		}),
		subcommand(env, defineMissedResend, cli.Command{
			Name: "missed resend", Operands: "GROUP", Brief: "deliver the missed messages that are still stored",
			Details: missedResendDetails, Example: "castor missed resend billing -topic Orders",
		}),
		subcommand(env, defineMissedDismiss, cli.Command{
			Name: "missed dismiss", Operands: "[GROUP]",
			Brief:   "accept the loss of missed messages, and end their alert",
			Example: "castor missed dismiss billing -topic Orders\ncastor missed dismiss -all",
		}),
	}}
}

// missInfo describes some missed messages of one queue.
type missInfo struct {
	Group       string          `json:"group"`
	Topic       string          `json:"topic"`
	Broker      string          `json:"brokerGroup"`
	Queue       int32           `json:"queue"`
	FirstOffset int64           `json:"firstOffset"`
	LastOffset  int64           `json:"lastOffset"`
	Count       int64           `json:"count"`
	Reason      adminext.Reason `json:"reason"`
	PassedAt    string          `json:"passedAt,omitempty"`
}

func missedTopicFlag(flags *flag.FlagSet) *string {
	topic := flags.String("topic", "", "only messages of this `topic`")
	cli.Short(flags, "t", "topic")
	return topic
}

// readMisses returns what the command line's consumer group has missed, or else all. topic may be empty.
func (t *tool) readMisses(
	ctx context.Context, topic string,
) (r *adminclient.Roster, _ []adminclient.BrokerMiss, err error) {
	if r, err = t.roster(ctx); err == nil && t.operand != "" {
		_, err = t.groupsOn(ctx, r, t.askMasters)
	}
	if err != nil {
		return nil, nil, err
	}
	var list []adminclient.BrokerMiss
	q := adminext.MissQuery{Group: t.operand, Topic: topic}
	err = t.askMasters(r, func(b adminclient.Broker) error {
		part, err := adminclient.AskMisses(ctx, []adminclient.Broker{b}, q, t.client.Missed)
		list = append(list, part...)
		return err
	})
	if err == nil && len(list) == 0 && topic != "" { // Brokers report nothing for a mistyped name.
		_, err = t.topicMasters(ctx, r, topic)
	}
	return r, list, err
}

func defineMissedList(flags *flag.FlagSet) func(context.Context, *tool) error {
	topic := missedTopicFlag(flags)
	asJSON := cli.JSONFlag(flags)
	return func(ctx context.Context, t *tool) error {
		_, misses, err := t.readMisses(ctx, *topic)
		if err != nil {
			return err
		}
		zone := t.Zone()
		list := []missInfo{}
		rows := table{{"GROUP", "TOPIC", "BROKER GROUP", "QUEUE", "OFFSETS", "MESSAGES", "REASON", "PASSED AT"}}
		for _, m := range misses {
			at := asTime(m.TimeMs, zone)
			list = append(list,
				missInfo{m.Group, m.Topic, m.Broker, m.QueueID, m.Begin, m.End - 1, m.Count, m.Reason, at})
			rows.add(m.Group, m.Topic, m.Broker, asText(m.QueueID), fmt.Sprint(m.Begin, "-", m.End-1), m.CountText(),
				string(m.Reason), at)
		}
		return t.printResult(*asJSON, list, func() string { return rows.withAdvice(adviceFor(misses, t.operand)) })
	}
}

// adviceFor returns the commands that end a list of misses. group is empty if the list is that of all groups.
func adviceFor(misses []adminclient.BrokerMiss, group string) string {
	group = cmp.Or(group, "GROUP")
	dismissal := cmdline.Build("castor missed dismiss %s", group).String()
	if slices.ContainsFunc(misses, func(m adminclient.BrokerMiss) bool { return m.Group == adminext.EveryGroup }) {
		dismissal = "castor missed dismiss -all"
	}
	advice := "To accept the loss: " + dismissal
	if slices.ContainsFunc(misses, adminclient.BrokerMiss.MayBeStored) {
		return fmt.Sprintf("To deliver those that are still stored: %v\n%s",
			cmdline.Build("castor missed resend %s", group), advice)
	}
	return advice
}

func defineMissedDismiss(flags *flag.FlagSet) func(context.Context, *tool) error {
	topic := missedTopicFlag(flags)
	all := flags.Bool("all", false, "all consumer groups, and the damaged or lost records that belong to none")
	action := newActionFlags(flags)
	return func(ctx context.Context, t *tool) error {
		if t.operand == "" && !*all {
			return errors.New("name a consumer group, or give -all")
		} else if t.operand+*topic != "" && *all {
			return errors.New("-all covers every consumer group and topic; leave it out to name one")
		}
		r, list, err := t.readMisses(ctx, *topic)
		if err != nil {
			return err
		}
		if len(list) == 0 && !*action.dryRun {
			return t.nothingToDo("no missed message is listed")
		}
		rest := " of " + plain(cmp.Or(t.operand, "all consumer groups"))
		if slices.ContainsFunc(list, func(m adminclient.BrokerMiss) bool { return m.Reason == adminext.Unclean }) {
			rest += ", and the report of an unclean start, election or restoration"
		}
		return t.act(ctx, action, bulkAction{
			verb: "dismiss", past: "Dismissed", noun: "missed message", total: adminclient.CountMissed(list),
			rest: rest + ".",
			run: func(progress func(int64)) error {
				q := adminext.MissQuery{Group: t.operand, Topic: *topic}
				done, err := adminclient.AskMisses(ctx, r.Masters(), q, t.client.DismissMissed)
				progress(adminclient.CountMissed(done))
				return err
			},
		})
	}
}
