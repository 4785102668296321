package portkeeper

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/netw"
)

const (
	// restartDelay is the pause before a keeper that has ended is replaced.
	restartDelay = time.Second
	// The peers are fetched when the SyncStateSet changes, and every peersMaxAge for changed
	// addresses.
	epochPoll    = 100 * time.Millisecond
	peersMaxAge  = 10 * time.Second
	peersTimeout = 2 * time.Second
	// maxQueuedGuards limits the guarded connections that wait to be sent to the keeper.
	maxQueuedGuards = 1024
	// maxConnStates limits the guarded connections. Each takes a mapping, and two descriptors in the
	// keeper.
	maxConnStates = 8192
)

var errNoKeeper = errors.New("the port keeper is not running")

// Ports opens a broker's listeners and shares them with a keeper process.
type Ports struct {
	cfg        Config
	log        *zap.Logger
	clients    atomic.Int64
	connStates atomic.Int64     // that are open
	changed    lifecycle.Signal // the status may have changed
	guards     chan *message
	// These are closed after the first attempts to start a keeper and to fetch the peers.
	started, asked chan struct{}

	mu        sync.Mutex // held while sending, to order the messages
	listeners []*listener
	status    status
	released  bool     // a listener was closed, which makes the status final
	channel   *channel // nil while there is no keeper
	keeper    *os.Process
}

// NewPorts returns the ports of one run of a broker.
func NewPorts(cfg Config, log *zap.Logger) *Ports {
	return &Ports{cfg: cfg, log: log, status: status{Config: cfg},
		started: make(chan struct{}), asked: make(chan struct{}),
		changed: lifecycle.NewSignal(), guards: make(chan *message, maxQueuedGuards)}
}

// Listen binds addr, or takes it over from the keeper of an earlier broker. Call it before Run.
func (p *Ports) Listen(addr string) (net.Listener, error) {
	ln, previous, err := bindOrTakeOver(addr)
	if err != nil {
		return nil, err
	}
	netw.AllowFloating(ln)
	l := &listener{TCPListener: ln, ports: p}
	if previous != nil {
		p.log.Info("took the port over from the port keeper, which held it while the broker was stopped",
			zap.Stringer("address", ln.Addr()))
		go l.adoptFrom(previous)
	}
	if p.cfg.Keep == 0 {
		return struct{ net.Listener }{l}, nil // This hides handoff.Listener from the server.
	}
	p.listeners = append(p.listeners, l)
	return l, nil
}

// Run keeps a keeper process running and informed until ctx ends, which must be after the broker
// has stopped. The keeper may outlive Run.
func (p *Ports) Run(ctx context.Context, group Group) error {
	if p.cfg.Keep == 0 {
		return nil
	}
	g := lifecycle.New(ctx)
	g.Go("peers", func(ctx context.Context) error {
		p.followPeers(ctx, group)
		return nil
	})
	started := sync.OnceFunc(func() { close(p.started) })
	for delay := restartDelay; ctx.Err() == nil; delay = min(2*delay, time.Minute) {
		if err := p.runKeeper(ctx, started); err != nil {
			p.log.Warn("the port keeper failed and will be restarted; if the broker stops before that, "+
				"its clients are not relayed to another replica", zap.Error(err))
		}
		clock.Pause(ctx, delay)
	}
	return g.Stop()
}

