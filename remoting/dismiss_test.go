package remoting

import (
	"errors"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/netw/handoff"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// dismissing is a server that parks each send whose body is not empty.
type dismissing struct {
	*Server
	t      *testing.T
	parked chan Ticket
}

func startDismissing(t *testing.T, loop string) *dismissing {
	t.Parallel()
	s := &dismissing{t: t, parked: make(chan Ticket, 1)}
	send := func(r *Request) error {
		if len(r.Body) == 0 {
			return r.OK(nil, nil)
		}
		s.parked <- r.Park()
		return nil
	}
	s.Server, _ = startServer(t, ServerConfig{Loop: loop}, table(Route{Code: code.SendMessage, Serve: send},
		Route{Code: code.PopMessage, Serve: echo}, Route{Code: code.HeartBeat, Serve: echo}))
	return s
}

// connect opens a connection of a Java client, and sends a first request on it.
func (s *dismissing) connect(version code.Version, first code.Request, h header.Appender) *Conn {
	client := newClient(s.t, nil)
	client.Represent(Origin{Language: code.Java, Version: version})
	c, err := client.Conn(s.t.Context(), s.at())
	if err == nil {
		_, err = c.Call(s.t.Context(), first, h, nil)
	}
	check.NoError(s.t, err)
	return c
}

func (s *dismissing) want(c *Conn, rc code.Request, want code.Response) {
	s.t.Helper()
	if r, err := c.Call(s.t.Context(), rc, nil, nil); err != nil || code.Response(r.Code) != want {
		s.t.Errorf("%s: got %+v, %v, want %s", rc, r, err, want)
	}
}

// repeat calls Dismiss until the connections that it dismissed are due and quiet.
func (s *dismissing) repeat(before time.Time) {
	for end := time.Now().Add(handoff.DismissWait + 2*handoff.DismissQuiet); time.Now().Before(end); {
		s.Dismiss(before)
		time.Sleep(10 * time.Millisecond)
	}
	s.Dismiss(before)
}

func TestDismissMovesOnlyEarlierClients(t *testing.T) {
	onBothLoops(t, func(t *testing.T, loop string) {
		s := startDismissing(t, loop)
		modern, old := s.connect(code.V5_5_0, code.SendMessage, nil), s.connect(code.V5_3_1, code.PopMessage, nil)
		tool := s.connect(code.V5_5_0, code.HeartBeat, nil)
		replica := s.connect(code.V5_5_0, code.SendMessage, forwarded{&Command{}, rocketmq.HopField, "192.0.2.7:1"})
		before := time.Now()
		later := s.connect(code.V5_5_0, code.SendMessage, nil)
		if n := s.Dismiss(before); n != 2 {
			t.Errorf("dismissed %d connections, want 2", n)
		}
		s.want(modern, code.SendMessage, code.GoAway)
		s.want(old, code.SendMessage, code.Success)
		s.want(old, code.PopMessage, code.ServiceNotAvailable)
		s.repeat(before)
		eventually(t, "the close", func() bool { return !modern.Alive() && !old.Alive() })
		for _, c := range []*Conn{tool, replica, later} {
			s.want(c, code.SendMessage, code.Success)
		}
	})
}

func TestDismissedConnectionClosesAfterItsLastReply(t *testing.T) {
	onBothLoops(t, func(t *testing.T, loop string) {
		s := startDismissing(t, loop)
		c, result := s.connect(code.V5_3_1, code.SendMessage, nil), make(chan error, 1)
		c.Go(code.SendMessage, nil, []byte("slow"), func(r *Reply, err error) {
			if err == nil {
				err = r.Err()
			}
			result <- err
		})
		ticket := <-s.parked
		s.repeat(time.Now())
		ticket.Reply(code.Success, "", nil, nil)
		if err := <-result; err != nil {
			t.Errorf("the outstanding send: %v", err)
		}
		if _, err := c.Call(t.Context(), code.SendMessage, nil, nil); !errors.Is(err, ErrClosed) {
			t.Errorf("the next send: got %v, want a closed connection", err)
		}
	})
}

func TestDismissalCanBeWithdrawn(t *testing.T) {
	s := startDismissing(t, "netpoll")
	c := s.connect(code.V5_5_0, code.SendMessage, nil)
	s.Dismiss(time.Now())
	s.repeat(time.Time{})
	s.want(c, code.SendMessage, code.Success)
}
