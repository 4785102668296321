package commitlog

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/message"
)

// AppendRaw adds bytes of the master's log to the log of a replica (TakesRaw). They begin at offset,
// which must be the log's end (ErrGap), and are whole records of one segment that pass View.Verify.
// A blank comes with the zeros behind it, up to the segment's end. Anything else is ErrRaw, and
// nothing of b is taken. b is not kept. What was appended may be read when Write has been called,
// and is durable when Flushed has reached it.
func (l *Log) AppendRaw(offset int64, b []byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.readyLocked(TakesRaw); err != nil {
		return err
	}
	if offset != l.end {
		return fmt.Errorf("%w: the data begins at %d, but the log ends at %d", ErrGap, offset, l.end)
	}
	if len(b) == 0 {
		return errEmpty
	}
	if offset == l.tail.end {
		if err := l.rollLocked(0); err != nil {
			return err
		}
	}
	segmentEnd := l.tail.end
	c, err := l.chain(b, offset, segmentEnd, (*message.View).Verify)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrRaw, err)
	}
	records := b[:c.records]
	if c.blank {
		records = b[:c.records+message.BlankSize]
	}
	switch {
	case !c.blank && c.records != len(b):
		return fmt.Errorf("%w: the record at %d is incomplete", ErrRaw, offset+int64(c.records))
	case c.blank && (offset+int64(len(b)) != segmentEnd || !allZero(b[len(records):])):
		return fmt.Errorf("%w: the end-of-segment marker at %d is not followed by zeros up to %d",
			ErrRaw, offset+int64(c.records), segmentEnd)
	}
	l.out.buf = append(l.out.buf, records...)
	l.pieceLocked(len(records))
	if c.blank { // the file holds the zeros already
		l.end, l.out.end = segmentEnd, segmentEnd
	}
	l.lastStore = cmp.Or(c.storeTime, l.lastStore)
	l.lookAheadLocked()
	return nil
}

// chain is what a piece of a segment begins with.
type chain struct {
	records   int   // bytes of whole records
	blank     bool  // a blank follows them
	storeTime int64 // of the last record, ms
}

// chain walks the records in b, which lies at offset in the segment that ends at segmentEnd.
func (l *Log) chain(b []byte, offset, segmentEnd int64, check func(*message.View, int64) error) (c chain, err error) {
	v := l.views.Get().(*message.View)
	defer l.views.Put(v)
	end, err := scanBytes(b, offset, segmentEnd, v, func(at int64, v *message.View) error {
		if err := check(v, at); err != nil {
			return fmt.Errorf("check the record at %d: %w", at, err)
		}
		c.records += v.Size()
		c.storeTime = v.StoreTimestamp()
		return nil
	})
	c.blank = end > offset+int64(c.records)
	return c, err
}

func checkOffset(v *message.View, at int64) error {
	if v.PhyOffset() != at {
		return fmt.Errorf("%w: the record states %d as its offset", message.ErrOffset, v.PhyOffset())
	}
	return nil
}

// VerifyRecords checks the sums of what AppendRecords has returned for from.
func (l *Log) VerifyRecords(b []byte, from int64) error {
	_, err := l.chain(b, from, from-from%l.cfg.SegmentSize+l.cfg.SegmentSize, (*message.View).Verify)
	return err
}

// AppendRecords appends the bytes [from, to) of the log, for AppendRaw of a replica: to is the last record boundary for which that are
// at most limit bytes, but there is one record at least, whatever its size; a blank counts as a record that goes to the end of its
// segment. The piece lies in one segment and below End; at End it is empty. from must be a boundary. Hot ranges are copied from memory,
// others are read from the file, may block, and are not kept in memory for that. On an error dst is returned as it was.
func (l *Log) AppendRecords(dst []byte, from int64, limit int) (out []byte, to int64, err error) {
	end := l.End()
	if from == end {
		return dst, from, nil
	}
	s := l.segmentOf(from)
	if s == nil || from > end {
		return dst, from, fmt.Errorf("%w: %d", ErrRange, from)
	}
	left := min(end, s.end) - from
	n := min(int64(max(limit, message.FixedSize)), left)
	for {
		if out, err = l.appendRange(dst, from, int(n), vfs.File.ReadOnce); err != nil {
			return dst, from, err
		}
		b := out[len(dst):]
		c, err := l.chain(b, from, s.end, checkOffset)
		switch {
		case err != nil:
			return dst, from, err
		case c.blank && (c.records == 0 || s.end-from <= int64(limit)): // The rest of the file means nothing.
			out = out[:len(dst)+c.records+message.BlankSize]
			return append(out, make([]byte, s.end-from-int64(len(out)-len(dst)))...), s.end, nil
		case c.records > 0:
			return out[:len(dst)+c.records], from + int64(c.records), nil
		}
		size := int64(0) // of one record that is larger than the limit
		if n >= 4 {
			size = int64(int32(binary.BigEndian.Uint32(b)))
		}
		if size <= n || size > left {
			return dst, from, fmt.Errorf("%w: no record starts at %d", ErrRange, from)
		}
		n = size
	}
}
