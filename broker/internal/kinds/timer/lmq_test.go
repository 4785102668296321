package timer

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestLMQsShareTheirFiguresAndABoundOnTheirNames(t *testing.T) {
	s := NewState(1 << 20)
	name := func(i int) string { return fmt.Sprintf("%%LMQ%%%0500d", i) }
	const memoryBytes = 64 << 10
	greedy, other := limits.Owner{User: "greedy"}, limits.Owner{User: "other"}
	s.summary.Owners = map[string]*holding{greedy.Key(): {}}
	n := 0
	for ; s.admitLMQ(greedy, name(n), memoryBytes) == nil; n++ {
		check.Equal(t, "they are refused in time", n*500 < memoryBytes, true)
		s.summary.Topics[name(n)] = new(int64(1))
		s.summary.Owners[greedy.Key()].Pending++
		s.trafficLocked([]byte(name(n))).Scheduled++
	}
	for _, topic := range []string{name(0), "%LMQ%short", "T"} {
		check.NoError(t, s.admitLMQ(greedy, topic, memoryBytes))
	}
	check.NoError(t, s.admitLMQ(other, name(n), memoryBytes))
	check.Equal(t, "rows of traffic", len(s.Traffic()), 1)
	check.Equal(t, "pending", fmt.Sprint(s.pendingAsCounted()), fmt.Sprintf("map[%%LMQ%%:%d]", n))
}
