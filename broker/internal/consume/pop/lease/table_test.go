package lease

import (
	"bytes"
	"fmt"
	"testing"
)

// leasedTable returns a table in which pops of perPop messages have taken a number of messages.
func leasedTable(messages, perPop int64) *Table {
	t := NewTable()
	for from := int64(0); from < messages; from += perPop {
		op := Op{Kind: Take, Key: plainKey, Basis: 1, From: from, To: from + perPop, PopTime: from, Deadline: from + 9}
		for offset := from; offset < op.To; offset++ {
			op.Offsets = op.Offsets.With(offset)
		}
		t.Apply(&op)
	}
	return t
}

func TestSeekKeepsTheLeasesBelowIt(t *testing.T) {
	table := leasedTable(160, 32)
	if table.Seek(plainKey, 160) || !table.Seek(plainKey, 70) {
		t.Error("only another offset is a change")
	}
	if p := table.Progress(plainKey); p.Cursor != 70 || p.InFlight != 70 || table.CountExpired(41) != 64 {
		t.Errorf("progress %+v, %d expired", p, table.CountExpired(41))
	}
}

func TestLeaseTimePausesDuringAShortOutage(t *testing.T) {
	table := NewTable()
	table.Apply(&Op{Kind: Clock, Now: 500, Wall: 100_000})
	for wall, want := range map[int64]int64{1: 500, 106_000: 500, 170_000: 60_500} {
		if got := table.ResumeTime(wall); got != want {
			t.Errorf("ResumeTime(%d) = %d, want %d", wall, got, want)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(leasedTable(100, 5).Encode(nil))
	f.Add(simulate(1).master.Encode(nil))
	f.Add((&Op{Kind: TakeOrdered, Basis: 1, To: 3, Attempt: "a", Offsets: Bitmap{{0, 7}}}).Append(nil))
	byKey := &Op{Kind: TakeByKey, Key: plainKey, Basis: 1, From: 4, To: 7, PopTime: 1, Attempt: "a",
		Entries: []Entry{{4, 1}, {5, 1}, {6, 2}}, Offsets: Bitmap{wordOf(4)}}
	withLines := leasedTable(4, 2)
	if !withLines.Apply(byKey) {
		f.Fatal("the take by key is void")
	}
	f.Add(byKey.Append(nil))
	f.Add(withLines.Encode(nil))
	f.Fuzz(func(t *testing.T, data []byte) {
		table, again := leasedTable(4, 2), NewTable()
		var op Op
		if table.Decode(data) != nil && op.Decode(plainKey, data) == nil {
			table.Apply(&op)
		}
		snapshot := table.Encode(nil)
		if err := again.Decode(snapshot); err != nil || !bytes.Equal(again.Encode(nil), snapshot) {
			t.Fatalf("the snapshot does not read back: %v", err)
		}
	})
}

// BenchmarkMillionInFlight measures a snapshot, during which the store dispatches nothing.
func BenchmarkMillionInFlight(b *testing.B) {
	heapMiB := func() float64 { return float64(heapBytes()) / (1 << 20) }
	for _, perPop := range []int64{32, 1} {
		b.Run(fmt.Sprint(perPop, "-per-pop"), func(b *testing.B) {
			before := heapMiB()
			table := leasedTable(1_000_000, perPop)
			used, size := heapMiB()-before, 0
			for b.Loop() {
				size = len(table.Encode(nil))
			}
			b.ReportMetric(used, "heap-MiB")
			b.ReportMetric(float64(size)/(1<<20), "snapshot-MiB")
		})
	}
}
