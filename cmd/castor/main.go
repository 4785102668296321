// Command castor is all of Castor in one binary. Each process of a cluster is a subcommand; under the names that RocketMQ users
// know (mqnamesrv, mqbroker, mqcontroller) it acts as that subcommand.
package main

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/cli/clustercmd"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/nearest"
)

// program returns the table of what castor can do.
func program() *cli.Command {
	return &cli.Command{
		Name: "castor", Brief: "Castor is a message broker that RocketMQ clients can use",
		Sub: slices.Concat(
			serverCommands(), clustercmd.Commands(cli.OS()), operatorCommands(), installationCommands(),
		),
		Sections: sections,
		Example:  "castor status -n 127.0.0.1:9876\necho hello | castor produce Orders -n 127.0.0.1:9876",
	}
}

func main() {
	limits.ConfigureRuntime()
	castor := program()
	name, args := filepath.Base(os.Args[0]), os.Args[1:]
	if slices.ContainsFunc(castor.Sub, func(c cli.Command) bool { return c.Alias != "" && c.Alias == name }) {
		args = slices.Concat([]string{name}, args)
	} else if len(args) > 0 && (args[0] == "--version" || args[0] == "-version") {
		args[0] = "version"
	}
	// The script mqadmin puts its name before the word.
	if i := slices.Index(args, cli.CompleteWord); i == 0 || i == 1 && args[0] == "mqadmin" {
		args = slices.Delete(args, i, i+1)
		_ = applyProfile(castor, args) // Without it, only the names in the cluster are not completed.
		os.Exit(castor.PrintCompletion(context.Background(), cli.OS(), args))
	}
	if err := applyProfile(castor, args); err != nil {
		cli.OS().Remarkf("%s: %v", name, err)
		os.Exit(1)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	exit := castor.Main(ctx, args, os.Stdout, os.Stderr)
	stop()
	if exit != 0 {
		adviseOnProfile(castor, args)
		os.Exit(exit)
	}
}

const shells = "bash|zsh|fish"

func runCompletion(_ context.Context, args []string) error {
	operands, err := cli.ParseOperands(flag.NewFlagSet("castor completion", flag.ContinueOnError), args, shells)
	if err != nil {
		return err
	}
	script, ok := cli.Scripts[operands[0]]
	if !ok {
		return fmt.Errorf("the shell must be %s, not %q%s", shells, operands[0],
			nearest.Hint(operands[0], slices.Collect(maps.Keys(cli.Scripts))))
	}
	_, err = fmt.Print(script)
	return err
}
