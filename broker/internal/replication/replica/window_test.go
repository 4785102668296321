package replica

import (
	"context"
	"math"
	"net"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// The producers always fill the window, and the link's rate changes each second.
func TestWindowFollowsTheRateOfCopying(t *testing.T) {
	var w window
	size, offset, ms := w.advance(1<<40, t0), int64(1<<40), 0
	for _, c := range []struct{ bytesPerMs, want int64 }{
		{1_000_000, MaxWindow}, {16_000, 2_000_000}, {10, minWindow}, {32_000, 4_000_000}, {0, minWindow},
	} {
		for range 200 {
			ms += 5
			offset += min(size, 5*c.bytesPerMs)
			size = w.advance(offset, at(ms))
		}
		check.Equal(t, "window", size, c.want)
	}
}

func TestJumpOfTheWatermarkIsNoCopying(t *testing.T) {
	for _, between := range []int64{Unknown, math.MaxInt64} {
		var w window
		w.advance(0, t0)
		w.advance(between, at(1))
		check.Equal(t, "window", w.advance(1<<40, at(2)), minWindow)
	}
}

func TestMemberThatReceivesALargeFrameStaysUntilItsLagIsTooLong(t *testing.T) {
	for session, wantMs := range map[uint64]int{20: 3010, 19: 510} {
		l := NewLeader(1, 7, []int64{1, 2}, 4, 1, three().MaxLag, t0)
		l.Attach(2, 20, 100, 0, false, t0)
		ms := 0
		for ; l.Tick(4<<20, at(ms)) == nil; ms += 10 {
			l.receiving(2, session, at(ms))
		}
		check.Equal(t, "it leaves after", ms, wantMs)
	}
}

func TestMembersThatShareAFullLinkGetTimeForALargeRecord(t *testing.T) {
	const never = math.MaxInt
	for name, c := range map[string]struct {
		end                         int64
		otherAckMs, stopsMs, wantMs int
	}{
		"both are late":       {4 << 20, never, never, 15_010},
		"the other is prompt": {4 << 20, 100, never, 3010},
		"the other was late":  {4 << 20, 600, never, 5600},
		"it stops":            {4 << 20, never, 4000, 6200},
		"they lack little":    {1 << 20, never, never, 3010},
	} {
		l := NewLeader(1, 7, []int64{1, 2, 3}, 4, 3, three().MaxLag, t0)
		l.Attach(2, 20, 100, 0, false, t0)
		l.Attach(3, 30, 100, 0, false, t0)
		ms := 0
		for ; l.Tick(c.end, at(ms)) == nil; ms += 10 {
			l.receiving(3, 30, at(ms))
			if ms == c.otherAckMs {
				l.mustAck(t, 3, 30, c.end, c.end, at(ms))
			}
			if ms < c.stopsMs {
				l.receiving(2, 20, at(ms))
			}
		}
		if ms != c.wantMs {
			t.Errorf("%s: it leaves after %d ms, want %d", name, ms, c.wantMs)
		}
	}
}

func TestFollowerReportsAFrameThatIsStillArriving(t *testing.T) {
	m, r := stillMaster(t, noRule, 0), stillReplica(t, noRule)
	l, c := r.linked(math.MaxInt64)
	var frame []byte
	nextFrame := func() {
		from, to := r.end(), m.write(1)
		frame = dataFrame(data{Epoch: 3, Part: Epoch{3, 0}, Offset: from, Body: m.bytes(from, to)})
	}
	answerToAByte := func(sentMs int64) string {
		l.sent.Store(sentMs)
		c.out.Reset()
		check.NoError(t, l.take(frame[:1]))
		frame = frame[1:]
		return c.out.String()
	}
	nextFrame()
	check.Equal(t, "after a while", answerToAByte(0), string([]byte{0, 0, 0, 1, kindReceiving}))
	check.Equal(t, "soon after that", answerToAByte(math.MaxInt64), "")
	check.NoError(t, l.take(frame))
	nextFrame()
	r.cfg.SyncFlush = func() bool { return true }
	check.Equal(t, "while it waits for its disk", answerToAByte(0), "")
}

func TestFollowerReportsItsCrowd(t *testing.T) {
	r := stillReplica(t, noRule)
	w := welcome{Verdict: begin, Epoch: 3, Levels: sameLevels}
	r.cfg.HAAddr = func(context.Context, string) (string, error) { return "master", nil }
	r.cfg.Dial = func(context.Context, string) (net.Conn, error) {
		return newTape(w.encode(), dataFrame(data{Epoch: 3})), nil
	}
	r.cfg.Crowded = func() bool { return true }
	var l *link
	r.cfg.HasWaitingReaders = func() bool { // The link asks when it acknowledges the frame.
		l = r.link.Load()
		return false
	}
	k := r.sink()
	check.NoError(t, k.follow(t.Context()))
	k.stopReports()
	check.Equal(t, "it has reported its crowd", !l.crowdReported.IsZero(), true)
}
