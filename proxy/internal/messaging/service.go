// Package messaging implements RocketMQ's gRPC messaging service on top of package upstream. Its
// only state is the sessions of connected clients, and every call also works without one.
//
// Start reading at the table of methods in this file, and at call.go, which all calls pass through.
package messaging

import (
	"context"
	"errors"
	"hash/maphash"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/flow"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/proxy/internal/guard"
	"github.com/castor-mq/castor/proxy/internal/listener"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/proxy/internal/tracing"
	"github.com/castor-mq/castor/proxy/internal/upstream"
)

const (
	maxCallsPerConnection = 10_000
	maxStrangers          = 1000
	// streamWorkers is the number of goroutines that keep their grown stacks between calls.
	streamWorkers = 256
	// drainTimeout bounds the wait for calls in progress at shutdown.
	drainTimeout = 5 * time.Second
	// flushDelay lets the last responses reach their sockets.
	flushDelay = 100 * time.Millisecond
)

// Options are the dependencies of a Service.
type Options struct {
	Config    *conf.Proxy
	Cluster   *upstream.Cluster
	Guard     *guard.Guard
	Transport *listener.Transport
	// Requests limits the bytes of requests in progress.
	Requests *limits.Budget
	Refusals *limits.Refusals
	// Traces is nil unless tracing is on.
	Traces *tracing.Recorder
	// Observe is told of every finished call.
	Observe func(method string, result mqv2.Code, took time.Duration)
	Log     *zap.Logger
}

// Service is the gRPC server of a proxy.
type Service struct {
	Options
	// Calls, Unread and Leases count the calls in progress, the bytes of deliveries that clients
	// have not read yet, and the messages under renewal.
	Calls, Unread, Leases limits.Budget
	// Sessions counts the client ids.
	Sessions limits.Budget
	// Names counts the bytes of the names that the sessions keep. See names.go.
	Names limits.Budget

	// strangers counts, in place of Calls, the calls whose signature will be refused.
	strangers  limits.Budget
	streams    atomic.Int64    // The calls that are telemetry streams.
	ctx        context.Context // Ends when the shutdown begins.
	subscribes rateLimit       // Counts the requests that add lite topics.
	returns    returns
	inForce    atomic.Pointer[conf.ProxyLimits]
	room       flow.Budget // It bounds the large sends in progress.
	windows    sync.Map    // It has a *flow.Budget for the name of each broker group.
	// lacksRawStream logs that grpc-go's stream is no rawStream.
	lacksRawStream sync.Once

	mu       sync.RWMutex
	sessions map[string]*session // By call.sessionKey.
}

// New returns a service that is not running yet.
func New(o Options) *Service {
	s := &Service{
		Options: o, sessions: map[string]*session{}, returns: returns{seed: maphash.MakeSeed()},
		room: flow.Budget{
			Limit: func() int64 { return o.Config.BufferBytes / 2 }, Memory: o.Refusals.Open(limits.RequestKind),
		},
		Calls:     limits.NewBudget(limits.CallKind, int64(o.Config.MaxCalls), o.Refusals),
		Unread:    limits.NewBudget(limits.UnreadKind, o.Config.BufferBytes, o.Refusals),
		Leases:    limits.NewBudget(limits.RenewalKind, maxLeases, o.Refusals),
		strangers: limits.Budget{Name: limits.UnsignedCalls, Limit: maxStrangers, Refusals: o.Refusals},
		Sessions:  limits.NewBudget(limits.ClientKind, maxSessions, o.Refusals),
		Names:     limits.NewBudget(limits.ClientNameKind, limits.NoCeiling, o.Refusals),
	}
	usual := conf.Default[conf.Proxy]()
	s.Calls.Memory.Promise("grpcMaxConcurrentCalls", limits.Changed(o.Config.MaxCalls, usual.MaxCalls))
	for _, b := range []*limits.Budget{o.Requests, &s.Unread} {
		b.Memory.Promise("proxyBufferBytes", limits.Changed(o.Config.BufferBytes, usual.BufferBytes))
	}
	o.Transport.Reserved = func() int64 { return o.Requests.Used() + s.room.Usage().Bytes }
	s.inForce.Store(new(o.Config.Following(0, 0)))
	return s
}

