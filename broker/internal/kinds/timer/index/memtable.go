package index

import (
	"slices"
	"sort"
	"sync"
)

// memtable holds the changes since a checkpoint, as a sorted list of non-empty sorted chunks.
type memtable struct {
	mu     sync.Mutex
	chunks []*chunk
}

type chunk struct {
	entries []Entry
	net     int64 // netCount(entries)
}

func newChunk(entries ...Entry) *chunk {
	return &chunk{append(make([]Entry, 0, blockEntries), entries...), netCount(entries)}
}

// findLocked returns the first chunk that has a key at or after k.
func (m *memtable) findLocked(k Key) int {
	return sort.Search(len(m.chunks), func(i int) bool {
		entries := m.chunks[i].entries
		return !entries[len(entries)-1].Less(k)
	})
}

// put inserts e. A tombstone for an entry of this table deletes the entry instead.
func (m *memtable) put(e Entry) {
	m.mu.Lock()
	defer m.mu.Unlock()
	i := m.findLocked(e.Key)
	if i == len(m.chunks) || e.Less(m.chunks[i].entries[0].Key) {
		// Between two chunks, extending the left one keeps chunks full for ascending keys.
		if i > 0 && len(m.chunks[i-1].entries) < blockEntries {
			i--
		} else if i == len(m.chunks) {
			m.chunks = append(m.chunks, newChunk(e))
			return
		}
	}
	c := m.chunks[i]
	at := search(c.entries, e.Key)
	if at < len(c.entries) && c.entries[at].Key == e.Key {
		if e.tombstone && !c.entries[at].tombstone {
			m.deleteLocked(i, at)
		}
		return
	}
	if len(c.entries) == blockEntries {
		const half = blockEntries / 2
		right := newChunk(c.entries[half:]...)
		c.entries = c.entries[:half]
		c.net -= right.net
		m.chunks = slices.Insert(m.chunks, i+1, right)
		if at > half {
			c = right
			at -= half
		}
	}
	c.entries = slices.Insert(c.entries, at, e)
	c.net += e.weight()
}

func (m *memtable) deleteLocked(i, at int) {
	c := m.chunks[i]
	c.entries = slices.Delete(c.entries, at, at+1)
	c.net--
	if len(c.entries) == 0 {
		m.chunks = slices.Delete(m.chunks, i, i+1)
	}
}

func (m *memtable) read(from Key, buf []Entry) ([]Entry, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	i := m.findLocked(from)
	if i == len(m.chunks) {
		return buf[:0], nil
	}
	entries := m.chunks[i].entries
	return append(buf[:0], entries[search(entries, from):]...), nil
}

func (m *memtable) countBefore(k Key) (n int64, _ error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	i := m.findLocked(k)
	for _, c := range m.chunks[:i] {
		n += c.net
	}
	if i < len(m.chunks) {
		entries := m.chunks[i].entries
		n += netCount(entries[:search(entries, k)])
	}
	return n, nil
}

// blocksFrom estimates the size of the table from a key on.
func (m *memtable) blocksFrom(k Key) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.chunks) - m.findLocked(k)
}
