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
