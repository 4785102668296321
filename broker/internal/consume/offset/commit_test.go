package offset

import (
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestABatchIsDueByItsSizeUnlessARequestWaits(t *testing.T) {
	for size, want := range map[int32]time.Duration{
		1: batchDelay, 10: batchDelay, 40: 20 * time.Millisecond, 100_000: maxBatchDelay,
	} {
		b := newBatch(0)
		for id := range size {
			b.offsets.put(Key{Group: "g", Topic: "t", QueueID: id}, 1)
		}
		check.Equal(t, "due before its time", b.isDue(want-time.Millisecond), false)
		check.Equal(t, "due at its time", b.isDue(want), true)
		b.queries = []waitingQuery{{}}
		check.Equal(t, "due with a query", b.isDue(0), true)
	}
}
