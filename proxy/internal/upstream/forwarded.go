package upstream

import (
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/header"
)

// markForwarded keeps a client's request from getting the rights of the proxy's membership.
func (c *Cluster) markForwarded(caller *Caller, h header.Appender) header.Appender {
	if caller == nil || !c.cfg.TLS.IsMember() {
		return h
	}
	return forwardedHeader{h, caller}
}

type forwardedHeader struct {
	inner  header.Appender // It may be nil.
	caller *Caller
}

func (f forwardedHeader) AppendFields(w *header.Writer) {
	if f.inner != nil {
		f.inner.AppendFields(w)
	}
	w.String(rocketmq.HopField, f.caller.Addr.String())
}