// awaitStart waits until Run has had its chance to start and inform a keeper. A broker has clients
// before that, above all those that it has taken over from the previous keeper.
func (p *Ports) awaitStart() {
	ctx, cancel := context.WithTimeout(context.Background(), peersTimeout)
	defer cancel()
	for _, done := range []chan struct{}{p.started, p.asked} {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
}

func (p *Ports) runKeeper(ctx context.Context, started func()) error {
	defer started()
	cmd, ch, err := startKeeper()
	if err != nil {
		return err
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	p.attach(cmd.Process, ch)
	defer p.detach(ch)
	started()
	p.log.Info("port keeper started; when this broker stops, that process relays its clients to another replica",
		zap.Int("pid", cmd.Process.Pid))
	for {
		select {
		case <-ctx.Done():
			return nil
		case err := <-ended:
			return errors.Join(errNoKeeper, err)
		case <-p.changed:
			p.mu.Lock()
			p.sendStatusLocked()
			p.mu.Unlock()
		case m := <-p.guards:
			_ = p.send(m, m.files[0], m.files[1]) // A failure ends the keeper, which is reported above.
			m.close()
		}
	}
}

func startKeeper() (*exec.Cmd, *channel, error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, err
	}
	theirs := os.NewFile(uintptr(pair[1]), "channel")
	defer func() { _ = theirs.Close() }()
	ch, err := fileChannel(pair[0])
	if err != nil {
		return nil, nil, err
	}
	cmd := &exec.Cmd{Path: "/proc/self/exe", Args: []string{"castor", Command}, Dir: "/", Env: []string{},
		ExtraFiles: []*os.File{theirs}, SysProcAttr: &unix.SysProcAttr{Setsid: true}}
	if err := cmd.Start(); err != nil {
		return nil, nil, errors.Join(err, ch.Close())
	}
	return cmd, ch, nil
}

func (p *Ports) attach(keeper *os.Process, ch *channel) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.released {
		return
	}
	p.keeper = keeper
	p.channel = ch
	p.sendStatusLocked()
	for _, l := range p.listeners {
		_ = p.sendLocked(&message{Kind: kindListener}, l)
	}
}

func (p *Ports) detach(ch *channel) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.channel != nil && !p.status.worthKeeping() {
		_ = p.keeper.Kill() // This frees the ports even if the keeper is still starting.
	}
	p.channel = nil
	_ = ch.Close()
}

func (p *Ports) followPeers(ctx context.Context, group Group) {
	var known int32
	var fetched time.Time
	asked := sync.OnceFunc(func() { close(p.asked) })
	for clock.Pause(ctx, epochPoll) {
		p.updateProxies(group)
		epoch := group.SyncStateSetEpoch()
		if epoch == known && time.Since(fetched) < peersMaxAge {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, peersTimeout)
		peers, err := group.Peers(limited)
		cancel()
		if err != nil { // The last list stays in use.
			asked()
			clock.Pause(ctx, 4*epochPoll)
			continue
		}
		known = epoch
		fetched = time.Now()
		p.mu.Lock()
		changed := !slices.Equal(p.status.Peers, peers)
		p.status.Peers = peers
		p.sendStatusLocked()
		p.mu.Unlock()
		asked()
		if changed {
			p.log.Info("the port keeper's relay targets changed: when this broker stops, "+
				"its clients are relayed to one of these replicas", zap.Strings("replicas", peers))
		}
	}
}

// updateProxies passes a changed policy, such as a rotated secret, to the keeper.
func (p *Ports) updateProxies(group Group) {
	policy := group.ProxyPolicy()
	p.mu.Lock()
	defer p.mu.Unlock()
	if !reflect.DeepEqual(policy, p.status.Proxies) {
		p.status.Proxies = policy
		p.sendStatusLocked()
	}
}

func (p *Ports) sendStatusLocked() {
	if !p.released {
		p.status.HasClients = p.clients.Load() > 0
		_ = p.sendLocked(&message{Kind: kindStatus, Status: p.status})
	}
}

func (p *Ports) send(m *message, files ...syscall.Conn) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.sendLocked(m, files...)
}

// sendLocked kills a keeper that does not read, because it would hold the ports without serving
// them.
func (p *Ports) sendLocked(m *message, files ...syscall.Conn) error {
	if p.channel == nil {
		return errNoKeeper
	}
	err := p.channel.send(m, files...)
	if err != nil {
		_ = p.keeper.Kill()
		p.channel = nil
	}
	return err
}
