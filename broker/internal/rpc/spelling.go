package rpc

import (
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
)

// placeRow is place for the handler of a row. If the row's body names resources, it first makes
// sure that a proxy cannot have judged others. The broker may check nothing, or see only the
// proxy's account.
func (f *Forwarder) placeRow(row *route, serve ServeFunc) ServeFunc {
	placed := f.place(row.placement, serve)
	needs := row.permission.Needs
	if needs.More == nil {
		return placed
	}
	return func(r *remoting.Request) error {
		if f.mayComeFromOlderProxy(r) {
			if err := needs.CheckSpelling(&r.Command); err != nil {
				return err
			}
		}
		return placed(r)
	}
}

// mayComeFromOlderProxy reports whether a proxy that reads only exact names may have passed a
// request on. Every proxy refuses the mark from its clients. A replica does not say whose
// request it forwards, but from level 8 on it has made this check itself.
func (f *Forwarder) mayComeFromOlderProxy(r *remoting.Request) bool {
	if _, isMarked := r.Ext(rocketmq.SpellingField); isMarked {
		return false
	}
	mayBeUnchecked := isForwarded(r) && f.Level() < format.Level8
	return r.Conn.MayRepresent() || mayBeUnchecked
}
