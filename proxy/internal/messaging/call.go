package messaging

import (
	"cmp"
	"context"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/proxy/internal/listener"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	changeMethod = "ChangeInvisibleDuration"
	// maxHold bounds the wait for a master.
	maxHold = 30 * time.Second
	// strangerTimeout bounds the wait for the request of a call without a valid signature.
	strangerTimeout = 10 * time.Second
	// replyMargin is the part of a client's deadline that is kept for the response.
	replyMargin    = 50 * time.Millisecond
	maxClientIDLen = 1024
)

// call is one gRPC call in progress.
type call struct {
	// ctx bounds the requests to brokers.
	ctx     context.Context
	method  string
	stream  grpc.ServerStream
	conn    *listener.Conn
	caller  *upstream.Caller
	owner   limits.Owner
	counted *limits.Budget // Service.Calls or Service.strangers. Nil unless the call is admitted.
	request proto.Message
	charged int           // Bytes taken from Service.Requests.
	room    *atomic.Int64 // Bytes taken from Service.room, or nil.
	result  mqv2.Code

	parsed   *auth.GRPCSignature // See signature.
	identity *auth.Caller        // Nil unless the guard identifies callers.
	checked  bool                // Access control is enforced.
	watch    *auth.Watch         // Set for a telemetry stream.
}

// signature parses the call's signature at its first use, which is the call's admission.
func (c *call) signature() *auth.GRPCSignature {
	if c.parsed == nil {
		c.parsed = auth.ParseGRPCSignature(c.metadata("authorization"), c.metadata("x-mq-date-time"))
	}
	return c.parsed
}

// metadata returns a request header, or "".
func (c *call) metadata(key string) string {
	if values := metadata.ValueFromIncomingContext(c.ctx, key); len(values) > 0 {
		return values[0]
	}
	return ""
}

// intercept checks the caller of every request, and of every command on a telemetry stream, before
// it is served. The request is c.request.
func (s *Service) intercept(c *call) error {
	if id := c.caller.ClientID; strings.TrimSpace(id) == "" || len(id) > maxClientIDLen {
		return mqv2.Code_CLIENT_ID_REQUIRED.Errorf(
			"client id cannot be empty: x-mq-client-id must have 1 to %d bytes", maxClientIDLen)
	}
	if id := c.caller.ClientID; printable.HasControl(id) {
		return mqv2.Code_CLIENT_ID_REQUIRED.Errorf("the client id %.99q in x-mq-client-id has a control character", id)
	}
	if err := s.authorize(c); err != nil || c.counted != &s.strangers {
		return err
	}
	// The user is newer than the copy of the users with which the call began.
	charged := c.charged
	s.release(c)
	if err := s.admit(c); err != nil {
		return err
	}
	return s.charge(c, charged)
}

// read receives, charges and intercepts the next request of a call.
func (s *Service) read(c *call, request proto.Message) error {
	in := &incoming{request: request}
	if err := s.await(c, in); err != nil {
		return err
	}
	if in.err != nil {
		return mqv2.Code_BAD_REQUEST.Errorf("malformed request: %v", in.err)
	}
	c.request = request
	if err := s.charge(c, in.size); err != nil {
		return err
	}
	return s.intercept(c)
}

// await receives a request. A caller that will be refused has strangerTimeout for its first one.
func (s *Service) await(c *call, in *incoming) error {
	if _, isSend := in.request.(*mqv2.SendMessageRequest); isSend && c.counted != &s.strangers {
		return s.receiveSend(c, in)
	}
	if c.counted != &s.strangers || c.request != nil {
		return c.stream.RecvMsg(in)
	}
	received := make(chan error, 1)
	s.Cluster.Go("first request", func(context.Context) { // It ends with the call.
		err := errPanicked
		defer func() { received <- err }()
		err = c.stream.RecvMsg(in)
	})
	select {
	case err := <-received:
		return err
	case <-time.After(strangerTimeout):
	}
	if _, passes := s.peek(c); passes { // The user is newer than the call.
		return <-received
	}
	return status.Errorf(codes.DeadlineExceeded, "a call without a valid signature must send its request within %v",
		strangerTimeout)
}

// charge reserves memory until the call ends.
func (s *Service) charge(c *call, size int) error {
	if !s.Requests.Take(c.owner, size) {
		return overLimit(c.owner, limits.RequestBytes)
	}
	c.charged += size
	return nil
}

// do sends a request to a broker on behalf of the caller.
func (s *Service) do(c *call, broker string, rc code.Request, h header.Appender, data []byte) (*remoting.Reply, error) {
	req := upstream.Request{Caller: c.caller, Code: rc, Header: h, Body: data}
	return s.Cluster.LinkOf(c.caller).Do(c.ctx, broker, req)
}

