package lease

import (
	"runtime"
	"strconv"
	"testing"
)

func heapBytes() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// takeNext leases the next n messages of a queue, and returns the ack of them all.
func takeNext(t *Table, kind Kind, k Key, n int64) *Op {
	from := max(t.Progress(k).Cursor, 0)
	op := Op{Kind: kind, Key: k, Basis: 1, From: from, To: from + n, PopTime: 1}
	if kind == TakeOrdered {
		op.Attempt = "00000000-0000-0000-0000-000000000000"
	}
	for offset := from; offset < op.To; offset++ {
		op.Offsets = op.Offsets.With(offset)
	}
	t.Apply(&op)
	op.Kind = Ack
	return &op
}

// expireNext leases the next n messages of a queue and copies them to a retry queue from an offset on.
func expireNext(t *Table, k, retry Key, at, n int64) {
	for offset := range takeNext(t, Take, k, n).Offsets.All() {
		t.Copy(Lease{Key: k, Offset: offset, PopTime: 1}, retry, at)
		at++
	}
}

// eachIdleQueue calls f for 16 queues of each of 500 groups.
func eachIdleQueue(f func(k, retry Key)) {
	for g := range 500 {
		group := "group" + strconv.Itoa(g)
		for id := range int32(16) {
			f(Key{group, "T", id}, Key{group, "%RETRY%" + group + "_T", 0})
		}
	}
}

func checkIdleSize(t *testing.T, table *Table, heapBefore int64) {
	heap, snapshot := heapBytes()-heapBefore, len(table.Encode(nil))
	t.Logf("heap %.1f MiB, checkpoint %.2f MiB", float64(heap)/(1<<20), float64(snapshot)/(1<<20))
	if table.Len() != 0 || len(table.queues) != 8500 || heap > 10<<20 || snapshot > 1<<20 {
		t.Errorf("%d queues with %d leases keep too much", len(table.queues), table.Len())
	}
}

func TestIdleQueuesAreSmall(t *testing.T) {
	const retries = 64
	before, table := heapBytes(), NewTable()
	eachIdleQueue(func(k, retry Key) {
		expireNext(table, k, retry, int64(k.QueueID)*retries, retries)
		table.Apply(takeNext(table, Take, retry, retries))
		table.Apply(takeNext(table, TakeOrdered, k, 32))
	})
	checkIdleSize(t, table, before)
}

func TestIdleQueuesShrinkWhenTheirCheckpointIsLoaded(t *testing.T) {
	before, table := heapBytes(), NewTable()
	eachIdleQueue(func(k, retry Key) { // The release 31f05da keeps the links to settled copies.
		q, r := table.ensure(k), table.ensure(retry)
		r.cursor = max(r.cursor, 0)
		for q.cursor = 0; q.cursor < MaxCopies; q.cursor, r.cursor = q.cursor+1, r.cursor+1 {
			q.copies = append(q.copies, copyLink{offset: q.cursor, popTime: 1, toOffset: r.cursor, toSource: 1})
		}
		table.link(q)
	})
	if err := table.Decode(table.Encode(nil)); err != nil {
		t.Fatal(err)
	}
	checkIdleSize(t, table, before)
}

func TestLinksEndWithTheirCopies(t *testing.T) {
	for name, settle := range map[string]func(*Table){
		"ack": func(t *Table) { t.Apply(takeNext(t, Take, retryKey, 1)) },
		"late ack": func(t *Table) {
			takeNext(t, Take, retryKey, 1)
			t.Apply(&Op{Kind: Ack, Key: plainKey, PopTime: 1, Offsets: Bitmap{{0, 1}}})
		},
		"ack of a second copy": func(t *Table) {
			expireNext(t, retryKey, retryKey, 1, 1)
			t.Apply(takeNext(t, Take, retryKey, 1))
		},
		"seek":           func(t *Table) { takeNext(t, Take, retryKey, 0); t.Seek(retryKey, 1) },
		"reset":          func(t *Table) { t.Reset(1, retryKey, 1) },
		"topic deletion": func(t *Table) { t.DeleteTopic(1, retryKey.Topic) },
	} {
		table := NewTable()
		expireNext(table, plainKey, retryKey, 0, 1)
		if table.Status(plainKey, 0, 1) != Copied {
			t.Fatal("the link to an open copy is missing")
		}
		if settle(table); len(table.linked) > 0 || table.queues[plainKey].copies != nil {
			t.Errorf("a link is left after: %s", name)
		}
	}
}

// A replica that keeps settled links must agree on which copies a late ack cancels.
func TestSettledLinksBehindAnOpenOneStillCount(t *testing.T) {
	table := NewTable()
	expireNext(table, plainKey, retryKey, 0, 1)
	takeNext(table, Take, retryKey, 1)
	for at := int64(1); at <= MaxCopies; at++ {
		if table.Status(plainKey, 0, 1) != Copied {
			t.Fatalf("the link is forgotten after %d others", at-1)
		}
		expireNext(table, plainKey, retryKey, at, 1)
		table.Apply(takeNext(table, Take, retryKey, 1))
	}
	if status := table.Status(plainKey, 0, 1); status != Forgotten || len(table.linked) > 0 {
		t.Errorf("status %d, and %d families have links", status, len(table.linked))
	}
}
