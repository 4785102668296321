package clustercmd

import (
	"context"
	"errors"
	"flag"
	"fmt"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/redeliver"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/remoting/code"
)

func redeliverCommand(env cli.Env) cli.Command {
	c := bind(env, defineRedeliver, cli.Command{
		Name: "consumer redeliver", Operands: "GROUP", Brief: "send one message to one consumer group again",
		Details: `The message keeps its id, and no other consumer group gets it. If it is a dead letter of the group,
that counts as resent. castor find and castor consume -where show a message's id.`,
		Example: "castor consumer redeliver billing -topic Orders -id 7F0000010A2C0000000000000F3B0001\n" +
			"castor consumer redeliver billing -id order-42 -dry-run",
	})
	c.Name = "redeliver"
	return c
}

func defineRedeliver(flags *flag.FlagSet) func(context.Context, *tool) error {
	topic := flags.String("topic", "", "the `topic` of the message")
	cli.Short(flags, "t", "topic")
	id := flags.String("id", "", "the message's `id`, or a key that no other message has")
	dryRun := flags.Bool("dry-run", false, "only check that the consumer group would receive it")
	asJSON := cli.JSONFlag(flags)
	return func(ctx context.Context, t *tool) error {
		if *id == "" {
			return errors.New("-id is required; castor find and castor consume -json show ids")
		}
		plan, err := redeliver.Plan(ctx, t.client, t.operand, *topic, *id)
		if errors.Is(err, adminclient.ErrUnsubscribed) {
			t.warnOfUnknownGroup(ctx, t.operand)
		}
		if adminclient.Code(err) == code.TopicNotExist {
			return t.missingTopic(ctx, *topic, "")
		} else if err != nil {
			return fmt.Errorf("nothing was sent: %w", err)
		}
		for _, warning := range plan.Warnings {
			t.Remarkf("warning: %s", warning)
		}
		if !*dryRun {
			if err := t.client.Redeliver(ctx, plan); err != nil {
				return err
			}
		}
		result := redelivered{plan.Message.ID(), plan.Topic, plan.Group, plan.DeadLetter != nil, !*dryRun}
		return t.printResult(*asJSON, result, result.text)
	}
}

type redelivered struct {
	ID         string `json:"id"`
	Topic      string `json:"topic"`
	Group      string `json:"group"`
	DeadLetter bool   `json:"deadLetter"`
	Sent       bool   `json:"sent"`
}

func (r redelivered) text() string {
	what := fmt.Sprintf("%s of %s to %s again.\n", cmdline.Words(r.ID), plain(r.Topic), plain(r.Group))
	if !r.Sent {
		return "Would send " + what
	}
	if r.DeadLetter {
		what += "Its dead letter counts as resent.\n"
	}
	return "Sent " + what + "To follow it: " + findLine(r.ID, r.Topic) + "\n"
}
