package backup

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"

	"github.com/castor-mq/castor/message"
)

// This file decides which pieces of an earlier backup are part of a log. It does no I/O.
//
// One master writes a record once, at one offset, with its own address and the millisecond. A
// replica takes that record only behind the same bytes, and a log loses records only at its ends.
// So two logs with the same records at some offsets also agree before them, whichever replica,
// election or restoration they come from. A broker therefore reads only the tail of a piece in
// order to know all of it.

const (
	// tailSize is the least number of bytes of records in a tail, unless that is the whole piece.
	tailSize = 16 << 10
	// sumSize is the number of bytes of SHA-256 that identify a tail.
	sumSize = 16
	// MaxOffered is the number of pieces that fit into a request.
	MaxOffered = 100_000
)

// Piece describes whole records of one segment.
type Piece struct {
	From int64 `json:"from"`
	To   int64 `json:"to"`
	// Tail is the offset of a record, and Sum identifies the bytes from there to the end of the
	// piece.
	Tail int64  `json:"tail"`
	Sum  string `json:"sum"`
}

// Describes reports whether records have the size and the tail of the piece.
func (p Piece) Describes(records []byte) bool {
	return p.hasTail() && int64(len(records)) == p.To-p.From && sumOf(records[p.Tail-p.From:]) == p.Sum
}

func (p Piece) hasTail() bool { return 0 <= p.From && p.From <= p.Tail && p.Tail < p.To }

func sumOf(tail []byte) string {
	sum := sha256.Sum256(tail)
	return hex.EncodeToString(sum[:sumSize])
}

func sizeOf(pieces []Piece) (size int64) {
	for _, p := range pieces {
		size += p.To - p.From
	}
	return size
}

// PieceBuilder describes the records that it is given. Its zero value has none.
type PieceBuilder struct {
	from, to int64
	tail     []byte
}

// Add takes the whole records that follow the former ones in their segment. It does not keep the
// slice.
func (b *PieceBuilder) Add(offset int64, records []byte) {
	if b.tail == nil {
		b.from = offset
	}
	b.to = offset + int64(len(records))
	all := append(b.tail, records...)
	end := 0 // The blank at the end of a segment is alike in all logs, so it does not count.
	for end < len(all) && !message.IsBlank(all[end:]) {
		end += recordSize(all[end:])
	}
	start := 0
	for start < end && end-start-recordSize(all[start:]) >= tailSize {
		start += recordSize(all[start:])
	}
	b.tail = append(all[:0], all[start:]...)
}

// Piece returns the description.
func (b *PieceBuilder) Piece() Piece {
	return Piece{From: b.from, To: b.to, Tail: b.to - int64(len(b.tail)), Sum: sumOf(b.tail)}
}

// recordSize returns the size of the first of some records. A blank takes all the rest, and so do
// bytes that are no record, which the store then refuses.
func recordSize(records []byte) int {
	if len(records) < message.BlankSize || message.IsBlank(records) {
		return len(records)
	}
	size := int64(binary.BigEndian.Uint32(records))
	if size == 0 || size > int64(len(records)) {
		return len(records)
	}
	return int(size)
}

// fits reports whether a piece lies in one segment of the backup's log, and not before an offset.
func (m Manifest) fits(p Piece, from int64) bool {
	isInside := p.hasTail() && from <= p.From && p.To <= m.LogEnd
	return isInside && p.From/m.SegmentSize == (p.To-1)/m.SegmentSize
}

// reuse chooses those of the offered pieces that the log has, so that none overlaps another.
func (m Manifest) reuse(offered []Piece, hasTail func(Piece) bool) (bits []byte, reused []Piece) {
	bits = make([]byte, (len(offered)+7)/8)
	from := m.LogStart
	for i, p := range offered {
		if m.fits(p, from) && hasTail(p) {
			bits[i/8] |= 1 << (i % 8)
			reused = append(reused, p)
			from = p.To
		}
	}
	return bits, reused
}

// reusedOf returns the pieces that reuse has chosen.
func (m Manifest) reusedOf(offered []Piece) (reused []Piece, _ error) {
	from := m.LogStart
	for i := range 8 * len(m.Reused) {
		if m.Reused[i/8]&(1<<(i%8)) == 0 {
			continue
		}
		if i >= len(offered) || !m.fits(offered[i], from) {
			return nil, fmt.Errorf("%w: it leaves out a piece of the log that is not at hand", ErrDamaged)
		}
		reused = append(reused, offered[i])
		from = offered[i].To
	}
	return reused, nil
}
