package upstream

import (
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/header"
)

// markForwarded keeps a client's request from getting the rights of the proxy's membership, and from
// being accounted to the proxy's user.
func (c *Cluster) markForwarded(caller *Caller, h header.Appender) header.Appender {
	if caller == nil {
		return h
	}
	f := forwardedHeader{inner: h}
	if c.cfg.TLS.IsMember() {
		f.addr = caller.Addr.String()
	}
	if signer := caller.Signer.AccessKey; signer != "" && signer != caller.User {
		f.user = caller.User
	}
	if f.addr == "" && f.user == "" {
		return h
	}
	return f
}

type forwardedHeader struct {
	inner      header.Appender // It may be nil.
	addr, user string          // Either may be empty.
}

func (f forwardedHeader) AppendFields(w *header.Writer) {
	if f.inner != nil {
		f.inner.AppendFields(w)
	}
	if f.addr != "" {
		w.String(rocketmq.HopField, f.addr)
	}
	if f.user != "" {
		w.String(rocketmq.UserField, f.user)
	}
}
