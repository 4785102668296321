package remoting

import (
	"net"
	"net/netip"

	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/remoting/code"
)

// Identified reports whether Identify has nothing to do for a request of this user.
func (c *Conn) Identified(user string) bool { return c.entry.Identified(user) }

// Identify counts the connection for the sender of a request, whose user is empty if it has not
// authenticated. A quota of 0 is no limit. After an error, the request must be refused. See
// ServerConfig.HandlerIdentifies.
func (c *Conn) Identify(user string, administrator bool, quota int) error {
	// A connection that a proxy has opened for one client has that client's share. It could otherwise evict
	// connections faster than they end, and those keep their memory until then.
	isTrusted := administrator || c.member.Load()
	err := c.entry.Identify(user, hostOf(c.addr), isTrusted && !c.represents, quota)
	if c.entry != nil {
		c.room.Assign(&c.inRoom, c.entry.Owner())
	}
	return err
}

// refuseUnidentified identifies a connection by its address, and reports whether it refused r instead.
func refuseUnidentified(r *Request) bool {
	err := r.Conn.Identify("", false, 0)
	if err != nil {
		r.Reply(code.SystemBusy, err.Error(), nil, nil)
	}
	return err != nil
}

func (r *Request) owner() limits.Owner { return limits.OwnerOf(r.User, hostOf(r.Conn.addr)) }

func hostOf(addr net.Addr) netip.Addr {
	if tcp, ok := addr.(*net.TCPAddr); ok {
		return tcp.AddrPort().Addr()
	}
	return netip.Addr{}
}
