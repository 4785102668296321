package proxytest

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// Fields are the ext fields of a request or a reply.
type Fields map[string]string

// AppendFields implements header.Appender.
func (f Fields) AppendFields(w *header.Writer) {
	for key, value := range f {
		w.String(key, value)
	}
}

// FieldsOf copies the ext fields of a command.
func FieldsOf(c *remoting.Command) Fields {
	f := Fields{}
	c.EachExt(func(key, value []byte) bool {
		f[string(key)] = string(value)
		return true
	})
	return f
}

// Expect ends the test unless each key=value is among the fields. An empty value may be missing.
func (f Fields) Expect(t testing.TB, pairs ...string) {
	t.Helper()
	for _, pair := range pairs {
		key, want, _ := strings.Cut(pair, "=")
		check.Equal(t, "the field "+key, f[key], want)
	}
}

// Request is a request that a Script has received.
type Request struct {
	remoting.Ticket
	Fields
	Body     string
	Oneway   bool
	Language code.Language
	At       time.Time
}

// Handler answers a request, or leaves that to the test. It must not block.
type Handler func(*Request)

// Answer returns a handler that succeeds.
func Answer(fields Fields, body string) Handler {
	return func(r *Request) { r.Reply(code.Success, "", fields, remoting.Bytes(body)) }
}

// Refuse returns a handler that replies with a code.
func Refuse(rc code.Response) Handler {
	return func(r *Request) { r.Reply(rc, "refused", nil, nil) }
}

// Hold does not answer.
func Hold(*Request) {}

// Script is a remoting.Handler that records requests and answers as it is told, or else with an
// empty success.
type Script struct {
	t testing.TB

	mu       sync.Mutex
	handlers map[code.Request][]Handler
	seen     map[code.Request][]*Request
}

// NewScript returns a script without handlers.
func NewScript(t testing.TB) *Script {
	return &Script{t: t, handlers: map[code.Request][]Handler{}, seen: map[code.Request][]*Request{}}
}

// On sets the handlers of the next requests with a code. The last one stays.
func (s *Script) On(rc code.Request, handlers ...Handler) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.handlers[rc] = handlers
}

// Take waits until all goroutines are idle, and then returns and forgets the requests with a code.
func (s *Script) Take(rc code.Request) []*Request {
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	defer delete(s.seen, rc)
	return s.seen[rc]
}

// Count is Take, and ends the test unless there are n requests.
func (s *Script) Count(rc code.Request, n int) []*Request {
	s.t.Helper()
	requests := s.Take(rc)
	check.Equal(s.t, "requests "+rc.String(), len(requests), n)
	return requests
}

// One takes the only request with a code, which must have the given fields.
func (s *Script) One(rc code.Request, pairs ...string) *Request {
	s.t.Helper()
	r := s.Count(rc, 1)[0]
	r.Expect(s.t, pairs...)
	return r
}

// Serve implements remoting.Handler.
func (s *Script) Serve(r *remoting.Request) {
	rc := code.Request(r.Code)
	handle := Answer(nil, "")
	if r.Enc == header.Binary {
		rc = code.FromBinary(int16(r.Code))
	}
	request := &Request{r.Park(), FieldsOf(&r.Command), string(r.Body), r.IsOneway(), r.Language, time.Now()}
	s.mu.Lock()
	s.seen[rc] = append(s.seen[rc], request)
	if next := s.handlers[rc]; len(next) > 0 {
		handle = next[0]
		s.handlers[rc] = next[min(1, len(next)-1):]
	}
	s.mu.Unlock()
	handle(request)
}

// Opened implements remoting.Handler.
func (*Script) Opened(*remoting.Conn) {}

// Closed implements remoting.Handler.
func (*Script) Closed(*remoting.Conn) {}

// BurstEnd implements remoting.Handler.
func (*Script) BurstEnd() {}

// Answered implements remoting.Handler.
func (*Script) Answered(remoting.Answer) {}

// Server plays a name server, a controller or a broker.
type Server struct {
	*Script
	Addr string
	// Stop closes the port and the connections, until the next Start.
	Stop func()

	world *World
}

// Start opens the port.
func (s *Server) Start() {
	cfg := remoting.ServerConfig{Addr: s.Addr, Cluster: s.world.servers, IdleTimeout: 24 * time.Hour}
	server := check.Must(remoting.NewServer(cfg, s.Script, zap.NewNop()))
	s.Addr = server.Addr().String()
	s.Stop = s.world.Start(server.Run)
}

// Ask sends a request on a connection. The channel receives the reply, or nil after a failure.
func Ask(conn *remoting.Conn, rc code.Request, h header.Appender, body string) <-chan *remoting.Reply {
	replies := make(chan *remoting.Reply, 1)
	conn.Go(rc, h, []byte(body), func(reply *remoting.Reply, _ error) { replies <- reply })
	return replies
}

// Within returns a context that ends after d, or with the test.
func (w *World) Within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(w.Context(), d)
	w.Cleanup(cancel)
	return ctx
}
