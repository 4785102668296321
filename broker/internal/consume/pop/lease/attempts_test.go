package lease

import (
	"slices"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// takeOfTwo takes the first two messages of a queue for 10 ms. cursor is the queue's.
func takeOfTwo(cursor, now int64) *Op {
	return &Op{
		Kind: TakeOrdered, Key: plainKey, Basis: 1, From: cursor, To: 2, Now: now, PopTime: now + 1, Deadline: now + 10,
		Offsets: Bitmap{wordOf(0)}.With(1),
	}
}

func TestSparingKeepsAnExtensionThatIsNotAppliedYet(t *testing.T) {
	table := NewTable()
	table.Apply(takeOfTwo(0, 0))
	p := NewPlanner(table)
	leases := p.Redeliveries(plainKey)
	table.Apply(new(p.Extend(leases[0], Suspend, 5)))
	extension := p.Extend(leases[1], Extend, 100)
	for _, op := range slices.Concat([]Op{extension}, p.Spare(plainKey, 20)) {
		table.Apply(&op)
	}
	check.Equal(t, "the take is granted", table.Apply(takeOfTwo(2, 20)), false)
}

// withEarlyAck returns an ordered batch of two messages, of which only the second is acknowledged.
func withEarlyAck() (*Table, *Planner) {
	table := NewTable()
	table.Apply(takeOfTwo(0, 0))
	p := NewPlanner(table)
	ack, _ := p.Acknowledge(p.Redeliveries(plainKey)[1])
	table.Apply(&ack)
	return table, p
}

func TestAnEarlyAckOutlastsRedeliveriesAndSnapshots(t *testing.T) {
	table, p := withEarlyAck()
	for now := int64(20); now <= 60; now += 20 {
		for _, op := range slices.Concat(p.Remember(plainKey), p.Reopen(plainKey), []Op{*takeOfTwo(2, now)}) {
			table.Apply(&op)
		}
		check.NoError(t, table.Decode(table.Encode(nil)))
		p = NewPlanner(table)
	}
	leases := p.Redeliveries(plainKey)
	check.Equal(t, "counts", [2]int64{leases[0].Redeliveries, leases[1].Redeliveries}, [2]int64{3, 3})
	check.Equal(t, "acknowledged", [2]bool{leases[0].WasAcked, leases[1].WasAcked}, [2]bool{false, true})
	check.Equal(t, "acks to log", len(p.Remember(plainKey)), 0)
}

// A pop that reads before its own first try is applied does not know that it repeats the attempt.
func TestSparingDoesNotCutARunningLease(t *testing.T) {
	table, p := withEarlyAck()
	redeliver := func(take *Op) {
		take.Attempt = "a"
		for _, op := range slices.Concat(p.Spare(plainKey, take.Now), p.Reopen(plainKey)) {
			table.Apply(&op)
		}
		check.Equal(t, "the take is granted", table.Apply(take), true)
	}
	redeliver(takeOfTwo(2, 20))
	smaller := takeOfTwo(2, 21)
	smaller.Offsets = Bitmap{wordOf(0)}
	redeliver(smaller)

	ack, _ := p.Acknowledge(p.Redeliveries(plainKey)[0])
	table.Apply(&ack)
	check.Equal(t, "blocked for others until", p.Position(plainKey, true, "b").BlockedUntil, 30)
}
