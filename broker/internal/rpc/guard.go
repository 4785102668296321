package rpc

import (
	"errors"
	"net/netip"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/access"
	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store"
)

// Guard enforces the permissions of the route table.
type Guard struct {
	*Adapter
	Access  *access.Service
	Config  func() *conf.Broker
	Journal *journal.Journal
	Store   *store.Store
	// TransactionTopic returns the topic of an unfinished transaction.
	TransactionTopic func(offset int64) (string, bool)
}

// protect returns the route of a row whose permission is enforced.
//
// The deciding check runs just before the handler: a request that waited for this replica to become
// master must meet the rules that were applied meanwhile. A request that is going to wait is also
// checked on arrival, so that strangers cannot fill a lane.
func (g *Guard) protect(row route, lane *remoting.Lane, f *Forwarder) remoting.Route {
	serve := f.place(row.placement, func(r *remoting.Request) error { return g.serve(r, &row) })
	return remoting.Route{Code: row.code, Serve: func(r *remoting.Request) error {
		if r.OnLane() {
			return serve(r)
		}
		if lane != nil || row.placement != local && !f.isMaster() {
			if _, err := g.admit(r, &row.permission); err != nil {
				return err
			}
		}
		if lane != nil {
			return lane.Redo()
		}
		return serve(r)
	}}
}

func (g *Guard) serve(r *remoting.Request, row *route) error {
	p := &row.permission
	caller, err := g.admit(r, p)
	if err == nil && p.stored != nil && !g.Access.Unrestricted(&caller) {
		err = p.stored(g, r, caller)
	}
	if err != nil {
		return err
	}
	err = row.serve(r)
	if p.audited && g.Access.Enabled() && !errors.Is(err, brokerapi.ErrNotMaster) {
		g.Access.Audit.Changed(&caller, err, zap.Strings("on", p.subjects(r)))
	}
	return err
}

// admit makes all checks that need no stored message.
func (g *Guard) admit(r *remoting.Request, p *permission) (auth.Caller, error) {
	if p.peer != nil && p.peer(g, r) {
		return auth.Caller{}, nil
	}
	caller, err := g.Authenticate(r)
	if err != nil {
		return caller, err
	}
	if p.role != nil {
		return caller, p.role(g, caller)
	}
	watch, cluster := watchOf(r.Conn), g.Config().BrokerClusterName
	lasting := p.lasting && watch != nil
	// A replica or proxy shares its connection among clients, and watches each of them itself.
	shared := lasting && isForwarded(r) && g.clientAddr(r) != peerAddr(r)
	err = p.Each(&r.Command, cluster, func(res auth.Resource, actions auth.Action) (err error) {
		if actions != 0 {
			err = g.Access.Authorize(&caller, res, actions)
		}
		if err == nil && lasting && (actions == 0 || !shared) {
			watch.Add(g.Access.Checker, &caller, res, actions)
		}
		return err
	})
	return caller, err
}

// Authenticate identifies the original sender of a request. If a forwarding mark is not believed,
// the sender's address is unknown: it must not inherit the rights of a replica's address.
func (g *Guard) Authenticate(r *remoting.Request) (auth.Caller, error) {
	source := peerAddr(r).Addr()
	if mark := auth.Field(&r.Command, rocketmq.HopField); mark != "" {
		source = g.clientAddr(r).Addr()
		if stated, _ := netip.ParseAddrPort(mark); stated.Addr().Unmap() != source {
			source = netip.Addr{}
		}
	}
	return g.Access.Authenticate(&r.Command, source)
}

func isForwarded(r *remoting.Request) bool { return auth.Field(&r.Command, rocketmq.HopField) != "" }

// connWatch is the Data of a connection while access control is on.
type connWatch struct {
	*auth.Watch
	checker *auth.Checker
}

func watchOf(c *remoting.Conn) *connWatch {
	w, _ := c.Data.Load().(*connWatch)
	return w
}

func (g *Guard) opened(c *remoting.Conn) {
	if g.Access.Enabled() {
		c.Data.Store(&connWatch{g.Access.Watches.Open(c.Close), g.Access.Checker})
	}
}

func (g *Guard) closed(c *remoting.Conn) {
	if w := watchOf(c); w != nil {
		g.Access.Watches.Close(w.Watch)
	}
}

var errForeignTransaction = errors.New("the producer may not publish to the transaction's topic")

// checkEvent keeps a transaction check, which contains the message, from other tenants. Any user
// can join any producer group.
func checkEvent(c *remoting.Conn, e *brokerapi.Event) error {
	h, isCheck := e.Header.(*header.CheckTransactionStateRequest)
	if w := watchOf(c); isCheck && w != nil && !w.Allows(w.checker, auth.Topic(h.Topic), auth.Pub) {
		return errForeignTransaction
	}
	return nil
}
