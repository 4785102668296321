package clustersim

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/app/chaos/workload"
	"github.com/castor-mq/castor/app/server/voter"
	"github.com/castor-mq/castor/broker"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/controller"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/namesrv"
)

// restartDelay is how long the service manager waits before it starts a server that has exited.
const restartDelay = time.Second

// server is a broker, a controller or the name server, through all its restarts.
type server struct {
	name     string
	index    int // It is the position among the replicas or the controllers.
	host     netip.Addr
	addr     string
	serve    func(ctx context.Context, p *process) error
	clock    steppedClock
	trouble  atomic.Pointer[diskTrouble]
	slowness atomic.Pointer[slowness]

	// The following fields are guarded by sim.mu.
	disk     *disk
	process  *process // It is the latest one, which may have ended.
	outages  int      // The server is kept down while this many faults last.
	diskFull int
	snapshot *disk
	harm     harm
	// fenced is set when a revival has stopped it, which counts as an outage. joinsOnly is for a controller.
	fenced, joinsOnly bool
	halted            time.Time // It is when the server last ended.
	hadRoom           time.Time // It is when the disk was last seen with room for sends.
	// unidentified is set while a file of its identity is harmed, until it follows a master again.
	unidentified bool
	copying      bool            // It is replacing its store by a copy of its master's.
	lastCopy     bool            // It is refused a copy, because only it has some unexpired segments.
	level        format.Level    // If it is not 0, a process supports no higher level.
	terms        []workload.Span // It holds the instants at which the broker has begun to serve as master.
	asides       []workload.Span // The broker has kept the consumers' progress out of its log in these periods.
}

// process is one run of a server.
type process struct {
	*server
	root     string
	endpoint *simnet.Endpoint
	fs       vfs.FS
	log      *zap.Logger
	cancel   context.CancelCauseFunc
	started  time.Time
	// dead is set when the process has been killed or has exited. The goroutines of a killed process
	// still run until they have stopped, but reach neither the network nor the disk.
	dead     atomic.Bool
	stopping atomic.Bool
	troubled atomic.Bool // An operation of its disk has failed or hung.
	slowed   atomic.Bool // One has been slow.
	pauses   atomic.Int32
	done     chan struct{} // It is closed when the goroutines have stopped.
}

// steppedClock is a clock whose time of day can be wrong.
type steppedClock struct {
	clock.Real
	offsetMs atomic.Int64
}

func (c *steppedClock) NowMs() int64 { return c.Real.NowMs() + c.offsetMs.Load() }

func (v *server) String() string { return v.name }

func (v *server) running() bool { return v.process != nil && !v.process.dead.Load() }

// confFile returns the path of the configuration file that lies beside a store.
func confFile(root string) string { return root + ".conf" }

// brokerConf reads the configuration of a broker. In a lossless run it has a file, in which changes at
// run time outlast the process. In the others, each start takes back the changes of keyFault.
func (s *sim) brokerConf(p *process) *conf.Broker {
	keys := s.brokerKeys(p)
	if slices.Contains(s.neighbours, p.server) {
		keys = s.neighbourKeys(p)
	}
	var file string
	if s.lossless {
		file = confFile(p.root)
		s.locked(func() {
			saved, _ := p.disk.mem.ReadFile(file) // It is missing on a new disk.
			if saved == nil && s.kinds != nil {
				// A command would add these hours only after a grace, which would hide what a mistake deletes.
				saved = []byte("deleteWhen=" + everyHour + "\n")
			}
			p.disk.put(file, saved)
			must(os.WriteFile(file, saved, 0o600))
		})
	}
	cfg, _, err := conf.Load[conf.Broker](file, keys, nil)
	must(err)
	return cfg
}

// serveBroker runs a broker as cmd/castor does, without the port keeper and the watchdog.
func (s *sim) serveBroker(ctx context.Context, p *process) error {
	cfg := s.brokerConf(p)
	member, err := voter.StartIn(p.endpoint, cfg, &p.clock, p.log)
	if err != nil {
		return err
	}
	defer member.Stop()
	options := broker.Options{Log: p.log, Clock: &p.clock, FS: p.fs, Net: p.endpoint}
	if cfg.ColdStorePath != "" {
		options.Objects = s.bucket.Mem
	}
	b, err := broker.New(cfg, options)
	if s.stopsAtFlip(err) {
		if err = s.acceptDamage(p, cfg); err == nil {
			b, err = broker.New(cfg, options)
		}
	}
	if err != nil {
		return err
	}
	member.AvoidLeading(b.Replaceable)
	return b.Run(ctx)
}

