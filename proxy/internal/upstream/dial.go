package upstream

import (
	"cmp"
	"context"
	"fmt"

	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/remoting"
)

// dial is an attempt of a link to connect to a master. It goes on when the requests that wait for it give up, so a
// client keeps its place among the master's turns and is registered, however short its timeout is.
type dial struct {
	group  *group
	master *master
	owner  limits.Owner
	done   chan struct{}  // It is closed when conn and err are final.
	conn   *remoting.Conn // It has an attachment, unless err is set.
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

// attach returns the link's connection to a master.
func (l *Link) attach(ctx context.Context, g *group, m *master) (*remoting.Conn, error) {
	l.mu.Lock()
	d := l.dials[g.name]
	if d == nil || d.master != m || d.isOver() {
		d = &dial{group: g, master: m, owner: l.charged[g.name], done: make(chan struct{})}
		l.dials[g.name] = d
		go l.runDial(d)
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
func (l *Link) runDial(d *dial) {
	defer close(d.done)
	ctx, cancel := context.WithCancel(l.ctx)
	defer cancel()
	defer context.AfterFunc(d.master.ctx, cancel)()
	broken := panics.Contain(l.cluster.cfg.Log, func() {
		d.conn, d.err = l.connect(ctx, d)
		if d.err == nil {
			d.err = l.adopt(ctx, d.group, d.master, d.conn)
		}
	})
	d.err = cmp.Or(broken, d.err)
}

// connect opens the connection of a dial. The proxy's own links do not wait for a turn.
func (l *Link) connect(ctx context.Context, d *dial) (conn *remoting.Conn, err error) {
	if !l.isOfOneClient {
		return l.client.Conn(ctx, d.master.addr)
	}
	err = d.master.turns.do(ctx, d.owner, func() error {
		conn, err = l.client.Conn(ctx, d.master.addr)
		return err
	})
	return conn, err
}
