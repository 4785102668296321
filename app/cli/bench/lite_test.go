package bench

import (
	"sync/atomic"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestConsecutiveMessagesReachEveryLiteTopic(t *testing.T) {
	for _, n := range []int64{1, 7, 1000} {
		seen := map[int64]bool{}
		for serial := range n {
			seen[liteTopicOf(1<<34+serial, n)] = true
		}
		check.Equal(t, "lite topics", int64(len(seen)), n)
	}
}

func TestALiteTopicMustDeliverInOrder(t *testing.T) {
	l := &liteLoad{options: &options{liteTopics: 2}, next: make([]atomic.Int64, 2)}
	for _, d := range []struct {
		name   string
		offset int64
		valid  bool
	}{
		{"session-00000001", 3, true}, {"session-00000000", 0, true}, {"session-00000001", 4, true},
		{"session-00000001", 4, false}, {"session-00000000", 2, false},
		{"session-00000002", 0, false}, {"", 0, false}, {"session-00000001", -1, false},
	} {
		check.Equal(t, d.name, l.advance(d.name, d.offset) == nil, d.valid)
	}
}
