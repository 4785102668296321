package pins

import (
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func newBoard() (*Board, *clock.Manual) {
	clk := clock.NewManual(time.UnixMilli(1))
	return NewBoard(clk), clk
}

func signalled(s lifecycle.Signal) bool {
	select {
	case <-s:
		return true
	default:
		return false
	}
}

var timers = []Pin{{"timers", 5}}

func TestDisk(t *testing.T) {
	const none = Unlimited
	for name, c := range map[string]struct {
		free, segments            int64
		pinned, freeing, willFree bool
		limit, stop               int64
	}{
		"no pins":                      {500, 6, false, false, true, 1200, 1700},
		"pins":                         {500, 6, true, false, true, 1200, 1450},
		"near the ratio":               {160, 6, false, false, true, 1025, 1360},
		"a large disk":                 {900, 6, false, false, true, 1600, 2100},
		"past the half":                {120, 6, true, true, false, 1000, 1070},
		"room for copies only":         {100, 6, true, true, false, 1000, 1000},
		"no forced deletion":           {300, 6, true, false, false, 1200, 1288},
		"no forced deletion, and full": {50, 6, true, false, false, 1000, 1038},
		"nothing to delete":            {50, 1, true, false, false, none, none},
		"full without pins":            {50, 6, false, false, false, 1250, 1250},
	} {
		d := Disk{1000, c.free, c.segments, 50, 85, 90, c.pinned, 1050}
		if limit, stop := d.Limits(1000, c.freeing, c.willFree); limit != c.limit || stop != c.stop {
			t.Errorf("%s: limit %d, stop %d", name, limit, stop)
		}
		if d.Capacity() != c.segments*50+c.free-100 || d.Cramped() != (c.pinned && c.free < 200) {
			t.Errorf("%s: capacity %d, cramped %v", name, d.Capacity(), d.Cramped())
		}
	}
}

func TestSendsLeaveRoomForTheMastersOwnCopies(t *testing.T) {
	b, _ := newBoard()
	b.Post(Room{Stop: 100}, timers)
	if !b.MaySend(99) || b.MaySend(100) || !signalled(b.Retention) {
		t.Error("sends do not stop at the offset, or retention is not woken")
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
	if _, hold := b.Pins(); hold != (AwaitedPin{timers[0], reportLifetime + 1}) {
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

func TestEachLimitIsThatOfTheReplicasThatSuffice(t *testing.T) {
	room := func(n int64) Room { return Room{Capacity: n, Start: 1000 - n, Limit: n, Stop: n} }
	for _, c := range []struct {
		own, want int64
		needed    int
	}{{300, 300, 0}, {300, 200, 1}, {300, 100, 2}, {300, 300, 3}, {150, 150, 1}} {
		b, _ := newBoard()
		b.Post(room(c.own), nil)
		b.PostFollower(2, room(100), true, c.needed)
		b.PostFollower(3, room(200), true, c.needed)
		b.PostFollower(4, room(250), false, c.needed)
		fits := func(n int64) bool { return b.Fits(n + 1) }
		for i, allows := range []func(int64) bool{b.MaySend, b.MayDeliver, fits} {
			if !allows(c.want-1) || allows(c.want) {
				t.Errorf("%+v: limit %d is another", c, i)
			}
		}
		check.Equal(t, "the start", b.Start(), 1000-c.want)
	}
}

func TestKeptMessagesTakeUpToHalfOfTheOtherShares(t *testing.T) {
	for unread, left := range map[int64]int64{0: 1200, 300: 800, 900: 600} {
		b, _ := newBoard()
		b.Post(Room{Capacity: 1200}, nil)
		if b.Unread.Store(unread); !b.Fits(left) || b.Fits(left+1) {
			t.Errorf("%d kept bytes do not leave %d", unread, left)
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

func TestConsumersGetTheirShareWhereverSendsStop(t *testing.T) {
	b := NewBoard(clock.Real{})
	for _, c := range []struct {
		stop, end int64
		want      bool
	}{
		{100, 99, true}, {100, 500, true}, {100, 509, true}, {100, 510, false},
		{600, 510, true}, {600, 600, true}, {600, 610, false},
	} {
		b.Post(Room{Capacity: Unlimited, Stop: c.stop}, timers)
		if got := b.MayProgress(c.end, 40); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
	b.Post(Room{Capacity: Unlimited, Stop: 900}, timers)
	if !b.MaySend(610) || !b.MayProgress(900, 40) {
		t.Error("consumers that were idle while sends went on get no new share")
	}
}

func TestBoardAssertsItsInvariants(t *testing.T) {
	for text, spoil := range map[string]func(*Board){
		"not sorted":    func(b *Board) { b.Post(Room{}, []Pin{{"a", 2}, {"b", 1}}) },
		"a pin below 5": func(b *Board) { b.Post(Room{Below: 5}, timers) },
		"capacity 11":   func(b *Board) { b.capacity.Store(11) },
		"limit 21":      func(b *Board) { b.limit.Store(21) },
		"stop 21":       func(b *Board) { b.stop.Store(21) },
	} {
		b, _ := newBoard()
		b.Post(Room{Capacity: 10, Limit: 20, Stop: 20}, nil)
		b.PostFollower(2, Room{Capacity: 20, Limit: 10, Stop: 10}, true, 1)
		check.Violates(t, text, func() {
			spoil(b)
			b.mu.Lock()
			b.checkAndUnlock()
		})
	}
}

func TestConsumersMayAlwaysFreeTheDiskThatTheirBacklogHolds(t *testing.T) {
	const segment = 1000
	b := NewBoard(clock.Real{})
	b.Post(Room{Capacity: 50 * segment, Limit: 50 * segment, Stop: 50 * segment, Short: 2 * segment}, nil)
	b.MayProgress(50*segment, segment)
	if !b.MayProgress(51*segment, segment) {
		t.Error("an offset is refused, although no segment can go without it")
	}
	b.Spare.Store(segment)
	if b.MayProgress(51*segment, segment) {
		t.Error("an offset takes the room of the copies, although the oldest segment is granted")
	}
}
