package commitlog

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"slices"

	"github.com/castor-mq/castor/message"
)

// After a power loss, an invalid record above the synced offset was either written in part, or was
// synced, acknowledged and then damaged. Recovery may cut the log only in the first case. A segment
// holds zeros before it is written, so an interrupted write differs from the whole record only by
// runs of zeros that reach the edge of a sector. Any other difference proves damage.

const (
	// maxHeader is the number of bytes before the body if both hosts are IPv6.
	maxHeader = 112
	// maxSearched is the largest record of which flippedAt tries every bit. With more attempts, the
	// checksum of a torn record would too often match by chance.
	maxSearched = 4 << 10
	// maxExamined is the largest record that flippedAt reads.
	maxExamined = 8 << 20
)

// altered reports whether an interrupted write cannot explain the invalid record at t.end.
func (l *Log) altered(t torn) bool {
	if t.dirty <= t.end { // Only zeros follow the last valid record.
		return false
	}
	return l.failsWithoutHole(t.end) || l.flippedAt(t.end, t.dirty)
}

// toEdge returns the distance from a log offset to the first edge of a sector at or behind it.
func (l *Log) toEdge(offset int64) int {
	inFile := offset % l.cfg.SegmentSize
	return int(-inFile & (sectorSize - 1)) // That is -inFile modulo sectorSize, which is a power of two.
}

// failsWithoutHole reports whether a part of the record at an offset fails its checksum although no
// sector begins or ends with a zero there.
//
// A record has up to two checksums. One covers the body, and the seal, if there is one, covers the
// rest. Each is judged by its own bytes alone, because many bodies have zeros of their own, which
// would otherwise excuse any damage to the header.
func (l *Log) failsWithoutHole(offset int64) bool {
	var v message.View
	_, err := l.Record(offset, nil, &v)
	if err != nil || v.Holed() {
		return false
	}
	b := v.Bytes()
	// written reports whether b[from:to] has no zero on either side of any edge of a sector.
	written := func(from, to int) bool {
		for i := from + l.toEdge(offset+int64(from)); i < to; i += sectorSize {
			if b[i-1] == 0 || b[i] == 0 {
				return false
			}
		}
		return true
	}
	const sumAt = 8 // The size and the magic precede it, and are known to be right.
	sum := b[sumAt:][:crc32.Size]
	bodyAt := cap(b) - cap(v.Body()) // The body is a slice of b, so their capacities end together.
	headerWritten := v.Sealed() && written(sumAt, bodyAt)
	if message.BodyCRC(v.Body()) != v.StoredBodyCRC() {
		// The hole may be in the stored checksum. One without a zero byte has none.
		sumWritten := headerWritten || !slices.Contains(sum, 0)
		return sumWritten && written(bodyAt, len(b))
	}
	return headerWritten && written(bodyAt+len(v.Body()), len(b)) && v.Verify(offset) != nil
}

// flippedAt reports whether the bytes from offset to end begin with a sealed record in which one bit
// is wrong, and not as part of a hole. That decides the cases in which the record does not parse, or
// has zeros of its own at the edge of a sector.
func (l *Log) flippedAt(offset, end int64) bool {
	b, err := l.AppendRange(nil, offset, int(min(end-offset, maxExamined)))
	if err != nil || len(b) < message.FixedSize {
		return false
	}
	// A record begins with its size. If that is too large for a search, or is itself wrong, only the
	// bits of the header are tried.
	searched := binary.BigEndian.Uint32(b)
	if searched < maxHeader || searched > maxSearched {
		searched = maxHeader
	}
	var v message.View
	for bit := range 8 * min(int(searched), len(b)) {
		b[bit/8] ^= 1 << (bit % 8)
		valid := v.Parse(b) == nil && v.Sealed() && v.Verify(offset) == nil
		b[bit/8] ^= 1 << (bit % 8)
		if valid {
			return !l.inHole(offset, b, bit/8)
		}
	}
	return false
}

// inHole reports whether b[i] lies in a run of zeros that reaches the start of b or the edge of a
// sector. The log offset is that of b.
func (l *Log) inHole(offset int64, b []byte, i int) bool {
	from := len(bytes.TrimRight(b[:i], "\x00"))
	to := len(b) - len(bytes.TrimLeft(b[i:], "\x00"))
	reachesEdge := from == 0 || from+l.toEdge(offset+int64(from)) <= to
	return b[i] == 0 && reachesEdge
}
