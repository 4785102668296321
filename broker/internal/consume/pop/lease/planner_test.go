package lease

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestOrderedLeasesEndOnlyFromTheFront(t *testing.T) {
	table := NewTable()
	firstTwo := Bitmap{wordOf(0)}.With(1)
	table.Apply(&Op{Kind: TakeOrdered, Key: plainKey, Basis: 1, To: 3, PopTime: 1, Deadline: 10,
		Offsets: Bitmap{wordOf(0)}.With(1).With(2)})
	p := NewPlanner(table)
	leases := p.Redeliveries(plainKey)
	for i, overtaken := range leases {
		overtaken.PopTime--
		op, _ := p.Acknowledge(overtaken)
		check.Equal(t, fmt.Sprint("an overtaken ack of ", i, " counts"), op.Kind == Ack, i == 0)
	}
	early, ok := p.Acknowledge(leases[1])
	check.Equal(t, "an early ack is only noted", ok && early.Kind == Extend, true)
	check.Equal(t, "extendable", fmt.Sprint(p.Extendable(leases[0]), p.Extendable(leases[1])), "true false")
	check.Equal(t, "the acks that a redelivery withdraws", len(p.Reopen(plainKey)), 1)
	p.Acknowledge(leases[1])
	front, _ := p.Acknowledge(leases[0])
	check.Equal(t, "the ack that closes the gap", fmt.Sprint(front.Kind, front.Offsets), fmt.Sprint(Ack, firstTwo))
}

func TestPredictedOffsetIsTheAppliedOne(t *testing.T) {
	table := NewTable()
	p := NewPlanner(table)
	predicts := func(op Op) bool {
		offset, ok := p.CommittedAfter(&op)
		table.Apply(&op)
		if ok {
			check.Equal(t, "the predicted offset", offset, table.Progress(plainKey).Committed)
		}
		return ok
	}
	take := func(kind Kind, basis, from, to int64) Op {
		op := Op{Kind: kind, Key: plainKey, Basis: basis, From: from, To: to, PopTime: 1, Deadline: 10}
		for offset := from; offset < to; offset++ {
			op.Offsets = op.Offsets.With(offset)
		}
		return op
	}
	check.Equal(t, "the first take is predicted", predicts(take(Take, 1, 0, 1)), false)
	check.Equal(t, "the next take is predicted", predicts(take(Take, 1, 1, 2)), true)
	table.Reset(5, plainKey, 2)
	check.Equal(t, "a take from before a reset is predicted", predicts(take(Take, 1, 2, 3)), false)
	check.Equal(t, "an ordered take is predicted", predicts(take(TakeOrdered, 6, 2, 5)), false)
	leases := p.Redeliveries(plainKey)
	for _, i := range []int{2, 0, 1} {
		ack, _ := p.Acknowledge(leases[i])
		check.Equal(t, fmt.Sprint("the ack of ", i, " is predicted"), predicts(ack), i != 2)
	}
	check.Equal(t, "the last offset", table.Progress(plainKey).Committed, 5)
}
