package groupcmd

import (
	"context"
	"flag"
	"os"
	"os/signal"
	"syscall"

	"github.com/castor-mq/castor/app/admin/handover"
	"github.com/castor-mq/castor/app/cli"
)

// MoveCommand returns castor topic move, which runs in env.
func MoveCommand(env cli.Env) cli.Command {
	return bindTo("castor topic", env, defineMove, cli.Command{
		Name: "move", Operands: "[TOPIC]...",
		Brief: "move the sends of live topics to other broker groups, also Apache's",
		Details: `It copies no message and deletes none: consumers read the old queues and the new ones. If it is
interrupted, repeat it to go on, or name the former broker groups in -to to go back. It also works
while the broker groups that the sends leave have failed.`,
		Example: "castor topic move Orders -to castor-a -dry-run\ncastor topic move Orders -to broker-a,broker-b\n" +
			"castor topic move -from castor-a",
	})
}

func defineMove(flags *flag.FlagSet) func(context.Context, *tool) error {
	var o handover.MoveOptions
	listFlag(flags, &o.To, "to", "the broker `groups` that are to take all sends")
	listFlag(flags, &o.From, "from", "take all moved topics back from these broker `groups`")
	flags.BoolVar(&o.DryRun, "dry-run", false, "show the plan and change nothing")
	listFlag(flags, &o.Failed, "without", "go on without these failed broker `groups` or name servers")
	listFlag(flags, &o.SkipUsers, "skip-users", "neither copy nor compare these `users`; * means all")
	defineWaits(flags, &o.Options, 0)
	flags.Lookup("ignore").Usage = "consumer or producer `groups` that are not waited for"
	flags.Lookup("route-wait").Usage = "the `time` in which all clients learn a route (35s, or 55s with Apache's proxy)"
	flags.Lookup("timeout").Usage = "give up a wait, and undo a hold, after this `time`"
	return func(ctx context.Context, t *tool) error {
		o.Topics = t.operands
		if t.stdin == os.Stdin && !signal.Ignored(syscall.SIGHUP) { // A lost terminal must not leave a hold.
			var stop func()
			t.ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP)
			defer stop()
		}
		return t.runner().Move(t.ctx, o)
	}
}
