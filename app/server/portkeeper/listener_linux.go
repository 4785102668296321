package portkeeper

import (
	"errors"
	"net"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/castor-mq/castor/internal/base/netw/handoff"
)

// listener is the broker's end of a shared port.
type listener struct {
	*net.TCPListener
	ports *Ports

	mu      sync.Mutex
	adopted []*handoff.Conn // from the previous keeper, not yet returned by Accept
	closed  bool
}

var _ handoff.Listener = (*listener)(nil)

// adoptFrom queues the connections of the previous keeper until it closes the channel.
func (l *listener) adoptFrom(previous *channel) {
	defer func() { _ = previous.Close() }()
	for {
		m, err := previous.receive()
		if err != nil {
			return
		}
		if c, err := m.conn(); err == nil {
			l.adopt(c)
		}
		m.close()
	}
}

func (l *listener) adopt(c *handoff.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		_ = c.Close()
		return
	}
	l.adopted = append(l.adopted, c)
	_ = l.SetDeadline(time.Now()) // This wakes Accept.
}

func (l *listener) nextAdopted() (c *handoff.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	_ = l.SetDeadline(time.Time{})
	if len(l.adopted) > 0 {
		c = l.adopted[0]
		l.adopted[0] = nil
		l.adopted = l.adopted[1:]
	}
	return c
}

func (l *listener) Accept() (net.Conn, error) {
	for {
		if c := l.nextAdopted(); c != nil {
			return c, nil
		}
		if nc, err := l.TCPListener.Accept(); !errors.Is(err, os.ErrDeadlineExceeded) {
			return nc, err
		}
	}
}

func (l *listener) Close() error {
	l.mu.Lock()
	for _, c := range l.adopted {
		_ = c.Close()
	}
	l.adopted = nil
	l.closed = true
	l.mu.Unlock()

	p := l.ports
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sendStatusLocked()
	p.released = true
	_ = p.sendLocked(&message{Kind: kindRelease, Addr: l.Addr().String()})
	return l.TCPListener.Close()
}

func (l *listener) AddClients(delta int) {
	if l.ports.clients.Add(int64(delta)) <= 1 {
		l.ports.changed.Send()
	}
}

func (l *listener) Kept() bool {
	p := l.ports
	if p.clients.Load() > 0 {
		p.awaitStart()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sendStatusLocked()
	return p.channel != nil && p.status.worthKeeping()
}

func (l *listener) Pass(c *handoff.Conn) error {
	return l.ports.send(&message{Kind: kindConn, Addr: l.Addr().String(), State: c.State}, c)
}

func (l *listener) Guard(socket *os.File) *handoff.ConnState {
	m := &message{Kind: kindGuard, files: []*os.File{socket}}
	file, connState, err := l.ports.newConnState()
	if err == nil {
		m.files = append(m.files, file)
		select {
		case l.ports.guards <- m:
			return connState
		default:
			connState.Close()
		}
	}
	m.close()
	return nil
}

// newConnState returns a connection state and the anonymous file that holds its memory.
func (p *Ports) newConnState() (*os.File, *handoff.ConnState, error) {
	var files unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &files) != nil ||
		uint64(p.connStates.Load()) >= min(maxConnStates, files.Cur/8) {
		return nil, nil, unix.EMFILE
	}
	fd, err := unix.MemfdCreate("ledger", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, nil, err
	}
	file := os.NewFile(uintptr(fd), "ledger")
	var memory []byte
	if err = file.Truncate(handoff.ConnStateSize); err == nil {
		memory, err = unix.Mmap(fd, 0, handoff.ConnStateSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	}
	if err != nil {
		return nil, nil, errors.Join(err, file.Close())
	}
	p.connStates.Add(1)
	return file, handoff.NewConnState(memory, func() {
		_ = unix.Munmap(memory)
		p.connStates.Add(-1)
	}), nil
}
