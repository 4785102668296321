package remoting

import (
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/flow"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

func TestALargeSendNeedsNoEmptyWindow(t *testing.T) {
	onEachTransport(t, time.Hour, func(_ *testing.T, s *loaded) {
		defer occupy(s.window, mib/10)()
		nc := s.post(sized(code.SendMessageV2, 2, 0, 2*mib))
		s.expect(nc, s.confirm(), code.Success)
	})
}

func TestRequestsBehindAnOverdueOneDoNotWaitAgain(t *testing.T) {
	c := budgeted(nil)
	c.window, c.waitLimit, c.overdue = budgetOf(mib), time.Hour, time.Now()
	defer occupy(c.window, mib)()
	for i := range int32(3) {
		check.NoError(t, c.onData(sized(code.SendMessageV2, i, 0, 300<<10)))
		check.Equal(t, "waiting", c.window.Usage().Waiting, 0)
	}
}

func TestASendTakesNoSecondTurnAtTheMaster(t *testing.T) {
	onEachTransport(t, time.Hour, func(_ *testing.T, s *loaded) {
		defer occupy(s.window, mib)()
		post := func(fields ...string) {
			h := rocketmq.WithFields(nil, fields...)
			s.post(AppendCommand(nil, &Command{Code: int32(code.SendMessageV2)}, h, make([]byte, 300<<10)))
		}
		post(rocketmq.TurnField, "true")
		post(rocketmq.HopField, "127.0.0.1:1")
		s.awaitWaiting(s.window, 2)
		post(rocketmq.HopField, "127.0.0.1:1", rocketmq.TurnField, "true")
		s.confirm()
	})
}

func TestNoRoomIsWithheldFromTheGoClient(t *testing.T) {
	c := budgeted(nil)
	defer occupy(c.room, 200*mib)()
	Ticket{Conn: c}.Put(code.Success, "", nil, Bytes(make([]byte, 254<<10)))
	before := len(c.out.Buf)
	ticket := Ticket{Conn: c, code: code.GetConsumerListByGroup, ignoresCode: true}
	ticket.Put(code.Success, "", nil, Bytes(make([]byte, 5<<10)))
	if rest := c.out.Buf[before:]; len(rest) > 0 && len(rest) < 5<<10 {
		t.Errorf("reads as an empty list: %q", rest)
	}
}

func TestASendIsRefusedWhileItsClientCanTryAnotherGroup(t *testing.T) {
	c := budgeted(nil)
	const clockError = time.Hour
	waitOf := func(age time.Duration, hasOneClock bool) time.Duration {
		born := strconv.FormatInt(time.Now().Add(-clockError-age).UnixMilli(), 10)
		frame := AppendCommand(nil, &Command{Code: int32(code.SendMessageV2)}, rocketmq.WithFields(nil, "g", born), nil)
		r := new(Request)
		check.NoError(t, r.parse(frame[4:], &c.known))
		return c.timeoutFor(r, hasOneClock).Round(200 * time.Millisecond)
	}
	check.Equal(t, "the first", waitOf(0, true), 800*time.Millisecond)
	check.Equal(t, "one that has waited behind others", waitOf(1800*time.Millisecond, true), 400*time.Millisecond)
	check.Equal(t, "a late one", waitOf(2500*time.Millisecond, true) <= 0, true)
	check.Equal(t, "one of another client", waitOf(time.Minute, false), 800*time.Millisecond)
	c.overdue = time.Now()
	check.Equal(t, "a retry", waitOf(0, true), 800*time.Millisecond)
	check.Equal(t, "one that has shared part of a wait", waitOf(600*time.Millisecond, true), 200*time.Millisecond)
	check.Equal(t, "one that has shared all of it", waitOf(800*time.Millisecond, true), 0)
	c.window = budgetOf(mib)
	defer occupy(c.window, mib)()
	c.window.Take(new(flow.Account), 2*floodBytes, 1)
	check.Equal(t, "in a flood", waitOf(0, true), 2200*time.Millisecond)
	check.Equal(t, "behind others in a flood", waitOf(800*time.Millisecond, true), 1400*time.Millisecond)
	c.isOnlyGroup = func() bool { return true }
	c.overdue = time.Now()
	check.Equal(t, "behind one that has waited in vain", waitOf(0, true), 0)
	c.overdue = time.Time{}
	check.Equal(t, "in a flood of the only group", waitOf(0, true), 3*time.Second)
	c.window = budgetOf(mib)
	defer occupy(c.window, mib)()
	c.window.Take(new(flow.Account), mib, 1)
	check.Equal(t, "at its full window", waitOf(0, true), 3*time.Second)
	c.window = nil
	check.Equal(t, "a late one of the only group", waitOf(time.Minute, true), 800*time.Millisecond)
}

func TestSlowUploadsOfOneOwnerLeaveRoomForAnother(t *testing.T) {
	onEachTransport(t, time.Hour, func(t *testing.T, s *loaded) {
		for range 8 {
			s.post(sized(code.SendMessageV2, 1, 0, mib)[:100<<10])
		}
		eventually(t, "uploads wait", func() bool { return s.room.Usage().Waiting >= 4 })
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
		nc, err := dialer.Dial("tcp", s.at())
		if err != nil {
			t.Skip("this system has one loopback address: ", err)
		}
		defer func() { _ = nc.Close() }()
		go func() { _, _ = nc.Write(sized(code.SendMessageV2, 2, 0, 2*mib)) }()
		s.expect(nc, s.confirm(), code.Success)
	})
}
