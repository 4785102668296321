package remoting

import (
	"bytes"
	"crypto/tls"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/flow"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/race"
	"github.com/castor-mq/castor/remoting/code"
)

const mib = 1 << 20

func budgetOf(limit int64) *flow.Budget { return &flow.Budget{Limit: func() int64 { return limit }} }

func sized(rc code.Request, opaque, flag int32, body int) []byte {
	return AppendCommand(nil, &Command{Code: int32(rc), Opaque: opaque, Flag: flag}, nil, make([]byte, body))
}

// loaded is a server that parks sends and pulls, with a room of 4 MiB and a window of 1 MiB. It does
// not check for stalled connections by itself.
type loaded struct {
	*Server
	t       *testing.T
	secure  bool
	tickets chan Ticket
	stop    func()
}

func onEachTransport(t *testing.T, waitLimit time.Duration, f func(t *testing.T, s *loaded)) {
	certs := check.Must(NewTLS(conf.Default[conf.Proxy]().TLS, vfs.OS{}, clock.Real{}, zap.NewNop()))
	for _, loop := range []string{"netpoll", "std", "tls"} {
		t.Run(loop, func(t *testing.T) {
			s := &loaded{t: t, secure: loop == "tls", tickets: make(chan Ticket, 1<<14)}
			park := func(r *Request) error {
				s.tickets <- r.Park()
				return nil
			}
			s.Server = check.Must(NewServer(ServerConfig{
				Addr: "127.0.0.1:0", Loop: loop, Room: budgetOf(4 * mib), Window: budgetOf(mib),
				Mode: TLSPermissive, TLS: certs.Server, SendBuffer: 128 << 10,
			}, table(echoTable[0], Route{Code: code.SendMessageV2, Serve: park},
				Route{Code: code.PullMessage, Serve: park}), zap.NewNop()))
			s.waitLimit = waitLimit
			s.stallInterval = time.Hour
			s.stop = run(t, s.Server)
			f(t, s)
			s.stop()
			for len(s.tickets) > 0 {
				s.confirm()
			}
			check.Equal(t, "bytes in the room, in the window and read ahead",
				[3]int64{s.room.Usage().Bytes, s.window.Usage().Bytes, s.ahead.Load()}, [3]int64{})
		})
	}
}

func (s *loaded) dial() net.Conn {
	nc := dialRaw(s.t, s.at())
	if s.secure {
		return tls.Client(nc, &tls.Config{InsecureSkipVerify: true})
	}
	return nc
}

// post writes on a new connection, and does not wait for that.
func (s *loaded) post(frames ...[]byte) net.Conn {
	nc := s.dial()
	go func() { _, _ = nc.Write(slices.Concat(frames...)) }()
	return nc
}

func (s *loaded) next() Ticket {
	s.t.Helper()
	select {
	case ticket := <-s.tickets:
		return ticket
	case <-time.After(sendTimeout):
		s.t.Fatal("no request was served")
		return Ticket{}
	}
}

func (s *loaded) confirm() (opaque int32) {
	s.t.Helper()
	ticket := s.next()
	ticket.Reply(code.Success, "", nil, nil)
	return ticket.opaque
}

func (s *loaded) awaitWaiting(b *flow.Budget, n int64) {
	s.t.Helper()
	eventually(s.t, "connections wait", func() bool { return b.Usage().Waiting == n })
}

func (s *loaded) expect(nc net.Conn, opaque int32, rc code.Response) {
	s.t.Helper()
	var cmd Command
	check.NoError(s.t, cmd.Parse(readFrame(s.t, nc)))
	check.Equal(s.t, "opaque and code", [2]int32{cmd.Opaque, cmd.Code}, [2]int32{opaque, int32(rc)})
}

// occupy takes bytes for another connection of the tests' own address.
func occupy(b *flow.Budget, n int64) (free func()) {
	account := new(flow.Account)
	b.Assign(account, limits.OwnerOf("", netip.MustParseAddr("127.0.0.1")))
	b.Force(account, n)
	return func() { b.Release(account, n) }
}

