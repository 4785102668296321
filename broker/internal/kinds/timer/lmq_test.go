package timer

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestLMQsShareTheirFiguresAndABoundOnTheirNames(t *testing.T) {
	s := NewState(1 << 20)
	name := func(i int) string { return fmt.Sprintf("%%LMQ%%%0500d", i) }
	const memoryBytes = 64 << 10
	n := 0
	for ; s.admitLMQ(name(n), memoryBytes) == nil; n++ {
		check.Equal(t, "they are refused in time", n*500 < memoryBytes, true)
		s.summary.Topics[name(n)] = new(int64(1))
		s.trafficLocked([]byte(name(n))).Scheduled++
	}
	for _, topic := range []string{name(0), "%LMQ%short", "T"} {
		check.NoError(t, s.admitLMQ(topic, memoryBytes))
	}
	check.Equal(t, "rows of traffic", len(s.Traffic()), 1)
	check.Equal(t, "pending", fmt.Sprint(s.pendingAsCounted()), fmt.Sprintf("map[%%LMQ%%:%d]", n))
}
