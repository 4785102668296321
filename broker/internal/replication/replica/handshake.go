package replica

import (
	"context"
	"net"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/event"
)

// serveConn runs Config.Handshake on an accepted connection and then serves the replica.
func (n *Node) serveConn(ctx context.Context, nc net.Conn) {
	if n.cfg.Handshake == nil {
		n.serveReplica(ctx, nc)
		return
	}
	timeout := silence
	if n.cfg.AcceptJava {
		timeout = javaSilence
	}
	_ = nc.SetDeadline(time.Now().Add(timeout))
	stop := context.AfterFunc(ctx, func() { _ = nc.Close() })
	stream, err := n.cfg.Handshake(ctx, nc)
	stop()
	if err == nil {
		n.serveReplica(ctx, stream)
		return
	}
	_ = nc.Close()
	if ctx.Err() == nil && n.warnings.isNew(err.Error(), time.Now()) {
		n.log.Warn("refused a replication connection", event.FieldOf(err),
			zap.Stringer("from", nc.RemoteAddr()), zap.Error(err))
	}
}
