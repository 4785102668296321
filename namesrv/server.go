package namesrv

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth/superuser"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/base/netw/named"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/identity/record"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/telemetry"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// maxWaiting is how many requests of a lane may wait: a restart of every broker at once must fit.
	maxWaiting = 4096
	// maxNotices is how many notifications may wait to be sent; more are dropped, since brokers also ask by themselves.
	maxNotices = 1024
	// noticeTimeout bounds one notification, the connect included (RouteInfoManager).
	noticeTimeout = 300 * time.Millisecond
)

// Options are what the process gives to the server.
type Options struct {
	Log      *zap.Logger
	Clock    clock.Clock
	FS       vfs.FS
	Registry prometheus.Registerer // if not nil, receives the metrics too
	// Guest, if not nil, passes probes and metrics to the controller of this process.
	Guest *telemetry.Guest
	// Net, if not nil, replaces TCP in a simulation.
	Net netw.Network
}

// Server is a name server.
type Server struct {
	log     *zap.Logger
	clock   clock.Clock
	fs      vfs.FS
	cfg     atomic.Pointer[conf.Namesrv]
	editor  conf.Editor[conf.Namesrv, *conf.Namesrv]
	kv      *kvStore
	view    view
	warmup  *warmup
	roster  *roster
	metrics *metrics
	started time.Time
	id      string // See routeext.NameServer.

	diskIsFull atomic.Bool // See watchDisk.

	listeners []*listener // listenPort comes first.

	registrations, liveness, admin *remoting.Lane

	mu    sync.Mutex // guards table and writing to view; never held over I/O
	table *RouteTable

	conflicts *record.Conflicts
	owners    *record.Writer

	brokersChanged lifecycle.Signal
	storedHolders  []keyHolder // The contents of their file. While the server runs, only storeKeyHolders uses them.

	closedMu sync.Mutex
	closed   []Link           // connections of brokers that have ended; as many as there were connections
	wake     lifecycle.Signal // closed is not empty
	notices  chan Notice
	tls      *remoting.TLS
	gate     *superuser.Gate
}

// New reads the key-value configuration and binds the port. Nothing is served before Run.
func New(cfg *conf.Namesrv, opts Options) (*Server, error) {
	if err := validateConfig(cfg); err != nil {
		return nil, err
	}
	s := &Server{
		log: opts.Log, clock: opts.Clock, fs: opts.FS, started: opts.Clock.Now(), table: NewRouteTable(),
		registrations: remoting.NewLane("registrations", 1, maxWaiting, 0),
		liveness:      remoting.NewLane("liveness", 1, maxWaiting, 0),
		admin:         remoting.NewLane("admin", 1, maxWaiting, 0),
		warmup:        newWarmup(),
		id:            rand.Text()[:idLength],
		roster:        openRoster(cfg, opts),
		wake:          lifecycle.NewSignal(), notices: make(chan Notice, maxNotices),

		brokersChanged: lifecycle.NewSignal(),
	}
	s.cfg.Store(cfg)
	s.editor.Current, s.editor.Files = &s.cfg, opts.FS
	s.editor.CreateFile, s.editor.Validate = true, validateConfig
	further, err := named.Listeners(cfg.NamedListeners)
	if err != nil {
		return nil, fmt.Errorf("invalid namedListeners: %w", err)
	}
	for _, l := range further {
		s.table.listeners = append(s.table.listeners, l.Name)
	}
	if s.kv, err = openKV(opts.FS, cfg.KvConfigPath); err != nil {
		return nil, err
	}
	s.restoreDrains()
	s.restoreKeyHolders()
	s.restoreOwners(cfg.KvConfigPath)
	if s.metrics, err = newMetrics(opts.Registry); err != nil {
		return nil, fmt.Errorf("register the name server's metrics: %w", err)
	}
	if s.tls, err = remoting.NewTLS(cfg.TLS, opts.FS, opts.Clock, opts.Log); err != nil {
		return nil, err
	}
	s.tls.UseNetwork(opts.Net)
	s.gate = s.newGate()
	s.publish(&Effects{Brokers: true})
	if err := s.listen(cfg, further); err != nil {
		return nil, err
	}
	if err := s.openEndpoint(opts.Guest); err != nil {
		s.closeListeners()
		return nil, err
	}
	return s, nil
}

// Addr is the bound address.
func (s *Server) Addr() *net.TCPAddr { return s.listeners[0].remote.Addr() }

// Run serves until ctx ends, or until something fails that it cannot serve without.
func (s *Server) Run(ctx context.Context) error {
	g := lifecycle.New(ctx)
	client := s.tls.NewClient(nil)
	defer client.Close()
	s.gate.Transport = client
	for _, lane := range []*remoting.Lane{s.registrations, s.liveness, s.admin, s.warmup.lane, s.gate.Lane} {
		lane.Run(g)
	}
	g.Go("certificates", s.tls.Run)
	g.Go("membership", s.gate.Members.Run)
	g.Go("warmup", func(ctx context.Context) error { return s.warmup.run(ctx, s.clock) })
	g.Go("roster", s.roster.run)
	g.Go("compacted topics", s.storeKeyHolders)
	g.Go("owners", s.owners.Run)
	g.Go("conflicts", s.conflicts.Run)
	g.Go("scan", s.scan)
	g.Go("disk", s.watchDisk)
	g.Go("departures", s.departures)
	g.Go("notices", func(ctx context.Context) error { return s.notify(ctx, client) })
	g.Go("metrics", s.runEndpoint)
	for _, l := range s.listeners {
		g.Go("remoting", l.remote.Run)
	}
	<-g.Context().Done()
	return g.Stop()
}

