package replica

import (
	"math"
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
