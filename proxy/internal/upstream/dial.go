package upstream

import (
	"context"
	"fmt"

	"github.com/castor-mq/castor/remoting"
)

// maxDials bounds the connections that clients' links are opening to one master. If thousands shared the processors,
// as after a failover, each TLS handshake would time out and be repeated, and the proxy would serve nobody meanwhile.
const maxDials = 64

// dial returns the link's connection to a master. The proxy's own links do not wait for their turn.
func (l *Link) dial(ctx context.Context, m *master) (*remoting.Conn, error) {
	if !l.isOfOneClient {
		return l.client.Conn(ctx, m.addr)
	}
	select {
	case m.dials <- struct{}{}:
	case <-ctx.Done():
		return nil, fmt.Errorf("wait for a turn to connect to %s: %w", m.addr, ctx.Err())
	}
	var conn *remoting.Conn
	var err error
	done := make(chan struct{})
	go func() { // A dial goes on when its caller gives up, so it keeps the turn. Link.Close ends it.
		conn, err = l.client.Conn(context.WithoutCancel(ctx), m.addr)
		<-m.dials
		close(done)
	}()
	select {
	case <-done:
		return conn, err
	case <-ctx.Done():
		return nil, fmt.Errorf("connect to %s: %w", m.addr, ctx.Err())
	}
}
