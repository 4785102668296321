// Package devcmd implements castor dev, which runs a cluster or one broker in this process.
package devcmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/app/server/dev"
	"github.com/castor-mq/castor/app/server/dev/sandbox"
)

// devStartTimeout bounds the wait for the brokers' ids.
const devStartTimeout = time.Minute

// devFlags holds the options of castor dev. Both modes take the folder and the ports of Options.
type devFlags struct {
	sandbox.Options
	once, single, watchStdin bool
}

// singleOnly lists the flags that need -single.
var singleOnly = []string{"listen", "advertise", "set", "topic", "ordered-group", "watch-stdin"}

func parseDevFlags(args []string) (*devFlags, error) {
	f := &devFlags{Options: sandbox.Options{Keys: map[string]string{}}}
	fs := flag.NewFlagSet("castor dev", flag.ContinueOnError)
	fs.StringVar(&f.Dir, "dir", "", "keep the stores here; without it they are temporary")
	fs.IntVar(&f.NamesPort, "namesrv-port", 9876, "port of the name server, 0 for a free one")
	fs.IntVar(&f.BrokerPort, "port", 10911, "port of the first broker, 0 for a free one")
	fs.IntVar(&f.ProxyPort, "proxy-port", 8081, "port of the proxy, 0 for a free one")
	fs.BoolVar(&f.once, "once", false, "stop after the failover; takes free ports unless others are given")
	f.registerSingle(fs)
	if err := cli.Parse(fs, args); err != nil {
		return nil, err
	}
	given := map[string]bool{}
	fs.Visit(func(option *flag.Flag) { given[option.Name] = true })
	for _, name := range singleOnly {
		if given[name] && !f.single {
			return nil, fmt.Errorf("-%s needs -single", name)
		}
	}
	if f.once && f.single {
		return nil, errors.New("-once ends after a failover, which -single does not have")
	}
	ports := map[string]*int{"namesrv-port": &f.NamesPort, "port": &f.BrokerPort, "proxy-port": &f.ProxyPort}
	for name, port := range ports {
		if *port < 0 || *port > math.MaxUint16 {
			return nil, fmt.Errorf("-%s is %d, but must be from 0 to %d", name, *port, math.MaxUint16)
		}
		takesFreePorts := f.once || f.single
		if takesFreePorts && !given[name] {
			*port = 0
		}
	}
	return f, nil
}

// Run runs a cluster in this process, in a temporary folder unless it is given another.
func Run(ctx context.Context, args []string) (err error) {
	f, err := parseDevFlags(args)
	if err != nil {
		return err
	}
	if f.Dir == "" {
		f.Dir, err = os.MkdirTemp("", "castor-dev-")
		if err != nil {
			return err
		}
		defer func() { removeDevFiles(f.Dir, err != nil) }()
	} else if err := os.MkdirAll(f.Dir, 0o755); err != nil {
		return err
	}
	if f.single {
		return runDevSingle(ctx, f)
	}
	return runDevFailover(ctx, f)
}

// runDevFailover takes a producer and a consumer through a failover, and then goes on serving.
func runDevFailover(ctx context.Context, f *devFlags) error {
	c, err := Start(ctx, f.Dir, f.NamesPort, f.BrokerPort)
	if c == nil {
		return err
	}
	if err == nil {
		err = c.Demonstrate(ctx, os.Stdout)
	}
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		err = fmt.Errorf("%w; stop that server, or choose other ports with -namesrv-port and -port", err)
	case ctx.Err() != nil && !f.once: // Ctrl-C is the usual way out, also before the demonstration ends.
		err = nil
	case err == nil && !f.once:
		fmt.Printf("\nThe cluster goes on running: point clients at namesrvAddr=%s. Ctrl-C stops it.\n", c.Names)
		err = withDevConsole(c, func() error { return runDevProxy(c, f.ProxyPort) })
	}
	return errors.Join(err, c.Stop())
}

// removeDevFiles removes a temporary folder. After a failure it leaves the log, to which errors refer.
func removeDevFiles(dir string, failed bool) {
	entries, _ := os.ReadDir(dir)
	for _, entry := range entries {
		if !failed || entry.Name() != sandbox.LogFile {
			_ = os.RemoveAll(filepath.Join(dir, entry.Name()))
		}
	}
	_ = os.Remove(dir)
}

// Start starts the cluster and tells where everything is.
func Start(ctx context.Context, dir string, namePort, port int) (*dev.Cluster, error) {
	start := time.Now()
	zc := zap.NewProductionConfig()
	zc.OutputPaths = []string{filepath.Join(dir, sandbox.LogFile)}
	log, err := zc.Build()
	if err != nil {
		return nil, err
	}
	keys := sandbox.DiskKeys()
	keys["enablePropertyFilter"], keys["traceTopicEnable"] = "true", "true"
	c, err := dev.Start(ctx, dev.Options{Dir: dir, NamesPort: namePort, Port: port, Log: log, Keys: keys})
	if err != nil {
		return c, err
	}
	ctx, cancel := context.WithTimeout(c.Context(), devStartTimeout)
	defer cancel()
	ids, err := c.ReplicaIDs(ctx)
	if err != nil {
		return c, err
	}
	fmt.Printf("name server  %s\ncontrollers  %s\n", c.Names, strings.Join(c.Controllers, " "))
	for _, b := range c.Brokers {
		fmt.Printf("%s.%d   %s   (store in %s)\n", dev.Group, ids[b.Addr], b.Addr, b.StorePath())
	}
	fmt.Printf("up in        %v   (log: %s)\n\n", time.Since(start).Round(time.Millisecond), zc.OutputPaths[0])
	return c, nil
}
