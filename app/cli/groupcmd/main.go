package groupcmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/app/admin/handover"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/printable"
)

// definition adds a subcommand's flags, and returns what runs once they are parsed.
type definition func(*flag.FlagSet) func(context.Context, *tool) error

// Commands returns the subcommands of castor group, which run in env.
func Commands(env cli.Env) []cli.Command {
	return []cli.Command{bind(env, defineAdd, cli.Command{
		Name: "add", Operands: "BROKERNAME", Example: "castor group add broker-b",
		Brief: "give a running broker group the cluster's settings, topics, consumer groups and users",
	}), bind(env, defineRetire, cli.Command{
		Name: "retire", Operands: "BROKERNAME", Example: "castor group retire broker-a",
		Brief: "empty a broker group without losing a message, and remove it from the cluster",
	}), bind(env, defineLeft, cli.Command{
		Name: "left", Operands: "BROKERNAME", Example: "castor group left castor-a",
		Brief: "list all that would be lost with a broker group, and fail unless that is nothing",
	}), bind(env, defineRebalance, cli.Command{
		Name: "rebalance", Example: "castor group rebalance -n 127.0.0.1:9876",
		Brief: "spread the masters over their hosts by planned switches",
	})}
}

// tool is the environment of one subcommand.
type tool struct {
	client   *adminclient.Client // It has the name servers of -n, and mqadmin's TLS and credentials.
	operands []string
	stdin    io.Reader
	stdout   io.Writer
	profile  string // The path of the tools' profile, or empty.

	ctx context.Context // It ends the wait for an answer.
	// dialog is set within converse. refusesHold is the last answer to the offer of a hold.
	dialog      *change.Dialog
	refusesHold bool
}

func bind(env cli.Env, define definition, c cli.Command) cli.Command {
	return bindTo("castor group", env, define, c)
}

// bindTo gives a subcommand its Run.
func bindTo(parent string, env cli.Env, define definition, c cli.Command) cli.Command {
	c.Run = func(ctx context.Context, args []string) error {
		flags := flag.NewFlagSet(parent+" "+c.Name, flag.ContinueOnError)
		flags.SetOutput(env.Stderr)
		nameServers := cli.NameServerFlag(flags)
		run := define(flags)
		operands, err := cli.ParseOperands(flags, args, c.Operands)
		if err != nil {
			return err
		}
		client, closeAll, err := env.Connect(*nameServers)
		if err != nil {
			return err
		}
		defer closeAll()
		if c.Name != "move" { // A move checks this itself, without waiting for a name server that hangs.
			if err := client.RequireInside(ctx); err != nil {
				return err
			}
		}
		return run(ctx, &tool{
			client: client, operands: operands, stdin: env.Stdin, stdout: env.Stdout, ctx: ctx,
			profile: cli.ProfilePath(env.Getenv),
		})
	}
	return c
}

// converse runs a command that calls agree, by the rule of change.Dialog.
func (t *tool) converse(command func() error) error {
	stdout := t.stdout
	return change.Converse(func(dialog *change.Dialog) error {
		t.dialog = dialog
		t.stdout = dialog.Output(stdout)
		return command()
	})
}

func (t *tool) printf(format string, args ...any) {
	_, _ = fmt.Fprint(t.stdout, printable.Sprintf(format, args...))
}

func (t *tool) section(title string, lines []string) { t.runner().Section(title, lines) }

func (t *tool) runner() *handover.Runner {
	return &handover.Runner{Client: t.client, Printf: t.printf, Confirm: t.confirm}
}

func (t *tool) confirm(question string) error {
	if agreed, err := cli.Ask(t.ctx, t.stdin, t.stdout, question); !agreed {
		return errors.Join(cli.ErrDeclined, err)
	}
	return nil
}
