package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/castor-mq/castor/app/server/mounts"
	"github.com/castor-mq/castor/app/server/portkeeper"
	"github.com/castor-mq/castor/app/server/supervisor"
	"github.com/castor-mq/castor/app/server/voter"
	"github.com/castor-mq/castor/app/server/watchdog"
	"github.com/castor-mq/castor/broker"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq/unsupported"
	"github.com/castor-mq/castor/store"
)

// startBroker loads the configuration, and then runs the broker or its supervisor.
func startBroker(ctx context.Context, d *daemon) error {
	limits.LimitHeapGrowth()
	cfg, findings, err := loadBroker(d)
	if err != nil {
		return err
	}
	cfg.ProvidedKeyPath = os.Getenv(conf.KeyVariable)
	waits, err := waitsWhenRetired()
	if err != nil {
		return err
	}
	if err := d.accept(findings, cfg); errors.Is(err, errPrinted) {
		return cmp.Or(checkTakeOver(cfg, d.fs), err)
	} else if err != nil {
		return err
	}
	wantsKeeperOrWatchdog := cfg.PortKeeperMillis > 0 || cfg.WatchdogTimeoutMillis > 0
	hasCompanions := cfg.EnableControllerMode && wantsKeeperOrWatchdog
	if hasCompanions && supervisor.Wanted(cfg.SupervisorMode) {
		exitCode, err := supervisor.Run(ctx, d.log.Named("supervisor"))
		if err == nil {
			d.removePids()
			os.Exit(exitCode)
		}
		return err
	}
	if supervisor.IsChild() {
		// One stop can bring two signals, from systemd and from the supervisor. The second must not
		// kill.
		signal.Notify(make(chan os.Signal, 1), os.Interrupt, syscall.SIGTERM)
	}
	err = whileScarce(ctx, d.startLog(), "broker", func(ctx context.Context) error {
		return withProxy(ctx, d, func(ctx context.Context, started func()) error {
			return serveBroker(ctx, d, cfg, started)
		})
	})
	if waits && errors.Is(err, broker.ErrRetired) {
		return awaitRemoval(ctx, cfg, err, d.log.Logger)
	}
	return err
}

// checkTakeOver tells the check of a file what would stop the take-over of its store. Other
// failures are warnings, because the check may run as another user than the broker.
func checkTakeOver(cfg *conf.Broker, fs vfs.FS) error {
	storeConfig, err := broker.StoreConfig(cfg)
	if err == nil {
		err = store.CheckTakeOver(storeConfig, fs)
	}
	if errors.Is(err, unsupported.ErrLosses) {
		return err
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "warning:", err)
	}
	return nil
}

// serveBroker runs a broker with its port keeper and its watchdog.
func serveBroker(ctx context.Context, d *daemon, cfg *conf.Broker, started func()) error {
	log := d.log
	if err := mounts.GuardBroker(cfg, log.Logger); err != nil {
		return err
	}
	member, err := voter.Start(cfg, d.clock, log.Logger)
	if err != nil {
		return err
	}
	defer member.Stop()
	keep := portkeeper.Config{Supervised: supervisor.IsChild()}
	if cfg.EnableControllerMode {
		keep.Keep = time.Duration(cfg.PortKeeperMillis) * time.Millisecond
	}
	ports := portkeeper.NewPorts(keep, log.Named("portkeeper"))
	b, err := broker.New(cfg, broker.Options{
		Log: log.Logger, FS: d.fs, Clock: d.clock, Ports: ports, MarkFile: mounts.MarkFile(cfg),
	})
	if err != nil {
		return err
	}
	d.local.set(b.Addr, cfg.BindAddress)
	member.AvoidLeading(b.Replaceable)
	companions := lifecycle.New(context.WithoutCancel(ctx)) // They also run while the broker stops.
	companions.Go("boot line", func(running context.Context) error {
		if b.AwaitStart(running) && ctx.Err() == nil {
			line := fmt.Sprintf("The broker[%s, %s] %s", cfg.BrokerName, b.Addr(), bootSuccess)
			if cfg.NamesrvAddr != "" {
				line += " and name server is " + cfg.NamesrvAddr
			}
			d.announce(line)
			started()
		}
		<-running.Done()
		return nil
	})
	companions.Go("port keeper", func(ctx context.Context) error { return ports.Run(ctx, b) })
	if cfg.EnableControllerMode && cfg.WatchdogTimeoutMillis > 0 {
		companions.Go("watchdog", func(ctx context.Context) error {
			timeout := time.Duration(cfg.WatchdogTimeoutMillis) * time.Millisecond
			return watchdog.Run(ctx, cfg.BrokerName+" at "+b.Addr(), timeout, b, log.Named("watchdog"))
		})
	}
	return errors.Join(b.Run(ctx), companions.Stop())
}
