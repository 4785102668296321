package remoting

import (
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/netw/handoff"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

func TestAConnectionThatCarriesClientsGetsMoreTurns(t *testing.T) {
	onEachTransport(t, time.Hour, func(t *testing.T, s *loaded) {
		h := rocketmq.WithFields(nil, rocketmq.HopField, "127.0.0.1:1")
		frame := AppendCommand(nil, &Command{Code: int32(code.SendMessageV2), Opaque: 1}, h, make([]byte, mib))
		carrier := s.post(frame)
		s.expect(carrier, s.confirm(), code.Success)
		free := occupy(s.window, mib)
		s.post(sized(code.SendMessageV2, 2, 0, mib*3/4))
		s.awaitWaiting(s.window, 1)
		check.Must(carrier.Write(frame))
		s.awaitWaiting(s.window, 2)
		free()
		check.Equal(t, "order", [2]int32{s.confirm(), s.confirm()}, [2]int32{1, 2})
	})
}

func TestAForwardedOnewaySendKeepsItsBytesUntilItIsSent(t *testing.T) {
	ln := check.Must(net.Listen("tcp", "127.0.0.1:0")) // Nobody reads its connections.
	defer func() { _ = ln.Close() }()
	client := newClient(t, nil)
	upstream := check.Must(client.Conn(t.Context(), ln.Addr().String()))
	check.NoError(t, upstream.Oneway(code.HeartBeat, nil, make([]byte, 15*mib)))
	c := budgeted(func(r *Request) error { return client.Forward(t.Context(), ln.Addr().String(), r, "mark") })
	check.NoError(t, c.onData(sized(code.SendMessageV2, 1, flagOneway, 10)))
	check.Equal(t, "bytes in the window", c.window.Usage().Bytes, minCharge)
	upstream.Close()
	eventually(t, "the bytes return", func() bool { return c.window.Usage().Bytes == 0 })
}

// willingKeeper takes every connection.
type willingKeeper struct{ handoff.Listener }

func (willingKeeper) Pass(*handoff.Conn) error { return nil }

func TestAConnectionInsideARefusedFrameIsNotHandedOff(t *testing.T) {
	frame := sized(code.SendMessageV2, 1, 0, mib)
	for arrived, want := range map[int]error{len(frame): nil, len(frame) - 1: errNotMovable} {
		_, nc := ends(t)
		c := budgeted(nil)
		c.room, c.waitLimit, c.overdue = budgetOf(mib), time.Hour, time.Now()
		occupy(c.room, mib)
		check.NoError(t, c.onData(frame[:mib/2]))
		check.NoError(t, c.onData(frame[mib/2:arrived]))
		c.tr, c.keeper = newStream(nc, nc.(*net.TCPConn)), willingKeeper{}
		go func() {
			_, _ = nc.Read(make([]byte, 1)) // It returns when the socket is detached.
			c.onClosed()
		}()
		check.Equal(t, "outcome", c.handOff(t.Context()), want)
	}
}

func TestOnlyAFeedExceedsTheLimitOnDuplicates(t *testing.T) {
	_, nc := ends(t)
	fd := check.Must(takeFD(nc.(*net.TCPConn)))
	defer unix.Close(fd)
	limit := int64(limits.OpenFiles() / 32)
	duplicates.Add(limit)
	defer duplicates.Add(-limit)
	for _, c := range []*Conn{budgeted(nil), nil} {
		p := &polled{fd: fd, conn: c}
		check.Equal(t, "sent", check.Must(p.sendOnDuplicate([]byte{1}, time.Time{})), c == nil)
	}
}

func TestALateEventDoesNotEndTheNextStayWithThePoller(t *testing.T) {
	check.NoError(t, startPollers())
	_, nc := ends(t)
	p := &polled{conn: connTo(table(), newNarrow(0)), fd: check.Must(takeFD(nc.(*net.TCPConn)))}
	defer unix.Close(p.fd)
	left := make(chan int, 1)
	for stay := 1; stay <= 2; stay++ {
		check.Equal(t, "joined", p.tryJoin(), true)
		p.leave(stay-1, func() { left <- stay - 1 })
		p.leave(stay, func() { left <- stay })
		check.Equal(t, "the stay that has ended", <-left, stay)
	}
}