func TestHeavySendersWaitAndALightOnePasses(t *testing.T) {
	onEachTransport(t, time.Hour, func(t *testing.T, s *loaded) {
		const senders = 24
		for range senders {
			s.post(sized(code.SendMessageV2, 1, 0, 3*mib/2))
		}
		first := s.next() // It is larger than the window.
		s.awaitWaiting(s.window, 2)
		s.awaitWaiting(s.room, senders-3)
		check.Equal(t, "little is read ahead", s.ahead.Load() < 2*mib, true)
		s.post(sized(code.SendMessageV2, 2, 0, 20<<10))
		check.Equal(t, "the next send", s.confirm(), 2)
		var seen map[*Conn]progress
		for range 2 * stallChecks { // It is not their fault that they do not move.
			seen = s.checkProgress(seen)
		}
		first.Reply(code.Success, "", nil, nil)
		for range senders - 1 {
			s.confirm()
		}
		check.Equal(t, "connections", len(s.Conns()), senders+1)
	})
}

func TestOnewaySendsWaitInOrderAndSurviveTheClose(t *testing.T) {
	onEachTransport(t, time.Nanosecond, func(t *testing.T, s *loaded) {
		const sends = 300 // They have more bytes than a connection could hold.
		nc := s.dial()
		go func() {
			random := rand.New(rand.NewPCG(1, 1))
			for i := range int32(sends) {
				_, _ = nc.Write(sized(code.SendMessageV2, i, flagOneway, random.IntN(8<<random.IntN(19))))
			}
			_ = nc.(interface{ CloseWrite() error }).CloseWrite()
		}()
		s.awaitWaiting(s.window, 1)
		eventually(t, "the reader stops", s.Conns()[0].stopped.Load)
		for i := range int32(sends) {
			check.Equal(t, "the next send", s.confirm(), i)
		}
		mustClose(t, nc)
	})
}

func TestAStoppingServerServesAWaitingOnewaySend(t *testing.T) {
	onEachTransport(t, time.Hour, func(_ *testing.T, s *loaded) {
		defer occupy(s.window, mib)()
		s.post(sized(code.SendMessageV2, 1, flagOneway, mib))
		s.awaitWaiting(s.window, 1)
		s.stop()
		s.confirm()
	})
}

func TestALongWaitEndsWithARefusal(t *testing.T) {
	onEachTransport(t, 60*time.Millisecond, func(t *testing.T, s *loaded) {
		for i, b := range []*flow.Budget{s.room, s.window} {
			free := occupy(b, b.Limit())
			nc := s.post(sized(code.SendMessageV2, 1, 0, mib), request(2, 0))
			s.expect(nc, 1, code.SystemBusy)
			s.expect(nc, 2, code.Success)
			check.Equal(t, "counted refusals", s.refusals.Count(b.Name), int64(i+1))
			free()
		}
		eventually(t, "no frame is left", func() bool { return !slices.ContainsFunc(s.Conns(), (*Conn).incomplete) })
	})
}

func TestOnlyAnUploadWithoutProgressIsClosed(t *testing.T) {
	onEachTransport(t, time.Hour, func(t *testing.T, s *loaded) {
		frame := sized(code.SendMessageV2, 1, 0, 3*mib/2)
		steady := s.dial()
		sent := check.Must(steady.Write(frame[:minProgress]))
		stalled := s.post(frame[:minProgress])
		eventually(t, "both have room", func() bool { return s.room.Usage().Bytes == 2*int64(len(frame)) })
		for _, c := range s.Conns() {
			eventually(t, "the first piece is read", func() bool {
				hasArrived := c.missing.Load() == int64(len(frame)-sent)
				_, owes := c.position()
				return hasArrived && owes
			})
		}
		var seen map[*Conn]progress
		for range 2 * stallChecks {
			sent += check.Must(steady.Write(frame[sent : sent+minProgress]))
			hasArrived := func(c *Conn) bool { return c.missing.Load() == int64(len(frame)-sent) }
			eventually(t, "the piece arrives", func() bool { return slices.ContainsFunc(s.Conns(), hasArrived) })
			seen = s.checkProgress(seen)
		}
		mustClose(t, stalled)
		check.Must(steady.Write(frame[sent:]))
		s.confirm()
		s.expect(steady, 1, code.Success)
	})
}

