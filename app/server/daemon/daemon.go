// Package daemon runs a name server, controller, broker, container or proxy as a process.
//
// It reads the options and files, writes the log and pid files, handles signals, and starts a
// broker's port keeper and watchdog. Start reading at Command.
package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/app/server/host"
	"github.com/castor-mq/castor/app/server/pidfile"
	"github.com/castor-mq/castor/app/server/serverlog"
	"github.com/castor-mq/castor/app/server/service"
	"github.com/castor-mq/castor/app/server/supervisor"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/clock/localzone"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/telemetry"
	"github.com/castor-mq/castor/internal/version"
)

// off, as the value of CASTOR_LOG_DIR or CASTOR_RUN_DIR, disables those files.
const off = "off"

// errPrinted ends a command successfully after -p or -m.
var errPrinted = errors.New("printed")

// done returns nil for the error that ends a command successfully.
func done(err error) error {
	if errors.Is(err, errPrinted) {
		return nil
	}
	return err
}

// daemon holds the parts that all server processes have in common.
type daemon struct {
	kind     string // The one of serverKinds that was typed.
	fs       vfs.FS
	clock    clock.Clock
	flags    *serverFlags
	findings []conf.Finding
	open     []string // See exposures.
	log      *serverlog.Log
	pids     []*pidfile.File
	proxy    *conf.Proxy // Set if a proxy runs with the broker.
	// signsAsFirstUser is set if that proxy has no inner user.
	signsAsFirstUser bool
	// local tells the proxy of local mode where the broker listens.
	local localBroker
}

// serveFunc loads the configuration, calls accept and startLog, and serves until its context ends.
type serveFunc func(context.Context, *daemon) error

// servers has the serveFunc of each of serverKinds.
var servers = map[string]serveFunc{
	"namesrv":     serveNamesrv,
	"controller":  serveController,
	"broker":      startBroker,
	"proxy":       serveProxy,
	ContainerKind: serveContainer,
}

// Command returns the command that runs a kind of server.
func Command(kind string) func(context.Context, []string) error {
	return func(ctx context.Context, args []string) error {
		UseHostProbes()
		return service.Ended(Run(ctx, kind, vfs.OS{}, clock.Real{}, args))
	}
}

// UseHostProbes makes a process that castor server has started serve its probes on that server's socket.
func UseHostProbes() { telemetry.Socket = os.Getenv(host.ProbeVariable) }

// Run runs a kind of server on the given file system and clock.
func Run(ctx context.Context, kind string, fs vfs.FS, clk clock.Clock, args []string) error {
	return (&daemon{kind: kind, fs: fs, clock: clk}).run(ctx, args, servers[kind])
}

// run parses the options and calls serve.
func (d *daemon) run(ctx context.Context, args []string, serve serveFunc) (err error) {
	d.flags, err = parseServerFlags(d.kind, args)
	if err != nil {
		return done(err)
	}
	zoneName := cmp.Or(conf.JavaProperties(os.LookupEnv)["user.timezone"], os.Getenv("TZ"))
	if zone, err := localzone.Load(zoneName); err != nil {
		d.flags.warnings = append(d.flags.warnings, "-Duser.timezone or TZ is ignored: "+err.Error())
	} else if zone != time.Local {
		time.Local = zone
	}
	d.log, err = serverlog.New(os.Stdout, d.flags.logLevel, d.flags.logJSON)
	if err != nil {
		return err
	}
	d.log.Logger = d.log.Named(os.Getenv(host.PartVariable)) // The parts of a host share one output.
	switch os.Getenv(host.PartVariable) {
	case host.Broker:
		limits.ShareHost(limits.BrokerWeight)
	case host.Proxy:
		limits.ShareHost(limits.ProxyWeight)
	}
	stopSignals := []os.Signal{ShutdownSignal}
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores it.
		stopSignals = append(stopSignals, syscall.SIGHUP)
	}
	ctx, cancel := signal.NotifyContext(ctx, stopSignals...)
	defer cancel()
	// The server must outlive a reader of its output, such as grep -m1 "boot success".
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	if err = done(serve(ctx, d)); err != nil {
		d.log.RecordFailure(err)
	}
	d.log.Close()
	d.removePids()
	return err
}

