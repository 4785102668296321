package lease

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestLineOfNeverChanges(t *testing.T) {
	check.Equal(t, "FNV-1a of a", LineOf([]byte("a")), 0xaf63dc4c8601ec8c)
}

// The table has the line 1 with the offsets 0 and 1. Its head is leased until 10, by the attempt a.
func TestATakeThatWouldBreakALineIsVoid(t *testing.T) {
	at := func(offset int64) Bitmap { return Bitmap{wordOf(offset)} }
	for name, c := range map[string]struct {
		op      Op
		granted bool
	}{
		"a leased head":           {Op{To: 2, Now: 9, Offsets: at(0)}, false},
		"a due head":              {Op{To: 2, Now: 10, Offsets: at(0)}, true},
		"a repeated attempt":      {Op{To: 2, Attempt: "a", Offsets: at(0)}, true},
		"a waiting message":       {Op{To: 2, Now: 10, Offsets: at(1)}, false},
		"a new line":              {Op{To: 3, Entries: []Entry{{2, 2}}, Offsets: at(2)}, true},
		"the end of a line":       {Op{To: 3, Entries: []Entry{{2, 1}}, Offsets: at(2)}, false},
		"the second of a new one": {Op{To: 4, Entries: []Entry{{2, 2}, {3, 2}}, Offsets: at(3)}, false},
		"no entry":                {Op{To: 3, Offsets: at(2)}, false},
		"an entry behind":         {Op{To: 3, Entries: []Entry{{1, 2}}}, false},
		"an entry ahead":          {Op{To: 3, Entries: []Entry{{3, 2}}}, false},
		"a take by queue":         {Op{Kind: TakeOrdered, To: 3, Now: 10, Offsets: at(2)}, false},
	} {
		table := NewTable()
		table.Apply(&Op{Kind: TakeByKey, Key: plainKey, Basis: 1, To: 2, PopTime: 1, Deadline: 10, Attempt: "a",
			Entries: []Entry{{0, 1}, {1, 1}}, Offsets: at(0)})
		op := c.op
		if op.Kind == 0 {
			op.Kind = TakeByKey
		}
		op.Key, op.Basis, op.From, op.PopTime = plainKey, 1, 2, 2
		check.Equal(t, name, table.Apply(&op), c.granted)
	}
}

func TestTwoPopsDoNotClaimOneKey(t *testing.T) {
	p := NewPlanner(NewTable())
	first := &Op{Kind: TakeByKey, Key: plainKey, To: 1, Entries: []Entry{{0, 1}}}
	second := &Op{Kind: TakeByKey, Key: plainKey, From: 1, To: 3, Entries: []Entry{{1, 1}, {2, 2}}}
	p.ClaimByKey(first, nil, 9)
	p.ClaimByKey(second, nil, 9)
	check.Equal(t, "the first pop", fmt.Sprint(first.Offsets), fmt.Sprint(Bitmap{wordOf(0)}))
	check.Equal(t, "the second pop", fmt.Sprint(second.Offsets), fmt.Sprint(Bitmap{wordOf(2)}))
	check.Equal(t, "keys", p.Lines(plainKey), 2)
}

// leasedKeys returns a planner whose keys 1 to 3 have their heads at the offsets 0 to 2 leased until
// 10, by the attempt a. The offset 3 waits behind the first.
func leasedKeys() *Planner {
	table := NewTable()
	table.Apply(&Op{Kind: TakeByKey, Key: plainKey, Basis: 1, To: 4, PopTime: 1, Deadline: 10, Attempt: "a",
		Entries: []Entry{{0, 1}, {1, 2}, {2, 3}, {3, 1}}, Offsets: Bitmap{wordOf(0)}.With(1).With(2)})
	return NewPlanner(table)
}

func TestHeadOfAKeyGoesToOnePopWhenItsLeaseEnds(t *testing.T) {
	p := leasedKeys()
	due := func(attempt string, now int64, limit int) []Lease {
		heads, _ := p.DueHeads(plainKey, attempt, now, limit)
		return heads
	}
	check.Equal(t, "heads that are leased, repeated, due and limited",
		fmt.Sprint(len(due("b", 9, 9)), len(due("a", 9, 9)), len(due("b", 10, 9)), len(due("b", 10, 2))), "0 3 3 2")
	first := due("b", 10, 9)[:1]
	extended := first[0]
	extended.Deadline--
	check.Equal(t, "after a change of its lease", p.StillDue(plainKey, []Lease{extended}), false)
	check.Equal(t, "before a claim", p.StillDue(plainKey, first), true)

	op := &Op{Kind: TakeByKey, Key: plainKey, From: 4, To: 7, Entries: []Entry{{4, 2}, {5, 4}, {6, 5}}}
	p.ClaimByKey(op, first, 1)
	check.Equal(t, "new heads", fmt.Sprint(op.Offsets), fmt.Sprint(Bitmap{wordOf(5)}))
	check.Equal(t, "keys", p.Lines(plainKey), 5)
	check.Equal(t, "after the claim", fmt.Sprint(p.StillDue(plainKey, first), len(due("b", 10, 9))), "false 2")
	p.Resolve(op.ID, false)
	check.Equal(t, "after its failure", p.StillDue(plainKey, first), true)
}

func TestPositionOfAPopByKey(t *testing.T) {
	p := leasedKeys()
	expect := func(attempt string, admits bool, now int64, want string) {
		t.Helper()
		pos := p.PositionByKey(plainKey, attempt, admits, now)
		check.Equal(t, "next, held, repeated and blocked",
			fmt.Sprint(pos.Next, pos.Held, pos.Repeated, pos.BlockedUntil == Never), want)
	}
	check.Equal(t, "by key", fmt.Sprint(p.HasLines(plainKey), NewPlanner(NewTable()).HasLines(plainKey)), "true false")
	expect("b", true, 9, "4 false false false")
	expect("b", false, 9, "4 false false true")
	expect("b", false, 10, "4 true false false")
	expect("a", true, 9, "4 true true false")
	heads, _ := p.DueHeads(plainKey, "b", 10, 9)
	p.ClaimByKey(&Op{Kind: TakeByKey, Key: plainKey, From: 4, To: 5, Attempt: "b", Entries: []Entry{{4, 4}}}, heads, 1)
	expect("a", true, 10, "5 true false true")
	expect("b", true, 10, "5 false true true")
	expect("c", true, 10, "5 false false false")
}
