package remoting

import (
	"errors"
	"sync/atomic"

	"github.com/cloudwego/netpoll"
	"golang.org/x/sys/unix"
)

// bell has a poller call a function when it has been through the events that it has got already.
type bell struct {
	fd   int // of a pair of sockets; the poller reads the other one
	rung atomic.Bool
	// turns counts the bursts that the poller has served.
	turns atomic.Int64
	// rungTurn and rungMs are turns and nowMs of the ring that has set rung.
	rungTurn, rungMs atomic.Int64

	bulk bulkQueue
}

// bells has a bell for each poller, by its number. No poller then ends the bursts of another, or waits for it.
type bells []*bell

// newBells returns bells that have f called. f must not block.
func newBells(f func()) (bells, error) {
	if err := startPollers(); err != nil {
		return nil, err
	}
	all := make(bells, len(pollers.all))
	for i := range all {
		var err error
		if all[i], err = newBell(&pollers.all[i], f); err != nil {
			all.close()
			return nil, err
		}
	}
	return all, nil
}

// newBell returns a bell that has a poller call f.
func newBell(p *poller, f func()) (*bell, error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		return nil, err
	}
	for _, fd := range pair {
		unix.CloseOnExec(fd)
		_ = unix.SetNonblock(fd, true)
	}
	b := &bell{fd: pair[0]}
	operator := p.Alloc()
	operator.FD = pair[1]
	var rings [8]byte
	operator.OnRead = func(netpoll.Poll) error {
		if readNow(pair[1], rings[:]) > 0 {
			b.rung.Store(false)
			b.bulk.endRound()
			p.backup.enter()
			f()
			p.backup.leave()
		}
		return nil
	}
	free := func(netpoll.Poll) error {
		operator.Free()
		return unix.Close(pair[1])
	}
	operator.OnHup = free
	if err := operator.Control(netpoll.PollReadable); err != nil {
		return nil, errors.Join(err, free(nil), unix.Close(b.fd))
	}
	return b, nil
}

// ring has f called once, from now on.
func (b *bell) ring(turn, ms int64) {
	if b.rung.Load() {
		return
	}
	b.rungTurn.Store(turn)
	b.rungMs.Store(ms)
	if !b.rung.Swap(true) {
		_, _ = unix.Write(b.fd, []byte{1}) // there is room: what it holds was read before the next ring
	}
}

// close ends the bells. Nobody may ring them any more.
func (all bells) close() {
	for _, b := range all {
		if b != nil {
			_ = unix.Close(b.fd)
		}
	}
}

// bell returns the bell of the poller that reads the connection, or nil. The idle poller's bell ends no bursts,
// so it does not count.
func (c *Conn) bell() *bell {
	if p, onPoller := c.tr.(*polled); onPoller && c.bells != nil && !p.withIdle.Load() {
		return c.bells[p.poller]
	}
	return nil
}
