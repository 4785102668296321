// Package proxy serves RocketMQ's gRPC clients, and remoting clients that know a single address.
// A proxy stores nothing: it translates requests and passes them to the current master.
//
//	internal/listener   ports, TLS and protocol detection
//	internal/guard      users and access decisions
//	internal/messaging  the gRPC service
//	internal/convert    validation and translation of messages
//	internal/relay      the remoting service
//	internal/tracing    the traces of gRPC clients
//	internal/upstream   routes, elections and connections to brokers
package proxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/flow"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/netw/handoff"
	"github.com/castor-mq/castor/internal/base/pod"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/cluster/discovery"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/internal/telemetry"
	"github.com/castor-mq/castor/internal/version"
	"github.com/castor-mq/castor/proxy/internal/guard"
	"github.com/castor-mq/castor/proxy/internal/listener"
	"github.com/castor-mq/castor/proxy/internal/messaging"
	"github.com/castor-mq/castor/proxy/internal/relay"
	"github.com/castor-mq/castor/proxy/internal/tracing"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// relayDrainTimeout bounds the wait for relayed requests at shutdown.
const relayDrainTimeout = 3 * time.Second

// refusalTime is how long a proxy that is cut off refuses the gRPC clients that it has dismissed. Those connect again
// within a second. It is short because a client without another proxy waits longer after each refusal.
const refusalTime = 2 * time.Second

// maxRelayedBytes bounds the relayed sends in progress. It is half of what a connection to a broker
// may have unsent.
const maxRelayedBytes = 32 << 20

// Options are the dependencies of a Server.
type Options struct {
	// Log may be nil.
	Log *zap.Logger
	// Redirect points to a function that returns the address to dial for one that a route names. It may be
	// nil. It is a pointer so that Options stays comparable.
	Redirect *func(addr string) string
}

// Server is a proxy.
type Server struct {
	name      string
	log       *zap.Logger
	certs     *remoting.TLS
	guard     *guard.Guard
	ports     *listener.Splitter
	cluster   *upstream.Cluster
	messaging *messaging.Service
	relay     *relay.Relay
	remoting  *remoting.Server
	endpoint  *telemetry.Endpoint
	counters  *counters
	refusals  *limits.Refusals
	// room and window are those of the remoting server.
	room, window *flow.Budget
	// dismissed counts the connections that dismiss has closed.
	dismissed atomic.Int64
}

