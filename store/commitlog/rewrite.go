package commitlog

import (
	"bytes"
	"fmt"

	"github.com/castor-mq/castor/internal/base/vfs"
)

// rewrite mends what a failed sync of an earlier process may have left in the page cache (see vfs.Evict). It
// evicts the segments from an offset to their ends, and writes the records up to end again. The next Flush makes
// them durable.
//
// It goes unit by unit, which bounds the memory. Unless a sync has failed, the disk holds all that is evicted,
// so an interruption loses nothing.
func (l *Log) rewrite(from, end int64) error {
	for _, s := range l.all() {
		if s.end <= from {
			continue
		}
		// Dirty pages cannot be evicted. The first sync may only report a failure that is past.
		if s.file.SyncData() != nil {
			if err := s.file.SyncData(); err != nil {
				return fmt.Errorf("sync %s: %w", s.path, err)
			}
		}
		if err := s.rewrite(max(from, s.base)-s.base, min(end, s.end)-s.base); err != nil {
			return fmt.Errorf("write the unsynced end of %s again: %w", s.path, err)
		}
	}
	return nil
}

// rewrite takes positions in the file, whose pages must be clean.
func (s *segment) rewrite(from, to int64) error {
	const unit = vfs.EvictionUnit
	buf := make([]byte, min(to-from, unit))
	for at := from; ; {
		start := at - at%unit
		records := buf[:min(to, start+unit)-at]
		if _, err := s.file.ReadAt(records, at); err != nil {
			return err
		}
		if to <= start+unit {
			vfs.Evict(s.file, at)
			return s.writeAgain(records, at)
		}
		s.file.DontNeed(start, unit)
		if err := s.writeAgain(records, at); err != nil {
			return err
		}
		at = start + unit
	}
}

// writeAgain tolerates a full disk that has the bytes already. A file system that copies on write needs room for
// them, and a broker must start without any.
func (s *segment) writeAgain(b []byte, at int64) error {
	if len(b) == 0 {
		return nil
	}
	_, err := s.file.WriteAt(b, at)
	if vfs.NoSpace(err) {
		onDisk := make([]byte, len(b))
		if _, failure := s.file.ReadAt(onDisk, at); failure == nil && bytes.Equal(onDisk, b) {
			return nil
		}
	}
	return err
}
