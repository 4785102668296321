package remoting

import (
	"errors"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestACrowdWaitsAtTheGateAndAMemberDoesNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var serving atomic.Int64
		release, g := make(chan struct{}), newGate(maxServing)
		router := table(Route{Code: 1, Serve: func(*Request) error {
			serving.Add(1)
			<-release
			return nil
		}})
		var readers sync.WaitGroup
		read := func(member bool) {
			c := connTo(router, newNarrow(1<<20))
			c.serving = g
			c.member.Store(member)
			frame := AppendCommand(nil, &Command{Code: 1, Flag: flagOneway}, nil, nil)
			readers.Go(func() { check.NoError(t, c.onStreamData(frame)) })
		}
		for range 3 * maxServing {
			read(false)
		}
		synctest.Wait()
		check.Equal(t, "clients that are served", serving.Load(), maxServing)
		read(true)
		synctest.Wait()
		check.Equal(t, "with a member", serving.Load(), maxServing+1)

		release <- struct{}{}
		time.Sleep(stallTime + time.Millisecond)
		check.Equal(t, "after one client is done", serving.Load(), maxServing+2)
		time.Sleep(stallTime)
		check.Equal(t, "after the gate has stood still", serving.Load(), 3*maxServing+1)
		close(release)
		readers.Wait()
		check.Equal(t, "places that are taken", len(g.places), 0)
	})
}

func TestAPollerLeavesTheEndOfALongRoundToGoroutines(t *testing.T) {
	frame := AppendCommand(nil, &Command{Code: 2}, nil, nil)
	for name, round := range map[string]struct {
		turns, ms int64
		rung      bool
		inline    int
	}{
		"long":           {longRoundTurns, longRoundMs, true, 0},
		"few bursts":     {longRoundTurns - 1, longRoundMs, true, 1},
		"quick bursts":   {longRoundTurns, -time.Hour.Milliseconds(), true, 1},
		"an ended round": {longRoundTurns, longRoundMs, false, 1},
	} {
		c, counted := busyPolled(t)
		c.bells = bells{{fd: -1}}
		c.bell().ring(-round.turns, nowMs()-round.ms)
		c.bell().rung.Store(round.rung)
		check.NoError(t, c.onData(frame))
		check.Equal(t, name+": served by the poller", *counted, round.inline)
		check.Equal(t, name+": more to serve", c.serveAside(), false)
		check.Equal(t, name+": served in all", *counted, 1)
	}
}

func TestFewWorkersServeWhatAPollerLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var served atomic.Int64
		release := make(chan struct{})
		o := newOwner(table(Route{Code: 1, Serve: func(*Request) error {
			served.Add(1)
			<-release
			return nil
		}}))
		crowd := 3 * runtime.GOMAXPROCS(0)
		for range crowd {
			c := &Conn{owner: &o, tr: newNarrow(1 << 20), held: true}
			c.in = AppendCommand(nil, &Command{Code: 1, Flag: flagOneway}, nil, nil)
			c.mu.Lock()
			c.startAsideLocked()
			c.mu.Unlock()
		}
		synctest.Wait()
		check.Equal(t, "served at once", int(served.Load()), runtime.GOMAXPROCS(0))
		close(release)
		o.senders.Wait()
		check.Equal(t, "served in all", int(served.Load()), crowd)
	})
}

func TestAFeedKnowsOfBytesThatItHasNotRead(t *testing.T) {
	ln := check.Must(net.Listen("tcp", "127.0.0.1:0"))
	defer ln.Close()
	far := check.Must(net.Dial("tcp", ln.Addr().String()))
	defer far.Close()
	f := check.Must(NewFeed(check.Must(ln.Accept())))
	defer f.Close()
	check.Equal(t, "before a write", f.HasUnread(), false)
	check.Must(far.Write([]byte{1}))
	eventually(t, "an unread byte", f.HasUnread)
	check.NoError(t, f.Start(nil, func([]byte) error { return nil }, func(error) {}))
	eventually(t, "the read", func() bool { return !f.HasUnread() })
}

func TestHandshakesOfClientsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newHandshakeGate(1)
		hello := func(text string) (*shakingConn, error) {
			near, far := net.Pipe()
			t.Cleanup(func() { _ = near.Close() })
			go func() {
				_, _ = far.Write([]byte(text))
				_, _ = far.Read(make([]byte, 99))
			}()
			c := &shakingConn{Conn: near, gate: g}
			_, err := c.Read(make([]byte, 99))
			return c, err
		}
		first := check.Must(hello("a client"))
		check.Must(hello("castor-secret/1"))
		_, err := hello("another client")
		check.Equal(t, "a client that has waited too long is refused", errors.Is(err, errHandshakesBusy), true)

		check.Must(first.Write([]byte("the answer")))
		silent := check.Must(hello("half of a hello"))
		go func() { _, _ = silent.Read(make([]byte, 99)) }()
		synctest.Wait()
		check.Equal(t, "free places while handshakes wait for the network", g.free, 1)
	})
}

func TestTheNewestHandshakeGoesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, admitted := newHandshakeGate(1), make(chan int, 3)
		check.Equal(t, "the first client enters", g.enter(), true)
		for client := range 3 {
			go func() {
				if g.enter() {
					admitted <- client
				}
			}()
			time.Sleep(time.Second)
		}
		for _, want := range []int{2, 1} {
			g.leave()
			check.Equal(t, "the next client", <-admitted, want)
		}
		time.Sleep(maxHandshakeWait)
		g.leave()
		check.Equal(t, "free places after the oldest has been refused", g.free, 1)
	})
}

func TestAServerWithSharedBurstsFreesItsGates(t *testing.T) {
	pair := testTLS(t)
	cfg := ServerConfig{Mode: TLSPermissive, TLS: pair.server, ShareBursts: true}
	srv, stop := startServer(t, cfg, table(echoTable...))
	check.NoError(t, callOnce(t, srv.at(), pair.client()))
	check.NoError(t, callOnce(t, srv.at(), nil))
	stop()
	check.Equal(t, "free places for handshakes", srv.handshakes.free, max(1, runtime.GOMAXPROCS(0)/2))
	check.Equal(t, "bursts that have passed", srv.serving.exits.Load() > 1, true)
	check.Equal(t, "places that are taken", len(srv.serving.places), 0)
}

func TestAServerIsCrowdedOnlyAfterALongWait(t *testing.T) {
	for name, gateOf := range map[string]func(*Server) (enter func() bool, leave func()){
		"serving":    func(s *Server) (func() bool, func()) { return s.serving.enter, s.serving.leave },
		"handshakes": func(s *Server) (func() bool, func()) { return s.handshakes.enter, s.handshakes.leave },
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &Server{handshakes: newHandshakeGate(1)}
			s.serving = newGate(1)
			enter, leave := gateOf(s)
			crowdedAfter := func(wait time.Duration) bool {
				time.AfterFunc(wait, leave)
				check.Equal(t, name+": admitted", enter(), true)
				return s.Crowded()
			}
			enter()
			check.Equal(t, name+": after a short wait", crowdedAfter(crowdedWait-time.Millisecond), false)
			check.Equal(t, name+": after a long wait", crowdedAfter(crowdedWait), true)
			time.Sleep(crowdedFor)
			check.Equal(t, name+": later", s.Crowded(), false)
			check.Equal(t, name+": admitted by a gate that stands still", enter(), false)
			check.Equal(t, name+": after that", s.Crowded(), false)
		})
	}
}