// handler wraps a method in admission, metrics and the translation of errors.
func (s *Service) handler(method string, serve func(*call) error) grpc.StreamHandler {
	return func(_ any, stream grpc.ServerStream) (err error) {
		start := time.Now()
		ctx := stream.Context()
		c := &call{ctx: ctx, method: method, stream: stream, conn: listener.FromContext(ctx), result: mqv2.Code_OK}
		c.caller = &upstream.Caller{Addr: c.conn.Peer, ClientID: c.metadata("x-mq-client-id")}
		defer func() {
			s.release(c)
			s.Observe(method, c.result, time.Since(start))
		}()
		if panics.Contain(s.Log, func() { err = s.run(c, serve) }) != nil {
			c.result = mqv2.Code_INTERNAL_SERVER_ERROR
			return errPanicked
		}
		return err
	}
}

var errPanicked = status.Error(codes.Internal, "internal error")

// run admits and serves a call.
func (s *Service) run(c *call, serve func(*call) error) error {
	if err := s.admit(c); err != nil {
		return c.fail(err)
	}
	if err := serve(c); err != nil {
		return c.fail(err)
	}
	return nil
}

// admit finds the owner of a call by its metadata, before its request is read, and counts the call.
func (s *Service) admit(c *call) error {
	caller, passes := s.peek(c)
	calls := &s.strangers
	c.owner = limits.OwnerOf(caller.Identity(), c.caller.Addr.Addr())
	if passes {
		if err := c.conn.Identify(c.owner.User, caller.IsAdmin()); err != nil {
			return mqv2.Code_TOO_MANY_REQUESTS.Errorf("%v", err)
		}
		calls = &s.Calls
	}
	if !calls.Take(c.owner, 1) {
		return overLimit(c.owner, calls.Name)
	}
	c.counted = calls
	return nil
}

// release returns what a call holds of the limits.
func (s *Service) release(c *call) {
	if c.counted != nil {
		c.counted.Release(c.owner, 1)
	}
	s.Requests.Release(c.owner, c.charged)
	s.releaseRoom(c)
	c.counted = nil
	c.charged = 0
}

func overLimit(o limits.Owner, limit limits.Name) error {
	return mqv2.Code_TOO_MANY_REQUESTS.Errorf("flow limit: %s already has its share of the proxy's limit %s", o, limit)
}

// fail ends a call with an error, as a status inside a response if the stream still works.
func (c *call) fail(err error) error {
	if transport, ok := status.FromError(err); ok {
		c.result = cmp.Or(transportCodes[transport.Code()], mqv2.Code_BAD_REQUEST)
		return err
	}
	outcome := statusOf(err)
	c.result = outcome.Code
	// Clients adopt the handle in this method's response even after a failure.
	if req, ok := c.request.(*mqv2.ChangeInvisibleDurationRequest); ok {
		return c.stream.SendMsg(&mqv2.ChangeInvisibleDurationResponse{
			Status: outcome, ReceiptHandle: req.ReceiptHandle,
		})
	}
	needsTransportStatus := c.method == changeMethod || c.method == reflectionMethod
	if needsTransportStatus && outcome.Code == mqv2.Code_TOO_MANY_REQUESTS {
		return status.Error(codes.ResourceExhausted, outcome.Message)
	}
	return c.sendStatus(outcome)
}

// sendStatus sends a response with only a status, which is field 1 of every response type.
func (c *call) sendStatus(outcome *mqv2.Status) error {
	return c.stream.SendMsg(&mqv2.HeartbeatResponse{Status: outcome})
}

type requestOf[T any] interface {
	*T
	proto.Message
}

type response interface{ GetStatus() *mqv2.Status }

// streaming describes a method with one request and any number of responses.
func streaming[T any, P requestOf[T]](s *Service, method string, serve func(*call, P) error) grpc.StreamDesc {
	return grpc.StreamDesc{StreamName: method, ServerStreams: true, Handler: s.handler(method, func(c *call) error {
		req := P(new(T))
		if err := s.read(c, req); err != nil {
			return err
		}
		return serve(c, req)
	})}
}

// unary describes a method with one request and one response.
func unary[T any, P requestOf[T]](s *Service, method string, serve func(*call, P) (response, error)) grpc.StreamDesc {
	return streaming(s, method, func(c *call, req P) error {
		defer c.limit(maxHold)()
		answer, err := serve(c, req)
		if err != nil {
			return err
		}
		c.result = answer.GetStatus().GetCode()
		return c.stream.SendMsg(answer)
	})
}

// limit ends c.ctx after timeout, or shortly before the client's deadline.
func (c *call) limit(timeout time.Duration) (cancel context.CancelFunc) {
	if deadline, ok := c.ctx.Deadline(); ok {
		left := time.Until(deadline)
		timeout = min(timeout, left-min(replyMargin, left/10))
	}
	c.ctx, cancel = context.WithTimeout(c.ctx, timeout)
	return cancel
}

// background returns a call for work that the proxy does for a client outside its calls.
func background(caller *upstream.Caller) (*call, context.CancelFunc) {
	c := &call{ctx: context.Background(), caller: caller}
	return c, c.limit(backgroundTimeout)
}
