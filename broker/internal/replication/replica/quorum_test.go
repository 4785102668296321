package replica

import (
	"math"
	"testing"
	"time"
)

func TestQuorumWatermark(t *testing.T) {
	const end, all = 1000, math.MaxInt64
	now := time.Now()
	at := func(acked int64) *peer { return &peer{session: 1, acked: acked, caught: now} }
	stalled := &peer{session: 1, acked: 990, caught: now.Add(-time.Minute)}
	learner := &peer{session: 1, acked: end, caught: now, learner: true}
	for name, tt := range map[string]struct {
		copies, minCopies     int
		peers                 map[int64]*peer
		watermark, replicated int64
	}{
		"asynchronous":      {1, 1, map[int64]*peer{1: at(900)}, all, all},
		"the faster slave":  {2, 2, map[int64]*peer{1: at(900), 2: at(950)}, 950, 950},
		"both slaves":       {3, 2, map[int64]*peer{1: at(900), 2: at(950)}, 900, 950},
		"degraded by a gap": {3, 2, map[int64]*peer{1: at(500), 2: at(950)}, 950, 950},
		"degraded to one":   {2, 1, map[int64]*peer{1: stalled}, all, all},
		"a stalled slave":   {2, 2, map[int64]*peer{1: stalled}, all, Unknown},
		"a detached slave":  {2, 2, map[int64]*peer{1: {acked: Unknown}}, all, Unknown},
		"a learner":         {2, 2, map[int64]*peer{1: learner}, all, Unknown},
	} {
		q := quorum{Quorum: Quorum{Copies: tt.copies, MinCopies: tt.minCopies, MaxGap: 500, MaxLag: time.Second}}
		q.tick(tt.peers, end, now)
		got := q.watermark(tt.peers)
		if got != tt.watermark || q.replicated.Load() != tt.replicated || q.short.Load() != (tt.replicated == Unknown) {
			t.Errorf("%s: watermark %d, replicated %d, short %t", name, got, q.replicated.Load(), q.short.Load())
		}
	}
}