// methods lists the service. Unary methods are registered as streams, which is the same on the
// wire, so that a call is admitted before its request is read.
func (s *Service) methods() []grpc.StreamDesc {
	return []grpc.StreamDesc{
		unary(s, "QueryRoute", s.queryRoute),
		unary(s, "QueryAssignment", s.queryAssignment),
		unary(s, "SendMessage", s.send),
		unary(s, "EndTransaction", s.endTransaction),
		unary(s, "RecallMessage", s.recall),
		streaming(s, "ReceiveMessage", s.receive),
		unary(s, "AckMessage", s.ack),
		unary(s, changeMethod, s.changeInvisible),
		unary(s, "ForwardMessageToDeadLetterQueue", s.forwardToDeadLetters),
		streaming(s, "PullMessage", s.pull),
		unary(s, "UpdateOffset", s.updateOffset),
		unary(s, "GetOffset", s.getOffset),
		unary(s, "QueryOffset", s.queryOffset),
		unary(s, "SyncLiteSubscription", s.syncLite),
		unary(s, "Heartbeat", s.heartbeat),
		unary(s, "NotifyClientTermination", s.terminate),
		{
			StreamName: "Telemetry", Handler: s.handler("Telemetry", s.telemetry), ServerStreams: true, ClientStreams: true,
		},
	}
}

// Run serves until ctx ends. It then ends the long polls and lets the other calls finish.
func (s *Service) Run(ctx context.Context, port net.Listener) error {
	server := grpc.NewServer(
		grpc.Creds(s.Transport),
		grpc.ForceServerCodecV2(codec{encoding.GetCodecV2("proto")}),
		grpc.ConnectionTimeout(10*time.Second),
		grpc.MaxRecvMsgSize(int(s.Config.MaxRequestSize)),
		grpc.MaxHeaderListSize(8<<10),
		grpc.MaxConcurrentStreams(maxCallsPerConnection),
		grpc.NumStreamWorkers(streamWorkers),
		grpc.ReadBufferSize(4<<10),
		grpc.StaticStreamWindowSize(streamWindow),
		grpc.StaticConnWindowSize(16<<20),
		grpc.WaitForHandlers(true),
		grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionIdle: 2 * time.Minute, Time: time.Minute}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}),
	)
	server.RegisterService(&grpc.ServiceDesc{ServiceName: mqv2.ServiceName, Streams: s.methods()}, nil)
	probe := health.NewServer()
	grpc_health_v1.RegisterHealthServer(server, probe)
	s.reportHealth(probe)
	if err := s.registerReflection(server); err != nil {
		return err
	}

	tasks, ctx := errgroup.WithContext(ctx)
	s.ctx = ctx
	tasks.Go(func() error { return server.Serve(port) })
	for ticks := time.Tick(sweepInterval); ctx.Err() == nil; {
		select {
		case <-ticks:
			s.reportHealth(probe)
			s.sweep(time.Now())
		case <-ctx.Done():
		}
	}
	probe.Shutdown()
	tasks.Go(func() error {
		server.GracefulStop() // It would wait for the telemetry streams, so Stop ends it.
		return nil
	})
	busy := func() bool { return s.Calls.Used()+s.strangers.Used() > s.streams.Load() }
	for end := time.Now().Add(drainTimeout); busy() && time.Now().Before(end); {
		time.Sleep(flushDelay)
	}
	time.Sleep(flushDelay)
	server.Stop()
	s.markAll()
	s.leaveWithoutStreams()
	if err := tasks.Wait(); !errors.Is(err, grpc.ErrServerStopped) {
		return err
	}
	return nil
}

// Clients returns the number of telemetry streams.
func (s *Service) Clients() int64 { return s.streams.Load() }

func (s *Service) reportHealth(probe *health.Server) {
	state := grpc_health_v1.HealthCheckResponse_SERVING
	if s.Cluster.Ready() != nil {
		state = grpc_health_v1.HealthCheckResponse_NOT_SERVING
	}
	probe.SetServingStatus("", state)
	probe.SetServingStatus(mqv2.ServiceName, state)
}
