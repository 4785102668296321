package main

import (
	"context"
	"os"
	"slices"

	"github.com/castor-mq/castor/app/chaos"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/cli/applycmd"
	"github.com/castor-mq/castor/app/cli/bench"
	"github.com/castor-mq/castor/app/cli/clustercmd"
	"github.com/castor-mq/castor/app/cli/consolecmd"
	"github.com/castor-mq/castor/app/cli/devcmd"
	"github.com/castor-mq/castor/app/cli/doctorcmd"
	"github.com/castor-mq/castor/app/cli/groupcmd"
	"github.com/castor-mq/castor/app/cli/hostcmd"
	"github.com/castor-mq/castor/app/cli/kubecmd"
	"github.com/castor-mq/castor/app/cli/mqadmin"
	"github.com/castor-mq/castor/app/cli/storecmd"
	"github.com/castor-mq/castor/app/mirror"
	"github.com/castor-mq/castor/app/server/daemon"
	"github.com/castor-mq/castor/app/server/portkeeper"
	"github.com/castor-mq/castor/app/server/watchdog"
	"github.com/castor-mq/castor/internal/base/vfs"
)

// sections groups the commands in the help text.
var sections = []cli.Section{
	{Title: "Daily work", Names: "status topic consumer user quota config history export apply"},
	{Title: "Messages", Names: "produce consume find deadletter missed"},
	{Title: "Hosts and broker groups", Names: "init host site group rotate upgrade mirror kube"},
	{Title: "Backups and stores", Names: "backup restore store cold"},
	{Title: "Finding faults and measuring", Names: "doctor bundle bench chaos"},
	{Title: "Running servers", Names: "dev server console namesrv broker controller container proxy shutdown"},
	{Title: "Other commands", Names: "admin completion scripts version"},
}

// serverCommands returns the commands that run servers.
func serverCommands() []cli.Command {
	return []cli.Command{{
		Name: "dev", Brief: "run a whole cluster in this process, or one broker for an application's tests",
		Run:     devcmd.Run,
		Example: "castor dev -dir /tmp/castor\ncastor dev -single -topic Orders -topic Payments:FIFO:4",
	}, {
		Name: "server", Brief: "run all parts of one host as one service", Run: daemon.RunHost,
		Details: "Without a file it is a single server on loopback, which keeps its data in ~/.castor/server.",
		Example: "castor server\ncastor server -c /etc/castor/castor.conf",
	}, {
		Name: "namesrv", Alias: "mqnamesrv", Brief: "run a name server",
		Run:     daemon.Command("namesrv"),
		Example: "castor namesrv -c namesrv.conf",
	}, {
		Name: "broker", Alias: "mqbroker", Brief: "run a broker",
		Run:     daemon.Command("broker"),
		Example: "castor broker -n 127.0.0.1:9876 -c broker.conf",
	}, {
		Name: "controller", Alias: "mqcontroller", Brief: "run a controller, which elects masters",
		Run:     daemon.Command("controller"),
		Example: "castor controller -c controller.conf",
	}, {
		Name: "container", Alias: "mqbrokercontainer", Brief: "run several brokers in one process",
		Run:     daemon.Command(daemon.ContainerKind),
		Example: "castor container -c container.conf -b broker-a.conf:broker-b.conf",
	}, {
		Name: "proxy", Alias: "mqproxy", Brief: "run a proxy, which serves gRPC clients",
		Run:     daemon.Command("proxy"),
		Example: "castor proxy -n 127.0.0.1:9876",
	}, {
		Name: "console", Brief: "serve the web console", Run: consolecmd.Run,
		Example: "castor console -n 127.0.0.1:9876",
	}, {
		Name: "shutdown", Alias: "mqshutdown", Brief: "stop the brokers, name servers or controllers of this user",
		Run: daemon.RunShutdown, Operands: daemon.ShutdownOperands, Example: "castor shutdown broker -wait 2m",
	}}
}

