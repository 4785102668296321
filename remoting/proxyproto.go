package remoting

import (
	"bufio"
	"net"

	"github.com/castor-mq/castor/internal/base/netw/proxyproto"
)

// readProxied consumes a PROXY header and returns it with the first byte that follows.
func readProxied(r *bufio.Reader) (proxyproto.Header, byte, error) {
	h, err := proxyproto.Read(r)
	if err != nil {
		return h, 0, err
	}
	first, err := r.Peek(1)
	if err != nil {
		return h, 0, err
	}
	return h, first[0], nil
}

// bufferedConn reads through a reader that may have read ahead.
type bufferedConn struct {
	net.Conn
	r *bufio.Reader
}

func (b bufferedConn) Read(p []byte) (int, error) { return b.r.Read(p) }
