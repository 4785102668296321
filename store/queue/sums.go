package queue

import (
	"hash/crc32"
	"slices"
)

// Java's units have no checksum, and a wrong one makes a consumer skip a message: its tag code no
// longer matches, or its record seems to have expired. So a queue keeps a checksum of each block of
// units that it has written, in memory and in the summary.
//
// A checksum only saves work. A block whose checksum is unknown or wrong is compared with the log
// (verify.go), and then gets a new one.

const (
	// blockUnits is the length of a block. The last block of a file may be shorter.
	blockUnits = 512
	// noSum is the checksum of a block that must be compared with the log.
	noSum = 0
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// blockOf returns the number of the block that holds an offset, and its units [first, end).
func (s *Set) blockOf(offset int64) (number, first, end int64) {
	per := s.perFile()
	file := offset / per
	within := offset % per / blockUnits
	first = file*per + within*blockUnits
	return file*((per+blockUnits-1)/blockUnits) + within, first, min(first+blockUnits, (file+1)*per)
}

// blockSums holds the checksums of consecutive blocks. Each covers the written part of its block.
type blockSums struct {
	first int64 // The number of the block of sums[0].
	sums  []uint32
}

func (b *blockSums) get(block int64) uint32 {
	if i := block - b.first; i >= 0 && i < int64(len(b.sums)) {
		return b.sums[i]
	}
	return noSum
}

func (b *blockSums) set(block int64, sum uint32) {
	if sum == b.get(block) {
		return
	}
	if len(b.sums) == 0 {
		b.first = block
	}
	if block < b.first {
		b.first, b.sums = block, slices.Concat(make([]uint32, b.first-block), b.sums)
	}
	for block-b.first >= int64(len(b.sums)) {
		b.sums = append(b.sums, noSum)
	}
	b.sums[block-b.first] = sum
}

// dropBelow forgets the blocks before one.
func (b *blockSums) dropBelow(block int64) {
	n := min(max(block-b.first, 0), int64(len(b.sums)))
	b.first += n
	b.sums = slices.Delete(b.sums, 0, int(n))
}

// addSumsLocked extends the checksums by units that were written at the end of the files.
func (q *Queue) addSumsLocked(offset int64, units []byte) {
	for len(units) > 0 {
		block, first, end := q.set.blockOf(offset)
		n := min(int64(len(units)), (end-offset)*UnitSize)
		if offset == first {
			q.sums.set(block, crc32.Checksum(units[:n], castagnoli))
		} else if sum := q.sums.get(block); sum != noSum {
			q.sums.set(block, crc32.Update(sum, castagnoli, units[:n]))
		}
		offset = end
		units = units[n:]
	}
}

// forgetSumsLocked forgets the checksums of the blocks that hold the units [from, to).
func (q *Queue) forgetSumsLocked(from, to int64) {
	for from < to {
		block, _, end := q.set.blockOf(from)
		q.sums.set(block, noSum)
		from = end
	}
}
