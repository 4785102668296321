package daemon

import (
	"context"
	"fmt"
	"net"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/app/server/mounts"
	"github.com/castor-mq/castor/app/server/otlp"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/controller"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/telemetry"
	"github.com/castor-mq/castor/namesrv"
)

// bootSuccess is the common part of the lines that scripts wait for.
const bootSuccess = "boot success. serializeType=JSON"

func serveNamesrv(ctx context.Context, d *daemon) error {
	cfg, findings, err := load[conf.Namesrv](d.flags)
	if err != nil {
		return err
	}
	components := []conf.Component{cfg}
	var embedded *conf.Controller
	if cfg.EnableControllerInNamesrv {
		var more []conf.Finding
		if embedded, more, err = load[conf.Controller](d.flags); err != nil {
			return err
		}
		// The name server comes last, so that its values count if the output of -p is used as a file.
		components = []conf.Component{embedded, cfg}
		findings = mergeFindings(findings, more)
	}
	if err := d.accept(findings, components...); err != nil {
		return err
	}
	log := d.startLog()
	g := lifecycle.New(ctx)
	guest := new(telemetry.Guest)
	addr := serve(g, log, "name server", func() (server, error) {
		if err := mounts.GuardNamesrv(cfg, log); err != nil {
			return nil, err
		}
		return namesrv.New(cfg, namesrv.Options{Log: log, Clock: d.clock, FS: vfs.OS{}, Guest: guest})
	})
	started := addr != nil
	if started && embedded != nil {
		started = startController(g, embedded, log, d.clock, guest)
	}
	if started {
		d.announce(fmt.Sprintf("The Name Server %s, address %s:%d", bootSuccess, cfg.BindAddress, addr.Port))
	}
	<-g.Context().Done()
	return g.Stop()
}

func serveController(ctx context.Context, d *daemon) error {
	cfg, findings, err := load[conf.Controller](d.flags)
	if err != nil {
		return err
	}
	if err := d.accept(findings, cfg); err != nil {
		return err
	}
	g := lifecycle.New(ctx)
	if startController(g, cfg, d.startLog(), d.clock, nil) {
		d.announce("The Controller Server " + bootSuccess)
	}
	<-g.Context().Done()
	return g.Stop()
}

// startController runs a controller in g, and reports whether it has started.
func startController(
	g *lifecycle.Group, cfg *conf.Controller, log *zap.Logger, clk clock.Clock, guest *telemetry.Guest,
) bool {
	return serve(g, log, "controller", func() (server, error) {
		if err := mounts.GuardController(cfg, log); err != nil {
			return nil, err
		}
		return controller.New(cfg, controller.Options{Log: log, Clock: clk, FS: vfs.OS{}, Guest: guest})
	}) != nil
}

type server interface {
	Addr() *net.TCPAddr
	Run(ctx context.Context) error
}

// serve runs a server in g. It returns the address once the server listens, or nil if g ends first.
func serve(g *lifecycle.Group, log *zap.Logger, name string, open func() (server, error)) *net.TCPAddr {
	listening := make(chan *net.TCPAddr, 1)
	g.Go(name, func(ctx context.Context) error {
		return whileScarce(ctx, log, name, func(ctx context.Context) error {
			s, err := open()
			if err != nil {
				return err
			}
			log.Info(name+" started", zap.Stringer("address", s.Addr()))
			select {
			case listening <- s.Addr():
			default:
			}
			return s.Run(ctx)
		})
	})
	select {
	case addr := <-listening:
		return addr
	case <-g.Context().Done():
		return nil
	}
}

// scarceRetry is how often a server that lacks disk space, descriptors or memory tries to start.
const scarceRetry = time.Second

// whileScarce runs a server, and runs it again whenever it has ended for lack of disk space,
// descriptors or memory. The server thus returns by itself once the shortage is over, even without
// a service manager.
func whileScarce(ctx context.Context, log *zap.Logger, name string, run func(ctx context.Context) error) error {
	loggedAt := time.Time{}
	for {
		err := run(ctx)
		if !vfs.Scarce(err) || ctx.Err() != nil {
			return err
		}
		if time.Since(loggedAt) > time.Minute {
			remedy := "raise the limit of descriptors (ulimit -n, LimitNOFILE) or of memory"
			if vfs.NoSpace(err) {
				remedy = "free space on the disk"
			}
			log.Error("the "+name+" has run out of a resource, and keeps trying to start: "+remedy, zap.Error(err))
			loggedAt = time.Now()
		}
		if !clock.Pause(ctx, scarceRetry) {
			return nil
		}
	}
}

func init() { telemetry.NewOTLPPusher = otlp.NewPusher }
