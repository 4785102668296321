package assignment

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/castor-mq/castor/remoting/body"
)

func TestAllocate(t *testing.T) {
	queues := appendQueues(nil, "b", "T", 5)
	ids := []string{"a", "b", "c"}
	for _, c := range []struct {
		strategy, id string
		want         []int32
	}{
		{"AVG", "a", []int32{0, 1}},
		{"AVG", "b", []int32{2, 3}},
		{"AVG", "c", []int32{4}},
		{"AVG_BY_CIRCLE", "a", []int32{0, 3}},
		{"AVG_BY_CIRCLE", "b", []int32{1, 4}},
		{"AVG_BY_CIRCLE", "c", []int32{2}},
		{"AVG", "x", nil}, {"MACHINE_ROOM", "a", nil}, {"", "a", nil},
	} {
		var got []int32
		for _, mq := range allocate(c.strategy, c.id, ids, queues) {
			got = append(got, mq.QueueID)
		}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s %s: %s", c.strategy, c.id, diff)
		}
	}
}

// Each queue has one owner, and shares differ by at most one queue.
func TestAllocateGivesEachQueueOnce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		queues := appendQueues(nil, "b", "T", rapid.Int32Range(0, 50).Draw(t, "queues"))
		var ids []string
		for i := range rapid.IntRange(1, 60).Draw(t, "members") {
			ids = append(ids, fmt.Sprintf("c%02d", i))
		}
		strategy := rapid.SampledFrom([]string{"AVG", "AVG_BY_CIRCLE"}).Draw(t, "strategy")
		owners := map[body.MessageQueue]int{}
		least, most := len(queues), 0
		for _, id := range ids {
			mine := allocate(strategy, id, ids, queues)
			least, most = min(least, len(mine)), max(most, len(mine))
			for _, mq := range mine {
				owners[mq]++
			}
		}
		for _, mq := range queues {
			if owners[mq] != 1 {
				t.Fatalf("%v has %d owners", mq, owners[mq])
			}
		}
		if len(owners) != len(queues) || most-least > 1 {
			t.Fatalf("%d queues have owners, who have %d to %d", len(owners), least, most)
		}
	})
}
