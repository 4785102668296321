package commitlog

import (
	"encoding/binary"
	"fmt"
	"runtime"
	"slices"
	"sort"
	"sync"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/message"
)

// segmentOf returns the segment that holds offset, nil if none does.
func (l *Log) segmentOf(offset int64) *segment {
	segs := l.all()
	if n := len(segs); n > 0 && offset >= segs[n-1].base { // the tail is what is asked for most
		if offset < segs[n-1].end {
			return segs[n-1]
		}
		return nil
	}
	i := sort.Search(len(segs), func(i int) bool { return segs[i].base > offset }) - 1
	if i < 0 {
		return nil
	}
	return segs[i]
}

// Hot tells whether a read at offset takes no disk: the bytes were written by this process not long ago.
func (l *Log) Hot(offset int64) bool {
	return offset >= l.opened.Load() && offset >= l.End()-l.cfg.HotBytes
}

// locate returns the segment that holds the n bytes at offset; they must lie in one segment and below End. A segment that has just
// been deleted can still be read.
func (l *Log) locate(offset int64, n int) (*segment, error) {
	s := l.segmentOf(offset)
	if s == nil {
		s = l.deletedAt(offset)
	}
	if s == nil || n < 0 || offset+int64(n) > l.End() || offset+int64(n) > s.end {
		return nil, fmt.Errorf("%w: %d bytes at %d", ErrRange, n, offset)
	}
	return s, nil
}

// AppendRange appends the n bytes at offset. A resident range is copied from memory; any other is read from the
// file and may block.
func (l *Log) AppendRange(dst []byte, offset int64, n int) ([]byte, error) {
	return l.appendRange(dst, offset, n, vfs.File.ReadAt)
}

// AppendRangeOnce is like AppendRange, but does not fill the page cache.
func (l *Log) AppendRangeOnce(dst []byte, offset int64, n int) ([]byte, error) {
	return l.appendRange(dst, offset, n, vfs.File.ReadOnce)
}

func (l *Log) appendRange(dst []byte, offset int64, n int, readAt func(f vfs.File, p []byte, off int64) (int, error)) ([]byte, error) {
	s, err := l.locate(offset, n)
	if err != nil {
		return dst, err
	}
	at := offset - s.base
	if m, _ := l.pinResident([]Range{{offset, n}}); m != nil {
		if out, _, err := l.appendMapped(dst, m, []Range{{offset, n}}, nil); err == nil {
			return out, nil
		}
	}
	start := len(dst)
	dst = slices.Grow(dst, n)[:start+n]
	l.adviseRead(s)
	if m, err := readAt(s.file, dst[start:], at); m < n {
		return dst[:start], fmt.Errorf("read %d bytes at %d of %s: %w", n, offset, s.path, err)
	}
	return dst, nil
}

// Record reads the record at offset, of any size, into buf and points v at it. An offset at which no record starts is an error:
// size, magic and the record's own offset are checked.
func (l *Log) Record(offset int64, buf []byte, v *message.View) ([]byte, error) {
	s := l.segmentOf(offset)
	left := l.End() - offset
	if s == nil || left < message.FixedSize {
		return buf, fmt.Errorf("%w: %d", ErrRange, offset)
	}
	left = min(left, s.end-offset)
	var err error
	if buf, err = l.AppendRange(buf[:0], offset, 4); err != nil {
		return buf, err
	}
	size := int64(int32(binary.BigEndian.Uint32(buf)))
	if size < message.FixedSize || size > left {
		return buf, fmt.Errorf("%w: no record starts at %d", ErrRange, offset)
	}
	if buf, err = l.AppendRange(buf[:0], offset, int(size)); err != nil {
		return buf, err
	}
	if err := v.Parse(buf); err != nil {
		return buf, fmt.Errorf("read the record at %d: %w", offset, err)
	}
	if v.PhyOffset() != offset {
		return buf, fmt.Errorf("read the record at %d: %w", offset, message.ErrOffset)
	}
	return buf, nil
}

// scanChunk is how much Scan reads at a time from ranges that are not mapped. A larger record is read by itself.
const scanChunk = 4 << 20

// pooledChunk replaces scanChunk with NoMapping, where every dispatch reads the file.
const pooledChunk = 256 << 10

var scanBuffers = sync.Pool{New: func() any { return new([pooledChunk]byte) }}

