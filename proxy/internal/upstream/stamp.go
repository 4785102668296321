package upstream

import (
	"context"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// The request that is judged is the one that is carried out.
//
// A proxy checks a request when it arrives. But what leaves can be a translation, with fields that
// come from a handle, and the broker may check nothing or see only the proxy's account. So a request
// is checked again as it leaves, by the table that brokers apply. The one exception is a relayed request
// that keeps its client's signature, on its way to a broker that checks it.

// Access is the access control of a proxy.
type Access struct {
	*auth.Checker
	// Own returns the signer of the proxy's own requests.
	Own func() auth.Credentials
	// SignerFor returns the signer of a client's requests. toMember is set if the connection has proved
	// membership of the cluster, so that the broker believes the client's address.
	SignerFor func(caller *auth.Caller, toMember bool) auth.Credentials
}

// refusedError means that the proxy does not send a request. It says nothing about the broker.
type refusedError struct{ error }

func (e refusedError) Unwrap() error { return e.error }

// stamp returns the header and the body with which a request leaves on a connection, or a refusedError. Every
// request to a broker passes through it. It does not block, and so leaves a stored message to checkMessage.
func (c *Cluster) stamp(req Request, to *attachment) (header.Appender, []byte, error) {
	access := &c.cfg.Access
	if req.Caller == nil {
		h := access.Own().Sign(req.Header, req.Body)
		if to.isCastor {
			h = req.Doubt.Mark(h)
		}
		return h, req.Body, nil
	}
	marked := forwardedHeader{inner: req.Header}
	if identity := req.Caller.Identity; identity != nil {
		signer := access.SignerFor(identity, to.conn.IsMember())
		isUnchanged := req.Caller.Signs && signsAsCaller(identity, signer)
		if needs := auth.NeedsOf(req.Code); needs.More != nil && !to.isCastor && c.judges(identity) {
			req.Body = needs.PlainBody(req.Body)
			isUnchanged = false
		}
		if !isUnchanged {
			marked.inner = signer.Sign(req.Header, req.Body)
		}
		if !isUnchanged || !to.authorizes() {
			if err := c.authorize(identity, req, marked.inner, to); err != nil {
				return nil, nil, refusedError{err}
			}
		}
		if signer.AccessKey != "" && signer.AccessKey != identity.Identity() {
			marked.user = identity.Identity()
		}
	}
	if !to.isCastor {
		return marked.inner, req.Body, nil
	}
	if c.cfg.TLS.IsMember() || to.conn.IsMember() {
		marked.addr = req.Caller.Addr.String()
	} else if !access.Authorizes() {
		marked.origin = req.Caller.Addr.Addr().String()
	}
	marked.hasReadBody = len(req.Body) > 0 && auth.NeedsOf(req.Code).More != nil
	return req.Doubt.Mark(marked), req.Body, nil
}

// signsAsCaller reports whether a broker that gets the signer's signature sees the caller's own user.
func signsAsCaller(caller *auth.Caller, signer auth.Credentials) bool {
	return caller.Verified && signer == caller.Credentials()
}

// judges reports whether the proxy refuses what a caller's rules do not allow. One that only logs has logged the
// request at its arrival.
func (c *Cluster) judges(caller *auth.Caller) bool {
	return !c.cfg.Access.LogsOnly() && !c.cfg.Access.Unrestricted(caller)
}

// authorize applies the needs of a request to the fields h with which it leaves.
func (c *Cluster) authorize(caller *auth.Caller, req Request, h header.Appender, to *attachment) error {
	if !c.judges(caller) {
		return nil
	}
	return auth.AsReceived(req.Code, h, req.Body, func(cmd *remoting.Command) error {
		needs := auth.NeedsOf(req.Code)
		if !to.isCastor {
			if err := needs.CheckAliases(cmd); err != nil {
				return err
			}
		}
		check := func() error { return c.cfg.Access.AuthorizeRequest(caller, needs, cmd, c.cfg.ClusterName, nil) }
		if needs.More == nil {
			return check()
		}
		return c.WhileDecoding(&req, check)
	})
}

// mustReadMessage reports whether the proxy has to check the stored message that a request names.
// That costs a round trip, so it is left to a broker that is known to make the same check of the same user.
func (c *Cluster) mustReadMessage(req Request, to *attachment) bool {
	if req.Caller == nil || req.Caller.Identity == nil || auth.NeedsOf(req.Code).Message == nil {
		return false
	}
	if c.cfg.Access.Unrestricted(req.Caller.Identity) {
		return false
	}
	return !to.authorizes() || !c.showsUser(req.Caller.Identity, to)
}

// authorizes reports whether the broker is known to apply auth.NeedsOf to every request.
func (a *attachment) authorizes() bool {
	known := a.group.limits.Load()
	if !a.isCastor || known == nil {
		return false
	}
	mayTrustProxy := known.hasACLFiles && !a.conn.IsMember() // Their white list may have the address that it sees.
	return known.authorizes && !mayTrustProxy
}

// showsUser reports whether a Castor broker gets a caller's requests with the caller's own signature.
func (c *Cluster) showsUser(caller *auth.Caller, to *attachment) bool {
	return to.isCastor && signsAsCaller(caller, c.cfg.Access.SignerFor(caller, to.conn.IsMember()))
}

// checkMessage reads the stored message that a request names, and returns a refusedError unless the
// caller has the rights that the request needs on it.
func (c *Cluster) checkMessage(ctx context.Context, req Request, to *attachment) error {
	caller := req.Caller.Identity
	needs := auth.NeedsOf(req.Code).Message
	err := auth.AsReceived(req.Code, req.Header, req.Body, func(cmd *remoting.Command) error {
		offset := needs.Offset(cmd)
		if offset < 0 {
			return code.New(code.InvalidParameter, "the request does not name the log offset of a message")
		}
		view := Request{Code: code.ViewMessageByID, Header: &header.ViewMessageRequest{Offset: offset}}
		reply, err := c.Shared.Do(ctx, to.group.name, view)
		if HasCode(err, code.NoPermission) && c.showsUser(caller, to) {
			return nil // A broker that checks the proxy's account checks the caller's too.
		} else if err != nil {
			return err
		}
		var v message.View
		if err := v.Parse(reply.Body); err != nil {
			return err
		}
		// Apache's brokers would commit any other record too, to the topic that its properties name.
		if needs.Transaction && !to.isCastor && !rocketmq.TopicIs(string(v.Topic()), rocketmq.Undecided) {
			return code.New(code.NoPermission, "the message at that offset is no half message")
		}
		return c.cfg.Access.AuthorizeMessage(caller, needs, cmd, &v)
	})
	if err != nil && !c.cfg.Access.LogsOnly() {
		return refusedError{err}
	}
	return nil
}

// forwardedHeader keeps a client's request from getting the rights of the proxy's membership and
// address, and from being accounted to the proxy's user.
type forwardedHeader struct {
	inner header.Appender // It may be nil.
	addr  string          // It is the client's address, or empty if the proxy is no member.
	user  string          // It is the client's user if another one has signed, and otherwise empty.
	// origin is the client's IP address if the proxy is no member and enforces no rules, and otherwise empty.
	origin string
	// hasReadBody is set if the body names resources. See auth.Needs.CheckSpelling.
	hasReadBody bool
}

// AppendFields implements header.Appender.
func (f forwardedHeader) AppendFields(w *header.Writer) {
	if f.inner != nil {
		f.inner.AppendFields(w)
	}
	if f.addr != "" {
		w.String(rocketmq.HopField, f.addr)
	}
	if f.origin != "" {
		w.String(rocketmq.HopOriginField, f.origin)
	}
	if f.hasReadBody {
		w.Bool(rocketmq.SpellingField, true)
	}
	if f.user != "" {
		w.String(rocketmq.UserField, f.user)
	}
}
