package replica

import (
	"testing"
	"time"
)

func TestZonesGateTheWatermark(t *testing.T) {
	for title, c := range map[string]struct {
		other     int64
		revivedAt int32
		want      int64
	}{
		"one zone":         {2, 0, Unknown},
		"two zones":        {3, 0, 100},
		"an unknown zone":  {4, 0, Unknown},
		"revived":          {2, 4, 100},
		"outdated revival": {2, 3, Unknown},
	} {
		l := NewLeader(1, 1, []int64{1, c.other}, 5, 2, time.Second, time.Time{})
		l.zones, l.minZones = ZoneRule{Zones: map[int64]string{1: "a", 2: "a", 3: "b"}, RevivedAt: c.revivedAt}, 2
		l.Attach(c.other, 1, 100, 0, false, time.Time{})
		if got := l.Watermark(); got != c.want {
			t.Errorf("%s: the watermark is %d, want %d", title, got, c.want)
		}
	}
}

func TestSkippedRangeKeepsAReplicaOutOfTheSet(t *testing.T) {
	now := time.Unix(1, 0)
	l := NewLeader(1, 1, []int64{1}, 1, 1, time.Second, now)
	l.Attach(2, 1, 100, 0, false, now)
	l.holdBack(2, 64, 0)
	for _, logMin := range []int64{0, 32, 64} {
		l.releaseHeldBack(logMin)
		l.Tick(100, now)
		if proposed := l.Tick(100, now); (proposed != nil) != (logMin == 64) {
			t.Errorf("with a log from %d on, the proposal is %v", logMin, proposed)
		}
	}
}
