package deadletter

import (
	"math/rand/v2"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

func TestRangesAgreeWithATableOfLetters(t *testing.T) {
	const queues, letters = 2, 24
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		var list ranges
		var want [queues][letters]adminext.State
		for range 12 {
			r := Range{QueueID: random.Int32N(queues), Begin: random.Int64N(letters), State: adminext.Resent}
			r.End = r.Begin + 1 + random.Int64N(min(8, letters-r.Begin))
			if random.IntN(2) == 0 {
				r.State = adminext.Dismissed
			}
			for i := r.Begin; i < r.End; i++ {
				if want[r.QueueID][i] != adminext.Resent {
					want[r.QueueID][i] = r.State
				}
			}
			list = list.with(r)
		}
		var got [queues][letters]adminext.State
		for i, r := range list {
			if i > 0 && list[i-1].QueueID == r.QueueID &&
				(list[i-1].End > r.Begin || list[i-1].End == r.Begin && list[i-1].State == r.State) {
				t.Fatalf("seed %d: %v overlaps or continues %v", seed, r, list[i-1])
			}
			for j := r.Begin; j < r.End; j++ {
				got[r.QueueID][j] = r.State
			}
		}
		if got != want {
			t.Fatalf("seed %d: %v stands for %v, want %v", seed, list, got, want)
		}
	}
}
