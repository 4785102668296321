package commitlog

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"github.com/castor-mq/castor/internal/base/vfs"
)

// prependSyncBytes bounds the unsynced part of a prepended segment, whose writeback would otherwise
// hold up the syncs of new records.
const prependSyncBytes = 8 << 20

// Prepend adds the segment at base, which must end where the log begins. fill writes all of its
// bytes, and has verified them. No lock is held meanwhile; if the start of the log changes, the
// result is ErrRange. After an error or a crash the log has the whole segment or nothing of it.
// Calls must not overlap.
func (l *Log) Prepend(base int64, fill func(io.Writer) error) error {
	first := l.all()[0]
	if base < 0 || base+l.cfg.SegmentSize != first.base {
		return fmt.Errorf("%w: cannot restore the older segment at %d, which does not end at the log's start, %d",
			ErrRange, base, first.base)
	}
	path := filepath.Join(l.cfg.Folders.Candidates(base, l.cfg.SegmentSize)[0], fileName(base))
	temp := path + ".fetched" + vfs.TempSuffix // A Reset may allocate the same segment meanwhile.
	file, err := l.fs.Create(temp)
	if err != nil {
		return err
	}
	err = l.fillFile(file, fill)
	if err == nil {
		err = l.putBefore(first, l.newSegment(file, path, base), temp)
	}
	if err != nil {
		return errors.Join(err, file.Close(), l.fs.RemoveAll(temp))
	}
	return nil
}

func (l *Log) fillFile(file vfs.File, fill func(io.Writer) error) error {
	if err := file.Allocate(0, l.cfg.SegmentSize); err != nil {
		return err
	}
	w := &syncingWriter{file: file}
	if err := fill(w); err != nil {
		return err
	}
	if w.written != l.cfg.SegmentSize {
		return fmt.Errorf("%w: %d bytes for a segment of %d", ErrRaw, w.written, l.cfg.SegmentSize)
	}
	return file.SyncData()
}

// putBefore gives the file temp the name of s and lists s, if the log still begins with first.
func (l *Log) putBefore(first, s *segment, temp string) error {
	l.removing.Lock()
	defer l.removing.Unlock()
	if l.all()[0] != first {
		return fmt.Errorf("%w: the start of the log has changed", ErrRange)
	}
	if err := l.removeExpiredLocked(); err != nil {
		return err
	}
	if err := l.fs.Rename(temp, s.path); err != nil {
		return err
	}
	if err := l.cfg.Folders.Add(s.base, s.path, s.file); err != nil {
		l.expired = append(l.expired, s.base) // It must go before the next one, or leave a gap.
		return err
	}
	l.list.Lock()
	defer l.list.Unlock()
	l.segments.Store(new(slices.Concat([]*segment{s}, l.all())))
	return nil
}

// syncingWriter writes a file from its start, and syncs it after each prependSyncBytes.
type syncingWriter struct {
	file            vfs.File
	written, synced int64
}

func (w *syncingWriter) Write(p []byte) (int, error) {
	n, err := w.file.WriteAt(p, w.written)
	w.written += int64(n)
	if err == nil && w.written-w.synced >= prependSyncBytes {
		w.synced = w.written
		err = w.file.SyncData()
	}
	return n, err
}
