package daemon

import (
	"context"
	"errors"
	"flag"
	"os"
	"os/signal"
	"strconv"
	"syscall"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/server/host"
	"github.com/castor-mq/castor/app/server/serverlog"
	"github.com/castor-mq/castor/app/server/service"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/version"
)

// RunHost runs all parts of a host.
func RunHost(ctx context.Context, args []string) error { return RunHostWith(ctx, host.Broker, args) }

// RunHostWith is RunHost with another subcommand for the broker, such as one whose clock a test can step.
func RunHostWith(ctx context.Context, brokerCommand string, args []string) (err error) {
	defer func() { err = service.Ended(err) }()
	fs := flag.NewFlagSet("castor server", flag.ContinueOnError)
	path := fs.String("c", "", "the host's `file`; without it, a single server listens on loopback")
	cli.Long(fs, "c", "config")
	inContainer := fs.Bool("container", false, "in place of a file: serve the published ports of a container")
	check := fs.Bool("check", false, "check the file and exit")
	strict := fs.Bool("strict", false, "fail if a setting gets a warning")
	level := fs.String("log-level", "info", "debug, info, warn or error")
	asJSON := fs.Bool("log-json", false, "write the log as JSON")
	if err := cli.Parse(fs, args); err != nil {
		return err
	}
	file, err := hostFile(*path, *inContainer)
	if err != nil {
		return err
	}
	log, err := serverlog.New(os.Stdout, *level, *asJSON)
	if err != nil {
		return err
	}
	for _, warning := range file.Warnings {
		log.Warn(warning)
	}
	if *strict && len(file.Warnings) > 0 {
		return errors.New("the file has warnings, and -strict allows no warnings")
	}
	if *check {
		return file.CheckCredentials()
	}
	// An upgrade replaces the binary. A part that restarts afterwards must still be of this release.
	program := "/proc/self/exe"
	if _, err := os.Stat(program); err != nil {
		if program, err = os.Executable(); err != nil {
			return err
		}
	}
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores it.
		var cancel context.CancelFunc
		ctx, cancel = signal.NotifyContext(ctx, syscall.SIGHUP)
		defer cancel()
	}
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // The server must outlive a reader of its output.
	log.Info(version.Line(), zap.String("host", file.Host), zap.Strings("hosts", file.Hosts))
	return host.Run(ctx, file, host.Options{
		Program: program, LogFlags: []string{"-log-level=" + *level, "-log-json=" + strconv.FormatBool(*asJSON)},
		Log: log.Named("server"), Announce: log.Announce, BrokerCommand: brokerCommand,
	})
}

func hostFile(path string, inContainer bool) (*host.File, error) {
	switch {
	case !inContainer:
		return host.ReadFile(path, cli.ServerDataDir(conf.UserHome(os.LookupEnv)))
	case path != "":
		return nil, errors.New("give either -c or -container")
	default:
		return host.ContainerFile(os.LookupEnv)
	}
}
