package controller

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth/pass"
	"github.com/castor-mq/castor/internal/auth/superuser"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/base/netw/handoff"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/identity/record"
	"github.com/castor-mq/castor/internal/telemetry"
	"github.com/castor-mq/castor/remoting"
)

const (
	// handOffTime bounds how long a leader that is stopped waits for its successor.
	handOffTime = 2 * time.Second
	// probeTimeout bounds one probe of a broker's address, maxProbes how many go on at the same time.
	probeTimeout = time.Second
	maxProbes    = 128
	// A probe is at most maxKnocks connections. Of one that is taken the end is awaited for knockWait.
	maxKnocks = 8
	knockWait = 200 * time.Millisecond
	// maxAdmin is how many requests about the configuration may wait.
	maxAdmin = 64
)

// Options are what the process gives to the controller.
type Options struct {
	Log   *zap.Logger
	Clock clock.Clock
	FS    vfs.FS // of the configuration, the certificates and the reserve; the quorum's file is the machine's
	// Guest, if not nil, is a name server of this process that shares the probes and metrics.
	Guest *telemetry.Guest
	// Net, if not nil, replaces TCP in a simulation.
	Net netw.Network
}

// Server is one controller.
type Server struct {
	log      *zap.Logger
	clock    clock.Clock
	fs       vfs.FS
	net      netw.Network
	cfg      atomic.Pointer[conf.Controller]
	group    string
	store    *storage
	node     *node
	carrier  *transport
	tls      *remoting.TLS // of brokers' connections and, with tls.enable, of those to other controllers and to brokers
	client   *remoting.Client
	remote   *remoting.Server
	notify   *notifier
	metrics  *metrics
	admin    *remoting.Lane
	gate     *superuser.Gate
	passes   *pass.Keeper
	work     *lifecycle.Group // set by Run
	wake     lifecycle.Signal // something has changed that the overseer must look at
	probes   chan struct{}    // one token per knock
	led      atomic.Bool      // leadership has begun and the brokers were not told yet
	dropping atomic.Bool      // A dropFormer is on its way.

	forwards       *remoting.Lane // Requests on their way to the leader.
	warnedOutdated atomic.Bool    // See greetPeer.
	waitingProbes  sync.Map       // Its keys are Brokers.
	history        electionHistory
	conflicts      *record.Conflicts
	candidates     atomic.Int64            // See AwaitCandidates.
	switching      sync.Mutex              // Held during switchMaster.
	diskRatio      atomic.Pointer[float64] // See adminext.ControllerHealth.

	mu       sync.Mutex // guards what follows; taken after the node's, never held over I/O
	table    *Liveness
	electing map[string]bool   // groups with an election on its way
	relieved map[string]recess // by group: when a sick master was last to be replaced
	// restarted is for revivals alone. See restarted.go.
	restarted map[Broker]restartedReplica
	relief    map[string]bool           // groups whose master is asked to hand over
	failed    map[string]failures       // By group.
	notices   map[string]notice         // By group, the elections at level 3 that are open.
	expected  map[string]expectedMaster // By group.
	tried     map[Broker]time.Time      // When a switch that spreads masters last chose each replica.

	refusals  map[claimant]time.Time // See refusedFor.
	following map[string]*following  // By group, once a replica has had its groupAddress.
}

