package queue

import (
	"math/bits"
	"slices"
)

// A queue holds the units [memBase, max) in memory: in one small chunk that doubles up to
// smallUnits, and beyond that in a list of full-size chunks. Both kinds come from pools.
const (
	chunkUnits   = 64
	leastUnits   = 4
	smallClasses = 4
	smallUnits   = leastUnits << (smallClasses - 1)
)

type (
	chunk      [chunkUnits * UnitSize]byte
	smallChunk struct{ b []byte }
)

// smallClass returns the index of the smallest size of chunk that holds the units.
func smallClass(units int) int { return bits.Len(uint(max(units-1, 0) / leastUnits)) }

const (
	// memoryUnits is the number of written units that the active queues together keep for readers.
	memoryUnits = 1 << 19
	// minKeep is the number that each of them may keep even if that exceeds its share.
	minKeep = 4 * chunkUnits
	// manyActive is the number of active queues above which each keeps only its last flush.
	manyActive = 1 << 14
)

// unitsToKeep returns how many written units stay in memory in a queue that has just flushed some.
func unitsToKeep(activeQueues int, flushed int64) int64 {
	if activeQueues > manyActive {
		return min(minKeep, flushed)
	}
	return int64(max(minKeep, memoryUnits/max(1, activeQueues)))
}

// memoryLocked returns the bytes from the unit at offset to the end of its chunk.
func (q *Queue) memoryLocked(offset int64) []byte {
	at := uint64(offset - q.memBase)
	if q.small != nil {
		return q.small.b[at*UnitSize:]
	}
	return q.chunks[at/chunkUnits][at%chunkUnits*UnitSize:]
}

func (q *Queue) appendLocked(u Unit) {
	top := q.max.Load()
	if held := int(top - q.memBase); held >= len(q.chunks)*chunkUnits {
		q.growLocked(held)
	}
	putUnit(q.memoryLocked(top), u)
	if q.min.Load() == top {
		q.firstPhy = u.Phy
	}
	if top == q.written {
		q.lastWritten = q.last
	}
	q.last = u
	q.max.Store(top + 1)
}

// growLocked makes room for one more unit after those held.
func (q *Queue) growLocked(held int) {
	if held < smallUnits {
		if q.small == nil || len(q.small.b) == held*UnitSize {
			q.moveToSmallLocked(q.memBase, held+1)
		}
		return
	}
	c := q.set.getChunk()
	if q.small != nil {
		copy(c[:], q.small.b)
		q.releaseLocked(q.memBase)
	}
	q.chunks = append(q.chunks, c)
}

// freeLocked drops the first n full-size chunks.
func (q *Queue) freeLocked(n int) {
	for _, c := range q.chunks[:n] {
		q.set.chunks.Put(c)
	}
	q.memBase += int64(n) * chunkUnits
	q.chunks = slices.Delete(q.chunks, 0, n)
}

// releaseLocked drops all units from memory, which then starts at base.
func (q *Queue) releaseLocked(base int64) {
	q.freeLocked(len(q.chunks))
	if q.small != nil {
		q.set.smallChunks[smallClass(len(q.small.b)/UnitSize)].Put(q.small)
	}
	q.small = nil
	q.memBase = base
}

// trimLocked drops written units from memory, except for at least the last keep.
func (q *Queue) trimLocked(keep int64) {
	from := q.written - keep
	top := q.max.Load()
	if from <= q.memBase {
		return
	}
	if top-from > smallUnits {
		q.freeLocked(int(from-q.memBase) / chunkUnits)
		return
	}
	q.moveToSmallLocked(from, int(top-from))
}

// moveToSmallLocked keeps only the units [from, max), in a small chunk of at least that capacity.
func (q *Queue) moveToSmallLocked(from int64, capacity int) {
	class := smallClass(capacity)
	small, ok := q.set.smallChunks[class].Get().(*smallChunk)
	if !ok {
		small = &smallChunk{make([]byte, leastUnits<<class*UnitSize)}
	}
	q.copyLocked(small.b[:0], from, q.max.Load())
	q.releaseLocked(from)
	q.small = small
}

// copyLocked appends the units [from, to) to dst.
func (q *Queue) copyLocked(dst []byte, from, to int64) []byte {
	for from < to {
		b := q.memoryLocked(from)
		n := min(to-from, int64(len(b)/UnitSize))
		dst = append(dst, b[:n*UnitSize]...)
		from += n
	}
	return dst
}
