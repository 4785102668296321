package upstream

import (
	"context"
	"fmt"

	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/remoting"
)

// dial is an attempt of a client's link to connect to a master. It goes on when the requests that wait for it give up,
// so a client keeps its place among the master's turns, however short its timeout is.
type dial struct {
	master *master
	done   chan struct{} // It is closed when conn or err is set.
	conn   *remoting.Conn
	err    error
}

// isOver reports whether the dial has failed, or its connection has ended.
func (d *dial) isOver() bool {
	select {
	case <-d.done:
		return d.err != nil || !d.conn.Alive()
	default:
		return false
	}
}

// connect returns the link's connection to a master. The proxy's own links do not wait for a turn.
func (l *Link) connect(ctx context.Context, g *group, m *master) (*remoting.Conn, error) {
	if !l.isOfOneClient {
		return l.client.Conn(ctx, m.addr)
	}
	l.mu.Lock()
	d := l.dials[g.name]
	if d == nil || d.master != m || d.isOver() {
		d = &dial{master: m, done: make(chan struct{})}
		l.dials[g.name] = d
		go l.runDial(d, l.charged[g.name])
	}
	l.mu.Unlock()
	select {
	case <-d.done:
		return d.conn, d.err
	case <-ctx.Done():
		return nil, fmt.Errorf("connect to %s: %w", m.addr, ctx.Err())
	}
}

// runDial ends early if the link is closed or the master is retired.
func (l *Link) runDial(d *dial, owner limits.Owner) {
	defer close(d.done)
	ctx, cancel := context.WithCancel(l.ctx)
	defer cancel()
	defer context.AfterFunc(d.master.ctx, cancel)()
	d.err = d.master.turns.do(ctx, owner, func() (err error) {
		d.conn, err = l.client.Conn(ctx, d.master.addr)
		return err
	})
}