// operatorCommands returns the commands that administer a cluster or a store.
func operatorCommands() []cli.Command {
	return []cli.Command{{
		Name: "admin", Alias: "mqadmin", Brief: "run a command of Apache RocketMQ's tool",
		OwnHelp: true, OwnSub: mqadmin.Commands,
		Run: func(ctx context.Context, args []string) error {
			return &cli.Exit{Code: mqadmin.Main(ctx, args, os.Stdout, os.Stderr)}
		},
	}, {
		Name: "doctor", Brief: "check a store or a running broker and say what is wrong", Run: doctorcmd.Run,
		Example: "castor doctor -b 127.0.0.1:10911\ncastor doctor -c broker.conf",
	}, hostcmd.InitCommand(cli.OS()), {
		Name: "host", Brief: "list the hosts, take one out of service, or replace it",
		Sub: slices.Insert(hostcmd.Commands(cli.OS()), 0, clustercmd.HostListCommand(cli.OS())),
	}, {
		Name: "site", Brief: "list the two sites, move the master between them, or go on after the loss of one",
		Sub: slices.Concat([]cli.Command{clustercmd.SiteListCommand(cli.OS())}, hostcmd.SiteCommands(cli.OS()),
			[]cli.Command{clustercmd.SiteResendCommand(cli.OS())}),
	}, {
		Name: "group", Brief: "add, retire or rebalance broker groups; for consumer groups, see consumer",
		Sub: groupcmd.Commands(cli.OS()),
	}, {
		Name: "rotate", Brief: "replace the authority, a secret or a key of a cluster from castor init",
		Sub: hostcmd.RotateCommands(cli.OS()),
	}, {
		Name: "kube", Brief: "the commands that the Helm chart runs",
		Sub: kubecmd.Commands(cli.OS()),
	}, applycmd.ExportCommand(cli.OS()), applycmd.ApplyCommand(cli.OS()), {
		Name: "backup", Brief: "copy what is new in a running cluster to a folder or a bucket", Run: runBackup,
		Example: "castor backup -o backups -keep 7\ncastor backup -n 127.0.0.1:9876 -g broker-a -o broker-a.backup",
	}, {
		Name: "restore", Brief: "build a store from a backup, or verify one", Run: runRestore,
		Example: "castor restore -i backups -check\ncastor restore -i broker-a.backup -c broker.conf",
	}, {
		Name: "store", Brief: "export a store for a Java broker, import a DLedger store, or accept a lost file",
		Details: "  castor store export [-c FILE] [-dir DIR] [-to DIR]\n" +
			"  castor store import -c FILE -from DIR|-to DIR [-tail]\n" +
			"  castor store accept-loss -c FILE",
		Sub: []cli.Command{{
			Name:  "export",
			Brief: "write a stopped broker's topics, consumer groups and offsets as a Java broker's files",
			Run:   storecmd.Export, Example: "castor store export -c broker.conf",
		}, {
			Name: "import", Brief: "convert a DLedger store of Apache RocketMQ",
			Run: storecmd.Import, Example: "castor store import -c broker.conf -to /var/lib/castor/store",
		}, {
			Name: "accept-loss", Brief: "give up what a stopped broker's lost or damaged files held",
			Run: storecmd.AcceptLoss, Example: "castor store accept-loss -c broker.conf",
		}},
	}, {
		Name: "cold", Brief: "list or read the objects in cold storage, without a broker", Run: runCold,
		Sub: []cli.Command{
			{Name: "list", Brief: "list the objects", Example: "castor cold list -c broker.conf -check"},
			{Name: "read", Brief: "print their messages", Example: "castor cold read -c broker.conf -t Orders"},
		},
	}, mirror.Command(runMirror), bench.Command(cli.OS()), {
		Name: "chaos", Brief: "break a cluster of processes in many ways and check that nothing acknowledged is lost",
		Run:     func(ctx context.Context, args []string) error { return chaos.Main(ctx, args, os.Stdout) },
		Example: "castor chaos -list\ncastor chaos -rounds 4",
	}}
}

// installationCommands returns the commands about this binary, and those that it runs itself.
func installationCommands() []cli.Command {
	return []cli.Command{{
		Name: "completion", Brief: "print the script that completes castor and mqadmin in a shell", Run: runCompletion,
		Operands: shells, Example: "castor completion bash > ~/.local/share/bash-completion/completions/castor",
	}, {
		Name: "scripts", Brief: "write mqbroker and the other mq* scripts beside this binary", Run: runScripts,
		Example: "castor scripts -dir /usr/local/bin",
	},
		{Name: "version", Brief: "print the version", Run: runVersion, Example: "castor version"},
		hostcmd.TakeCommand(cli.OS()),
		{Name: "chaos-broker", Run: underChaos("broker")},
		{Name: "chaos-container", Run: underChaos(daemon.ContainerKind)},
		{Name: "chaos-controller", Run: underChaos("controller")},
		{Name: "chaos-server", Run: func(ctx context.Context, args []string) error {
			return daemon.RunHostWith(ctx, "chaos-broker", args)
		}},
		{Name: portkeeper.Command, Run: func(context.Context, []string) error { return portkeeper.Main() }},
		{Name: "watchdog", Run: func(_ context.Context, args []string) error { return watchdog.Main(args) }},
	}
}

// underChaos returns the command that runs a server on the disk and the clock that castor chaos controls.
func underChaos(kind string) func(context.Context, []string) error {
	return func(ctx context.Context, args []string) error {
		daemon.UseHostProbes()
		return daemon.Run(ctx, kind, chaos.Disk(vfs.OS{}), chaos.Clock(), args)
	}
}
