package pins

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
)

func TestSilentReplicaHoldsTheLowestStartForALimitedTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBoard(clock.Real{})
		b.PostFollower(3, Room{Start: 30}, true, 1) // It belongs to an earlier term.
		time.Sleep(time.Second)
		since := time.Now()
		expect := func(replicas int, want int64, wantComplete bool) {
			t.Helper()
			if start, complete := b.LowestStart(since, replicas); start != want || complete != wantComplete {
				t.Errorf("got %d, %v; want %d, %v", start, complete, want, wantComplete)
			}
		}
		b.PostFollower(2, Room{Start: 20}, true, 1)
		expect(3, 20, false)
		b.PostFollower(3, Room{Start: 10}, false, 1)
		expect(0, 10, false)
		time.Sleep(AbsenceLimit)
		b.PostFollower(2, Room{Start: 20}, true, 1)
		expect(0, 10, false)
		expect(3, 10, true)
		time.Sleep(time.Second)
		expect(3, 20, true)
		expect(0, 20, true)
	})
}

func TestReplacedReplicaDoesNotHoldTheLowestStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, since := NewBoard(clock.Real{}), time.Now()
		b.PostFollower(3, Room{Start: 10}, true, 1)
		time.Sleep(2 * reportLifetime)
		b.PostFollower(2, Room{Start: 20}, true, 1)
		for _, inSync := range []bool{false, true} {
			b.PostFollower(4, Room{Start: 30}, inSync, 1)
			if start, _ := b.LowestStart(since, 3); (start == 20) != inSync {
				t.Errorf("its successor is in sync: %t, and the lowest start is %d", inSync, start)
			}
		}
	})
}

func TestFetchingStaysClearOfForcedDeletion(t *testing.T) {
	for _, test := range []struct {
		total, free int64
		used        int
		want        bool
	}{{100, 22, 78, true}, {100, 21, 79, false}, {100, 50, 81, false}, {10, 7, 30, true}, {10, 6, 40, false}} {
		d := Disk{Total: test.total, Free: test.free, SegmentSize: 1, ForcedRatio: 85, FullRatio: 90}
		if d.Roomy(test.used) != test.want {
			t.Errorf("%+v", test)
		}
	}
}

func TestAwayCountsSilentReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBoard(clock.Real{})
		expect := func(ofThree, ofUnknown int) {
			t.Helper()
			if b.Away(3) != ofThree || b.Away(0) != ofUnknown {
				t.Errorf("got %d, %d; want %d, %d", b.Away(3), b.Away(0), ofThree, ofUnknown)
			}
		}
		b.PostFollower(2, Room{}, true, 1)
		expect(1, 0)
		time.Sleep(AbsenceLimit)
		expect(2, 1)
		time.Sleep(time.Second)
		expect(2, 0)
	})
}
