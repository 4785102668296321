package host

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/app/server/mounts"
	"github.com/castor-mq/castor/app/server/service"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/cluster"
)

const (
	// moveTime is how long a stopping host with a groupAddress reports not ready and still serves,
	// so that the address can move. It covers two checks of keepalived or of a load balancer.
	moveTime = 2500 * time.Millisecond
	// readyPoll is the time between two checks for the first readiness.
	readyPoll = 50 * time.Millisecond
)

// Options hold what a Server needs of its process.
type Options struct {
	Program  string   // The path of the castor binary.
	LogFlags []string // For the daemons.
	Log      *zap.Logger
	// Announce prints the line that says that the host is ready.
	Announce func(line string)
	// BrokerCommand is the subcommand that runs the broker, if that is not "broker".
	BrokerCommand string
}

// Server runs the parts of a host.
type Server struct {
	opts   Options
	log    *zap.Logger
	file   *File
	broker *conf.Broker // Without the changes of run time.
	parts  []*part

	stopping atomic.Bool
	hosts    atomic.Pointer[[]string] // See knownHosts.
	// writingProfile keeps the profile in step with hosts.
	writingProfile sync.Mutex
	reloads        atomic.Int64 // It counts the calls of reload.
	// proxyHosts is what knownHosts was at the last start of the proxy.
	proxyHosts atomic.Pointer[[]string]
	// forgetsQuorum makes the next start of the controller begin without a log.
	forgetsQuorum atomic.Bool
	// applied is when all parts were last seen to have knownHosts, or the zero time. Only applyHosts uses it.
	applied time.Time
}

// Run serves until ctx ends, and then stops the parts in order. It fails only at its start, at
// the first start of a part, or when the cluster has replaced this host.
func Run(ctx context.Context, f *File, o Options) (err error) {
	s := &Server{opts: o, log: o.Log, file: f}
	s.broker, err = load[conf.Broker](f, Broker)
	if err != nil {
		return err
	}
	if err := mounts.Guard(f.partPath("lock"), s.log); err != nil {
		return err
	}
	if err := os.MkdirAll(f.partPath(""), 0o700); err != nil {
		return fmt.Errorf("prepare and lock dataDir: %w", err)
	}
	lock, err := f.Lock()
	if errors.Is(err, vfs.ErrLocked) {
		return fmt.Errorf("another castor server uses %s; stop it, or choose another dataDir", f.DataDir)
	} else if err != nil {
		return fmt.Errorf("prepare and lock dataDir: %w", err)
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	if err := s.prepare(); err != nil {
		return err
	}
	if err := s.checkAtStart(ctx); err != nil {
		return err
	}
	listener, err := net.Listen("tcp", net.JoinHostPort(strings.Trim(f.MetricsHost, "[]"), strconv.Itoa(f.MetricsPort)))
	if err != nil {
		return fmt.Errorf("listen on metricsPromExporterPort: %w", err)
	}
	reporting := lifecycle.New(context.WithoutCancel(ctx)) // The probes answer until the last part has stopped.
	reporting.Go("endpoint", func(ctx context.Context) error { return s.serveEndpoint(ctx, listener) })
	return errors.Join(s.runParts(ctx), reporting.Stop())
}

// Lock keeps any other server out of the data folder. It fails with vfs.ErrLocked while one runs there.
func (f *File) Lock() (io.Closer, error) { return vfs.OS{}.Lock(f.partPath("lock")) }

// prepare finds the mistakes that it can explain better than a part would.
func (s *Server) prepare() error {
	f := s.file
	hosts := s.file.learnedHosts()
	s.hosts.Store(&hosts)
	err := readCredentials(s.broker)
	if err != nil {
		return err
	}
	if err := f.writeProfile(s.broker, hosts); err != nil {
		return explainPermission(err)
	}
	if err := f.provideKey(s.broker); err != nil {
		// A host must start on a full disk. Its broker then lacks the key, as after its loss.
		s.log.Error("the key that encrypts passwords was not created, so this host may refuse users; "+
			"correct the cause and restart it", zap.Error(err))
	}
	for _, name := range f.parts() {
		if err := f.checkPort(name); err != nil {
			return err
		}
		socket := service.NewSocketName()
		s.parts = append(s.parts, &part{
			name: name, socket: socket, client: socketClient(socket),
			exports: strings.EqualFold(f.value(name, "metricsExporterType", "PROM"), "PROM"),
		})
	}
	return nil
}

// CheckCredentials reads the certificates and the secret that the file names.
func (f *File) CheckCredentials() error {
	broker, err := load[conf.Broker](f, Broker)
	if err != nil {
		return err
	}
	return readCredentials(broker)
}

func readCredentials(broker *conf.Broker) error {
	tool, err := cluster.Connect(broker.TLS)
	if err != nil {
		return explainPermission(err)
	}
	tool.Close()
	return nil
}

func explainPermission(err error) error {
	if errors.Is(err, os.ErrPermission) {
		return fmt.Errorf("%w; the user of this process, id %d, must own that file", err, os.Geteuid())
	}
	return err
}

// checkPort fails if the port of a part is taken. It skips the broker of a replicated host, because
// the port keeper of an earlier run may still hold that port, and will hand it over.
func (f *File) checkPort(name string) error {
	bound := strings.Trim(f.value(name, "bindAddress", f.bindAddress()), "[]")
	key := ""
	addr := ""
	switch {
	case name == Namesrv:
		key = "namesrv.listenPort"
		addr = f.NameServers(bound)
	case name == Controller:
		key = "controllerPort"
		addr = f.controllers(bound)
	case name == Proxy:
		key = "grpcServerPort"
		addr = f.Endpoints(bound)
	case name == Console:
		key = "console.listen"
		addr = f.keys(Console, nil)["listen"]
	case f.Replicated():
		return nil
	default:
		key = "broker.listenPort"
		addr = net.JoinHostPort(bound, f.value(Broker, "listenPort", "10911"))
	}
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return fmt.Errorf("the %s cannot listen: %w; free that address, or set %s", name, err, key)
	}
	return listener.Close()
}

