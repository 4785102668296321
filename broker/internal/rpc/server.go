package rpc

import (
	"context"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/metadata/reconcile"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/flow"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/remoting"
)

// burstBytes is the amount of requests answered together when ending a burst is cheap. Producers
// then process replies while the broker works on their remaining requests.
const burstBytes = 48 << 10

// Server serves the remoting protocol on a broker's client ports.
type Server struct {
	Adapter *Adapter
	// The following fields must be filled in between Listen and Start, because some services need
	// to know the bound port.
	Handlers  Handlers
	Forwarder Forwarder
	Guard     Guard
	Ready     func() bool // Answers the health checks that arrive on the client ports.
	// ReleasePolls answers the held pulls, so that a dismissed connection can close.
	ReleasePolls func()
	// IsOnlyGroup is that of remoting.ServerConfig.
	IsOnlyGroup func() bool

	// Gate holds requests until a returning broker has the definitions of the cluster.
	Gate reconcile.Gate

	// Connections holds the connections of both ports.
	Connections *limits.Conns
	// Room and Window are the budgets of bytes of both ports. See remoting.ServerConfig.
	Room, Window *flow.Budget

	listeners     []*remoting.Server // listenPort, then the fast port if it is enabled
	stopListening context.CancelFunc
}

// Listen binds the client ports. Requests are not served before Start. window returns how many bytes
// of sends may be unconfirmed, or be on their way to the master; see flow.Budget.Limit.
func Listen(
	c *conf.Broker, tls *remoting.TLS, ports remoting.Ports, window func() int64, log *zap.Logger,
) (*Server, error) {
	refusals := limits.NewRefusals(log)
	refusals.Memory = limits.NewLedger(limits.BrokerWeight, log)
	connections := limits.NewConns(remoting.DefaultMaxConns(), refusals)
	connections.Allow("maxConnections", c.MaxConnections)
	s := &Server{Adapter: NewAdapter(c, refusals), Connections: connections}
	h := &s.Handlers
	maxFrame := func() int { return h.Send.Config().MaxFrame() }
	s.Room = flow.NewRoom(maxFrame, refusals)
	s.Window = &flow.Budget{Name: limits.SendQueue, Limit: window}
	router := remoting.NewRouter(log, s.routes(c))
	router.Refusals = refusals
	router.Memory = refusals.Open(limits.LaneKind)
	router.OnBurst = func() {
		h.Pop.Popper.Flush()
		h.Lite.Lite.Flush()
		// The clients of a follower append nothing, and must not wait while it writes its master's records.
		if f := &s.Forwarder; f.Journal.Active() != nil || f.HA.Role().IsMaster {
			h.Send.Producer.Flush()
		}
	}
	router.OnBacklog = func() {
		h.Pop.Popper.Flush()
		h.Lite.Lite.Flush()
		h.Send.Producer.StartFlush()
	}
	router.OnAnswer = func(a remoting.Answer) { h.Status.Stats.Answered(a) }
	router.OnOpen = s.Guard.opened
	router.OnClose = func(conn *remoting.Conn) {
		s.Guard.closed(conn)
		h.Clients.Sessions.Disconnect(SessionOf(conn))
	}

	isForUsers := h.publicRequests()
	numbers := []int32{c.ListenPort}
	if c.FastListenPort > 0 {
		numbers = append(numbers, c.FastListenPort)
	}
	loop := "netpoll"
	if c.IsInBrokerContainer { // The pollers are shared by the process, and handlers write to the log.
		loop = "std"
	}
	for _, port := range numbers {
		l, err := remoting.NewServer(remoting.ServerConfig{
			Addr:          net.JoinHostPort(c.BindAddress, strconv.Itoa(int(port))),
			Ports:         ports,
			Connections:   s.Connections,
			Mode:          tls.Mode(),
			TLS:           tls.Server,
			Cluster:       tls,
			Public:        isForUsers,
			Ready:         func() bool { return s.Ready() },
			ReleasePolls:  func() { s.ReleasePolls() },
			MaxFrame:      maxFrame,
			CheckSend:     h.Send.checkSize,
			Room:          s.Room,
			Window:        s.Window,
			IsOnlyGroup:   func() bool { return s.IsOnlyGroup() },
			SendBuffer:    int(c.ServerSocketSndBufSize),
			ReceiveBuffer: int(c.ServerSocketRcvBufSize),
			IdleTimeout:   time.Duration(c.ServerChannelMaxIdleTimeSeconds) * time.Second,
			ShareBursts:   !c.IsInBrokerContainer,
			Loop:          loop,

			HandlerIdentifies: isGuarded(c),
		}, router, log)
		if err != nil {
			s.Close()
			return nil, err
		}
		s.listeners = append(s.listeners, l)
	}
	s.Configure(c)
	return s, nil
}

// Addr returns the address to which listenPort is bound.
func (s *Server) Addr() *net.TCPAddr { return s.listeners[0].Addr() }

// Crowded reports whether clients have recently come faster than the broker could serve them.
func (s *Server) Crowded() bool { return slices.ContainsFunc(s.listeners, (*remoting.Server).Crowded) }

// Configure applies the settings that can change at run time.
func (s *Server) Configure(c *conf.Broker) {
	s.Adapter.Lanes.Configure(c)
	limit := int64(burstBytes)
	if c.FlushDiskType == "SYNC_FLUSH" || c.EnableControllerMode || c.BrokerRole == "SYNC_MASTER" {
		limit = 0 // No limit: each burst costs an fsync or a replication frame.
	}
	for _, l := range s.listeners {
		l.SetBurst(limit)
	}
}

// Start serves requests until g stops.
func (s *Server) Start(g *lifecycle.Group) {
	s.Handlers.Deletions.serving = g.Context()
	s.Forwarder.Lane.Run(g)
	s.Adapter.Lanes.Run(g)
	var listening context.Context
	listening, s.stopListening = context.WithCancel(g.Context())
	for _, l := range s.listeners {
		g.Go("server "+l.Addr().String(), func(context.Context) error { return l.Run(listening) })
	}
}

// Drain closes the connections, and waits until the requests that were read have reached a master.
// No client would repeat the one-way requests among them.
func (s *Server) Drain() {
	s.stopListening()
	isReading := func(l *remoting.Server) bool { return len(l.Conns()) > 0 }
	for end := time.Now().Add(forwardTimeout); time.Now().Before(end); time.Sleep(minForwardPause) {
		if !slices.ContainsFunc(s.listeners, isReading) && !s.Forwarder.Busy() {
			return
		}
	}
}

// Relayed counts the connections that arrive through another broker's port keeper.
func (s *Server) Relayed() (n int) {
	_, n = s.listeners[0].CountConns()
	return n
}

// Dismiss applies remoting.Server.Dismiss to the client ports.
func (s *Server) Dismiss(before time.Time) (dismissed int) {
	for _, l := range s.listeners {
		dismissed += l.Dismiss(before)
	}
	return dismissed
}

// HandOff passes the ports to the port keeper, if there is one.
func (s *Server) HandOff() {
	var ports sync.WaitGroup
	for _, l := range s.listeners {
		ports.Go(l.HandOff)
	}
	ports.Wait()
}

// Close releases the ports of a server that was never started.
func (s *Server) Close() {
	for _, l := range s.listeners {
		l.Close()
	}
}
