// Package broker assembles a broker from its services, and starts, stops and reconfigures it.
//
// # The path of a send
//
//	internal/rpc/routes.go       maps the request code to a handler
//	internal/rpc/send.go         translates the request to brokerapi.Producer
//	internal/produce/send.go     validates it and builds the records
//	internal/journal/term.go     appends them, unless mastership has changed
//	store, replica               write, replicate and confirm them
//	internal/produce/pending.go  completes the call
//	internal/rpc/replybatch.go   writes the acknowledgements
//
// # Structure
//
// Each service is a package under internal that receives only its own dependencies. services.go
// creates them in dependency order, handlers.go connects them to the remoting protocol, and run.go
// starts and stops them. Services that run only on the master are started by the journal.
//
// Java: BrokerController.
package broker

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"path/filepath"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/metadata/access"
	"github.com/castor-mq/castor/broker/internal/metadata/registrar"
	"github.com/castor-mq/castor/broker/internal/observe/metrics"
	"github.com/castor-mq/castor/broker/internal/replication/ha"
	"github.com/castor-mq/castor/broker/internal/replication/settings"
	"github.com/castor-mq/castor/broker/internal/rpc"
	"github.com/castor-mq/castor/broker/internal/transfer/retire"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/cluster/discovery"
	"github.com/castor-mq/castor/internal/identity/record"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/backup"
	"github.com/castor-mq/castor/store/cold/objstore"
	"github.com/castor-mq/castor/store/dledger"
)

// Options holds a broker's environment. Zero values select the real clock, file system and ports.
type Options struct {
	Log   *zap.Logger
	Clock clock.Clock
	FS    vfs.FS
	Ports remoting.Ports // opens listenPort and the fast port
	Net   netw.Network   // replaces TCP in a simulation
	// Objects replaces the folder or bucket that coldStorePath names, in a simulation.
	Objects objstore.Store
	// MarkFile lies outside the store, and tells a replica which histories it has held. It may be
	// empty.
	MarkFile string
}

// Broker serves one store.
type Broker struct {
	// isRestored is set from the first start after the restore of a backup, until its log marks that.
	isRestored atomic.Bool

	conf    atomic.Pointer[conf.Broker]
	changes configChanges
	log     *zap.Logger
	clk     clock.Clock // It tells the time of the broker group.
	fs      vfs.FS
	net     netw.Network
	store   *store.Store
	derived *derivedState

	addr      string         // the address by which controllers and peers know this broker
	storeHost netip.AddrPort // addr after name resolution, part of every message id

	tls        *remoting.TLS
	membership *userMembership
	client     *remoting.Client
	server     *rpc.Server
	metrics    *metrics.Exporter

	// discovery has the configuration for the services that call name servers or controllers.
	discovery *discovery.Broker

	serving atomic.Bool // Run has started the services and is not stopping them.

	services
}

// New opens the store and then binds the ports, so that clients turn to other brokers during
// recovery. The caller must call Run, which serves requests and releases these resources.
func New(cfg *conf.Broker, o Options) (*Broker, error) {
	if o.Clock == nil {
		o.Clock = clock.Real{}
	}
	if o.FS == nil {
		o.FS = vfs.OS{}
	}
	if o.Log == nil {
		o.Log = zap.NewNop()
	}
	b := &Broker{log: o.Log, fs: o.FS, net: o.Net}
	b.guardClock(o.Clock)
	b.settings, cfg = settings.Load(cfg, b.fs, b.log)
	b.isRestored.Store(b.settings.FollowsRestore())
	b.conf.Store(cfg)
	b.marks = record.OpenMarks(b.fs, cfg.BrokerClusterName+"#"+cfg.BrokerName,
		filepath.Join(cfg.StorePathRootDir, record.MarkFile), o.MarkFile, b.clk, b.log)
	b.discovery = &discovery.Broker{Configured: b.conf.Load, Resolver: net.DefaultResolver, Log: b.log}
	if err := b.open(cfg, o.Ports, o.Objects); err != nil {
		return nil, errors.Join(err, b.abandon())
	}
	return b, nil
}

// openStore leaves an old store as it is while its group runs the release that has written it.
func (b *Broker) openStore(cfg store.Config) (*store.Store, error) {
	if store.IsOld(cfg, b.fs) {
		if err := ha.RefuseOldReplicas(context.Background(), b.client, b.discovery.Config()); err != nil {
			return nil, err
		}
	}
	return store.Open(cfg, b.fs, b.clk, b.log.Named("store"))
}

func (b *Broker) open(cfg *conf.Broker, ports remoting.Ports, objects objstore.Store) error {
	b.derived = newDerivedState(cfg)
	storeConfig, err := b.derived.storeConfig(cfg)
	if err != nil {
		return err
	}
	if objects != nil {
		storeConfig.Cold.Open = func() (objstore.Store, error) { return objects, nil }
	}
	if err := backup.CheckComplete(b.fs, storeConfig.Root); err != nil {
		return err
	}
	if err := retire.CheckStore(b.fs, storeConfig.Root); err != nil {
		return err
	}
	if err := dledger.CheckStore(b.fs, cfg); err != nil {
		return err
	}
	storeIP, err := registrar.StoreHost(cfg.BrokerIP1)
	if err != nil {
		return err
	}
	if err := registrar.CheckListeners(cfg); err != nil {
		return err
	}
	b.access, err = access.New(access.Deps{
		Config: b.discovery.Config, Clock: b.clk, FS: b.fs, Log: b.log, State: b.derived.users,
	})
	if err != nil {
		return err
	}
	if b.metrics, err = metrics.Open(cfg, b.net, b.log); err != nil { // The broker is live during recovery.
		return err
	}
	if b.tls, err = remoting.NewTLS(cfg.TLS, b.fs, b.clk, b.log.Named("tls")); err != nil {
		return err
	}
	b.tls.UseNetwork(b.net)
	if b.access.Enabled() {
		b.tls.RestrictProxies()
	}
	b.client = b.tls.NewClient(nil)
	b.client.SignWith(b.access.Sign)
	rpc.LimitFrames(b.client, b.conf.Load)
	if b.store, err = b.openStore(storeConfig); err != nil {
		b.client.Close()
		return err
	}
	b.fs = b.store.ReserveFS()
	b.membership = b.openMembership()
	b.tls.UseUsers(b.membership)
	b.client.ExtendWith(b.membership.addPass)
	b.watchTime()
	if b.server, err = rpc.Listen(cfg, b.tls, ports, b.sendWindow, b.log.Named("remoting")); err != nil {
		return err
	}
	port := b.server.Addr().Port
	b.addr, b.storeHost = registrar.JoinHostPort(cfg.BrokerIP1, port), netip.AddrPortFrom(storeIP, uint16(port))
	if err := b.createServices(); err != nil {
		return err
	}
	b.connectMetrics()
	b.connectHandlers(cfg)
	b.metrics.Connect(&b.gauges, b.addr)
	return b.connectSettings()
}

// abandon releases the resources of a broker that will not serve.
func (b *Broker) abandon() error {
	if b.metrics != nil {
		b.metrics.Close()
	}
	if b.store == nil {
		return nil
	}
	if b.server != nil {
		b.server.Close()
	}
	b.client.Close()
	return b.store.Close()
}

// Addr returns the address that is advertised to clients.
func (b *Broker) Addr() string { return b.names.Addr() }
