package commitlog

import "github.com/castor-mq/castor/internal/base/vfs"

// largeSync is the average number of bytes per sync from which writing each block twice costs more
// than the file metadata that the zeros save. A journal's commit takes two further requests, in whose
// time a disk could write about this much.
const largeSync = 256 << 10

var zeros [256 << 10]byte

// SetZeroAhead says whether the preparer writes zeros ahead of the end, so that a sync has no file
// metadata to write. That pays if appends wait for syncs. It is off by default.
func (l *Log) SetZeroAhead(on bool) {
	if wasOn := l.zeroing.Swap(on); on && !wasOn {
		l.wantPrep.Send()
	}
}

// EvictEnd follows the reads of a start, whose read-ahead has put large folios behind the end. See loadNext.
func (l *Log) EvictEnd() {
	if end, s := l.End(), l.segmentOf(l.End()); s != nil {
		vfs.Evict(s.file, end-s.base)
	}
}

// recordSyncSize adds a sync of n bytes to the moving average. The caller holds flushing.
func (l *Log) recordSyncSize(n int64) {
	average := l.syncSize.Load()
	next := average + (n-average)/16
	l.syncSize.Store(next)
	if next < largeSync && average >= largeSync { // Small appends would take long to wake the preparer.
		l.wantPrep.Send()
	}
}

// zeroAhead writes zeros over the window after the end, unless syncs are large. This turns reserved
// blocks into written ones, so that a later sync has no file metadata to write.
func (l *Log) zeroAhead() {
	for more := true; more && l.syncSize.Load() < largeSync; more = l.zeroNext() {
		l.loadNext()
	}
}

// loadNext loads the range that zeroNext will write, so that the kernel allocates its pages while
// no write of records has to wait. A read or a write would allocate large folios, and each small write
// between two syncs would then dirty a whole one.
func (l *Log) loadNext() {
	l.writing.Lock()
	s, at, n := l.nextZerosLocked()
	l.writing.Unlock()
	if n > 0 {
		vfs.WillNeed(s.file, at-s.base, n)
	}
}

// nextZerosLocked returns the next range to zero, if n is positive. The caller holds writing.
func (l *Log) nextZerosLocked() (s *segment, at, n int64) {
	end := l.Appended()
	if s = l.segmentOf(end); s == nil || !s.inPlace {
		return nil, 0, 0
	}
	at = max(l.zeroed, end)
	return s, at, min(int64(len(zeros)), end+l.cfg.Window-at, s.end-at)
}

// zeroNext zeroes one range and reports whether there may be another. While writing is held, the
// file has no records above the written offset. Concurrent appends overwrite the zeros later.
func (l *Log) zeroNext() bool {
	l.writing.Lock()
	defer l.writing.Unlock()
	s, at, n := l.nextZerosLocked()
	if n <= 0 {
		return false
	}
	if _, err := s.file.WriteAt(zeros[:n], at-s.base); err != nil {
		return false // The next write of records reports the failure.
	}
	l.zeroed = at + n
	return true
}
