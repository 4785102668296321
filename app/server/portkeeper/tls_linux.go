package portkeeper

import (
	"bytes"
	"context"
	"io"
	"net"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/netw/handoff"
	"github.com/castor-mq/castor/internal/base/netw/proxyproto"
)

// askAgain is the time after which a replica that has not closed a connection is asked once more. It
// ignores the request until the connection's handshake has ended.
const askAgain = handoff.DismissWait + 2*handoff.DismissQuiet

// relayTLS relays a TLS connection. The replica holds its keys, so it cannot move, and only the
// replica can dismiss the client. The replica is asked to when ending is closed or ctx ends. After
// the end of ctx, the relay goes on for up to handoff.DismissLimit.
func relayTLS(ctx context.Context, c *handoff.Conn, replicas *replicas, ending <-chan struct{}) {
	select {
	case <-ending:
		ending = nil // The client has returned after its dismissal. It may stay to the end.
	default:
	}
	var work sync.WaitGroup
	defer work.Wait()
	relaying, cancel := context.WithCancel(context.Background())
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(handoff.DismissLimit, cancel) })()

	// The client may have been dismissed just now by the replica that the last survey chose.
	replica, err := replicas.dial(relaying, &c.State, 0)
	if err != nil {
		return
	}
	context.AfterFunc(relaying, func() { _, _ = c.Close(), replica.Close() })
	work.Go(func() {
		_, _ = io.Copy(replica, io.MultiReader(bytes.NewReader(c.Pending), c.TCPConn))
		_ = replica.(*net.TCPConn).CloseWrite() // The last replies may still be on their way.
	})
	work.Go(func() {
		select {
		case <-relaying.Done():
		case <-ctx.Done():
		case <-ending:
		}
		header := replicas.proxies.Sign(proxyproto.Header{Source: c.Peer, Tag: handoff.DismissTag})
		for ; relaying.Err() == nil; clock.Pause(relaying, askAgain) {
			if nc, err := new(net.Dialer).DialContext(relaying, "tcp", replica.RemoteAddr().String()); err == nil {
				_, _ = nc.Write(header.Bytes()) // A failure is made up for in the next round.
				_ = nc.Close()
			}
		}
	})
	if _, err := io.Copy(c.TCPConn, replica); err != nil {
		_ = c.SetLinger(0) // The replica has crashed, and older Java clients notice only a reset.
	}
}