// change runs one step of the table, publishes it and carries the rest of its effects out.
func (s *Server) change(step func(t *RouteTable) Effects) {
	s.mu.Lock()
	fx := step(s.table)
	s.publish(&fx)
	news := s.table.news
	s.table.news = ownerNews{}
	s.mu.Unlock()
	if news.changed {
		s.owners.Changed()
	}
	for _, c := range news.conflicts {
		s.conflicts.Add(c)
	}
	for _, e := range fx.Events {
		s.record(e)
	}
	for _, link := range fx.Close {
		link.(*remoting.Conn).Close()
	}
	if !s.cfg.Load().NotifyMinBrokerIdChanged {
		return
	}
	for _, n := range fx.Notices {
		select {
		case s.notices <- n:
		default:
			s.log.Warn("too many notifications are waiting; one about a group's new lowest brokerId is dropped, "+
				"so its brokers may change their acting master late", zap.String("broker", n.Name))
		}
	}
}

// publish shows what has changed to lookups. The caller holds mu.
func (s *Server) publish(fx *Effects) {
	cfg := s.cfg.Load()
	var order map[string]string
	if cfg.OrderMessageEnable {
		order = s.kv.namespace(orderNamespace)
	}
	held := s.kv.namespace(routeext.HoldNamespace)
	s.metrics.heldTopics.Set(float64(len(held)))
	s.view.publish(s.table, fx, order, held, cfg.SupportActingMaster)
	if fx.Brokers {
		s.roster.observe(s.view.world.Load().brokers)
		s.brokersChanged.Send()
	}
	topics, brokers := s.table.Len()
	s.metrics.topics.Set(float64(topics))
	s.metrics.brokers.Set(float64(brokers))
}

func (s *Server) record(e Event) {
	s.roster.departed.observe(e, s.clock.Now())
	s.roster.changed.Send()
	what := "broker left"
	if e.Joined {
		what = "broker joined"
	} else {
		s.metrics.departures.WithLabelValues(string(e.Reason)).Inc()
	}
	fields := []zap.Field{
		zap.String("cluster", e.Cluster), zap.String("broker", e.Name), zap.Int64("id", e.ID), zap.String("address", e.Addr),
		zap.String("reason", string(e.Reason)),
	}
	if e.Wiped {
		fields = append(fields, zap.String("note", "its write permission is wiped until addWritePerm"))
	}
	s.log.Info(what, fields...)
}

// scan removes brokers that have been silent for too long.
func (s *Server) scan(ctx context.Context) error {
	period := time.Duration(s.cfg.Load().ScanNotActiveBrokerInterval) * time.Millisecond
	for range lifecycle.Ticks(ctx, s.clock, period, nil) {
		s.change(func(t *RouteTable) Effects { return t.Expire(s.clock.Now(), period) })
	}
	return nil
}

// disconnected runs on the reader of a connection, so it only takes a note.
func (s *Server) disconnected(c *remoting.Conn) {
	if peerOf(c).registrar.Load() == nil {
		return
	}
	s.closedMu.Lock()
	s.closed = append(s.closed, c)
	s.closedMu.Unlock()
	s.wake.Send()
}

// departures removes the brokers of closed connections, all that have gathered at once, and those that were not replaced in time.
func (s *Server) departures(ctx context.Context) error {
	late := s.clock.NewTimer(replaceTime)
	defer late.Stop()
	for {
		select {
		case <-s.wake:
			s.closedMu.Lock()
			links := s.closed
			s.closed = nil
			s.closedMu.Unlock()
			s.change(func(t *RouteTable) Effects {
				fx, wait := t.Disconnect(links, s.clock.Now())
				if wait {
					late.Reset(replaceTime)
				}
				return fx
			})
		case <-late.C:
			s.change(func(t *RouteTable) Effects { return t.Depart(s.clock.Now()) })
		case <-ctx.Done():
			return nil
		}
	}
}

// notify tells brokers that the lowest id of their group is another one. They ask for it every second anyway, so a broker that
// cannot be reached is passed over.
func (s *Server) notify(ctx context.Context, client *remoting.Client) error {
	for {
		select {
		case n := <-s.notices:
			h := &header.NotifyMinBrokerIdChangeRequest{
				MinBrokerID: header.Some(n.MinID), BrokerName: n.Name, MinBrokerAddr: n.MinAddr, OfflineBrokerAddr: n.OfflineAddr, HABrokerAddr: n.JoinedHAAddr,
			}
			for _, addr := range n.To {
				limited, cancel := context.WithTimeout(ctx, noticeTimeout)
				if err := client.Oneway(limited, addr, code.NotifyMinBrokerIDChange, h, nil); err != nil {
					s.log.Info("cannot notify a broker of its group's new lowest brokerId; there is no retry, "+
						"so the acting master may change late", zap.String("broker", n.Name), zap.Error(err))
				}
				cancel()
			}
		case <-ctx.Done():
			return nil
		}
	}
}
