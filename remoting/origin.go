package remoting

import (
	"context"
	"net"
	"net/netip"
	"runtime"

	"github.com/castor-mq/castor/internal/base/netw/proxyproto"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// Origin describes the program on whose behalf a proxy connects to a server.
type Origin struct {
	Addr     netip.AddrPort
	Language code.Language
	Version  code.Version
}

// Represent makes servers see o as their peer: connections begin with a PROXY protocol header, and
// requests have o's language and version, and by default the binary encoding. Call it before the first request.
func (cl *Client) Represent(o Origin) {
	cl.origin = &o
	cl.enc = header.Binary
}

// MayRepresent reports whether a proxy may have opened the connection for one client.
func (c *Conn) MayRepresent() bool { return c.mayRepresent }

// announce writes the PROXY protocol header, if there is an address to announce.
func (o *Origin) announce(nc *net.TCPConn) error {
	if o == nil || !o.Addr.IsValid() {
		return nil
	}
	_, err := nc.Write(proxyproto.Header{Source: o.Addr, Tag: proxyproto.AdvisoryTag}.Bytes())
	return err
}

// sender returns the language and version to write. o may be nil.
func (o *Origin) sender() (code.Language, code.Version) {
	if o == nil {
		return code.Go, code.Current
	}
	return o.Language, o.Version
}

// CallBatched is Call for a connection that many goroutines use. It yields the processor before it
// writes, so that concurrent requests share a system call.
func (c *Conn) CallBatched(ctx context.Context, rc code.Request, h header.Appender, data []byte) (*Reply, error) {
	return c.callBatched(ctx, &Command{Code: int32(rc)}, h, data, func() {})
}

// callBatched calls queued as soon as the request has its place in the connection's output.
func (c *Conn) callBatched(
	ctx context.Context, cmd *Command, h header.Appender, data []byte, queued func(),
) (*Reply, error) {
	ch := make(chan result, 1)
	pending, opaque, err := c.request(cmd, h, data, func(r *Reply, err error) {
		ch <- result{r, err}
	})
	if err = c.limit(pending, err); err != nil {
		return nil, err
	}
	queued()
	runtime.Gosched()
	c.Flush()
	return call{c, code.Request(cmd.Code), ch, func() { c.takeCall(opaque) }}.wait(ctx)
}
