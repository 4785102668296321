package upstream

import (
	"errors"
	"net/netip"
	"slices"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// Caller identifies the client on whose behalf a request is made.
type Caller struct {
	Addr     netip.AddrPort
	ClientID string // Empty for a remoting client.
	// Signer signs the requests. If it is empty, they keep any signature of the client.
	Signer auth.Credentials
	// User is the client's user, if the proxy has verified it. A broker accounts the requests to it.
	User string
}

// Request is a remoting request. It may be sent more than once.
type Request struct {
	// Caller is nil for the proxy's own requests.
	Caller *Caller
	Code   code.Request
	Header header.Appender
	Body   []byte
	Oneway bool
	// Late, if set, receives a reply that arrives after the caller has stopped waiting.
	Late func(*remoting.Reply)
}

// stamp returns the header with which a request leaves the proxy. Every request to a broker
// passes through it.
func (c *Cluster) stamp(req Request) header.Appender {
	return c.markForwarded(req.Caller, c.signer(req).Sign(req.Header, req.Body))
}

func (c *Cluster) signer(req Request) auth.Credentials {
	if req.Caller != nil {
		return req.Caller.Signer
	}
	return c.cfg.Credentials()
}

// HasCode reports whether err is a server's refusal with one of the given codes.
func HasCode(err error, list ...code.Response) bool {
	refusal, ok := errors.AsType[*code.Error](err)
	return ok && slices.Contains(list, refusal.Code)
}

// decode returns the JSON body of a reply.
func decode[T any](reply *remoting.Reply, err error) (*T, error) {
	if err != nil {
		return nil, err
	}
	value := new(T)
	return value, fastjson.Unmarshal(reply.Body, value)
}
