// Package groupcmd implements `castor group`, whose subcommands change the groups of a cluster.
package groupcmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/tools/adminclient"
	"github.com/castor-mq/castor/internal/tools/cli"
)

// subcommand is one row of the table.
type subcommand struct {
	name     string
	operands string // The words that it takes besides flags, as the usage shows them.
	brief    string
	example  string
	// define adds the subcommand's flags, and returns what runs once they are parsed.
	define func(flags *flag.FlagSet) func(ctx context.Context, t *tool) error
}

var subcommands = []subcommand{
	{"add", "BROKERNAME", "give a running group the cluster's topics, consumer groups, users and quotas",
		"broker-b", defineAdd},
	{"retire", "BROKERNAME", "empty a group without losing a message, and remove it from the cluster",
		"broker-a", defineRetire},
	{"rebalance", "", "spread the masters over their hosts by planned switches", "-n 127.0.0.1:9876", defineRebalance},
}

// Commands describes the subcommands, which Main runs.
func Commands() (list []cli.Command) {
	for _, c := range subcommands {
		list = append(list, cli.Command{
			Name: c.name, Operands: c.operands, Brief: c.brief, Example: "castor group " + c.name + " " + c.example,
		})
	}
	return list
}

// tool is the environment of one subcommand.
type tool struct {
	client   *adminclient.Client // It has the name servers of -n, and mqadmin's TLS and credentials.
	operands []string
	getenv   func(string) string
	stdin    io.Reader
	stdout   io.Writer
	stderr   io.Writer

	ctx context.Context // It ends the wait for an answer.
}

// Main runs `castor group`.
func Main(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) error {
	return (&tool{getenv: os.Getenv, stdin: stdin, stdout: stdout, stderr: stderr}).run(ctx, args)
}

func (t *tool) run(ctx context.Context, args []string) (err error) {
	i := slices.IndexFunc(subcommands, func(c subcommand) bool { return len(args) > 0 && c.name == args[0] })
	if i < 0 {
		return errors.New("there is no such command; castor group -h lists them")
	}
	c := subcommands[i]
	flags := flag.NewFlagSet("castor group "+c.name, flag.ContinueOnError)
	nameServers, run := cli.NameServerFlag(flags), c.define(flags)
	if t.operands, err = cli.ParseOperands(flags, args[1:], c.operands); err != nil {
		return err
	}
	client, closeAll, err := cli.Env{Getenv: t.getenv, Stderr: t.stderr}.Connect(*nameServers)
	if err != nil {
		return err
	}
	defer closeAll()
	t.client, t.ctx = client, ctx
	if err := t.client.RequireInside(ctx); err != nil {
		return err
	}
	return run(ctx, t)
}

func (t *tool) printf(format string, args ...any) { _, _ = fmt.Fprintf(t.stdout, format, args...) }

// masterOf returns the address of a group's master, and fails if it has none.
func (t *tool) masterOf(ctx context.Context, group string) (string, error) {
	masters, err := t.client.Masters(ctx)
	if err == nil && masters[group] == "" {
		err = fmt.Errorf("%s has no master", group)
	}
	return masters[group], err
}

// section prints a list under its title, unless it is empty.
func (t *tool) section(title string, lines []string) {
	if len(lines) > 0 {
		t.printf("%s:\n  %s\n", title, strings.Join(lines, "\n  "))
	}
}
