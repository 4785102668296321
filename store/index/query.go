package index

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"sort"

	"github.com/castor-mq/castor/store/keywalk"
)

// secondMs widens the window of a query: an entry has whole seconds since the begin of its file, up to 999 ms less than the
// record's store time.
const secondMs = 1000

// Query calls found with the log offsets of records that may have the key and a store time in [begin, end] ms, newest first, at
// most max of them, until it returns false. No offset comes twice. No lock is held meanwhile. Hashes collide, times are coarse
// and a truncated log takes records away, so the caller checks each record. A file that cannot be read does not keep the others
// from being searched; its error is returned in the end.
func (x *Index) Query(topic, key string, max int, begin, end int64, found func(phyOffset int64) bool) error {
	q := keywalk.Query{Topics: []string{topic}, Keys: []string{key}, BeginMs: begin, EndMs: end}
	return x.Walk(q, keywalk.Hits(max, found))
}

// Walk is Query for many topics and keys at once. It calls visit for each entry that it reads and after each file,
// until that returns false. Step.At is the log offset.
func (x *Index) Walk(k keywalk.Query, visit func(keywalk.Step) bool) (err error) {
	q := query{
		entries: reader{index: x}, hashes: map[int32]bool{}, before: cmp.Or(k.Before, math.MaxInt64), last: -1,
		begin: max(k.BeginMs, math.MinInt64+secondMs) - secondMs, end: min(k.EndMs, math.MaxInt64-secondMs) + secondMs,
		visit: visit,
	}
	for _, topic := range k.Topics {
		for _, key := range k.Keys {
			hash := HashTopic(topic).KeyHash([]byte(key))
			q.hashes[hash] = true
			q.slots = append(q.slots, hash%x.cfg.Slots)
		}
	}
	slices.Sort(q.slots)
	q.slots = slices.Compact(q.slots)
	x.mu.Lock()
	files := x.files
	x.mu.Unlock()
	for _, f := range slices.Backward(files) {
		hdr, chains := x.chains(f, q.slots)
		if hdr.Count > 1 && hdr.BeginTime <= q.end && hdr.EndTime >= q.begin && hdr.BeginPhy < q.before {
			e := q.search(f, hdr, chains)
			if e != nil && !errors.Is(e, fs.ErrClosed) { // Closed: removed since the list was taken.
				err = errors.Join(err, fmt.Errorf("key index: the query by key cannot search %s: %w", f.path, e))
			}
			q.stopped = q.stopped || !visit(keywalk.Step{At: hdr.BeginPhy, TimeMs: hdr.BeginTime})
		}
		if q.stopped || hdr.BeginTime < q.begin {
			break
		}
	}
	return err
}

// chain names the newest entry of a slot that a walk has not read yet.
type chain struct{ next, slot int32 }

func byNext(a, b chain) int { return cmp.Compare(a.next, b.next) }

// chains returns the header of a file, and the chains of some slots if those are in memory.
func (x *Index) chains(f *file, slots []int32) (_ header, chains []chain) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if f.slots != nil {
		for _, slot := range slots {
			chains = append(chains, chain{f.slots[slot], slot})
		}
	}
	return f.hdr, chains
}

// spanSize bounds a read that serves several chains. Cloud disks count this much as one request.
const spanSize = 256 << 10

// query is one Walk.
type query struct {
	entries    reader
	hashes     map[int32]bool
	slots      []int32 // Those of the hashes, in ascending order.
	begin, end int64   // ms, widened
	before     int64
	last       int64 // the offset found last
	visit      func(keywalk.Step) bool
	stopped    bool
}

// search walks all chains of one file together, always taking the newest entry next, so it passes over the file
// once. As in IndexFile.selectPhyOffset, it ends at an entry before the window.
func (q *query) search(f *file, hdr header, chains []chain) (damage error) {
	for len(chains) < len(q.slots) {
		slots := q.slots[len(chains):]
		n := sort.Search(len(slots), func(i int) bool { return slots[i]-slots[0] >= spanSize/slotSize })
		if err := q.entries.fill(f, f.slotOffset(int(slots[0])), (slots[n-1]-slots[0]+1)*slotSize); err != nil {
			return err
		}
		for _, slot := range slots[:n] {
			next := binary.BigEndian.Uint32(q.entries.buf[(slot-slots[0])*slotSize:])
			chains = append(chains, chain{int32(next), slot})
		}
	}
	chains = slices.DeleteFunc(chains, func(c chain) bool { return c.next <= 0 || c.next >= hdr.Count })
	slices.SortFunc(chains, byNext)
	q.entries.open(f)
	for len(chains) > 0 && !q.stopped {
		c := chains[len(chains)-1]
		farthest, _ := slices.BinarySearchFunc(chains, chain{next: c.next + 1 - spanSize/entrySize}, byNext)
		q.entries.ahead = c.next - chains[farthest].next
		chains = chains[:len(chains)-1]
		e, err := q.entries.at(c.next)
		if err != nil {
			return err
		}
		if !e.validAt(c.next) || e.hash%f.slotCount != c.slot {
			damage = fmt.Errorf("%w: entry %d is in the wrong hash chain", ErrDamaged, c.next)
			continue
		}
		at := hdr.timeOf(c.next, e)
		if at < q.begin {
			break
		}
		hit := q.hashes[e.hash] && at <= q.end && e.phy < q.before && e.phy != q.last
		if hit {
			q.last = e.phy
		}
		q.stopped = !q.visit(keywalk.Step{At: e.phy, TimeMs: at, Hit: hit, Phy: e.phy})
		if c.next = e.prev; c.next > 0 {
			i, _ := slices.BinarySearchFunc(chains, c, byNext)
			chains = slices.Insert(chains, i, c)
		}
	}
	return damage
}

// pageEntries is how many entries a reader reads at once: the members of a long chain are close together.
const pageEntries = 4096 / entrySize

// reader reads single entries of a file, in descending order at best.
type reader struct {
	index  *Index
	file   *file
	buf    []byte
	lo, hi int32 // entries in buf
	ahead  int32 // The next read includes at least this many earlier entries.
}

func (r *reader) open(f *file) { r.file, r.lo, r.hi = f, 0, 0 }

// fill reads a part of a file into buf.
func (r *reader) fill(f *file, offset int64, size int32) error {
	r.buf = slices.Grow(r.buf[:0], int(size))[:size]
	return readFull(f, r.buf, offset)
}

// at returns entry n from memory or from the file. The error is fs.ErrClosed when it has been removed meanwhile.
func (r *reader) at(n int32) (entry, error) {
	if n < r.lo || n >= r.hi {
		var b [entrySize]byte
		r.index.mu.Lock()
		inMemory := n >= r.file.written
		gone := inMemory && r.file.chunkOf(n) >= len(r.file.chunks)
		if inMemory && !gone {
			copy(b[:], r.file.pendingLocked(n))
		}
		r.index.mu.Unlock()
		switch {
		case gone:
			return entry{}, fs.ErrClosed
		case inMemory:
			return decodeEntry(b[:]), nil
		}
		r.lo, r.hi = max(0, n-max(r.ahead, pageEntries-1)), 0
		if err := r.fill(r.file, r.file.entryOffset(r.lo), (n+1-r.lo)*entrySize); err != nil {
			return entry{}, err
		}
		r.hi = n + 1
	}
	return decodeEntry(r.buf[(n-r.lo)*entrySize:]), nil
}