func TestAnUploadIsNotBlamedForItsServer(t *testing.T) {
	pair := check.Must(unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0))
	defer unix.Close(pair[0])
	defer unix.Close(pair[1])
	owes := func(c *Conn) bool {
		_, owes := c.position()
		return owes
	}
	owedInHandler := true
	c := budgeted(func(r *Request) error {
		owedInHandler = owes(r.Conn)
		return nil
	})
	c.tr = &polled{fd: pair[0], conn: c}
	frame := sized(code.SendMessageV2, 1, flagOneway, mib)
	check.NoError(t, c.onData(frame[:len(frame)-1]))
	check.Equal(t, "the peer owes the last byte", owes(c), true)
	check.Must(unix.Write(pair[1], []byte{0}))
	check.Equal(t, "it owes a byte that is unread", owes(c), false)
	c.tr.(*polled).read(1)
	check.Equal(t, "it owes a byte while the frame is served", owedInHandler, false)
}

func TestAStalledUploadMakesRoomForOneThatWaits(t *testing.T) {
	srv := check.Must(NewServer(ServerConfig{Addr: "127.0.0.1:0", Room: budgetOf(mib)}, table(), zap.NewNop()))
	srv.waitLimit = time.Hour
	srv.stallInterval = time.Millisecond
	run(t, srv)
	stalled := dialRaw(t, srv.at())
	check.Must(stalled.Write(request(1, mib*3/4)[:minProgress]))
	eventually(t, "it has room", func() bool { return srv.room.Usage().Bytes > 0 })
	check.Must(newClient(t, nil).Call(t.Context(), srv.at(), code.HeartBeat, nil, make([]byte, mib*3/4)))
	mustClose(t, stalled)
}

func TestOnlyAReaderWithoutProgressIsClosed(t *testing.T) {
	onEachTransport(t, time.Hour, func(t *testing.T, s *loaded) {
		s.post(sized(code.PullMessage, 1, 0, 0))
		deaf := s.next()
		deaf.Reply(code.Success, "", nil, Bytes(make([]byte, 3*mib)))
		nc := s.post(sized(code.PullMessage, 1, 0, 0))
		socket := nc
		if s.secure {
			socket = nc.(*tls.Conn).NetConn()
		}
		// A buffer that grows could serve the reads of many checks while the server does not run.
		check.NoError(t, socket.(*net.TCPConn).SetReadBuffer(mib/4))
		steady := s.next()
		steady.Reply(code.Success, "", nil, Bytes(make([]byte, 15*mib)))
		var seen map[*Conn]progress
		for range 3 * stallChecks {
			check.Must(io.CopyN(io.Discard, nc, mib/2))
			seen = s.checkProgress(seen)
		}
		check.Must(io.CopyN(io.Discard, nc, 3*mib))
		eventually(t, "the deaf peer is closed", func() bool {
			seen = s.checkProgress(seen)
			return !deaf.Conn.Alive()
		})
	})
}

func TestLargeRepliesNeedRoom(t *testing.T) {
	onEachTransport(t, time.Hour, func(t *testing.T, s *loaded) {
		nc := s.post(sized(code.PullMessage, 1, 0, 0))
		held := s.next()
		free := occupy(s.room, 7*mib)
		held.Reply(code.Success, "", nil, Bytes(make([]byte, mib)))
		s.expect(nc, 1, code.SystemBusy)
		check.Must(nc.Write(sized(code.PullMessage, 2, 0, 0)))
		s.awaitWaiting(s.room, 1)
		light := s.post(sized(code.PullMessage, 3, 0, 0))
		s.next().Reply(code.Success, "", nil, Bytes(make([]byte, 32<<10)))
		s.expect(light, 3, code.Success)
		free()
		check.Equal(t, "the pull that has waited", s.confirm(), 2)
	})
}

func budgeted(serve func(*Request) error) *Conn {
	c := sinkConn(table(Route{Code: code.SendMessageV2, Serve: serve}))
	c.room = budgetOf(64 * mib)
	c.window = budgetOf(8 * mib)
	return c
}

