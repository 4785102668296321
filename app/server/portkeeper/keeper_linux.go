package portkeeper

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/castor-mq/castor/internal/base/netw/handoff"
)

// channelFD is the keeper's end of the socket pair.
const channelFD = 3

// keeper is the state of the keeper process. Only Main's goroutine changes it.
type keeper struct {
	ctx  context.Context // ends when relaying must stop
	stop context.CancelFunc
	work sync.WaitGroup

	ending  context.Context // ends when the clients must be dismissed
	dismiss context.CancelFunc

	status     status
	ports      map[string]*port
	guards     guards
	replicas   *replicas // set when the first port is released
	brokerGone atomic.Bool
}

// Main runs the keeper process. It returns when the broker has ended and no port is held.
func Main() error {
	signal.Ignore(unix.SIGINT, unix.SIGTERM, unix.SIGHUP)
	ch, err := fileChannel(channelFD)
	if err != nil {
		return fmt.Errorf("only a broker can start this command: %w", err)
	}
	closeInherited()
	k := &keeper{ports: map[string]*port{}}
	k.ctx, k.stop = context.WithCancel(context.Background())
	defer k.stop()
	k.ending, k.dismiss = context.WithCancel(context.Background())
	go k.guards.sweep(k.ctx)
	for {
		m, err := ch.receive()
		if err != nil {
			break
		}
		k.handle(m)
		m.close()
	}
	if !k.status.Supervised {
		signalled, cancel := signal.NotifyContext(k.ctx, unix.SIGINT, unix.SIGTERM)
		defer cancel()
		context.AfterFunc(signalled, func() { k.end(2 * handoff.DismissWait) })
	}
	for _, p := range k.ports {
		k.release(p)
	}
	k.brokerGone.Store(true)
	k.guards.failRequests()
	k.work.Wait()
	return nil
}

func (k *keeper) handle(m *message) {
	p := k.ports[m.Addr]
	switch {
	case m.Kind == kindStatus:
		k.status = m.Status
	case m.Kind == kindGuard:
		k.guards.add(m)
	case m.Kind == kindListener:
		if p, err := newPort(k, m); err == nil {
			k.ports[p.ln.Addr().String()] = p
			k.work.Go(p.run)
		}
	case m.Kind == kindRelease && p != nil:
		k.release(p)
	case m.Kind == kindConn && p != nil:
		if c, err := m.conn(); err == nil {
			p.serve(c)
		}
	}
}

// release starts to accept on a port, or stops the keeper if no client would gain from that.
func (k *keeper) release(p *port) {
	if !k.status.worthKeeping() {
		k.stop()
		return
	}
	if k.replicas == nil {
		k.replicas = &replicas{addrs: k.status.Peers, proxies: k.status.Proxies, started: time.Now()}
		notice := min(endNotice, k.status.Keep/2)
		time.AfterFunc(k.status.Keep-notice, func() { k.end(notice) })
		go func() {
			k.replicas.awaitAllDown(k.ctx)
			k.stop()
		}()
	}
	p.accepting.Do(func() { go p.accept() })
}

// closeInherited closes the descriptors that the broker itself inherited, such as a script's pipes
// and lock files. They are the only ones without FD_CLOEXEC.
func closeInherited() {
	entries, _ := os.ReadDir("/proc/self/fd")
	for _, entry := range entries {
		fd, _ := strconv.Atoi(entry.Name())
		flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0)
		if err == nil && fd > channelFD && flags&unix.FD_CLOEXEC == 0 {
			_ = unix.Close(fd)
		}
	}
}
