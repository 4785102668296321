package rpc

import (
	"cmp"
	"errors"
	"net/netip"
	"strings"
	"sync/atomic"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/access"
	"github.com/castor-mq/castor/broker/internal/metadata/history"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/state"
)

// Guard enforces the permissions of the route table.
type Guard struct {
	*Adapter
	Access  *access.Service
	Config  func() *conf.Broker
	Journal *journal.Journal
	Meta    *meta.Catalog
	Tables  *state.Tables
	// NewestCopy is txn.Service.NewestCopy.
	NewestCopy func(offset int64) (int64, bool)
	// TransactionTopic returns the topic of an unfinished transaction.
	TransactionTopic func(offset int64) (string, bool)
	// IsBehind reports whether the broker group may have users that this replica has not received.
	IsBehind func() bool

	// These serve the audit. Addr returns the address of this replica.
	History  *history.Service
	Subjects Subjects
	Addr     func() string
	// Refresh takes over the definitions of other broker groups, before a request changes one.
	Refresh func()
	// IsController reports whether a request without a member's connection comes from a controller.
	// It gets the pass that the request shows.
	IsController func(pass string, from netip.Addr) bool
}

// protect returns the route of a row whose permission is enforced.
//
// The deciding check runs just before the handler: a request that waited for this replica to become
// master must meet the rules that were applied meanwhile. A request that is going to wait is also
// checked on arrival, so that strangers cannot fill a lane.
func (g *Guard) protect(row route, lane *remoting.Lane, f *Forwarder) remoting.Route {
	serve := f.placeRow(&row, func(r *remoting.Request) error { return g.serve(r, &row, f) })
	return remoting.Route{Code: row.code, Serve: func(r *remoting.Request) error {
		if r.OnLane() {
			return serve(r)
		}
		if row.permission.More != nil && hasLargeBody(r) { // Its resources cannot be decoded on the reader.
			if _, err := g.identify(r); err != nil {
				return err
			}
			return cmp.Or(lane, g.Lanes.Deferred).Redo()
		}
		waitsForMaster := lane == nil && row.placement != local && !f.isMaster()
		if lane != nil || waitsForMaster {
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

func (g *Guard) serve(r *remoting.Request, row *route, f *Forwarder) error {
	p := &row.permission
	caller, err := g.admit(r, p)
	if err == nil {
		err = g.checkLease(row, &caller, f)
	}
	restricted := err == nil && !g.Access.Unrestricted(&caller)
	if restricted && p.Message != nil {
		err = g.checkMessage(r, &caller, p.Message)
	}
	if restricted && err == nil && p.groups != nil {
		err = g.checkParents(r, &caller, p)
	}
	var creations []meta.Entry
	if restricted && err == nil && p.creates {
		creations, err = g.admitCreation(r, p)
	}
	if err != nil {
		return err
	}
	if row.audited {
		err = g.audit(r, row, caller)
	} else {
		err = row.serve(r)
	}
	if len(creations) > 0 {
		g.Meta.Settle(creations...)
	}
	return err
}

// admit makes all checks that need no stored message.
func (g *Guard) admit(r *remoting.Request, p *permission) (auth.Caller, error) {
	if p.peer != nil && p.peer(g, r) {
		return auth.Caller{}, nil
	}
	caller, err := g.identify(r)
	switch {
	case err != nil:
		return caller, err
	case p.takesStatedAction && g.mayPerformStatedAction(r, &caller):
		return caller, nil
	case p.role != nil:
		return caller, p.role(g, caller)
	}
	watch := watchOf(r.Conn)
	cluster := g.Config().BrokerClusterName
	lasting := p.Lasting && watch != nil
	// A replica or proxy shares its connection among clients, and watches each of them itself.
	shared := lasting && g.isShared(r)
	granted := func(res auth.Resource, actions auth.Action) error {
		if err := g.checkRetryOwners(&caller, res, actions); err != nil {
			return err
		}
		watchedBySender := shared && actions != 0
		if lasting && !watchedBySender {
			watch.Add(g.Access.Checker, &caller, res, actions)
		}
		return nil
	}
	err = g.Access.AuthorizeRequest(&caller, p.Needs, &r.Command, cluster, granted)
	return caller, err
}

// checkRetryOwners asks for the groups whose retries a group's name would lead to.
func (g *Guard) checkRetryOwners(caller *auth.Caller, res auth.Resource, actions auth.Action) (err error) {
	if res.IsGroup() {
		for _, owner := range g.Meta.RetryOwners(res.Name) {
			err = cmp.Or(err, g.Access.Authorize(caller, auth.Group(owner), actions))
		}
	}
	return err
}

// admitCreation applies the limit on topics and groups to an administrative request.
func (g *Guard) admitCreation(r *remoting.Request, p *permission) (missing []meta.Entry, _ error) {
	_ = p.Each(&r.Command, "", func(res auth.Resource, _ auth.Action) error { // It has been admitted.
		if e := (meta.Entry{Name: strings.Clone(res.Name), IsGroup: res.IsGroup()}); !g.Meta.Exists(e) {
			missing = append(missing, e)
		}
		return nil
	})
	if len(missing) == 0 {
		return nil, nil
	}
	return missing, g.Meta.AdmitCreation(g.ownerOf(r), missing...)
}

// LimitedOwner returns the owner whose share of topics and groups bounds an admitted request. It
// returns nil for an administrator, and for everybody if there is no access control.
func (g *Guard) LimitedOwner(r *remoting.Request) *limits.Owner {
	if !isGuarded(g.Config()) {
		return nil
	}
	if caller, err := g.Authenticate(r); err == nil && g.Access.Unrestricted(&caller) {
		return nil
	}
	return new(g.ownerOf(r))
}

// VisibleGroups returns a test for the groups that the sender of an admitted request may see.
func (g *Guard) VisibleGroups(r *remoting.Request) func(group string) bool {
	caller, err := g.Authenticate(r)
	all := g.Access.Allows(&caller, auth.Cluster(g.Config().BrokerClusterName), auth.Get|auth.List)
	return func(group string) bool {
		if err != nil {
			return false
		}
		return all || g.Access.Allows(&caller, auth.Group(group), auth.Describe)
	}
}

// VisibleTopics is VisibleGroups for topics.
func (g *Guard) VisibleTopics(r *remoting.Request) func(topic string) bool {
	caller, err := g.Authenticate(r)
	all := g.Access.Allows(&caller, auth.Cluster(g.Config().BrokerClusterName), auth.Get|auth.List)
	return func(topic string) bool {
		if err != nil {
			return false
		}
		return all || g.Access.Allows(&caller, auth.Topic(topic), auth.Describe)
	}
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
	// readPasswords is set once the audit log says so. A proxy reads them every second.
	readPasswords atomic.Bool
}

func watchOf(c *remoting.Conn) *connWatch {
	w, _ := c.Data.Load().(*connWatch)
	return w
}

func (g *Guard) opened(c *remoting.Conn) {
	if g.Access.Enabled() {
		c.Data.Store(&connWatch{Watch: g.Access.Watches.Open(c.Close), checker: g.Access.Checker})
	}
}

func (g *Guard) closed(c *remoting.Conn) {
	if w := watchOf(c); w != nil {
		g.Access.Watches.Close(w.Watch)
	}
}

var errForeignMessage = errors.New("the client has no permission for the topic of the message")

// checkEvent keeps the events that contain a message from other tenants. Any user can join any
// producer group, and take any client id.
func checkEvent(c *remoting.Conn, e *brokerapi.Event) error {
	w := watchOf(c)
	allowed := true
	if w == nil {
		return nil
	}
	switch h := e.Header.(type) {
	case *header.CheckTransactionStateRequest:
		allowed = w.Allows(w.checker, auth.Topic(h.Topic), auth.Pub)
	case *header.ReplyMessageRequest:
		allowed = e.RequestTopic == "" || w.Allows(w.checker, auth.Topic(e.RequestTopic), auth.Pub)
	case *header.ConsumeMessageDirectlyResultRequest:
		var v message.View
		allowed = v.Parse(e.Body) == nil && w.Allows(w.checker, auth.Stored(&v, h.ConsumerGroup), auth.Sub)
	}
	if !allowed {
		return errForeignMessage
	}
	return nil
}
