package index

import (
	"encoding/binary"
	"math"

	"github.com/castor-mq/castor/internal/base/vfs"
)

// The layout of a file: header, slots (i32, number of the newest entry of the chain), entries. All integers are big-endian.
const (
	headerSize = 40
	slotSize   = 4
	entrySize  = 20
)

const (
	// chunkEntries is how many entries a chunk of memory holds; chunk k of a file holds those from k*chunkEntries on.
	chunkEntries = 1 << chunkShift
	chunkShift   = 12
	chunkSize    = chunkEntries * entrySize

	// The slot table is written in pages of the file. Page p holds the slots [p*pageSlots-headerSlots, (p+1)*pageSlots-headerSlots).
	pageSlots   = 4096 / slotSize
	headerSlots = headerSize / slotSize
)

// header is IndexHeader, with its fields in the order and the sizes of the file. Times are store
// times in ms, and offsets are those of the log. Count is the number of the next entry, and starts
// at 1. SlotsUsed counts the slots that are not 0.
type header struct {
	BeginTime, EndTime int64
	BeginPhy, EndPhy   int64
	SlotsUsed, Count   int32
}

// inherit is what a file without entries says: the end of the file before it.
func (h *header) inherit(last header) {
	h.BeginTime, h.EndTime, h.BeginPhy, h.EndPhy = last.EndTime, last.EndTime, last.EndPhy, last.EndPhy
}

// entry is one key of one record. seconds is the store time since the header's BeginTime; prev
// is the next older entry of the same slot, 0 when there is none.
type entry struct {
	hash    int32
	phy     int64
	seconds int32
	prev    int32
}

func (e *entry) encode(b []byte) {
	_ = b[entrySize-1]
	binary.BigEndian.PutUint32(b, uint32(e.hash))
	binary.BigEndian.PutUint64(b[4:], uint64(e.phy))
	binary.BigEndian.PutUint32(b[12:], uint32(e.seconds))
	binary.BigEndian.PutUint32(b[16:], uint32(e.prev))
}

func decodeEntry(b []byte) entry {
	_ = b[entrySize-1]
	return entry{
		hash:    int32(binary.BigEndian.Uint32(b)),
		phy:     int64(binary.BigEndian.Uint64(b[4:])),
		seconds: int32(binary.BigEndian.Uint32(b[12:])),
		prev:    int32(binary.BigEndian.Uint32(b[16:])),
	}
}

// validAt tells whether e can be entry n of a file.
func (e *entry) validAt(n int32) bool {
	return e.hash >= 0 && e.phy >= 0 && e.seconds >= 0 && e.prev >= 0 && e.prev < n
}

// file is one index file. Index.mu guards what is not said to be the flusher's or constant.
type file struct {
	path      string // constant
	slotCount int32  // constant
	saved     header // flusher only: the header on disk
	sum       uint64 // flusher only: of the entries below written, or noSum

	disk vfs.File // nil before the first Flush

	hdr   header
	slots []int32  // each below hdr.Count; nil in a file that is only read
	dirty []uint64 // one bit for each page of slots that differs from the disk

	// Entries below written are on disk, the others in chunks, of which the first holds entry number written.
	written int32
	chunks  [][]byte
}

func (f *file) pages() int { return pageOf(f.slotCount-1) + 1 }

func pageOf(slot int32) int { return (int(slot) + headerSlots) / pageSlots }

// pageRange returns the slots of a page.
func (f *file) pageRange(page int) (from, to int) {
	from = page*pageSlots - headerSlots
	return max(from, 0), min(from+pageSlots, int(f.slotCount))
}

func (f *file) slotOffset(slot int) int64 { return headerSize + int64(slot)*slotSize }

func (f *file) entryOffset(n int32) int64 { return f.slotOffset(int(f.slotCount)) + int64(n)*entrySize }

// chunkOf returns the position in chunks of entry n, which is not below written.
func (f *file) chunkOf(n int32) int { return int(n>>chunkShift) - int(f.written>>chunkShift) }

// pendingLocked returns the bytes of an entry that is not below written.
func (f *file) pendingLocked(n int32) []byte {
	return f.chunks[f.chunkOf(n)][n&(chunkEntries-1)*entrySize:][:entrySize]
}

// putLocked appends an entry, for which there is room in the file and in the chunks.
func (f *file) putLocked(p put) {
	h := &f.hdr
	if h.Count == 1 {
		h.BeginTime, h.BeginPhy = p.time, p.phy
	}
	slot := p.hash % f.slotCount
	e := entry{hash: p.hash, phy: p.phy, seconds: h.secondsAt(p.time), prev: f.slots[slot]}
	e.encode(f.pendingLocked(h.Count))
	if e.prev == 0 {
		h.SlotsUsed++
	}
	f.slots[slot] = h.Count
	f.markLocked(pageOf(slot))
	h.EndTime, h.EndPhy = p.time, p.phy
	h.Count++
}

// secondsAt is the time of an entry as the format keeps it.
func (h *header) secondsAt(timestamp int64) int32 {
	if h.BeginTime <= 0 || timestamp <= h.BeginTime {
		return 0
	}
	return int32(min((timestamp-h.BeginTime)/1000, math.MaxInt32))
}

// timeOf is the earliest store time (ms) that entry n may have had; the real one is less than a second later. The first entry
// has the begin time itself: Java computes its seconds from the time that the file inherited, which is no longer known.
func (h *header) timeOf(n int32, e entry) int64 {
	if n == 1 {
		return h.BeginTime
	}
	return h.BeginTime + int64(e.seconds)*1000
}

func (f *file) markLocked(page int) { f.dirty[page/64] |= 1 << (page % 64) }

// takeLocked clears a page's mark and tells whether there was one.
func (f *file) takeLocked(page int) bool {
	bit := uint64(1) << (page % 64)
	marked := f.dirty[page/64]&bit != 0
	f.dirty[page/64] &^= bit
	return marked
}

func (f *file) close() error {
	if f.disk == nil {
		return nil
	}
	return f.disk.Close()
}
