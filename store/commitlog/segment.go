package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"sync/atomic"

	"github.com/castor-mq/castor/internal/base/vfs"
)

// segment is one file of the log.
type segment struct {
	base, end int64 // The range of log offsets.
	path      string
	file      vfs.File
	inPlace   bool // See vfs.OverwritesInPlace. Elsewhere, zeros ahead of the end save nothing.

	randomReads atomic.Bool // read-ahead is off for file
	windows     []window    // see readahead.go
	// firstMs is the store time of the first record, or 0 until that has been read and verified.
	firstMs atomic.Int64

	// mapped covers the whole file. It is nil unless the segment is near the end of the log, or has a loaded window.
	mapped  atomic.Pointer[mapping]
	mapping sync.Mutex // It is held while mapped changes, and guards the fields below.
	loads   int        // The windows that are loaded, or being loaded.
	closed  bool
}

// newSegment returns a segment that is not mapped.
func (l *Log) newSegment(file vfs.File, path string, base int64) *segment {
	s := &segment{base: base, end: base + l.cfg.SegmentSize, path: path, file: file}
	s.inPlace = vfs.OverwritesInPlace(file)
	s.windows = make([]window, (l.cfg.SegmentSize-1)/windowSize+1)
	return s
}

func closeAll(segs []*segment) (err error) {
	for _, s := range segs {
		err = errors.Join(err, s.close())
	}
	return err
}

// dataEnd returns a log offset from which the segment holds only zeros.
func (s *segment) dataEnd() int64 { return s.base + vfs.DataEnd(s.file, s.end-s.base) }

// mapIt maps the segment, unless it is mapped.
func (s *segment) mapIt() error {
	s.mapping.Lock()
	defer s.mapping.Unlock()
	if s.closed {
		return fmt.Errorf("map %s into memory: %w", s.path, fs.ErrClosed)
	}
	if s.mapped.Load() != nil {
		return nil
	}
	m, err := s.file.Map(s.end - s.base)
	if err != nil {
		return fmt.Errorf("map %s into memory: %w", s.path, err)
	}
	s.mapped.Store(&mapping{Mapping: m, b: m.Bytes(), of: s})
	return nil
}

// pin returns the mapping, which is safe to use until its unpin, or nil if the segment is not mapped.
func (s *segment) pin() *mapping {
	if m := s.mapped.Load(); m != nil && m.pin() {
		return m
	}
	return nil
}

// addLoads changes the number of loaded windows.
func (s *segment) addLoads(n int) {
	s.mapping.Lock()
	defer s.mapping.Unlock()
	s.loads += n
}

// unmap lets go of the mapping, unless a window is loaded.
func (s *segment) unmap() {
	s.mapping.Lock()
	defer s.mapping.Unlock()
	if s.loads == 0 {
		s.mapped.Swap(nil).letGo()
	}
}

// close unmaps and closes the file. Reads that are under way keep the mapping, not the file.
func (s *segment) close() error {
	s.mapping.Lock()
	s.closed = true
	s.mapped.Swap(nil).letGo()
	s.mapping.Unlock()
	return s.file.Close()
}