// New binds the ports of a proxy. Run serves and releases them.
func New(cfg *conf.Proxy, o Options) (_ *Server, err error) {
	log := cmp.Or(o.Log, zap.NewNop())
	s := &Server{name: cfg.ProxyName, log: log, counters: newCounters()}
	s.refusals = limits.NewRefusals(log)
	s.refusals.Memory = limits.NewLedger(limits.ProxyWeight, log)
	nameServers, namesErr := conf.Addrs(cfg.NamesrvAddr)
	controllers, err := conf.Addrs(cfg.ControllerAddr)
	if err := cmp.Or(namesErr, err); err != nil {
		return nil, err
	}
	s.certs, err = remoting.NewTLS(cfg.TLS, vfs.OS{}, clock.Real{}, log)
	if err != nil {
		return nil, err
	}
	if o.Redirect != nil {
		s.certs.Redirect(*o.Redirect)
	}
	s.guard, err = guard.New(cfg, log)
	if err != nil {
		return nil, err
	}
	s.certs.UseUsers(s.guard.Member())
	if s.guard.Enabled() {
		s.certs.RestrictProxies()
	}
	s.ports, err = listener.Listen(listenAddrs(cfg), s.refusals, log)
	if err != nil {
		return nil, fmt.Errorf("listen on grpcServerPort or remotingListenPort: %w", err)
	}
	s.cluster = upstream.New(upstream.Config{
		NameServers: nameServers, Controllers: controllers, ClusterName: cfg.RocketMQClusterName,
		OwnClusterOnly: cfg.ClusterAuthMode == "inbound",
		AddressServer:  addressServer(cfg), Access: s.guard.Access(), MaxFrame: cfg.MaxFrame(),
		TLS: s.certs, Refusals: s.refusals, MaxConnections: cfg.MaxConnections, Log: log,
	})
	requests := new(limits.NewBudget(limits.RequestKind, cfg.BufferBytes, s.refusals))
	transport := listener.NewTransport(s.certs, cfg.BufferBytes, s.refusals, log)
	connections := limits.NewConns(listener.MaxConns(), s.refusals)
	for _, table := range []*limits.Conns{transport.Entries, connections} {
		table.Allow("maxConnections", cfg.MaxConnections)
	}
	s.messaging = messaging.New(messaging.Options{
		Config: cfg, Cluster: s.cluster, Requests: requests, Observe: s.counters.observeCall, Log: log,
		Transport: transport, Guard: s.guard, Refusals: s.refusals,
		Traces: tracing.New(cfg.GrpcTraceTopic, s.cluster, log),
	})
	s.relay = &relay.Relay{Cluster: s.cluster, AccessAddr: cfg.RemotingAccessAddr, Requests: requests, Guard: s.guard}
	router := s.relay.Router(log)
	router.OnAnswer = s.counters.observeAnswer
	maxFrame := func() int { return s.messaging.Limits().Config.MaxFrame() }
	s.room = flow.NewRoom(maxFrame, s.refusals)
	window := min(cfg.BufferBytes/4, maxRelayedBytes)
	s.window = &flow.Budget{Name: limits.RequestBytes, Limit: func() int64 { return window }}
	s.remoting, err = remoting.NewServer(remoting.ServerConfig{
		Ports: s.ports.Remoting, Mode: s.certs.Mode(), TLS: s.certs.Server, MaxFrame: maxFrame,
		Room: s.room, Window: s.window,
		Connections: connections, HandlerIdentifies: s.guard.Enabled(),
		Cluster: s.certs, Public: func(code.Request) bool { return true }, // It relays only clients' requests.
	}, router, log)
	if err == nil {
		s.endpoint, err = openEndpoint(cfg, log)
	}
	if err != nil {
		s.ports.Close()
		return nil, err
	}
	return s, nil
}

// addressServer returns the URL of the list of name servers, or "".
func addressServer(cfg *conf.Proxy) string {
	if cfg.NamesrvDomain == "" {
		return ""
	}
	return discovery.URL(cfg.NamesrvDomain, cfg.NamesrvDomainSubgroup)
}

func listenAddrs(cfg *conf.Proxy) (addrs []string) {
	for _, port := range slices.Compact([]int32{cfg.GrpcServerPort, cfg.RemotingListenPort}) {
		if port >= 0 {
			addrs = append(addrs, net.JoinHostPort(cfg.BindAddress, strconv.Itoa(int(port))))
		}
	}
	return addrs
}

// Addr returns the address to which grpcServerPort is bound.
func (s *Server) Addr() *net.TCPAddr { return s.ports.GRPC.Addr().(*net.TCPAddr) }

// MetricsAddr returns the address of /metrics, or nil if the proxy does not serve it.
func (s *Server) MetricsAddr() net.Addr { return s.endpoint.MetricsAddr() }

