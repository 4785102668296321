package proxytest

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
)

const responseFlag = 1

// Relay stops a server, and plays the replica behind its port keeper. That gives each request the answer of such a
// replica to a request for its clock. A real one cannot be used, because the simulated network has no PROXY headers.
func (s *Server) Relay() {
	s.Stop()
	listener := check.Must(s.world.host.Listen(s.Addr))
	s.Stop = s.world.Start(func(ctx context.Context) error {
		var conns sync.WaitGroup
		defer conns.Wait()
		closeAtEnd(ctx, listener)
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			closeAtEnd(ctx, conn)
			conns.Go(func() { answerAsRelayed(conn) })
		}
		return nil
	})
}

// answerAsRelayed returns when the connection ends.
func answerAsRelayed(conn net.Conn) {
	var size uint32
	for binary.Read(conn, binary.BigEndian, &size) == nil {
		frame := make([]byte, size)
		var request remoting.Reply
		if _, err := io.ReadFull(conn, frame); err != nil || request.Parse(frame) != nil {
			return
		}
		answer := &remoting.Command{Opaque: request.Opaque, Flag: responseFlag}
		_, _ = conn.Write(remoting.AppendCommand(nil, answer, Fields{"clock": "1", "relayed": "true"}, nil))
	}
}

func closeAtEnd(ctx context.Context, c io.Closer) { context.AfterFunc(ctx, func() { _ = c.Close() }) }
