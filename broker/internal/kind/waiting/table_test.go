package waiting

import (
	"bytes"
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/copies"
)

// The table finds what a map of single copies does, also after a checkpoint.
func TestTableAgreesWithAMap(t *testing.T) {
	type place struct{ slot, at int64 }
	rapid.Check(t, func(t *rapid.T) {
		table, model, k := new(Table), map[int64]place{}, queueKey{"T", 1}
		var next place
		for range rapid.IntRange(1, 20).Draw(t, "batches") {
			from, begin := rapid.Int64Range(0, 20).Draw(t, "from"), next.at
			for offset := range rapid.Int64Range(1, 8).Draw(t, "count") {
				one := Range{from + offset, from + offset + 1}
				table.addLocked(k, run{one, next.slot, next.at, next.at + 10, 1, Range{}})
				model[from+offset] = next
				next = place{next.slot + 1, next.at + 10}
			}
			next.at++ // A segment ends.
			if rapid.Bool().Draw(t, "mark") {
				table.releaseLocked(begin)
			}
			if err := table.Decode(table.Encode(nil)); err != nil {
				t.Fatal(err)
			}
			for offset := range int64(30) {
				want, copied := model[offset]
				c, found := table.find(k, offset)
				if found != (copied && want.at >= table.released) ||
					found && (c.slot+offset-c.From != want.slot || want.at < c.begin || want.at >= c.end) {
					t.Fatalf("offset %d is in %+v, want %+v", offset, c, want)
				}
			}
		}
	})
}

func TestOnlyAdjacentCopiesThatExistFormASpan(t *testing.T) {
	table, k := new(Table), queueKey{"T", copies.UnreadBit}
	table.hasUnread.Store(true)
	for i, r := range []Range{{0, 2}, {2, 4}, {5, 7}} {
		at := int64(i) * 100
		table.addLocked(k, run{r, at, at, at + 10, 1, Range{}})
	}
	for logStart, want := range map[int64]string{0: "[{0 4} {5 7}]", 100: "[{2 4} {5 7}]", 201: "[]"} {
		spans := table.spansOf(k, func() int64 { return logStart })
		check.Equal(t, fmt.Sprint("in a log from ", logStart), fmt.Sprint(spans), want)
	}
}

func FuzzDecode(f *testing.F) {
	table := &Table{released: 5}
	table.addLocked(queueKey{"T", 1}, run{Range{1, 2}, 0, 5, 9, 1, Range{}})
	table.addLocked(queueKey{"T", copies.UnreadBit}, run{Range{1, 2}, 1, 9, 12, 1, Range{2, 3}})
	f.Add(table.Encode(nil))
	f.Add((&entry{queueKey{"T", 1}, 2, 3, []byte("record")}).append(nil))
	f.Fuzz(func(t *testing.T, data []byte) {
		if e, err := parseEntry(data); err == nil {
			again, err := parseEntry(e.append(nil))
			if err != nil || !bytes.Equal(again.append(nil), e.append(nil)) {
				t.Errorf("the entry does not survive a round trip: %v", err)
			}
		}
		var first, second Table
		if first.Decode(data) != nil {
			return
		}
		if err := second.Decode(first.Encode(nil)); err != nil || !bytes.Equal(first.Encode(nil), second.Encode(nil)) {
			t.Errorf("the table does not survive a round trip: %v", err)
		}
	})
}