func (s *sim) serveController(ctx context.Context, p *process) error {
	keys := s.controllerKeys(p.index, p.root)
	s.locked(func() { keys["controllerJoinOnly"] = fmt.Sprint(p.joinsOnly) })
	cfg, _, err := conf.Load[conf.Controller]("", keys, nil)
	must(err)
	c, err := controller.New(cfg, controller.Options{Log: p.log, Clock: &p.clock, FS: p.fs, Net: p.endpoint})
	if err != nil {
		return err
	}
	return c.Run(ctx)
}

func serveNamesrv(ctx context.Context, p *process) error {
	keys := map[string]string{"tls.server.mode": "disabled", "kvConfigPath": p.root + "/kvConfig.json"}
	cfg, _, err := conf.Load[conf.Namesrv]("", keys, nil)
	must(err)
	n, err := namesrv.New(cfg, namesrv.Options{Log: p.log, Clock: &p.clock, FS: p.fs, Net: p.endpoint})
	if err != nil {
		return err
	}
	return n.Run(ctx)
}

// startLocked starts a server unless it runs or is kept down. If the goroutines of its last process
// have not stopped, the start follows their end.
func (s *sim) startLocked(v *server) {
	if v.outages > 0 || s.ended {
		return
	}
	if v.process != nil {
		select {
		case <-v.process.done:
		default:
			return
		}
	}
	s.eventLocked("%s starts", v)
	v.disk.mount()
	if slices.Contains(s.brokers, v) && v.halted.Before(s.bucket.drained) && !v.halted.IsZero() {
		s.bucket.drained = slices.MaxFunc([]time.Time{s.bucket.drained, time.Now().Add(drainTime)}, time.Time.Compare)
	}
	ctx, cancel := context.WithCancelCause(format.WithLimit(context.Background(), cmp.Or(v.level, format.Current)))
	p := &process{
		server: v, root: v.disk.root, endpoint: s.net.Endpoint(v.host), cancel: cancel, started: time.Now(),
		done: make(chan struct{}),
	}
	p.log = s.logger(p)
	p.fs = vfs.Faulty(v.disk.mem, func(op vfs.Op, path string, _, size int64) error {
		return s.beforeIO(p, op, path, size)
	})
	v.process = p
	s.servers.Go(func() { s.supervise(ctx, p) })
}

// supervise runs a process, and starts the next one as a service manager would.
func (s *sim) supervise(ctx context.Context, p *process) {
	err := p.serve(ctx, p)
	p.endpoint.Close()
	s.mu.Lock()
	p.endAside()
	exited := !p.dead.Swap(true)
	if exited {
		p.disk.boltFiles, p.halted = p.disk.readBoltFiles(), time.Now()
		s.eventLocked("%s exits: %v", p.server, err)
		switch {
		case p.troubled.Load():
		case s.mayFence && strings.Contains(fmt.Sprint(err), "is fenced"):
			p.fenced = true
			p.outages++
		case p.diskFull == 0 && (err != nil || !p.stopping.Load()):
			s.failLocked(unexpectedExit, "%s: %v", p.server, err)
		}
	}
	s.mu.Unlock()
	if exited && !p.stopping.Load() {
		time.Sleep(restartDelay)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	close(p.done)
	s.startLocked(p.server)
}

// halt kills the servers at one instant, and keeps them down until release.
func (s *sim) halt(servers ...*server) {
	synctest.Wait() // No bbolt transaction is under way after this.
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range servers {
		if v.outages++; v.running() {
			v.disk.boltFiles = v.disk.readBoltFiles()
			v.halted = time.Now()
			v.process.dead.Store(true)
			v.process.endpoint.Close()
			v.process.cancel(broker.ErrKilled)
		}
	}
}

// terminate asks the servers to stop in order, and keeps them down until release.
func (s *sim) terminate(servers ...*server) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.eventLocked("stop %v", servers)
	for _, v := range servers {
		if v.outages++; v.running() {
			v.process.stopping.Store(true)
			v.process.cancel(nil)
		}
	}
}

// release ends one outage of each server.
func (s *sim) release(servers ...*server) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range servers {
		v.outages--
		s.startLocked(v)
	}
}