// kinds returns the names of the pid files and the log files. A process in local mode is a broker
// and a proxy, whichever command started it.
func (d *daemon) kinds() []string {
	if d.proxy != nil {
		return []string{"broker", "proxy"}
	}
	return []string{d.kind}
}

// announce tells scripts and the service manager that the server has started.
func (d *daemon) announce(line string) {
	d.log.Announce(line)
	service.Started()
}

func (d *daemon) removePids() {
	for _, pid := range d.pids {
		pid.Remove()
	}
}

// accept handles -p, -m and -strict. If the server is to run, it writes the pid files.
func (d *daemon) accept(findings []conf.Finding, components ...conf.Component) error {
	f := d.flags
	hasSource := func(f conf.Finding) bool { return f.Source != "" } // Others describe a default.
	hasWarnings := len(f.warnings) > 0 || slices.ContainsFunc(findings, hasSource)
	refuse := f.strict && hasWarnings
	if refuse || f.print || f.important {
		for _, warning := range f.warnings {
			fmt.Fprintln(os.Stderr, "warning:", warning)
		}
		PrintFindings(findings)
		if refuse {
			return errors.New("the configuration has warnings, and -strict allows no warnings")
		}
		for _, c := range components {
			if _, err := os.Stdout.Write(configText(c, f.important)); err != nil {
				return err
			}
		}
		return errPrinted
	}
	d.findings = findings
	d.open = exposures(components...)
	// A supervisor holds the file for its child, so it is also found while it restarts the child.
	if dir := runDir(); dir != off && !supervisor.IsChild() {
		for _, kind := range d.kinds() {
			pid, err := pidfile.Create(dir, kind)
			if err != nil {
				d.log.Warn("cannot write the pid file, so mqshutdown will not find this process; set CASTOR_RUN_DIR",
					zap.Error(err))
				break
			}
			d.pids = append(d.pids, pid)
		}
	}
	return nil
}

// startLog opens the log files, and logs the version and the warnings about the configuration.
func (d *daemon) startLog() *zap.Logger {
	if dir := logDir(); dir != off {
		for _, kind := range d.kinds() {
			if err := d.log.OpenFile(dir, kind); err != nil {
				d.log.Warn("cannot open "+kind+".log; set CASTOR_LOG_DIR to a writable folder; the server runs on "+
					"without this log file", zap.Error(err))
			}
		}
	}
	d.log.Info(version.Line())
	d.log.Info("configuration read", zap.Strings("files", slices.Compact(slices.Sorted(slices.Values(d.flags.read)))))
	for _, warning := range d.flags.warnings {
		d.log.Warn(warning)
	}
	for _, finding := range d.findings {
		d.log.Warn("check this setting; the server starts all the same",
			zap.String("file", d.flags.file), zap.Stringer("finding", finding))
	}
	if len(d.open) > 0 {
		d.log.Warn("this server is open to its network: authentication, authorization or TLS is lacking, "+
			"which allows the listed access; see docs/deploy/security.md", zap.Strings("open", d.open))
	}
	return d.log.Logger
}

// logDir is Java's log directory if the server was started by its RocketMQ name.
func logDir() string {
	dir := off
	hasMQSubcommand := len(os.Args) > 1 && strings.HasPrefix(os.Args[1], "mq")
	if strings.HasPrefix(filepath.Base(os.Args[0]), "mq") || hasMQSubcommand {
		dir = filepath.Join(conf.UserHome(os.LookupEnv), "logs", "rocketmqlogs")
	}
	return cmp.Or(os.Getenv("CASTOR_LOG_DIR"), dir)
}

// runDir is the directory of the pid files. It ignores -Duser.home, because mqshutdown is usually
// run without the server's Java options.
func runDir() string {
	home := conf.UserHome(func(name string) (string, bool) {
		if name != "HOME" {
			return "", false
		}
		return os.LookupEnv(name)
	})
	return cmp.Or(os.Getenv("CASTOR_RUN_DIR"), filepath.Join(home, ".castor", "run"))
}