// Run serves until ctx ends, and then lets the requests in progress finish.
func (s *Server) Run(ctx context.Context) error {
	defer s.endpoint.Close()
	defer s.refusals.Memory.Join()()
	s.guard.Password = auth.LocalPasswords(ctx)
	s.endpoint.Attach(telemetry.Source{
		Ready: s.cluster.Ready, Collect: s.collect, TLS: s.certs.Server,
		Reload: func() error { return errors.Join(s.certs.Reload(), s.guard.Reload()) },
	})
	back := lifecycle.New(context.WithoutCancel(ctx))
	back.Go("cluster", s.cluster.Run)
	back.Go("access control", func(ctx context.Context) error { return s.guard.Run(ctx, s.cluster) })
	back.Go("certificates", s.certs.Run)
	// The relay stops before the cluster, which then waits for the links of its connections.
	relayed := lifecycle.New(back.Context())
	relayed.Go("remoting", s.remoting.Run)
	relayed.Go("announcements", s.announce)
	relayed.Go("traces", s.messaging.Traces.Run) // It outlasts the gRPC calls, and needs the cluster.
	front := lifecycle.New(ctx)
	front.Go("ports", func(ctx context.Context) error {
		s.guard.AwaitUsers(ctx)
		s.messaging.FollowBrokers(ctx) // Otherwise a restart would refuse messages for a moment.
		return s.ports.Run(ctx)
	})
	front.Go("metrics", s.endpoint.Run)
	front.Go("gRPC", func(ctx context.Context) error { return s.messaging.Run(ctx, s.ports.GRPC) })
	front.Go("cut-off", func(ctx context.Context) error { return s.cluster.WatchCutOff(ctx, s.dismiss) })
	select {
	case <-front.Context().Done():
	case <-relayed.Context().Done():
	}
	err := front.Stop()
	s.drainRelay()
	return errors.Join(err, relayed.Stop(), back.Stop())
}

// dismiss makes the gRPC clients look for another proxy. They do so only when their connection breaks.
func (s *Server) dismiss() {
	if n := s.messaging.Transport.Dismiss(refusalTime); n > 0 {
		s.dismissed.Add(int64(n))
		s.log.Warn("this proxy reaches no working master, so gRPC clients are made to connect to another",
			zap.Int("connections", n))
	}
}

// drainRelay asks the remoting clients to connect again, and waits for the requests in progress. A
// client that stays would lose a request that it writes while its connection is being closed.
func (s *Server) drainRelay() {
	began := time.Now()
	if s.remoting.Dismiss(began) > 0 {
		time.Sleep(handoff.DismissWait)
	}
	for s.relay.Active.Load() > 0 && time.Since(began) < relayDrainTimeout {
		time.Sleep(time.Millisecond)
	}
}

// maxPodBytes keeps an announcement within the size that brokers accept.
const maxPodBytes = 200

// announce keeps the brokers informed of the proxy, and the proxy of their limits.
func (s *Server) announce(ctx context.Context) error {
	p := adminext.Proxy{Port: s.Addr().Port, Version: version.Castor, StartedMs: time.Now().UnixMilli()}
	p.Host = s.name // Without one, the broker still knows the address.
	p.Listen = s.Addr().String()
	if s.Addr().IP.IsUnspecified() {
		p.Listen = ":" + strconv.Itoa(p.Port)
	}
	// Kubernetes replaces a lost pod by one of another name.
	hostname, _ := os.Hostname()
	p.Transient = os.Getenv("KUBERNETES_SERVICE_HOST") != "" && s.name == hostname
	p.UnknownKeys = s.messaging.Config.UnknownKeys
	if own := pod.Own().Encode(); len(own) <= maxPodBytes {
		p.Pod = own
	}
	if topic := s.messaging.Config.GrpcTraceTopic; schema.CheckTraceTopic(topic) == nil {
		p.TraceTopic = topic
	}
	return s.cluster.Announce(ctx, func() adminext.Proxy {
		if ctx.Err() == nil {
			s.messaging.FollowBrokers(ctx)
		}
		inForce := s.messaging.Limits()
		p.MaxMessageSize = int64(inForce.MaxMessageSize)
		p.SizeKey = inForce.SizeKey
		p.MaxDelayMs = inForce.MaxDelayMs
		p.DelayKey = inForce.DelayKey
		p.NotReady = ""
		if err := cmp.Or(s.cluster.Trouble(), s.guard.Trouble(ctx)); err != nil {
			p.NotReady = err.Error()
		}
		p.GRPCClients = int64(s.messaging.Clients())
		conns, _ := s.remoting.CountConns()
		p.RemotingConnections = int64(conns)
		p.HeldRequests = s.cluster.Held.Load()
		return p
	})
}