// New reads the quorum's state and binds the port. Nothing is served, and nothing is said to other controllers, before Run.
// It must be run, or closed with Close.
func New(cfg *conf.Controller, opts Options) (*Server, error) {
	peers, err := parseMembers(cfg.ControllerDLegerPeers)
	if err != nil {
		return nil, err
	}
	var self Member
	for _, m := range peers {
		if m.ID == cfg.ControllerDLegerSelfId {
			self = m
		}
	}
	_, port, err := net.SplitHostPort(self.Addr)
	if err != nil {
		return nil, err
	}
	certificates, err := remoting.NewTLS(cfg.TLS, opts.FS, opts.Clock, opts.Log)
	if err != nil {
		return nil, err
	}
	certificates.UseNetwork(opts.Net)
	s := &Server{
		log: opts.Log, clock: opts.Clock, fs: opts.FS, net: opts.Net, group: cfg.ControllerDLegerGroup, tls: certificates,
		client: certificates.NewClient(nil),
		admin:  remoting.NewLane("admin", 1, maxAdmin, 0),
		wake:   lifecycle.NewSignal(), probes: make(chan struct{}, maxProbes),
		table: NewLiveness(opts.Clock.Now()), electing: map[string]bool{}, relieved: map[string]recess{}, relief: map[string]bool{},
		restarted: map[Broker]restartedReplica{},
		failed:    map[string]failures{}, expected: map[string]expectedMaster{}, tried: map[Broker]time.Time{},
		following: map[string]*following{}, refusals: map[claimant]time.Time{},
	}
	s.cfg.Store(cfg)
	s.forwards = remoting.NewLane("forward", forwardWorkers, maxAdmin, 0)
	s.notify = newNotifier(s.client, s.log)
	if s.store, err = openMemberStorage(cfg.ControllerStorePath, len(peers) == 1, s.log); err != nil {
		s.client.Close()
		return nil, err
	}
	s.store.reserveFS = opts.FS
	s.conflicts = record.OpenConflicts(s.fs, s.store.path(record.ConflictsFile), s.clock, s.log)
	s.passes = pass.OpenKeeper(s.fs, s.store.path("membership"), s.tls.Permissive(), s.clock, s.log)
	s.client.ExtendWith(s.AddPass)
	if err = s.assemble(self, peers, port, opts); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

func (s *Server) assemble(self Member, peers []Member, port string, opts Options) (err error) {
	cfg := s.cfg.Load()
	s.carrier = &transport{client: s.client, clock: s.clock, log: s.log, store: s.store, self: raftID(self.ID), lines: map[uint64]*line{}}
	s.node, err = newNode(nodeConfig{
		Self: self, Peers: peers, Group: s.group, Pending: int(cfg.ControllerRequestThreadPoolQueueCapacity), Store: s.store,
		Clock: s.clock, Log: s.log, Seed: rand.Uint64(), Tick: raftTick, Compact: snapshotAfter,
		Send: s.carrier.send, Hello: s.carrier.hello, Rejoin: s.carrier.rejoin, Met: s.conflicts.Add,
		Applied: s.applied, Led: s.leads, Proposed: s.proposed, JoinOnly: cfg.ControllerJoinOnly,
	})
	if err != nil {
		return err
	}
	s.carrier.node = s.node
	if s.metrics, err = newMetrics(s, self, opts.Guest); err != nil {
		return err
	}
	s.gate = s.newGate()
	router := remoting.NewRouter(s.log, s.gate.Protect(s.routes()))
	router.OnClose = s.disconnected
	router.OnAnswer = s.metrics.answered
	s.remote, err = remoting.NewServer(remoting.ServerConfig{
		Addr: net.JoinHostPort(cfg.BindAddress, port), Mode: s.tls.Mode(), TLS: s.tls.Server,
		Cluster: s.tls, Public: s.admits,
		IdleTimeout: time.Duration(cfg.ServerChannelMaxIdleTimeSeconds) * time.Second,
		SendBuffer:  int(cfg.ServerSocketSndBufSize), ReceiveBuffer: int(cfg.ServerSocketRcvBufSize),
		Loop: "std", // a few small requests: a poller's thread would be awake for longer than they take
	}, router, s.log)
	return err
}

// Close frees what New has taken, if Run is never called.
func (s *Server) Close() {
	s.client.Close()
	_ = s.store.close()
	if s.metrics != nil {
		s.metrics.endpoint.Close()
	}
	if s.remote != nil {
		s.remote.Close()
	}
}

// Addr is the bound address.
func (s *Server) Addr() *net.TCPAddr { return s.remote.Addr() }

// MetricsAddr is the bound address of the metrics, nil if there are none.
func (s *Server) MetricsAddr() net.Addr { return s.metrics.endpoint.MetricsAddr() }

// Status tells how the quorum stands.
func (s *Server) Status() Status { return *s.node.current() }

// Run serves until ctx ends, or until something fails that it cannot serve without. A leader hands over before it goes.
func (s *Server) Run(ctx context.Context) error {
	defer s.store.close() //nolint:errcheck // everything in it was synced
	defer s.client.Close()
	defer s.metrics.endpoint.Close()
	g := lifecycle.New(context.WithoutCancel(ctx))
	s.work, s.carrier.group = g, g
	s.admin.Run(g)
	s.forwards.Run(g)
	s.gate.Lane.Run(g)
	s.notify.run(g)
	g.Go("certificates", s.tls.Run)
	g.Go("membership", s.passes.Run)
	g.Go("remoting", s.remote.Run)
	g.Go("quorum", s.node.run)
	g.Go("rivals", s.node.watchRivals)
	g.Go("conflicts", s.conflicts.Run)
	g.Go("overseer", s.oversee)
	g.Go("rebalance", s.rebalance)
	g.Go("fence", s.fenceFormerMembers)
	g.Go("disk", s.watchDisk)
	g.Go("metrics", s.metrics.endpoint.Run)
	select {
	case <-ctx.Done():
		s.metrics.endpoint.Stopping()
		limited, cancel := context.WithTimeout(g.Context(), handOffTime)
		s.node.handOff(limited)
		cancel()
	case <-g.Context().Done():
	}
	return g.Stop()
}

// leads is called when leadership begins or ends.
func (s *Server) leads(leading bool) {
	if leading {
		s.led.Store(true)
		s.observe(&Lead{})
	}
	s.mu.Lock()
	s.notices = nil
	s.mu.Unlock()
	s.look()
}

// look has the overseer look soon.
func (s *Server) look() {
	s.wake.Send()
}

// observe enters an event into the table of heartbeats.
func (s *Server) observe(e Event) {
	s.mu.Lock()
	asked := s.table.Step(e, s.clock.Now())
	s.mu.Unlock()
	for _, b := range asked.Probe {
		s.probe(b)
	}
	if asked.Changed {
		s.look()
	}
}

// heard marks connections over which a heartbeat came.
type heard struct{}

// disconnected runs on the reader of a connection.
func (s *Server) disconnected(c *remoting.Conn) {
	if c.Data.Load() != nil {
		s.observe(&LinkEnded{c})
	}
}

// probe knocks at a broker's address. At most one probe per broker waits for its turn.
func (s *Server) probe(b Broker) {
	addr := ""
	s.node.view(func(st *State) {
		if g := st.Group(b.Group); g != nil {
			addr = g.Replicas[b.ID].Addr
		}
	})
	if _, waiting := s.waitingProbes.LoadOrStore(b, nil); waiting {
		return
	}
	s.work.Go("probe", func(ctx context.Context) error {
		s.probes <- struct{}{} // The running probes end with ctx.
		s.waitingProbes.Delete(b)
		defer func() { <-s.probes }()
		s.observe(&Probed{b, nobodyAt(ctx, s.net, addr)})
		return nil
	})
}

// nobodyAt tells whether addr refuses connections or is held by a port keeper.
// A process that is killed loses its connections first and its listener some
// hundred microseconds later, because Linux closes the youngest file first: what is taken and soon cut off is knocked at again.
func nobodyAt(ctx context.Context, n netw.Network, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	for range maxKnocks {
		conn, err := netw.Dial(ctx, n, addr)
		switch {
		case errors.Is(err, syscall.ECONNREFUSED):
			return true
		case errors.Is(err, syscall.ECONNRESET):
			continue
		case err != nil:
			return false
		}
		if keeper, closed := sendProbe(ctx, conn); !closed {
			return keeper
		}
	}
	return false
}

// sendProbe closes conn and reports whether a port keeper answered on it, or the peer closed it
// without an answer, within knockWait.
func sendProbe(ctx context.Context, conn net.Conn) (keeper, closed bool) {
	ctx, cancel := context.WithTimeout(ctx, knockWait)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	_, _ = conn.Write(handoff.Probe()) // If this fails, so does the read.
	var answer [1]byte
	n, _ := conn.Read(answer[:])
	if !stop() {
		return false, false
	}
	_ = conn.Close()
	return answer[0] == handoff.BrokerDown, n == 0
}

// oversee looks at the table of heartbeats whenever it has changed, and every tickPeriod: a leader holds the elections that are
// due, a follower tells the leader what it sees.
func (s *Server) oversee(ctx context.Context) error {
	tick := s.clock.NewTicker(tickPeriod)
	defer tick.Stop()
	reported := time.Time{}
	var soon <-chan time.Time
	for ; ; s.pauseScans(ctx) {
		changed := false
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		case <-soon:
		case <-s.wake:
			changed = true
		}
		// Each pass begins with a Tick, so that a stall of this process is not taken for silence.
		s.mu.Lock()
		now := s.clock.Now()
		asked := s.table.Step(&Tick{}, now)
		if soon = nil; s.table.expiring || len(s.notices) > 0 {
			soon = s.clock.NewTimer(expiryPeriod).C
		}
		s.mu.Unlock()
		for _, b := range asked.Probe {
			s.probe(b)
		}
		changed = changed || asked.Changed
		st := s.node.current()
		switch {
		case st.Leading:
			s.elect(now)
			s.relieve(now)
			s.dropFormerIDs(now)
			s.stepAside(now, st)
		case st.Leader != Member{} && (changed || now.Sub(reported) >= reportPeriod):
			reported = now
			s.mu.Lock()
			seen := s.table.seenUnsorted(now)
			s.mu.Unlock()
			s.carrier.report(st.Leader, &Report{From: s.node.Self.ID, Alive: seen})
		}
	}
}

