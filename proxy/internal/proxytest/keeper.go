package proxytest

import (
	"context"
	"io"
	"net"
	"net/netip"
	"sync"

	"github.com/castor-mq/castor/internal/base/netw/handoff"
	"github.com/castor-mq/castor/internal/base/netw/proxyproto"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// RelayTo stops a server, and plays its port keeper, which relays each connection to another server.
func (s *Server) RelayTo(other *Server) {
	s.Stop()
	listener := check.Must(s.world.host.Listen(s.Addr))
	s.Stop = s.world.Start(func(ctx context.Context) error {
		var relays sync.WaitGroup
		defer relays.Wait()
		closeAtEnd(ctx, listener)
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			server := check.Must(s.world.host.Dial(ctx, other.Addr))
			source := netip.MustParseAddrPort(client.RemoteAddr().String())
			check.Must(server.Write(proxyproto.Header{Source: source, Tag: handoff.RelayTag}.Bytes()))
			relays.Go(func() { pipe(ctx, client, server) })
			relays.Go(func() { pipe(ctx, server, client) })
		}
		return nil
	})
}

// pipe copies until the source or ctx ends, and then closes the destination.
func pipe(ctx context.Context, to, from net.Conn) {
	closeAtEnd(ctx, from)
	_, _ = io.Copy(to, from) // Either end may close at any time.
	_ = to.Close()
}

func closeAtEnd(ctx context.Context, c io.Closer) { context.AfterFunc(ctx, func() { _ = c.Close() }) }