func TestEachEndOfASendReturnsItsBytesOnce(t *testing.T) {
	defer panics.Expect()()
	g := lifecycle.New(t.Context())
	defer func() { check.NoError(t, g.Stop()) }()
	lane := NewLane("test", 1, 10, 0)
	lane.Run(g)
	master, _ := startServer(t, ServerConfig{}, table())
	client := newClient(t, nil)
	for name, end := range map[string]func(*Request) error{
		"reply": echo,
		"error": func(r *Request) error {
			r.Park()
			return io.EOF
		},
		"panic": func(r *Request) error { panic(r.Park().opaque) },
		"delayed answer": func(r *Request) error {
			ticket := r.Hold()
			ticket.Settle()
			ticket.Fail(io.EOF)
			return nil
		},
		"quota":     func(*Request) error { return lane.RedoAfter(time.Hour, (*Request).Age) },
		"forwarded": func(r *Request) error { return client.Forward(t.Context(), master.at(), r, "mark") },
	} {
		for _, inLane := range []bool{false, true} {
			c := budgeted(func(r *Request) error {
				if inLane && !r.OnLane() {
					return lane.Redo()
				}
				if held := r.Conn.window.Usage().Bytes; held != mib+minCharge {
					t.Errorf("%s: %d bytes are held in the handler", name, held)
				}
				return end(r)
			})
			c.window.Force(&c.inWindow, mib)
			check.NoError(t, c.onData(sized(code.SendMessageV2, 1, flagOneway, 10)))
			eventually(t, name, func() bool { return lane.Busy() == 0 && c.window.Usage().Bytes == mib })
		}
	}
}

func TestAdmissionAllocatesNothing(t *testing.T) {
	if race.Enabled {
		t.Skip("the race detector makes pools forget")
	}
	c := budgeted(func(r *Request) error { return r.OK(nil, nil) })
	for _, size := range []int{1 << 10, 16 << 10, 48 << 10, 128 << 10, mib} {
		frames := bytes.Repeat(sized(code.SendMessageV2, 1, 0, size), 3)
		check.Equal(t, "allocations", testing.AllocsPerRun(50, func() {
			for piece := range slices.Chunk(frames, min(size*2/3, readChunk)) {
				check.NoError(t, c.onData(piece))
			}
		}), 0)
	}
}

func TestAClientTakesRepliesWhileItsRequestsAreUnsent(t *testing.T) {
	onEachTransport(t, time.Hour, func(t *testing.T, s *loaded) {
		c := check.Must(newClient(t, nil).Conn(t.Context(), s.at()))
		answered := make(chan error, 32)
		for range cap(answered) {
			c.Go(code.SendMessageV2, nil, make([]byte, mib), func(_ *Reply, err error) { answered <- err })
		}
		sent := make(chan bool, 1)
		c.WhenSent(func() { sent <- true })
		for i := range cap(answered) {
			s.confirm()
			eventually(t, "the reply", func() bool { return len(answered) > i })
		}
		<-sent
	})
}

func TestAFeedDoesNotWaitForThePollers(t *testing.T) {
	entered := make(chan bool)
	resume := make(chan bool)
	defer close(resume)
	srv, _ := startServer(t, ServerConfig{}, handlerFunc(func(*Request) {
		entered <- true
		<-resume
	}))
	check.NoError(t, startPollers())
	for range pollers.all {
		check.Must(dialRaw(t, srv.at()).Write(request(1, 0)))
		<-entered
	}
	ln := check.Must(net.Listen("tcp", "127.0.0.1:0"))
	defer func() { _ = ln.Close() }()
	peer := dialRaw(t, ln.Addr().String())
	ended := make(chan error, 1)
	feed := check.Must(NewFeed(check.Must(ln.Accept())))
	check.NoError(t, feed.Start(nil, func([]byte) error { return io.EOF }, func(err error) { ended <- err }))
	check.Must(peer.Write([]byte{1}))
	eventually(t, "the byte is taken", func() bool { return len(ended) > 0 })
}

func TestProducersShareARoundWhileConsumersTakeBatches(t *testing.T) {
	pair := check.Must(unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0))
	defer unix.Close(pair[0])
	defer unix.Close(pair[1])
	check.NoError(t, unix.SetNonblock(pair[0], true))
	served := 0
	c := budgeted(func(r *Request) error {
		served++
		return r.OK(nil, nil)
	})
	check.Equal(t, "the bound without consumers", c.turnSize(), 0)
	c.admitReply(0, minTurn)
	c.round.Store(4)
	frame := sized(code.SendMessageV2, 1, 0, 1000)
	check.Must(unix.Write(pair[1], bytes.Repeat(frame, 60)))
	(&polled{fd: pair[0], conn: c}).onReadable()
	check.Equal(t, "sends of one turn", served, roundBytes/4/len(frame))
}