// elect proposes the next steps of the elections that are due, one per group at a time.
func (s *Server) elect(now time.Time) {
	var batch []proposal
	var tell []*Group
	var waiting map[string]string
	all := s.led.Swap(false)
	s.node.view(func(st *State) {
		s.mu.Lock()
		defer s.mu.Unlock()
		var due map[string]Command
		due, waiting = s.advanceLocked(st, now)
		for _, e := range Plan(st, s.table, now, s.cfg.Load().EnableElectUncleanMaster) {
			due[e.Name] = e
		}
		for _, name := range slices.Sorted(maps.Keys(due)) {
			if !s.electing[name] {
				s.electing[name] = true
				batch = append(batch, proposal{due[name], waiter{since: now, done: func(Result, error) {
					s.mu.Lock()
					delete(s.electing, name)
					s.mu.Unlock()
				}}})
			}
		}
		for _, g := range st.groups {
			if all && (g.Master != noMaster || g.awaitsReports()) {
				tell = append(tell, g)
			}
		}
	})
	s.node.proposeAll(batch)
	for _, g := range tell { // the leader before may not have come to it
		s.tell(g)
	}
	for name, reason := range waiting {
		s.log.Error("the group has no master elected by the controllers; the reason says what the election waits for",
			zap.String("broker", name), zap.String("reason", reason))
	}
}

