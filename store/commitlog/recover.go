package commitlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"
	"path/filepath"
	"slices"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/internal/layout"
)

// DamageError tells that the log is broken where recovery may not cut: behind the damage there are valid records.
type DamageError struct {
	Path   string // the segment file
	Offset int64  // log offset of the damaged record
	Next   int64  // log offset of the next valid record
	Err    error
}

func (e *DamageError) Error() string {
	return fmt.Sprintf("commit log is damaged: %s, log offset %d (%v); valid records go on at %d",
		e.Path, e.Offset, e.Err, e.Next)
}

func (e *DamageError) Unwrap() error { return e.Err }

// Recovery says where Recover starts and what it may cut.
type Recovery struct {
	// From is a record boundary below which everything is known to be good; 0 or less means the start of the log.
	From int64
	// Synced is the end of what is known to have been synced; -1 if nothing is known.
	Synced int64
	// PowerLoss tells that the machine may have lost power since: then a hole at or above Synced is a
	// torn tail, whatever follows, and anything may lie behind the end. Otherwise everything that was
	// written is there, and what is torn is one write.
	PowerLoss bool
	// Need is an offset that the log must reach: what has been derived from it goes that far.
	Need int64
	// StoreTime is the store time of the last record below From in ms, if it is known.
	StoreTime int64
	// Expect returns the queue offset that a record should have, or a negative number. After a power
	// loss it sees each record that is read, in order. It may be nil.
	Expect func(offset int64, v *message.View) int64
	// Progress is called now and then with the offset reached; it may be nil.
	Progress func(offset, end int64)
}

// Recover finds the end of the log, cuts a torn tail off durably, and makes the log ready for appends. It returns the end and
// how many bytes of a torn record were cut.
func (l *Log) Recover(r Recovery) (end int64, cut int64, err error) {
	if l.lastStore = r.StoreTime; len(l.all()) == 0 {
		if r.From > 0 {
			return 0, 0, fmt.Errorf("commit log: %s is empty, but the log was known to be good up to %d: "+
				"mount the right disk, fetch the log from a replica, or %s", l.cfg.Folders, r.From, layout.Remedy)
		}
		return l.create()
	}
	segs := l.all()
	limit := l.limit()
	from := max(r.From, segs[0].base)
	if from > limit {
		return 0, 0, fmt.Errorf("commit log: the files end before offset %d, "+
			"up to which the log was known to be good: "+
			"segments are missing from %s on: %s",
			from, filepath.Join(filepath.Dir(segs[len(segs)-1].path), fileName(limit)), layout.Remedy)
	}
	l.written.Store(limit) // reads during the scan
	end, why, err := l.findEnd(r, from, limit)
	if err != nil {
		return 0, 0, err
	}
	if err := l.suspectFolders(); err != nil && end == limit && r.Synced < 0 {
		return 0, 0, fmt.Errorf("the store is not opened, as messages may be missing from the commit log: %s is "+
			"full, but no segment follows it; %w", segs[len(segs)-1].path, err)
	}
	t := l.tornAt(end, limit, r.PowerLoss)
	altered := l.altered(t)
	if !r.mayTear(end) || altered {
		if next := l.validBehind(t, limit); next >= 0 {
			return 0, 0, &DamageError{Path: l.segmentOf(end).path, Offset: end, Next: next, Err: why}
		}
	}
	if end < r.Need {
		err := fmt.Errorf("commit log: valid records end at %d (%w), but consume queues and state.db reach up to %d: "+
			"the disk has lost data", end, why, r.Need)
		return 0, 0, &RecordError{Offset: end, Err: err}
	}
	if end < r.Synced {
		l.log.Error("the commit log ends before the offset that had been flushed: the disk has lost data",
			zap.Int64("end", end), zap.Int64("durable", r.Synced), zap.Error(why))
	}
	if altered {
		l.log.Error("the last record of the log is damaged, and is cut off", zap.Int64("offset", end), zap.Error(why))
	}
	if err = l.cut(end, limit, r); err != nil {
		return 0, 0, err
	}
	if err = l.cfg.Folders.Save(); err != nil {
		return 0, 0, err
	}
	return end, max(0, t.dirty-end), l.take(end, max(0, min(end, r.Synced)))
}

// mayTear tells whether damage at an offset can come from a power loss, so that valid records behind it mean nothing.
func (r *Recovery) mayTear(offset int64) bool {
	return r.PowerLoss && r.Synced >= 0 && offset >= r.Synced
}

