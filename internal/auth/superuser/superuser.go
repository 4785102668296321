// Package superuser lets a super user administer name servers and controllers without the cluster secret,
// which Apache RocketMQ's tools cannot use. Only brokers know users, so they check the signature.
package superuser

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// askTimeout bounds the wait for the brokers. Tools wait for three seconds.
	askTimeout = time.Second
	// maxRequestBytes bounds what a stranger can make a server send to each broker.
	maxRequestBytes = 64 << 10
	workers         = 2
	maxWaiting      = 64
)

// Gate admits the requests of tools that are otherwise reserved for members of the cluster.
type Gate struct {
	Codes     []code.Request
	TLS       *remoting.TLS
	Transport cluster.Transport
	// Brokers returns the addresses of all brokers that the server knows.
	Brokers func() []string
	// IsDone, if it is set, reports whether a request would change nothing. Any caller then gets a success.
	// It may block.
	IsDone func(*remoting.Request) bool
	// Lane is from NewLane. The server must run it.
	Lane *remoting.Lane
}

// NewLane returns the lane in which requests wait for the brokers.
func NewLane() *remoting.Lane {
	return remoting.NewLane("signatures", workers, maxWaiting, 2*askTimeout)
}

// Decides reports whether the gate decides a request of a caller that is no member. The server must
// treat such a request as public.
func (g *Gate) Decides(rc code.Request) bool {
	return g.TLS.MembershipEnforced() && slices.Contains(g.Codes, rc)
}

// Protect puts the gate before the routes of its codes, and returns the table.
func (g *Gate) Protect(table []remoting.Route) []remoting.Route {
	for i, route := range table {
		if slices.Contains(g.Codes, route.Code) {
			serve := func(r *remoting.Request) error { return g.serve(route, r) }
			table[i] = remoting.Route{Code: route.Code, Serve: serve}
		}
	}
	return table
}

func (g *Gate) serve(route remoting.Route, r *remoting.Request) error {
	switch {
	case r.In(g.Lane):
		refusal := g.check(r)
		if refusal != nil && g.IsDone != nil && g.IsDone(r) {
			return r.OK(nil, nil)
		} else if refusal != nil {
			g.TLS.RecordRefusal(r)
			return refusal
		}
		r.User = strings.Clone(auth.StatedUser(&r.Command))
	case r.OnLane(): // It has passed the gate.
		return route.Serve(r)
	case !r.FromPeer() && g.Decides(route.Code):
		return g.Lane.Redo()
	}
	if route.Lane != nil {
		return route.Lane.Redo()
	}
	return route.Serve(r)
}

func (g *Gate) check(r *remoting.Request) error {
	if auth.StatedUser(&r.Command) == "" {
		return refuse("sign as a super user, or set " + cluster.SecretVariable)
	}
	if r.Size() > maxRequestBytes {
		return refuse("a request of this size needs " + cluster.SecretVariable)
	}
	fields := []string{rocketmq.HopField, r.Conn.RemoteAddr()}
	r.EachExt(func(key, value []byte) bool {
		if !strings.HasPrefix(string(key), rocketmq.HopField) {
			fields = append(fields, string(key), string(value))
		}
		return true
	})
	question := cluster.Request{Code: code.CheckSuperUser, Header: rocketmq.WithFields(nil, fields...), Body: r.Body}
	brokers := g.Brokers()
	answers := make([]error, len(brokers))
	cluster.Parallel(brokers, func(i int, addr string) {
		answers[i] = cluster.Via(g.Transport, askTimeout).Do(context.Background(), addr, question)
	})
	return verdict(answers)
}

// verdict admits a caller whom one broker confirms and none denies. Clusters that share a server can
// have different users, and the super user of one must not administer the others.
func verdict(answers []error) error {
	switch {
	case slices.ContainsFunc(answers, func(err error) bool { return cluster.Code(err) == code.NoPermission }):
		return refuse("a broker does not know the signature as a super user's")
	case !slices.Contains(answers, nil):
		return refuse("no broker could check the signature")
	}
	return nil
}

func refuse(cause string) error {
	return code.New(code.NoPermission, "only members of the cluster may send this request, and super users: %s", cause)
}
