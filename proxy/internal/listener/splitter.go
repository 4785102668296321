// Package listener accepts the connections of a proxy. Every port serves gRPC and remoting, with or
// without TLS and a PROXY protocol header.
package listener

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/base/netw/proxyproto"
	"github.com/castor-mq/castor/internal/base/panics"
)

const (
	// firstBytesTimeout bounds the wait for the bytes that identify the protocol.
	firstBytesTimeout = 2 * time.Minute
	// maxPrefix holds a PROXY header and a TLS ClientHello.
	maxPrefix = 20 << 10
	// maxOpening bounds the connections that have not shown their protocol yet.
	maxOpening   = 10_000
	tlsHandshake = 0x16
	// http2Start distinguishes the HTTP/2 preface from a PROXY header.
	http2Start = "PRI"
)

type protocol int

const (
	undecided protocol = iota
	grpcProtocol
	remotingProtocol
)

// Splitter passes each connection of its ports, unread, to the queue of its protocol.
type Splitter struct {
	GRPC, Remoting *Queue

	ports   []net.Listener
	opening *limits.Conns
	log     *zap.Logger
}

// Listen binds one or more addresses.
func Listen(addrs []string, refusals *limits.Refusals, log *zap.Logger) (*Splitter, error) {
	s := &Splitter{log: log, opening: &limits.Conns{Spare: min(limits.OpenFiles()/8, maxOpening), Refusals: refusals}}
	for _, addr := range addrs {
		port, err := netw.Listen(nil, addr)
		if err != nil {
			s.Close()
			return nil, err
		}
		s.ports = append(s.ports, port)
	}
	s.GRPC = newQueue(s.ports[0].Addr())
	s.Remoting = newQueue(s.ports[0].Addr())
	return s, nil
}

// Close releases the ports.
func (s *Splitter) Close() {
	for _, port := range s.ports {
		_ = port.Close()
	}
}

// Run accepts connections until ctx ends.
func (s *Splitter) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	for _, port := range s.ports {
		wg.Go(func() { s.accept(ctx, port, &wg) })
	}
	<-ctx.Done()
	s.Close()
	wg.Wait()
	return nil
}

func (s *Splitter) accept(ctx context.Context, port net.Listener, wg *sync.WaitGroup) {
	for {
		conn, err := port.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			s.log.Error("accept failed; raise the limit of open files (ulimit -n) if this repeats", zap.Error(err))
			time.Sleep(time.Second)
		default:
			entry := s.opening.Open(hostOf(conn), func() { _ = conn.Close() })
			wg.Go(func() {
				defer entry.Close()
				if panics.Contain(s.log, func() { s.dispatch(ctx, conn.(*net.TCPConn)) }) != nil {
					_ = conn.Close()
				}
			})
		}
	}
}

func (s *Splitter) dispatch(ctx context.Context, conn *net.TCPConn) {
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	switch sniff(conn) {
	case grpcProtocol:
		s.GRPC.put(conn)
	case remotingProtocol:
		s.Remoting.put(conn)
	default:
		_ = conn.Close()
	}
}

func hostOf(conn net.Conn) netip.Addr { return conn.RemoteAddr().(*net.TCPAddr).AddrPort().Addr() }

var prefixes = sync.Pool{New: func() any { return new([maxPrefix]byte) }}

// sniff identifies the protocol without consuming any bytes.
func sniff(conn *net.TCPConn) (p protocol) {
	raw, err := conn.SyscallConn()
	if err != nil || conn.SetReadDeadline(time.Now().Add(firstBytesTimeout)) != nil {
		return undecided
	}
	err = raw.Read(func(fd uintptr) bool {
		prefix := prefixes.Get().(*[maxPrefix]byte)
		defer prefixes.Put(prefix)
		n, _, err := unix.Recvfrom(int(fd), prefix[:], unix.MSG_PEEK)
		if err != nil || n == 0 {
			return !errors.Is(err, unix.EAGAIN)
		}
		p = classify(prefix[:n])
		return p != undecided || n == maxPrefix || peerClosed(int(fd))
	})
	if err != nil || conn.SetReadDeadline(time.Time{}) != nil {
		return undecided
	}
	return p
}

// classify identifies a protocol by a connection's first bytes. The remoting server gets, and
// reports, everything malformed.
func classify(prefix []byte) protocol {
	source := &prefixConn{rest: prefix}
	r := bufio.NewReaderSize(source, proxyproto.MaxSize)
	_, start, err := readPreamble(r)
	switch {
	case err == nil && start == http2Start, err == nil && start[0] == tlsHandshake && offersHTTP2(r):
		return grpcProtocol
	case source.exhausted:
		return undecided
	}
	return remotingProtocol
}

// readPreamble consumes a PROXY header, if there is one, and peeks at the bytes after it.
func readPreamble(r *bufio.Reader) (h proxyproto.Header, start string, err error) {
	next, err := r.Peek(len(http2Start))
	if err == nil && string(next) != http2Start && proxyproto.Starts(next[0]) {
		if h, err = proxyproto.Read(r); err == nil {
			next, err = r.Peek(len(http2Start))
		}
	}
	return h, string(next), err
}

// offersHTTP2 reports whether r starts with a ClientHello that lists h2.
func offersHTTP2(r *bufio.Reader) (offered bool) {
	inspect := func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		offered = slices.Contains(hello.SupportedProtos, "h2")
		return nil, io.EOF // The handshake ends here.
	}
	_ = tls.Server(readerConn{&prefixConn{}, r}, &tls.Config{GetConfigForClient: inspect}).Handshake()
	return offered
}

// prefixConn reads bytes that were peeked at, and discards writes.
type prefixConn struct {
	net.Conn
	rest      []byte
	exhausted bool
}

func (c *prefixConn) Write(p []byte) (int, error) { return len(p), nil }

func (c *prefixConn) Read(p []byte) (int, error) {
	c.exhausted = len(c.rest) == 0
	if c.exhausted {
		return 0, io.EOF
	}
	n := copy(p, c.rest)
	c.rest = c.rest[n:]
	return n, nil
}

// readerConn is a connection that is read through another reader.
type readerConn struct {
	net.Conn
	reader io.Reader
}

func (c readerConn) Read(p []byte) (int, error) { return c.reader.Read(p) }
