package state

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestIndexFindsWhatAScanFinds(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	names := []string{"a", "b", "a@x", "a@y", "ab"}
	pick := func() string { return names[random.IntN(len(names))] }
	indexed, plain := &rowMap{names: newNameIndex()}, &rowMap{}
	for step := range 3000 {
		k := key{pick(), pick(), random.Int32N(2)}
		if random.IntN(3) == 0 {
			indexed.set(k, step)
			plain.set(k, step)
		} else {
			indexed.remove(k)
			plain.remove(k)
		}
		successor := &rowMap{names: newNameIndex()}
		successor.take(indexed)
		indexed = successor
		for _, q := range [][2]string{{pick(), ""}, {"", pick()}, {pick(), pick()}} {
			if got, want := indexed.entries(q[0], q[1]), plain.entries(q[0], q[1]); !slices.Equal(got, want) {
				t.Fatalf("step %d: rows of %q are %v, want %v", step, q, got, want)
			}
		}
	}
	for _, k := range plain.keys("", "") {
		indexed.remove(k)
	}
	if x := indexed.names; len(x.pairs)+len(x.lists[0])+len(x.lists[1]) > 0 {
		t.Errorf("an empty table has the index %v", x.lists)
	}
}

// The rows are put into the shards alone, so only a scan can find them.
func TestDeletionsScanNoTable(t *testing.T) {
	tables := NewTables()
	rows := []Change{
		OffsetPut("g", "t", 0, 1), ResetPut("g", "t", 0, 1), LockPut("g", "t", 0, "c", 1), NotePut("t", "g", "s", "x"),
	}
	for _, c := range rows {
		table := tables.byKind[c.Kind].(*rowMap)
		index := table.names
		table.names = newNameIndex()
		tables.set(&c)
		table.names = index
	}
	for _, c := range []Change{TopicDelete("t"), GroupDelete("g", true)} {
		tables.apply(&c, 1)
	}
	if left := len(tables.Changes()); left != len(rows) {
		t.Errorf("a scan has found %d rows", len(rows)-left)
	}
}

func TestEachOffsetVisitsOnePairInOrder(t *testing.T) {
	tables := NewTables()
	for _, c := range []Change{
		OffsetPut("g", "t", 2, 20), OffsetPut("g", "t", 0, 1), OffsetPut("g", "t", 0, 5),
		OffsetPut("g@broadcast", "t", 1, 7), OffsetPut("g", "u", 1, 8),
	} {
		tables.apply(&c, 1)
	}
	var got []int64
	tables.EachOffset("g", "t", func(queueID int32, offset int64) { got = append(got, int64(queueID), offset) })
	if want := []int64{0, 5, 2, 20}; !slices.Equal(got, want) {
		t.Errorf("queues and offsets are %v, want %v", got, want)
	}
}

func TestListingIsSortedOnceAndFollowsChanges(t *testing.T) {
	kept, plain := &rowMap{listing: &listing{}}, &rowMap{}
	for i, change := range []func(*rowMap){
		func(m *rowMap) { m.set(key{first: "b"}, 1) },
		func(m *rowMap) { m.set(key{first: "a"}, 2) },
		func(m *rowMap) { m.set(key{first: "a"}, 3) },
		func(m *rowMap) { m.remove(key{first: "b"}) },
		func(m *rowMap) {
			other := &rowMap{}
			other.set(key{first: "c"}, 4)
			m.take(other)
		},
	} {
		change(kept)
		change(plain)
		got, want := kept.entries("", ""), plain.entries("", "")
		if !slices.Equal(got, want) {
			t.Fatalf("after change %d the rows are %v, want %v", i, got, want)
		}
		if again := kept.entries("", ""); &again[0] != &got[0] {
			t.Errorf("after change %d the rows were sorted twice", i)
		}
	}
}

func TestTopicsWithOffsets(t *testing.T) {
	tables := NewTables()
	for _, c := range []Change{
		OffsetPut("g", "p$b", 0, 1), OffsetPut("h", "p$b", 0, 1),
		ResetPut("g", "p$a@x", 0, 1), OffsetPut("g", "p", 0, 1),
	} {
		tables.apply(&c, 1)
	}
	if got, want := tables.TopicsWithOffsets("p$"), []string{"p$a@x", "p$b"}; !slices.Equal(got, want) {
		t.Errorf("topics are %q, want %q", got, want)
	}
}
