package broker

import (
	"context"
	"errors"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/replication/ha"
	"github.com/castor-mq/castor/broker/internal/rpc"
	"github.com/castor-mq/castor/broker/internal/transfer/retire"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/lifecycle"
)

// ErrKilled, as the cancellation cause of Run's context, simulates a killed process: the broker
// neither hands over mastership nor unregisters from the name servers.
var ErrKilled = errors.New("killed")

// ErrRetired is wrapped by the error of New for a store whose group has been retired.
var ErrRetired = retire.ErrRetired

// broadcastSweepInterval is how often the positions of broadcast consumers are committed.
const broadcastSweepInterval = 5 * time.Second

// Run serves until ctx ends, a service fails or the group is retired, and then closes the store.
func (b *Broker) Run(ctx context.Context) error {
	defer b.metrics.Close()
	defer b.refusals.Memory.Join()()
	auth.OfferUsers(ctx, func(name string) *auth.User {
		u, _ := b.access.User(name)
		return u
	})
	storage := lifecycle.New(context.WithoutCancel(ctx)) // The store must outlive the services.
	storage.Go("store", b.store.Run)
	b.discovery.Refresh(ctx)
	storage.Go("discovery", b.discovery.Run) // A master may wait for its slaves before the services start.
	if started, err := b.takeRole(ctx); !started {
		b.journal.Close()
		return errors.Join(err, storage.Stop(), b.abandon())
	}
	serving := lifecycle.New(context.WithoutCancel(ctx))
	b.startServices(serving)
	b.serving.Store(true)
	b.log.Info("broker started", zap.String("name", b.conf.Load().BrokerName), zap.String("address", b.addr))

	select {
	case <-ctx.Done():
		b.metrics.Stopping()
		if !errors.Is(context.Cause(ctx), ErrKilled) {
			b.ha.Leave(b.server.Forwarder.Busy)
			b.names.Unregister()
		}
	case <-b.retirement.Left():
		b.log.Info("the broker group is retired, so this broker stops for good")
		b.metrics.Stopping()
		b.names.Unregister()
	case <-serving.Context().Done():
	case <-storage.Context().Done():
	}
	b.serving.Store(false)

	b.polls.Close() // Held requests must be answered before their connections are handed off.
	b.popper.Close()
	b.lite.Close()
	if ctx.Err() != nil {
		b.server.HandOff()
		if b.ha.Replicated() && !errors.Is(context.Cause(ctx), ErrKilled) {
			b.server.Drain()
		}
	}
	err := serving.Stop()
	b.client.Close()
	err = errors.Join(err, storage.Stop(), b.store.Close())
	b.log.Info("broker stopped", zap.Error(err))
	return err
}

// takeRole takes up a role that is known in advance. A master by configuration may first have to
// wait for its slaves, and is not started if ctx ends meanwhile.
func (b *Broker) takeRole(ctx context.Context) (started bool, err error) {
	if master, ok := b.ha.(*ha.Master); ok {
		if err := master.RecoverTail(ctx); errors.Is(err, context.Canceled) {
			return false, master.Close()
		} else if err != nil {
			return false, errors.Join(err, master.Close())
		}
		// With a clock that is ahead, the term would deliver timers before they are due. The
		// term begins even if ctx ends now, and the comparison has its own time limits.
		b.time.Compare(context.WithoutCancel(ctx))
	}
	err = b.ha.Start()
	return err == nil, err
}

// Serving reports whether Run has started the services and is not stopping them.
func (b *Broker) Serving() bool { return b.serving.Load() }

// AwaitStart waits until Run serves requests, and then for up to five seconds until the broker has
// a role and is registered with its name servers. It returns false if ctx ends first.
func (b *Broker) AwaitStart(ctx context.Context) bool {
	const interval, limit = 10 * time.Millisecond, 5 * time.Second
	unregistered := func(addr string) bool { return !b.names.Registered(addr) }
	for waited := time.Duration(0); ctx.Err() == nil; time.Sleep(interval) {
		if !b.serving.Load() {
			continue
		}
		id, hasRole := b.ha.BrokerID()
		isStartingMaster := hasRole && id == 0 && b.journal.Accepting() == nil
		isReady := hasRole && !isStartingMaster && !slices.ContainsFunc(b.names.NameServers(), unregistered)
		waited += interval
		if isReady || waited > limit {
			return true
		}
	}
	return false
}

// startServices starts the goroutines that run on every replica.
func (b *Broker) startServices(g *lifecycle.Group) {
	g.Go("replication", b.ha.Run)
	if controlled, ok := b.ha.(*ha.Controlled); ok {
		g.Go("disk", controlled.WatchDisk)
	}
	g.Go("time", b.time.Run)
	g.Go("saved time", b.time.RunSave)
	g.Go("settings", b.settings.Run)
	g.Go("history", b.history.Run)
	g.Go("conflicts", b.conflicts.Run)
	g.Go("marks", b.marks.Run)
	g.Go("refused names", b.refusedBy.Run)
	g.Go("joining", b.finishJoin)
	g.Go("readiness", b.readiness.Run)
	g.Go("master services", b.journal.Run)
	g.Go("readings", func(ctx context.Context) error { return rpc.ReportReadings(ctx, b.offsets, b.ha, b.client) })
	g.Go("long polls", b.polls.Run)
	for i, k := range b.kinds {
		if k.Run != nil {
			g.Go(b.derived.kinds[i].name, k.Run)
		}
	}
	g.Go("page cache samples", b.coldReads.Run)
	g.Go("access control", b.access.Run)
	g.Go("definitions", b.reconciler.Run)
	g.Go("sessions", b.sessions.Run)
	g.Go("broadcast offsets", func(ctx context.Context) error {
		for range lifecycle.Ticks(ctx, b.clk, broadcastSweepInterval, nil) {
			b.broadcasts.Sweep(b.clk.NowMs())
		}
		return nil
	})
	g.Go("memory", b.measureTables)
	g.Go("backlogs", b.backlog.Run)
	g.Go("statistics", b.stats.Run)
	g.Go("check of cold storage", b.coldCheck.Run)
	g.Go("cold storage settings", b.archive.Run)
	g.Go("backups", b.backups.Run)
	g.Go("saved files", func(ctx context.Context) error { return b.savedFiles.Run(ctx, b.clk, b.log) })
	g.Go("membership", b.membership.Run)
	g.Go("certificates", b.tls.Run)
	b.server.Start(g)
	g.Go("metrics", b.metrics.Run)
	g.Go("alerts", b.alerts.Run)
	g.Go("name servers", b.names.Run)
}
