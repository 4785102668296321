package namesrv

import (
	"sync/atomic"

	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting"
)

// peer is the state of a connection.
type peer struct {
	misses routeext.Misses
	// registrar is nil until a broker registers over the connection.
	registrar atomic.Pointer[registrar]
}

func peerOf(c *remoting.Conn) *peer {
	if c.Data.Load() == nil {
		c.Data.CompareAndSwap(nil, new(peer))
	}
	return c.Data.Load().(*peer)
}
