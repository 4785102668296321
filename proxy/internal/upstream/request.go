package upstream

import (
	"errors"
	"net/netip"
	"slices"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// Caller identifies the client on whose behalf a request is made.
type Caller struct {
	Addr     netip.AddrPort
	ClientID string // Empty for a remoting client.
	// Identity is the client as the proxy has authenticated it. It is nil if the proxy identifies nobody,
	// and the requests then keep any signature of the client.
	Identity *auth.Caller
	// Signs is set for a remoting client, whose requests have its own signature.
	Signs bool
}

func (c *Caller) owner() limits.Owner {
	var user string
	if c.Identity != nil {
		user = c.Identity.Identity()
	}
	return limits.OwnerOf(user, c.Addr.Addr())
}

// Request is a remoting request. It may be sent more than once.
type Request struct {
	// Caller is nil for the proxy's own requests.
	Caller *Caller
	Code   code.Request
	Header header.Appender
	Body   []byte
	Oneway bool
	// Doubt has the outcomes of the attempts at a send. See NoteAttempt.
	Doubt remoting.Doubt
	// isOfLink is set if the request stands for the link's newest heartbeat. See Link.Register.
	isOfLink bool
	// Late, if set, receives a reply that arrives after the caller has stopped waiting.
	Late func(*remoting.Reply)
}

// NoteAttempt records the result of an attempt, so that Link.Call knows whether it repeats a send.
func (req *Request) NoteAttempt(reply *remoting.Reply, err error) {
	if rocketmq.IsSend(req.Code) && !hasNotLeft(err) {
		req.Doubt.Note(reply, err)
	}
}

// WhileDecoding calls work, which decodes the body of a client's request, once there is memory for
// that. Only a body that is too large for a connection's reader waits.
func (c *Cluster) WhileDecoding(req *Request, work func() error) error {
	return c.decoding.Run(req.Caller.owner(), len(req.Body), len(req.Body) > limits.MaxInlineBody, work)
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
	return value, fastjson.UnmarshalTrusted(reply.Body, value)
}