// relieve has sick masters hand over to healthy replicas. One that cannot is deposed by the election that follows.
func (s *Server) relieve(now time.Time) {
	type attempt struct {
		*Elect
		group *Group
		// These are the group's records before the attempt.
		rest   recess
		failed failures
	}
	var due []attempt
	s.node.view(func(st *State) {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, e := range relief(st, s.table, now, s.failed) {
			if rest := s.relieved[e.Name]; !s.electing[e.Name] && !s.relief[e.Name] && rest.over(e.MasterEpoch, now) {
				due = append(due, attempt{e, st.Group(e.Name), rest, s.failed[e.Name]})
				s.relief[e.Name], s.relieved[e.Name] = true, rest.next(e.MasterEpoch, now)
				s.failed[e.Name] = s.failed[e.Name].next(st.Group(e.Name), s.table, now)
			}
		}
	})
	if len(due) == 0 {
		return
	}
	checkOwnDisk := sync.OnceFunc(s.abdicateIfDiskHangs) // A sick master may share it.
	for _, e := range due {
		s.work.Go("relief", func(context.Context) error {
			s.log.Warn("the master is unhealthy; switching to another replica", zap.String("broker", e.Name),
				zap.Int64("master", e.group.Master), zap.Int64("to", e.Broker))
			checkOwnDisk()
			if s.canHandOver(e.group, e.Broker) {
				_ = s.handOver(e.group, e.Broker, sickHandOverTime)
			}
			s.node.propose(e.Elect, func(_ Result, err error) {
				s.mu.Lock()
				if errors.Is(err, errNotLeader) { // Raft also says so during a transfer, which may fail.
					s.relieved[e.Name], s.failed[e.Name] = e.rest, e.failed
				}
				delete(s.relief, e.Name)
				s.mu.Unlock()
			})
			return nil
		})
	}
}

