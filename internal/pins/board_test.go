package pins

import (
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/clock"
)

func newBoard() (*Board, *clock.Manual) {
	clk := clock.NewManual(time.UnixMilli(1))
	return NewBoard(clk), clk
}

func signalled(s Signal) bool {
	select {
	case <-s:
		return true
	default:
		return false
	}
}

var timers = []Pin{{"timers", 5}}

func TestDisk(t *testing.T) {
	for _, c := range []struct{ free, capacity, limit, stop int64 }{
		{500, 700, 1375, 1450}, {120, 320, 1000, 1070}, {100, 300, 1000, 1000}, {0, 200, 1000, 1000},
	} {
		if _, stop := (Disk{Total: 1000, Free: 100, FullRatio: 90}).Limits(1000, 10); stop != 1080 {
			t.Errorf("with ten small segments free, sends stop at %d", stop)
		}
		d := Disk{Total: 1000, Free: c.free, LogBytes: 300, ForcedRatio: 85, FullRatio: 90}
		if limit, stop := d.Limits(1000, 50); d.Capacity() != c.capacity || limit != c.limit || stop != c.stop {
			t.Errorf("%+v: capacity %d, limit %d, stop %d", c, d.Capacity(), limit, stop)
		}
	}
}

func TestWanted(t *testing.T) {
	b, clk := newBoard()
	b.Post(Room{Capacity: 1000, Below: 10}, timers)
	b.PostFollower(2, Room{Capacity: 400, Start: 500, Below: 510}, false, 1)
	if !signalled(b.Relocation) || !b.Awaited() {
		t.Error("nobody is asked to lift the pin")
	}
	for pinnedBytes, want := range map[int64]int64{300: 510, 301: 10, 750: 10, 751: 0} {
		if got := b.Wanted(1000, pinnedBytes); got != want {
			t.Errorf("with %d bytes pinned, %d is wanted, not %d", pinnedBytes, got, want)
		}
	}
	clk.Advance(reportLifetime + 1)
	if got := b.Wanted(1000, 0); got != 10 {
		t.Errorf("%d is wanted for a follower that is gone", got)
	}
	if _, hold := b.Pins(); hold != (Hold{timers[0], reportLifetime + 1}) {
		t.Errorf("the hold is %+v", hold)
	}
	if b.Floor.Store(10); b.Awaited() {
		t.Error("a lifted pin is awaited")
	}
}

func TestOnlyMembersLimitTheMaster(t *testing.T) {
	b, clk := newBoard()
	small := Room{Capacity: 100, Limit: 100, Stop: 100}
	expect := func(when string, want bool) {
		t.Helper()
		if fits, delivers, sends := b.Fits(101), b.MayDeliver(100), b.MaySend(100); fits != want ||
			delivers != want || sends != want {
			t.Errorf("%s: fits %v, may deliver %v, may send %v", when, fits, delivers, sends)
		}
	}
	b.PostFollower(2, small, false, 1)
	expect("outside the set", true)
	b.PostFollower(2, small, true, 1)
	expect("in the set", false)
	clk.Advance(reportLifetime + 1)
	expect("gone", true)
}

func TestSendsWaitOnlyForFollowersThatAreNeeded(t *testing.T) {
	for needed, stop := range []int64{Unlimited, 200, 100, Unlimited} {
		b, _ := newBoard()
		b.PostFollower(2, Room{Stop: 100}, true, needed)
		b.PostFollower(3, Room{Stop: 200}, true, needed)
		if !b.MaySend(stop-1) || b.MaySend(stop) {
			t.Errorf("with %d followers needed, sends do not stop at %d", needed, stop)
		}
	}
}

func TestNothingWaitsForFutileCopies(t *testing.T) {
	b, _ := newBoard()
	room := Room{Capacity: 100, Below: 10, Limit: 100, Stop: 100}
	b.Post(room, timers)
	b.PostFollower(2, room, true, 1)
	if b.MayDeliver(100) || !signalled(b.Retention) || b.MaySend(100) {
		t.Error("retention is not waited for")
	}
	if !b.Overdue(9, 100) || b.Overdue(10, 100) || b.Overdue(9, 99) {
		t.Error("another record than those of the awaited segment is overdue")
	}
	if b.Wanted(100, 76) != 0 || !b.MayDeliver(100) || !b.MaySend(100) {
		t.Error("copies are waited for that are never made")
	}
}
