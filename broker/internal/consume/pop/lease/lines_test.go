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
