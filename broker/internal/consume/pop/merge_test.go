package pop

import (
	"fmt"
	"slices"
	"testing"

	"github.com/castor-mq/castor/broker/internal/consume/pop/lease"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestAckIsMergedOnlyIntoARecentAckOfItsPop(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(earlier, next *lease.Op)
		between int
		want    string // The offsets of the earlier operation.
	}{
		"the same pop":       {func(_, _ *lease.Op) {}, 0, "[1 2]"},
		"within the window":  {func(_, _ *lease.Op) {}, 15, "[1 2]"},
		"beyond the window":  {func(_, _ *lease.Op) {}, 16, "[1]"},
		"another pop":        {func(_, next *lease.Op) { next.PopTime++ }, 0, "[1]"},
		"another queue":      {func(_, next *lease.Op) { next.QueueID++ }, 0, "[1]"},
		"no ack":             {func(_, next *lease.Op) { next.Kind = lease.Clock }, 0, "[1]"},
		"after another kind": {func(earlier, _ *lease.Op) { earlier.Kind = lease.Clock }, 0, "[1]"},
	} {
		earlier := lease.Op{Kind: lease.Ack, PopTime: 7, Offsets: lease.Bitmap{}.With(1)}
		next := lease.Op{Kind: lease.Ack, PopTime: 7, Offsets: lease.Bitmap{}.With(2)}
		c.change(&earlier, &next)
		var m master
		m.proposeLocked(earlier)
		for range c.between {
			m.proposeLocked(lease.Op{Kind: lease.Clock})
		}
		m.mergeLocked(next)
		check.Equal(t, name, fmt.Sprint(slices.Collect(m.open.ops[0].Offsets.All())), c.want)
		check.Equal(t, name+": appended", len(m.open.ops) == c.between+2, c.want == "[1]")
	}
}

func TestExportedOrderCountsOnlyRedeliveredLeases(t *testing.T) {
	orders := javaOrders{Table: map[string]map[int32]javaOrder{}}
	for i := range int64(3) {
		var l lease.Lease
		l.Offset, l.Redeliveries = 10+i, i
		orders.add(l, "attempt", i == 2)
	}
	order := orders.Table["@"][0]
	check.Equal(t, "order", fmt.Sprint(order.Offsets, order.Redeliveries, order.Acked), "[10 1 2] map[11:1 12:2] 4")
}