// sectorSize is the smallest unit in which a disk writes.
const sectorSize = 512

// tornQueueOffset reports whether the queue offset of the record at a log offset differs from the
// expected one, and only by a run of zeros that begins or ends at the edge of a sector.
func (l *Log) tornQueueOffset(offset int64, v *message.View, expected int64) bool {
	const fieldAt, fieldEnd = 20, 28
	differing := uint64(v.QueueOffset() ^ expected)
	if expected < 0 || differing == 0 {
		return false
	}
	b, edge := v.Bytes(), sectorSize-int(offset%l.cfg.SegmentSize%sectorSize)
	first, end := fieldAt+bits.LeadingZeros64(differing)/8, fieldEnd-bits.TrailingZeros64(differing)/8
	return edge <= len(b) && allZero(b[min(first, edge):max(end, edge)])
}

// create makes the first segment of an empty log.
func (l *Log) create() (end, cut int64, err error) {
	if err := l.makeSpare(); err != nil {
		return 0, 0, err
	}
	s := l.takeSpare()
	return s.base, 0, l.take(s.base, s.base)
}

// findEnd verifies records from a boundary on and returns the offset of the first that is not valid, and why. Where a power loss
// may have torn it a record without a seal must also be free of holes, and so must the last one.
func (l *Log) findEnd(r Recovery, from, limit int64) (end int64, why error, err error) {
	report := from
	holed, bad, prev := false, error(nil), from
	end, serr := l.Scan(from, limit, func(at int64, v *message.View) error {
		if bad = v.Verify(at); bad != nil {
			return bad
		}
		tornHeader := r.PowerLoss && r.Synced >= 0 && r.Expect != nil && l.tornQueueOffset(at, v, r.Expect(at, v))
		prev, holed = at, !v.Sealed() && (tornHeader && r.mayTear(at) || v.Holed())
		if holed && r.mayTear(at) {
			bad = message.ErrHoled
			return bad
		}
		l.lastStore = v.StoreTimestamp()
		if r.Progress != nil && at-report > 256<<20 {
			report = at
			r.Progress(at, limit)
		}
		return nil
	})
	switch {
	case bad != nil:
		return end, bad, nil
	case serr != nil && !isRecordError(serr):
		return 0, nil, serr
	case holed:
		return prev, message.ErrHoled, nil
	}
	return end, serr, nil
}

func isRecordError(err error) bool {
	return errors.Is(err, message.ErrMagic) || errors.Is(err, message.ErrLengths) || errors.Is(err, message.ErrShort)
}

// torn is what lies behind the last valid record.
type torn struct {
	end   int64    // of the last valid record
	seg   *segment // that holds end; nil if the log is full up to its last byte
	dirty int64    // behind the last byte in the segment that is not zero; end if all are
}

// tornAt looks behind end. What one write of a killed process can have left is a part of one record, whose size is at its start
// if more than its first bytes are there.
func (l *Log) tornAt(end, limit int64, deep bool) torn {
	t := torn{end: end, dirty: end}
	if end >= limit {
		return t
	}
	t.seg = l.segmentOf(end)
	reach := max(end, t.seg.dataEnd())
	if !deep {
		var size [4]byte
		_, _ = t.seg.file.ReadAt(size[:], end-t.seg.base)
		reach = min(reach, end+tornMin+min(int64(binary.BigEndian.Uint32(size[:])), maxRecord))
	}
	buf := make([]byte, min(1<<20, reach-end))
	for at := end; at < reach; {
		n, err := t.seg.file.ReadAt(buf[:min(int64(len(buf)), reach-at)], at-t.seg.base)
		if !allZero(buf[:n]) {
			t.dirty = at + int64(len(bytes.TrimRight(buf[:n], "\x00")))
		}
		at += int64(n)
		if err != nil || n == 0 {
			break
		}
	}
	return t
}

// tornMin is more than the kernel leaves of a record whose size it has not written.
const tornMin = 64 << 10

// validBehind looks for a valid record behind the end: in the same segment, or in a later one. It
// returns -1 if there is none, which makes whatever lies at the end a torn tail.
func (l *Log) validBehind(t torn, limit int64) int64 {
	if t.end >= limit {
		return -1
	}
	if t.dirty > t.end {
		return l.NextValid(t.end)
	}
	return l.validInLaterSegment(t.end)
}

