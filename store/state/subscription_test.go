package state

import (
	"fmt"
	"maps"
	"testing"
)

func TestSubscriptionLastsAsOffsetsDo(t *testing.T) {
	put := Subscription{Assigned: true, Separate: true, Starts: EncodeStarts(map[int32]int64{0: 7, 3: 9})}
	stored, gone := fmt.Sprint(put, true), fmt.Sprint(Subscription{}, false)
	for i, c := range []struct {
		then Change
		want string
	}{
		{GroupDelete("G", false), stored}, {GroupDelete("H", true), stored}, {TopicDelete("U"), stored},
		{GroupDelete("G", true), gone}, {TopicDelete("T"), gone},
	} {
		tables := NewTables()
		applyEach(t, tables, SubscriptionPut("G", "T", put))
		kept := tables.RowsOfGroup("G")
		applyEach(t, tables, c.then)
		if got := fmt.Sprint(tables.Subscription("G", "T")); got != c.want {
			t.Errorf("case %d: got %s, want %s", i, got, c.want)
		}
		applyEach(t, tables, kept...)
		if got := fmt.Sprint(tables.Subscription("G", "T")); got != stored {
			t.Errorf("case %d: restored as %s", i, got)
		}
	}
}

func FuzzStarts(f *testing.F) {
	f.Add(string(EncodeStarts(map[int32]int64{1: 2, 5: 1 << 40})))
	f.Fuzz(func(t *testing.T, data string) {
		first := Starts(data).Decode()
		if again := EncodeStarts(first).Decode(); !maps.Equal(again, first) {
			t.Errorf("%v is read back as %v", first, again)
		}
	})
}
