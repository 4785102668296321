package namesrv

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func compacted(r *Registration) {
	c := r.Topics["T"]
	c.Attributes = map[string]string{rocketmq.CleanupAttribute: "COMPACTION"}
	r.Topics["T"] = c
}

func TestCompactedTopicTakesSendsOnlyWithAllItsGroups(t *testing.T) {
	b := newBench(t)
	join := func(name string, id int64, more ...setting) {
		addr := fmt.Sprint(name, id)
		b.join(reg(name, id, addr, append([]setting{has("T", "U"), compacted, full, link(addr)}, more...)...))
	}
	expect := func(when string, want int32) {
		t.Helper()
		check.Equal(t, "the permission "+when, b.perms("T")["a"], want)
		check.Equal(t, "that of an ordinary topic", b.perms("U")["a"], 6)
	}
	join("a", 0)
	join("b", 0)
	join("b", 1)
	expect("at first", 6)
	b.disconnect("b0")
	expect("without a master", 4)
	b.disconnect("b1")
	expect("without a group", 4)
	join("b", 0)
	expect("after its return", 6)

	_, fx := b.table.WipeWrite("b")
	b.apply(fx)
	expect("while a group is drained", 4)
	join("b", 0, perm("T", 4))
	expect("once that group has given its queues up", 6)
	_, fx = b.table.AddWrite("b")
	b.apply(fx)

	join("b", 0)
	b.disconnect("b0")
	join("b", 0, has("U", "V"))
	expect("after a return without the topic", 6)
	join("b", 0)
	b.disconnect("b0")
	b.apply(b.table.DeleteTopic("T", ""))
	join("a", 0)
	expect("of a new topic", 6)
}
