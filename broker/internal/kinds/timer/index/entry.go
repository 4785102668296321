package index

import (
	"cmp"
	"math"
	"slices"
	"sort"
)

// Key orders timers by due time and then by log offset. A key is added at most once.
type Key struct {
	DueMs int64
	Phy   int64
}

// End is greater than the key of any timer.
var End = Key{DueMs: math.MaxInt64}

// Less reports whether k precedes o.
func (k Key) Less(o Key) bool {
	if k.DueMs != o.DueMs {
		return k.DueMs < o.DueMs
	}
	return k.Phy < o.Phy
}

// Min returns the lesser of k and o.
func (k Key) Min(o Key) Key {
	if o.Less(k) {
		return o
	}
	return k
}

// Next returns the least key after k.
func (k Key) Next() Key { return Key{k.DueMs, k.Phy + 1} }

// Entry is a pending timer.
type Entry struct {
	Key
	Hash uint32 // of the message's topic and unique key
	Era  uint16 // identifies the clock setting to which DueMs refers

	tombstone bool // cancels the entry with the same key in an older source
}

// source is a sorted sequence of entries and tombstones.
type source interface {
	// read overwrites buf with some consecutive entries, starting with the first at or after from.
	// The result is empty only if there is none.
	read(from Key, buf []Entry) ([]Entry, error)
	// countBefore returns the number of entries minus the number of tombstones before a key.
	countBefore(k Key) (int64, error)
}

func search(entries []Entry, k Key) int {
	return sort.Search(len(entries), func(i int) bool { return !entries[i].Less(k) })
}

func netCount(entries []Entry) (n int64) {
	for i := range entries {
		n += entries[i].weight()
	}
	return n
}

func (e *Entry) weight() int64 {
	if e.tombstone {
		return -1
	}
	return 1
}

// cursor is a position in a source.
type cursor struct {
	source source
	buf    []Entry
	rest   []Entry
}

func (c *cursor) seek(k Key) (err error) {
	c.buf, err = c.source.read(k, c.buf)
	c.rest = c.buf
	return err
}

// merger iterates over several sources. Its buffers are reused between calls.
type merger struct{ cursors []cursor }

// each calls f in key order, from a key on, until f returns false. An entry and its tombstone are
// both omitted. A tombstone whose entry is not in the sources is passed to f.
func (m *merger) each(sources []source, from Key, f func(Entry) bool) (err error) {
	m.cursors = slices.Grow(m.cursors[:0], len(sources))[:len(sources)]
	for i, s := range sources {
		m.cursors[i].source = s
		err = cmp.Or(err, m.cursors[i].seek(from))
	}
	for err == nil {
		var e Entry
		var copies int
		if e, copies, err = m.pop(); err != nil || copies == 0 {
			break
		}
		if copies == 1 && !f(e) {
			break
		}
	}
	for i := range m.cursors {
		m.cursors[i].source = nil // An idle merger must not keep a memtable alive.
	}
	return err
}

// pop consumes the least key and reports how many sources had it.
func (m *merger) pop() (least Entry, copies int, err error) {
	least.Key = End
	for i := range m.cursors {
		if rest := m.cursors[i].rest; len(rest) > 0 && rest[0].Less(least.Key) {
			least = rest[0]
		}
	}
	for i := range m.cursors {
		c := &m.cursors[i]
		if len(c.rest) == 0 || c.rest[0].Key != least.Key {
			continue
		}
		copies++
		c.rest = c.rest[1:]
		if len(c.rest) == 0 {
			err = cmp.Or(err, c.seek(least.Next()))
		}
	}
	return least, copies, err
}
