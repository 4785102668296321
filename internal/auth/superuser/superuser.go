// Package superuser lets a super user administer name servers and controllers without the cluster secret,
// which Apache RocketMQ's tools cannot use. Only brokers know users, so they check the signature.
//
// Its Gate also keeps strangers out of a cluster that has users but no secret. See package pass.
package superuser

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/auth/pass"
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
	// Codes are the requests that a super user may send if a cluster secret is enforced. Without a secret, it
	// may send all, and a user with the right to manage the cluster's settings may send these.
	Codes []code.Request
	// IsPublic selects the requests that anybody may send.
	IsPublic func(code.Request) bool
	// Members knows the members of a cluster without a secret.
	Members   *pass.Keeper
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

// Protect puts the gate before all routes that are not public, and returns the table.
func (g *Gate) Protect(table []remoting.Route) []remoting.Route {
	for i, route := range table {
		if !g.IsPublic(route.Code) {
			serve := func(r *remoting.Request) error { return g.serve(route, r) }
			table[i] = remoting.Route{Code: route.Code, Serve: serve}
		}
	}
	return table
}

func (g *Gate) serve(route remoting.Route, r *remoting.Request) error {
	switch {
	case r.In(g.Lane):
		refusal := g.Check(r)
		if refusal != nil && g.IsDone != nil && g.IsDone(r) {
			return r.OK(nil, nil)
		} else if refusal != nil {
			return g.recordRefusal(r, refusal)
		}
		if !g.TLS.MembershipEnforced() && g.sufficientAction(route.Code) == 0 {
			g.Members.Learn(passOf(r), r.Conn.RemoteAddr())
		}
		r.User = strings.Clone(auth.StatedUser(&r.Command))
	case r.OnLane(): // It has passed the gate.
		return route.Serve(r)
	case g.isMember(r):
	case auth.StatedUser(&r.Command) == "" && !slices.Contains(g.Codes, route.Code):
		return g.recordRefusal(r, g.Check(r))
	default:
		return g.Lane.Redo()
	}
	if route.Lane != nil {
		return route.Lane.Redo()
	}
	return route.Serve(r)
}

// isMember is true for everybody while the server is open.
func (g *Gate) isMember(r *remoting.Request) bool {
	if r.FromPeer() || g.TLS.MembershipEnforced() {
		return r.FromPeer()
	}
	return g.Members.Admits(passOf(r), isRepeatedByBrokers(code.Request(r.Code)), r.Conn.RemoteAddr())
}

func passOf(r *remoting.Request) pass.Pass {
	text, _ := r.Ext(pass.Field)
	return pass.Parse(text)
}

// isRepeatedByBrokers reports whether a request shows that a broker is running.
func isRepeatedByBrokers(rc code.Request) bool {
	return rc == code.RegisterBroker || rc == code.QueryDataVersion || rc == code.BrokerHeartbeat
}

// recordRefusal returns the refusal, with the remedy for a server that remembers another cluster.
func (g *Gate) recordRefusal(r *remoting.Request, refusal error) error {
	g.TLS.RecordRefusal(r)
	cause, ok := errors.AsType[*code.Error](refusal)
	signatureWouldDo := slices.Contains(g.Codes, code.Request(r.Code)) && !errors.Is(refusal, errNoBroker)
	if !ok || signatureWouldDo || g.TLS.MembershipEnforced() {
		return refusal
	}
	return code.New(cause.Code, "%s; if the brokers with users are gone for good, "+
		"start this server once with clusterAuthMode=permissive", cause.Remark)
}

// Check returns nil if the signer of a request may send it. It blocks, unless the request names no user.
func (g *Gate) Check(r *remoting.Request) error {
	switch isSigned := auth.StatedUser(&r.Command) != ""; {
	case !isSigned && g.TLS.MembershipEnforced():
		return refuse("sign as a super user, or set " + cluster.SecretVariable)
	case !isSigned:
		return refuse("sign as a super user")
	}
	if r.Size() > maxRequestBytes {
		return refuse("a request of this size needs " + cluster.SecretVariable)
	}
	fields := []string{rocketmq.HopField, r.Conn.RemoteAddr()}
	if action := g.sufficientAction(code.Request(r.Code)); action != 0 {
		fields = append(fields, rocketmq.ActionField, action.String())
	}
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
		answers[i] = g.ask(addr, question)
	})
	return verdict(answers)
}

// sufficientAction returns the action on the cluster that lets a user send a request, or 0 if that needs a
// super user. They are the actions that a broker asks for its own settings.
func (g *Gate) sufficientAction(rc code.Request) auth.Action {
	switch {
	case g.TLS.MembershipEnforced() || !slices.Contains(g.Codes, rc):
		return 0
	case rc == code.GetNamesrvConfig || rc == code.GetControllerConfig:
		return auth.Get
	}
	return auth.Update
}

// ask tries TLS too if a broker ends the connection. The broker may enforce it, although nothing has
// made this server's file ask for it.
func (g *Gate) ask(addr string, question cluster.Request) error {
	err := cluster.Via(g.Transport, askTimeout).Do(context.Background(), addr, question)
	if !errors.Is(err, remoting.ErrClosed) || g.TLS.Client() != nil || g.TLS.IsMember() {
		return err
	}
	encrypting := g.TLS.NewEncryptingClient()
	defer encrypting.Close()
	return cluster.Via(encrypting, askTimeout).Do(context.Background(), addr, question)
}

var errNoBroker = refuse("no broker could check the signature")

// verdict admits a caller whom one broker confirms and none denies. Clusters that share a server can
// have different users, and the super user of one must not administer the others.
func verdict(answers []error) error {
	switch {
	case slices.ContainsFunc(answers, func(err error) bool { return cluster.Code(err) == code.NoPermission }):
		return refuse("a broker does not know the signature as a super user's")
	case !slices.Contains(answers, nil):
		return errNoBroker
	}
	return nil
}

func refuse(cause string) error {
	return code.New(code.NoPermission, "only members of the cluster may send this request, and super users: %s", cause)
}
