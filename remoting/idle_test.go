package remoting

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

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

// expectIdle makes a routine request, after which the connection may move.
func (s *idleSite) expectIdle(what string, want bool) {
	s.Helper()
	s.call(code.HeartBeat, nil, nil)
	eventually(s.T, "the right poller "+what, func() bool { return s.withIdle() == want })
	check.Equal(s, "idle "+what, s.srv.Conns()[0].tr.(*polled).isIdle(), want)
}

func (s *idleSite) withIdle() bool { return s.srv.Conns()[0].tr.(*polled).withIdle.Load() }

func (s *idleSite) makeIdle() {
	s.call(code.PullMessage, nil, nil)
	s.age()
	s.expectIdle("after a long time without messages", true)
}

// answerHeld makes a pull that is held, and then answers it.
func (s *idleSite) answerHeld(result code.Response) {
	answered := make(chan struct{})
	go func() {
		s.call(code.PullMessage, nil, []byte("hold"))
		close(answered)
	}()
	(<-s.held).Reply(result, "", nil, nil)
	<-answered
}

func TestWhatEndsTheIdleTimeOfAConsumer(t *testing.T) {
	for name, c := range map[string]struct {
		act    func(*idleSite)
		isIdle bool
	}{
		"a poll that waits in vain": {func(s *idleSite) { s.answerHeld(code.PullNotFound) }, true},
		"a message":                 {act: func(s *idleSite) { s.answerHeld(code.Success) }},
		"a poll that does not wait": {act: func(s *idleSite) { s.call(code.PullMessage, nil, nil) }},
		"another request":           {act: func(s *idleSite) { s.call(code.QueryConsumerOffset, nil, nil) }},
	} {
		t.Run(name, func(t *testing.T) {
			s := startIdleSite(t)
			s.call(code.PullMessage, nil, nil)
			s.expectIdle("when it is new", false)
			s.makeIdle()
			c.act(s)
			eventually(t, "its poller without a further request", func() bool { return s.withIdle() == c.isIdle })
			check.Equal(t, "idle", s.srv.Conns()[0].tr.(*polled).isIdle(), c.isIdle)
		})
	}
}

func TestRequestsInSuccessiveRoundsMakeAConnectionBusy(t *testing.T) {
	for gap, want := range map[time.Duration]bool{idleRest: false, time.Second: true} {
		var a activity
		ms := int64(idleAfterMs)
		for range maxIdleRun {
			check.Equal(t, "idle at first", a.isIdle(ms), true)
			ms += gap.Milliseconds()
			a.noteRound(ms)
		}
		check.Equal(t, "idle with gaps of "+gap.String(), a.isIdle(ms), want)
	}
}

func TestAnEventWaitsForOneRestAtMost(t *testing.T) {
	startIdleSite(t)
	check.NoError(t, startPollers())
	resting, resume, served := make(chan struct{}, 1), make(chan struct{}), make(chan struct{}, 1)
	p := check.Must(newIdlePoller(pollers.idle.Poll, nil, func() {
		select {
		case resting <- struct{}{}:
		default:
		}
		<-resume
	}))
	// Further bells stand for the sockets of clients.
	socket := func(then func()) *bell {
		b := check.Must(newBell(&p.poller, func() {
			p.bell.ring(0, 0)
			then()
		}))
		t.Cleanup(bells{b}.close)
		return b
	}
	behindTheBell := socket(func() {})
	first := socket(func() { behindTheBell.ring(0, 0) })
	duringTheRest := socket(func() { served <- struct{}{} })
	defer close(resume)

	first.ring(0, 0)
	<-resting
	duringTheRest.ring(0, 0)
	resume <- struct{}{}
	eventually(t, "the event of the rest", func() bool { return len(served) > 0 })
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
