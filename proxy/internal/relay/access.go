package relay

import (
	"context"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/proxy/internal/guard"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// authenticate identifies the sender of a request, and counts the connection for it.
func (e *exchange) authenticate(cmd *remoting.Command) (auth.Caller, error) {
	if !e.relay.Guard.Enabled() {
		return auth.Caller{}, nil
	}
	caller, err := e.relay.Guard.Authenticate(cmd, e.caller.Addr.Addr())
	if err != nil {
		return caller, err
	}
	if err := e.conn.Identify(caller.Identity(), caller.IsAdmin(), 0); err != nil {
		return caller, code.New(code.SystemBusy, "%v", err)
	}
	return caller, nil
}

// admit serves a request if it is allowed. It does not block. caller and err are what authenticate has
// returned for that version of the users.
func (e *exchange) admit(
	cmd *remoting.Command, version guard.Version, caller auth.Caller, err error, serve func(*exchange),
) {
	if !e.relay.Guard.Enabled() {
		serve(e)
		return
	}
	large := auth.NeedsOf(e.request.Code).More != nil && len(cmd.Body) > limits.MaxInlineBody
	if !large && err == nil {
		err = e.authorize(cmd, caller)
	}
	if !large && err == nil {
		serve(e)
		return
	}
	e.admitLater(version, caller, large && err == nil, err, serve)
}

// admitLater makes the checks that are too slow for the reader, and repeats a refusal with newer users.
func (e *exchange) admitLater(version guard.Version, caller auth.Caller, large bool, err error, serve func(*exchange)) {
	e.spawn("admit", func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, holdTimeout)
		defer cancel()
		usersAreNewer := func() bool {
			return err != nil && e.fields.get("AccessKey") != "" && e.relay.Guard.Outdated(ctx, version)
		}
		if large || usersAreNewer() {
			err = auth.AsReceived(e.request.Code, e.fields, e.request.Body, func(again *remoting.Command) (err error) {
				if !large {
					if caller, err = e.authenticate(again); err != nil {
						return err
					}
				}
				return e.authorize(again, caller)
			})
		}
		if err != nil {
			e.conclude(nil, err)
			return
		}
		serve(e)
	})
}

// authorize checks a request as it has arrived. The link checks it again as it leaves, together with
// any stored message that it names.
func (e *exchange) authorize(cmd *remoting.Command, caller auth.Caller) error {
	g := e.relay.Guard
	needs := auth.NeedsOf(e.request.Code)
	e.request.Caller = &upstream.Caller{Addr: e.caller.Addr, Identity: &caller, Signs: true}
	granted := func(res auth.Resource, actions auth.Action) error {
		if needs.Lasting {
			e.watch.Add(g.Checker, &caller, res, actions)
		}
		return nil
	}
	check := func() error { return g.AuthorizeRequest(&caller, needs, cmd, g.ClusterName, granted) }
	if needs.More == nil {
		return check()
	}
	return e.relay.Cluster.WhileDecoding(&e.request, check)
}

// filterEvents withholds transaction checks, which contain the message, from other tenants.
func (x *Relay) filterEvents(c *client) upstream.EventFunc {
	return func(broker string, r *remoting.Request) {
		if g := x.Guard; g.Enabled() && code.Request(r.Code) == code.CheckTransactionState &&
			!c.watch.Allows(g.Checker, auth.Topic(auth.Field(&r.Command, "topic")), auth.Pub) {
			r.Reply(code.NoPermission, "the producer may not publish to the transaction's topic", nil, nil)
			return
		}
		c.onEvent(broker, r)
	}
}
