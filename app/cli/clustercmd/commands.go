package clustercmd

import (
	"cmp"
	"context"
	"flag"
	"fmt"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/nearest"
	"github.com/castor-mq/castor/internal/base/printable"
)

// tool is the environment of one command.
type tool struct {
	cli.Env
	client   *adminclient.Client
	operands []string
	operand  string // The first of them.
	dialog   *change.Dialog

	cluster      string   // It is empty if the name servers are to know only one.
	namesCluster bool     // The flag has chosen it.
	gaps         []string // Why the result is incomplete.
	unknown      []string // The details of whose absence the command has warned.
}

// definition adds a command's flags, and returns what runs once they are parsed.
type definition func(*flag.FlagSet) func(context.Context, *tool) error

// Commands returns the commands, which run in env.
func Commands(env cli.Env) []cli.Command {
	return []cli.Command{bind(env, defineStatus, cli.Command{
		Name: "status", Brief: "show whether the cluster is healthy, and what needs attention",
		Details: "The exit code is 1 if the cluster is not healthy.",
		Example: "castor status -n 127.0.0.1:9876\ncastor status -wait 2m\ncastor status -json | jq .alerts",
	}), bind(env, defineFind, cli.Command{
		Name: "find", Operands: "KEY-OR-ID",
		Brief:   "say where a message is, and what each consumer group has done with it",
		Details: "The exit code is 1 if nothing is found, and 3 if the search was incomplete.",
		Example: "castor find order-42\ncastor find order-42 -topic Orders -group billing -from 2h",
	}), bind(env, defineHistory, cli.Command{
		Name: "history", Brief: "show who has changed what, and from which value",
		Details: "The exit code is 3 if the changes of a broker group are missing.",
		Example: "castor history -since 2h\ncastor history -subject Topic:Orders -user alice -json",
	}), bind(env, defineProduce, cli.Command{
		Name: "produce", Operands: "[TOPIC]", Brief: "send each line of standard input as a message",
		Details: `Lines without a sharding key go to one queue, so they keep their order. With -json, a line is an
object with body or bodyBase64, and optionally keys, tag, properties, orderingKey, deliverAt and
flag. These take precedence over the flags. The command stops at the first line that fails, and
says how -from-line and -skip-lines go on from there. With -json and no TOPIC, each line goes to the
topic and the queue that it names, and a repeated line with an id is sent once.`,
		Example: "echo hello | castor produce Orders -key order-42\n" +
			"castor consume Orders -json -from 1h | castor produce OrdersCopy -json",
	}), bind(env, defineConsume, cli.Command{
		Name: "consume", Operands: "TOPIC", Brief: "print or search the messages of a topic, the oldest first",
		Details: consumeDetails,
		Example: "castor consume Orders -from 15m -count 10\ncastor consume Orders -from now -follow -json\n" +
			`castor consume Orders -where "body.customer = 'alice' AND body.total > 100"`,
	}), bind(env, defineBundle, cli.Command{
		Name: "bundle", Brief: "collect the status, configuration, logs and profiles of all servers in one archive",
		Details: "The archive has no secrets and no message bodies. Its file missing.txt lists what it lacks.",
		Example: "castor bundle -o support.tar.gz",
	}), topicCommand(env), consumerCommand(env), userCommand(env), configCommand(env),
		deadLetterCommand(env), missedCommand(env), quotaCommand(env), upgradeCommand(env)}
}

// bind gives a command its Run.
func bind(env cli.Env, define definition, c cli.Command) cli.Command {
	name := c.Name // A closure that used c would move all of it to the heap.
	wanted := c.Operands
	c.Run = func(ctx context.Context, args []string) error {
		return printable.Error(env.Converse(func(env cli.Env, dialog *change.Dialog) error {
			flags := flag.NewFlagSet("castor "+name, flag.ContinueOnError)
			return (&tool{Env: env, dialog: dialog}).runOnce(ctx, flags, define, wanted, args)
		}))
	}
	return c
}

// runOnce parses a command line, connects, and runs the command.
func (t *tool) runOnce(
	ctx context.Context, flags *flag.FlagSet, define definition, wanted string, args []string,
) (err error) {
	flags.SetOutput(t.Stderr)
	nameServers := cli.NameServerFlag(flags)
	run := define(flags)
	t.operands, err = cli.ParseOperands(flags, args, wanted)
	if err = cmp.Or(err, refuseEmpty(flags)); err != nil {
		return err
	}
	client, closeAll, err := t.Connect(*nameServers)
	if err != nil {
		return err
	}
	defer closeAll()
	t.client = client
	if len(t.operands) > 0 {
		t.operand = t.operands[0]
	}
	return run(ctx, t)
}

// refuseEmpty fails for a text flag with an empty value, which would count as not given. That of -n
// falls back to the environment, as in mqadmin.
func refuseEmpty(flags *flag.FlagSet) (err error) {
	flags.Visit(func(f *flag.Flag) {
		if value, ok := f.Value.(flag.Getter); ok && value.Get() == "" && f.Name != "n" {
			err = fmt.Errorf("-%s has an empty value; give one, or leave the flag out", f.Name)
		}
	})
	return err
}

// missingTopic explains why a topic had no route. The advice follows if the topic does not exist,
// which a name server that has just started cannot tell.
func (t *tool) missingTopic(ctx context.Context, name, advice string) error {
	if info, err := t.client.ClusterInfo(ctx); err == nil && len(info.BrokerAddrTable) == 0 {
		return fmt.Errorf("the name server knows no broker for the topic %q; "+
			"retry if it has just started, or start the brokers", name)
	}
	if _, err := t.client.Route(ctx, name); err == nil {
		return fmt.Errorf("the name server has only just learned of the topic %q; try again", name)
	}
	return fmt.Errorf("%s%s", t.noSuchTopic(ctx, name), advice)
}

// noSuchTopic says that a topic does not exist, and suggests another.
func (t *tool) noSuchTopic(ctx context.Context, name string) string {
	topics, _ := t.client.Topics(ctx) // Without them there is no suggestion.
	return fmt.Sprintf("there is no topic %q%s", name, nearest.Hint(name, topics))
}

// warnOfMissingMasters names the broker groups without a master, and returns one broker for each.
func (t *tool) warnOfMissingMasters(ctx context.Context, effect string) []adminclient.Broker {
	missing, _ := t.client.MissingMasters(ctx, nil) // The command reports a lost name server.
	for _, b := range missing {
		t.Remarkf("warning: %v; %s", b.Masterless(), effect)
	}
	return missing
}
