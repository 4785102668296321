// Package cluster is how tools and servers reach a cluster: it signs a request, bounds its time,
// and tries name servers and controllers in turn. It works with Castor and with Apache RocketMQ 5.
//
// A broker's registration, its link to the controllers and a proxy's links to masters keep state
// between requests, and have their own code.
package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// DefaultTimeout bounds one request, as in Java's DefaultMQAdminExt.
	DefaultTimeout = 5 * time.Second
	// NoTimeout leaves the bound to the context.
	NoTimeout time.Duration = math.MaxInt64
	// maxParallel bounds the concurrent calls of Parallel.
	maxParallel = 32
)

// Transport sends a request and returns its response. It must be safe for concurrent use.
// *remoting.Client implements it.
type Transport interface {
	Call(ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte) (*remoting.Reply, error)
}

// Config holds the dependencies of a Client.
type Config struct {
	NameServers []string
	Transport   Transport        // The caller closes it.
	Credentials auth.Credentials // They sign every request, unless they are empty.
	Timeout     time.Duration    // For one request to one server. Zero means DefaultTimeout.
	// Origin is the rocketmq.OriginField of every request, unless it is empty.
	Origin string
}

// Client sends requests. It is safe for concurrent use and cheap to create.
type Client struct {
	Config
	answered atomic.Int32 // The index of the name server that answered last.
}

// New returns a client. It opens no connection.
func New(cfg Config) *Client { return &Client{Config: cfg} }

// Via returns a client for a server, whose transport signs requests itself.
func Via(t Transport, timeout time.Duration, nameServers ...string) *Client {
	return New(Config{Transport: t, Timeout: timeout, NameServers: nameServers})
}

// Request is a remoting request.
type Request struct {
	Code    code.Request
	Header  header.Appender
	Body    []byte
	Timeout time.Duration // Zero means that of the client.
}

// Call sends a request to one server. A response other than SUCCESS is returned together with a
// *ResponseError. After any other error, the response is nil.
func (c *Client) Call(ctx context.Context, addr string, req Request) (*remoting.Reply, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(req.Timeout, c.Timeout, DefaultTimeout))
	defer cancel()
	if c.Origin != "" {
		req.Header = rocketmq.WithFields(req.Header, rocketmq.OriginField, c.Origin)
	}
	r, err := c.Transport.Call(ctx, addr, req.Code, c.Credentials.Sign(req.Header, req.Body), req.Body)
	if err == nil && code.Response(r.Code) != code.Success {
		err = refusalOf(r, addr)
		_, isTool := c.Transport.(*toolTransport)
		if isTool && Code(err) == code.NoPermission && c.Credentials.AccessKey == "" &&
			auth.LacksCredentials(string(r.Remark)) {
			err = &AccessError{err, needsCredentials}
		}
	}
	return r, err
}

// unknownToAuthorization is the remark with which the access control of Apache RocketMQ 5.5.1 refuses a request that
// it does not know, even to a super user.
const unknownToAuthorization = "authorization context is empty."

// refusalOf returns the error of a response. A request that the server does not know always gets the same code,
// because callers tell Apache's brokers from Castor's by it.
func refusalOf(r *remoting.Reply, addr string) *ResponseError {
	e := &ResponseError{Code: code.Response(r.Code), Remark: string(r.Remark), Addr: addr}
	if e.Code == code.NoPermission && e.Remark == unknownToAuthorization {
		e.Code = code.RequestCodeNotSupported
	}
	return e
}

// Do is Call for a request whose response has no content.
func (c *Client) Do(ctx context.Context, addr string, req Request) error {
	_, err := c.Call(ctx, addr, req)
	return err
}

// ResponseError is a server's refusal. Its text has the form of Java's, which scripts match.
type ResponseError struct {
	Code   code.Response
	Remark string
	Addr   string // Empty for a name server.
}

func (e *ResponseError) Error() string {
	line, _, _ := strings.Cut(strings.TrimSpace(e.Remark), "\n")
	s := fmt.Sprintf("CODE: %d  DESC: %s", e.Code, printable.Line(strings.TrimSuffix(line, "\r")))
	if e.Addr != "" {
		s += " BROKER: " + e.Addr
	}
	return s
}

// Unwrap returns the refusal in the form that a server passes on to its own client.
func (e *ResponseError) Unwrap() error { return &code.Error{Code: e.Code, Remark: e.Remark} }

// Code returns the code of the ResponseError in err's chain, or 0 if there is none.
func Code(err error) code.Response {
	if e, ok := errors.AsType[*ResponseError](err); ok {
		return e.Code
	}
	return 0
}

// First tries the servers in order. It returns the first result, or the last error.
func First[S, T any](servers []S, f func(S) (T, error)) (result T, err error) {
	err = errors.New("there is no server to ask: the list of addresses is empty")
	for _, server := range servers {
		if result, err = f(server); err == nil {
			break
		}
	}
	return result, err
}

// Parallel calls f for all items, several at a time, and waits for the calls.
func Parallel[T any](items []T, f func(int, T)) {
	var wg panics.Group
	slots := make(chan struct{}, maxParallel)
	for i, item := range items {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			f(i, item)
		})
	}
	wg.Wait()
}

// Body decodes the JSON body of a successful response. An empty body gives the zero value.
func Body[T any](r *remoting.Reply, err error) (*T, error) {
	if err != nil {
		return nil, err
	}
	v := new(T)
	if len(r.Body) == 0 {
		return v, nil
	}
	if err := fastjson.UnmarshalTrusted(r.Body, v); err != nil {
		return nil, fmt.Errorf("the server sent a malformed response: %w", err)
	}
	return v, nil
}

// Header decodes the header of a successful response.
func Header[T any, P interface {
	*T
	header.Setter
}](r *remoting.Reply, err error) (T, error) {
	var h T
	if err == nil {
		err = r.Decode(P(&h))
	}
	return h, err
}

// Properties decodes a body in the format of java.util.Properties.
func Properties(r *remoting.Reply, err error) (map[string]string, error) {
	if err != nil {
		return nil, err
	}
	list, err := conf.ParseProperties(r.Body)
	if err != nil {
		return nil, fmt.Errorf("the server sent a malformed response: %w", err)
	}
	config := make(map[string]string, len(list))
	for _, p := range list {
		config[p.Key] = p.Value
	}
	return config, nil
}
