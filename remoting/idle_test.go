package remoting

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// idleSite is a server that counts idleFromConns connections, of which one is real. It holds the pulls that have a
// body, and finds no messages for the others.
type idleSite struct {
	*testing.T
	srv    *Server
	stop   func()
	client *Client
	count  atomic.Int64
	held   chan Ticket
}

func startIdleSite(t *testing.T) *idleSite {
	if !usesPollers() {
		t.Skip("there are no pollers")
	}
	s := &idleSite{T: t, client: newClient(t, nil), held: make(chan Ticket, 1)}
	s.count.Store(idleFromConns - 1)
	routes := []Route{{Code: code.PullMessage, Serve: func(r *Request) error {
		if len(r.Body) > 0 {
			s.held <- r.Hold()
		} else {
			r.Reply(code.PullNotFound, "", nil, nil)
		}
		return nil
	}}}
	for _, rc := range []code.Request{code.HeartBeat, code.SendMessage, code.QueryConsumerOffset} {
		routes = append(routes, Route{Code: rc, Serve: echo})
	}
	cfg := ServerConfig{ShareBursts: true, Count: &s.count, MaxConns: 2 * idleFromConns}
	s.srv, s.stop = startServer(t, cfg, table(routes...))
	return s
}

func (s *idleSite) call(rc code.Request, h header.Appender, body []byte) {
	ctx, cancel := context.WithTimeout(s.Context(), sendTimeout)
	defer cancel()
	if _, err := s.client.Call(ctx, s.srv.at(), rc, h, body); err != nil {
		s.Error(err)
	}
}

// age makes the connection's last busy moment old.
func (s *idleSite) age() { s.srv.Conns()[0].activity.busyMs.Add(-idleAfterMs) }

// expectIdle makes two routine requests. The first may move the connection, and the second shows where to.
func (s *idleSite) expectIdle(what string, want bool) {
	s.Helper()
	s.call(code.HeartBeat, nil, nil)
	s.call(code.HeartBeat, nil, nil)
	check.Equal(s, "with the idle poller "+what, s.withIdle(), want)
}

func (s *idleSite) withIdle() bool { return s.srv.Conns()[0].tr.(*polled).withIdle.Load() }

func (s *idleSite) makeIdle() {
	s.call(code.PullMessage, nil, nil)
	s.age()
	s.expectIdle("after a long time without messages", true)
}

func TestAConsumerIsIdleUntilItGetsAMessageOrMakesAnotherRequest(t *testing.T) {
	s := startIdleSite(t)
	s.call(code.PullMessage, nil, nil)
	s.expectIdle("when it is new", false)

	s.makeIdle()
	s.call(code.QueryConsumerOffset, nil, nil)
	s.expectIdle("after another request", false)

	s.makeIdle()
	answered := make(chan struct{})
	go func() {
		s.call(code.PullMessage, nil, []byte("hold"))
		close(answered)
	}()
	(<-s.held).Reply(code.Success, "", nil, Bytes("message"))
	<-answered
	eventually(t, "its return before any further request", func() bool { return !s.withIdle() })
}

type hopHeader struct{}

func (hopHeader) AppendFields(w *header.Writer) { w.String(rocketmq.HopField, "10.0.0.1:1") }

func TestProducersServersAndFewConnectionsAreNeverIdle(t *testing.T) {
	for name, prepare := range map[string]func(*idleSite){
		"a consumer that has sent": func(s *idleSite) { s.call(code.SendMessage, nil, nil) },
		"a server that forwards":   func(s *idleSite) { s.call(code.PullMessage, hopHeader{}, nil) },
		"one of few":               func(s *idleSite) { s.count.Add(-1) },
	} {
		t.Run(name, func(t *testing.T) {
			s := startIdleSite(t)
			prepare(s)
			s.call(code.PullMessage, nil, nil)
			s.age()
			s.expectIdle("after a long time", false)
		})
	}
}

func TestAnIdleConnectionEnds(t *testing.T) {
	for name, end := range map[string]func(*idleSite){
		"by its client":   func(s *idleSite) { s.client.Close() },
		"with its server": func(s *idleSite) { s.stop() },
	} {
		t.Run(name, func(t *testing.T) {
			s := startIdleSite(t)
			s.makeIdle()
			end(s)
			eventually(t, "its end", func() bool { return s.count.Load() == idleFromConns-1 })
		})
	}
}

func TestRequestsAreServedWhileTheirConnectionChangesPollers(t *testing.T) {
	s := startIdleSite(t)
	s.makeIdle()
	done := make(chan struct{})
	go func() {
		defer close(done)
		for range 5 {
			s.call(code.QueryConsumerOffset, nil, nil)
			s.age()
			s.call(code.HeartBeat, nil, nil)
		}
	}()
	for {
		select {
		case <-done:
			return
		default:
			s.call(code.HeartBeat, nil, make([]byte, 2*readChunk))
		}
	}
}