// NextValid returns the offset of the first valid record above an offset, or -1. It passes over later
// segments that begin with zeros.
func (l *Log) NextValid(offset int64) int64 {
	if next := l.searchRecord(offset + 1); next >= 0 {
		return next
	}
	return l.validInLaterSegment(offset)
}

func (l *Log) validInLaterSegment(offset int64) int64 {
	for _, s := range l.all() {
		if s.base <= offset {
			continue
		}
		var head [message.BlankSize]byte
		if _, err := s.file.ReadAt(head[:], 0); err == nil && !allZero(head[:]) {
			if next := l.searchRecord(s.base); next >= 0 {
				return next
			}
		}
	}
	return -1
}

// ZeroFrom tells whether nothing but zeros follows offset in its segment, as behind the end of a log
// that was closed in order.
func (l *Log) ZeroFrom(offset int64) bool {
	return l.tornAt(offset, l.limit(), true).dirty == offset
}

func allZero(b []byte) bool { return bytes.Count(b, zeros[:1]) == len(b) }

func (l *Log) validAt(offset int64) bool {
	var v message.View
	_, err := l.Record(offset, nil, &v)
	return err == nil && v.Verify(offset) == nil
}

// searchRecord looks for the magic of a record that says its own offset, from offset to the end of its segment.
func (l *Log) searchRecord(offset int64) int64 {
	s := l.segmentOf(offset)
	if s == nil {
		return -1
	}
	const step, overlap = 1 << 20, 64
	buf := make([]byte, step+overlap)
	for pos, end := offset, s.dataEnd(); pos < end; pos += step {
		n, _ := s.file.ReadAt(buf[:min(int64(len(buf)), s.end-pos)], pos-s.base)
		for i := 0; i+4 < n; i++ {
			k := bytes.IndexByte(buf[i:n], 0xDA)
			if k < 0 {
				break
			}
			i += k
			if i < 4 || i+4 > n {
				continue
			}
			m := binary.BigEndian.Uint32(buf[i:])
			if at := pos + int64(i) - 4; (m == message.MagicV1 || m == message.MagicV2) && l.validAt(at) {
				return at
			}
		}
	}
	return -1
}

// cut removes later segments and zeroes what lies behind the end, and makes both durable, so that old bytes never come back as
// records. In between it writes the unsynced records again.
func (l *Log) cut(end, limit int64, r Recovery) error {
	later := l.takeFrom(end + 1)
	if err := l.erase(later); err != nil {
		return err
	}
	if err := closeAll(later); err != nil {
		return err
	}
	unsynced := end
	if r.Synced >= 0 {
		unsynced = min(r.Synced, end)
	}
	if err := l.rewrite(unsynced, end); err != nil {
		return err
	}
	// Only now do reads show the disk, which may hold records that an earlier process has failed to erase.
	t := l.tornAt(end, limit, r.PowerLoss)
	return t.erase()
}

// erase writes zeros over what lies behind the end, durably.
func (t *torn) erase() error {
	if t.dirty == t.end {
		return nil
	}
	for at := t.end; at < t.dirty; {
		n := min(int64(len(zeros)), t.dirty-at)
		if _, err := t.seg.file.WriteAt(zeros[:n], at-t.seg.base); err != nil {
			return err
		}
		at += n
	}
	return t.seg.file.SyncData()
}

// takeFrom takes the segments that begin at or above offset off the list, but never the first.
func (l *Log) takeFrom(offset int64) (later []*segment) {
	l.list.Lock()
	defer l.list.Unlock()
	segs := l.all()
	k := len(segs)
	for k > 1 && segs[k-1].base >= offset {
		k--
	}
	l.segments.Store(new(segs[:k:k]))
	return segs[k:]
}

// erase removes the files of segments, the newest first and each for good, so that a crash leaves no gap between two.
func (l *Log) erase(segs []*segment) error {
	var bases []int64
	for _, s := range slices.Backward(segs) {
		bases = append(bases, s.base)
	}
	return l.cfg.Folders.Remove(bases...)
}

// take makes the log ready for appends at end. What lies above durable may be in the page cache only.
func (l *Log) take(end, durable int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	segs := l.all()
	tail := segs[len(segs)-1]
	if err := tail.mapIt(); err != nil {
		return err
	}
	l.tail, l.end = tail, end
	l.opened.Store(end)
	l.written.Store(end)
	l.flushed.Store(durable)
	l.wantPrep.Send()
	return nil
}