// Scan calls f for every record in [from, to), in order, with its offset, and returns where it stopped: to, or the offset of a record that is not
// whole inside the range. The view dies when f returns. A record that does not parse ends the scan with an error.
func (l *Log) Scan(from, to int64, f func(offset int64, v *message.View) error) (int64, error) {
	var buf []byte
	if l.cfg.NoMapping {
		pooled := scanBuffers.Get().(*[pooledChunk]byte)
		defer scanBuffers.Put(pooled)
		buf = pooled[:]
	}
	v := l.views.Get().(*message.View)
	defer l.views.Put(v)
	for from < to {
		s := l.segmentOf(from)
		if s == nil {
			return from, fmt.Errorf("%w: %d", ErrRange, from)
		}
		at := from - s.base
		n := min(to, s.end) - from
		var next int64
		var err error
		if m := l.pinHot(s, from); m != nil {
			next, err = l.scanMapped(m, at, n, v, f)
		} else {
			if buf == nil {
				buf = make([]byte, min(scanChunk, to-from))
			}
			next, buf, err = scanFile(s, at, n, buf, v, f)
		}
		if err != nil {
			return next, err
		}
		if next == from {
			return from, nil // the record is not whole
		}
		from = next
	}
	return from, nil
}

// pinHot returns the pinned mapping of a segment if an offset in it is hot, and otherwise nil.
func (l *Log) pinHot(s *segment, offset int64) *mapping {
	if !l.Hot(offset) || l.cfg.NoMapping {
		return nil
	}
	return s.pin()
}

// scanFile scans one chunk that is read from the file.
func scanFile(s *segment, at, n int64, buf []byte, v *message.View, f visitor) (int64, []byte, error) {
	from := s.base + at
	for {
		m := min(n, int64(len(buf)))
		if got, err := s.file.ReadAt(buf[:m], at); int64(got) < m {
			return from, buf, fmt.Errorf("read %s at %d: %w", s.path, from, err)
		}
		next, err := scanBytes(buf[:m], from, s.end, v, f)
		if next > from || err != nil || m == n {
			return next, buf, err
		}
		size := int64(4 << 10) // the buffer held less than the fixed part of a record
		if m >= 4 {
			size = max(size, int64(binary.BigEndian.Uint32(buf)))
		}
		if size > maxRecord || size <= m {
			return from, buf, nil
		}
		buf = make([]byte, min(n, size)) // one record larger than the buffer
	}
}

// maxRecord bounds what a damaged size can make a scan read: the largest maxMessageSize that is accepted, and more.
const maxRecord = 256 << 20

// scanBytes walks the records in b, which starts at log offset from and ends at segmentEnd or before it. It returns the offset
// behind the last whole one. A blank record goes to segmentEnd, whatever number it holds.
func scanBytes(b []byte, from, segmentEnd int64, v *message.View, f visitor) (int64, error) {
	for n := 0; len(b) > 0; n++ {
		if message.IsBlank(b) {
			return segmentEnd, nil
		}
		switch err := v.Parse(b); err {
		case nil:
		case message.ErrShort:
			return from, nil
		default:
			return from, fmt.Errorf("read the record at %d: %w", from, err)
		}
		if n%touchAhead == 0 {
			touchBoundaries(b, v.Size())
		}
		if err := f(from, v); err != nil {
			return from, err
		}
		from += int64(v.Size())
		b = b[v.Size():]
	}
	return from, nil
}

const (
	// touchAhead is the number of records whose boundaries a scan reads at once.
	touchAhead = 16
	cacheLine  = 64
)

// touchBoundaries reads the bytes around the ends of the next records, if they have the given size.
// A scan needs only those bytes, and would otherwise wait for one cache miss after the other.
func touchBoundaries(b []byte, size int) {
	var sum byte
	if size >= 4*cacheLine {
		for at, end := size, min(len(b)-2*cacheLine, touchAhead*size); at <= end; at += size {
			sum ^= b[at-2*cacheLine] ^ b[at-cacheLine] ^ b[at] ^ b[at+cacheLine] ^ b[at+message.FixedSize]
		}
	}
	runtime.KeepAlive(sum)
}

// FirstStoreTime returns the store time in ms of the record at offset, 0 if there is none. A segment begins with a record.
func (l *Log) FirstStoreTime(offset int64) int64 {
	s := l.segmentOf(offset)
	isFirst := s != nil && s.base == offset
	if isFirst && s.firstMs.Load() != 0 {
		return s.firstMs.Load()
	}
	var v message.View
	if _, err := l.Record(offset, nil, &v); err != nil {
		return 0
	}
	if isFirst && s.end <= l.Flushed() && v.Verify(offset) == nil {
		s.firstMs.Store(v.StoreTimestamp())
	}
	return v.StoreTimestamp()
}

// CachedTimes returns bounds of the store time of the record at an offset, without waiting for the disk. They
// are equal if the record is in the page cache. A bound is 0 if it is unknown.
func (l *Log) CachedTimes(offset int64) (from, to int64) {
	head := make([]byte, message.FixedSize)
	s, err := l.locate(offset, len(head))
	if err != nil {
		return 0, 0
	}
	if n, _ := s.file.ReadCached(head, offset-s.base); n == len(head) {
		return message.StoreTimeAt(head), message.StoreTimeAt(head)
	}
	if next := l.segmentOf(s.end); next != nil {
		to = next.firstMs.Load()
	}
	return s.firstMs.Load(), to
}

// visitor gets each record of a scan. The view is borrowed.
type visitor func(offset int64, v *message.View) error