// runParts starts all parts, and after the end of ctx stops them in stages. The proxy stops before
// the broker, which it needs to finish its calls. The broker stops before the controller and the
// name server, which it needs to hand its role over.
func (s *Server) runParts(ctx context.Context) error {
	ctx, end := context.WithCancel(ctx)
	defer end()
	failures := make(chan error, len(s.parts)+1)
	endWith := func(err error) {
		if err != nil {
			failures <- err
			end()
		}
	}
	var stops []func()
	for _, stage := range [][]string{{Console, Proxy}, {Broker}, {Controller, Namesrv}} {
		running, cancel := context.WithCancel(context.WithoutCancel(ctx))
		var ended sync.WaitGroup
		for _, p := range s.parts {
			if slices.Contains(stage, p.name) {
				ended.Go(func() {
					s.awaitTurn(running, p.name)
					endWith(s.keepRunning(running, p))
				})
			}
		}
		stops = append(stops, func() {
			cancel()
			ended.Wait()
		})
	}
	var watchers sync.WaitGroup
	var wasReady bool
	watchers.Go(func() { wasReady = s.announce(ctx) })
	if s.file.isFurther() {
		watchers.Go(func() { endWith(s.followControllerHosts(ctx)) })
	} else if s.file.Replicated() {
		watchers.Go(func() { endWith(s.followQuorum(ctx)) })
	}
	if service.Managed() {
		watchers.Go(func() { s.report(ctx) })
	}
	<-ctx.Done()
	s.stopping.Store(true)
	watchers.Wait()
	if wasReady && s.file.groupAddress() != "" {
		s.log.Info("stopping: this host reports not ready, and waits for groupAddress to move to another host")
		time.Sleep(moveTime)
	}
	for _, stop := range stops {
		stop()
	}
	close(failures)
	return <-failures
}

// awaitTurn delays the first start of a broker or proxy until the name server answers. Otherwise
// the part would fail at first, and lose time in the pauses between its attempts. The proxy of a further
// host waits for the broker instead, so that a host whose broker group is retired takes no clients.
func (s *Server) awaitTurn(ctx context.Context, name string) {
	if name != Broker && name != Proxy {
		return
	}
	limited, cancel := context.WithTimeout(ctx, maxPause)
	defer cancel()
	awaited := s.part(Namesrv)
	if s.file.isFurther() && name == Proxy {
		awaited = s.part(Broker)
	}
	if awaited != nil {
		_ = clock.Retry(limited, readyPoll/5, func() error { return awaited.probe(limited, "/livez") })
	}
	if name == Broker && s.file.Replicated() {
		s.awaitGroup(ctx)
	}
}

func (s *Server) part(name string) *part {
	if i := slices.IndexFunc(s.parts, func(p *part) bool { return p.name == name }); i >= 0 {
		return s.parts[i]
	}
	return nil
}

// announce waits for the first readiness, and reports whether that has come.
func (s *Server) announce(ctx context.Context) bool {
	if clock.Retry(ctx, readyPoll, func() error { return s.ready(ctx) }) != nil {
		return false
	}
	s.opts.Announce(s.file.readyLine())
	return true
}