// stepAside gives leadership to a controller that sees more brokers, so that no master is cut off from the leader.
func (s *Server) stepAside(now time.Time, st *Status) {
	s.mu.Lock()
	better := s.table.BetterLeader(now)
	s.mu.Unlock()
	for _, m := range st.Members {
		if better != "" && m.ID == better {
			s.log.Warn("another controller gets heartbeats from more brokers; transferring the leadership to it",
				zap.String("controller", better))
			s.node.transfer(raftID(better))
		}
	}
}

// tell tells the living brokers of a group who is master.
func (s *Server) tell(g *Group) {
	if !s.cfg.Load().NotifyBrokerRoleChanged {
		return
	}
	s.mu.Lock()
	ids := Living(g, s.table, s.clock.Now())
	s.mu.Unlock()
	for _, id := range ids {
		s.notify.tell(g.Replicas[id].Addr, g)
	}
}

// applied is called after each command that this controller has proposed.
func (s *Server) applied(res Result) {
	e, g := res.Election, res.Group
	if res.Sealed {
		s.log.Info("election begun: the master epoch is raised, and the replicas are asked to report their logs",
			zap.String("broker", g.Name), zap.Int32("masterEpoch", g.MasterEpoch),
			zap.Int64("before", g.Seal.Former), zap.String("reason", g.Seal.Reason))
		s.tell(g)
	}
	if e == nil {
		return
	}
	s.metrics.elections.WithLabelValues(g.Cluster, g.Name, e.Outcome).Inc()
	s.history.record(s.clock.NowMs(), g, e)
	fields := []zap.Field{
		zap.String("cluster", g.Cluster), zap.String("broker", g.Name), zap.Int64("id", g.Master), zap.String("address", g.MasterAddr()),
		zap.Int32("masterEpoch", g.MasterEpoch), zap.Int64s("syncStateSet", g.SyncStateSet), zap.Int32("syncStateSetEpoch", g.SyncStateSetEpoch),
		zap.Int64("before", e.OldMaster), zap.String("trigger", string(e.Trigger)), zap.String("reason", e.Reason),
	}
	switch e.Outcome {
	case NewMaster:
		log := s.log.Info
		if e.Basis.unclean() {
			log = s.log.Error
		}
		log("master elected", append(fields, zap.String("basis", string(e.Basis)))...)
		s.tell(g)
	case KeepMaster:
		s.log.Info("no election needed: the master is alive", fields...)
	case NoMaster:
		if e.Trigger == ByController {
			s.log.Error("the election for the named broker group has failed: "+
				"the group has no master any more, and none can be elected", fields...)
		} else {
			s.log.Warn("the requested election found no replica that may become master", fields...)
		}
	}
}

func (s *Server) proposed(took time.Duration, err error) { s.metrics.append(took, err) }
