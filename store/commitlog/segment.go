package commitlog

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/castor-mq/castor/internal/base/vfs"
)

// segment is one file of the log. Its mapping is used under a pin; it is unmapped when the log has let it go and the last pin
// is released, never earlier.
type segment struct {
	base, end int64 // The range of log offsets.
	path      string
	file      vfs.File
	inPlace   bool // See vfs.OverwritesInPlace. Elsewhere, zeros ahead of the end save nothing.

	randomReads atomic.Bool // read-ahead is off for file
	windows     []window    // see readahead.go
	// firstMs is the store time of the first record, or 0 until that has been read and verified.
	firstMs atomic.Int64

	m    vfs.Mapping
	b    []byte       // the mapping's bytes, nil if not mapped
	pins atomic.Int64 // number of users of b, plus closing once the log has let go
}

const closing = int64(1) << 62

// newSegment returns a segment that is not mapped.
func (l *Log) newSegment(file vfs.File, path string, base int64) *segment {
	s := &segment{base: base, end: base + l.cfg.SegmentSize, path: path, file: file}
	s.inPlace = vfs.OverwritesInPlace(file)
	s.windows = make([]window, (l.cfg.SegmentSize-1)/windowSize+1)
	s.pins.Store(closing)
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

// mapIt maps the segment. It must not be mapped.
func (s *segment) mapIt() error {
	m, err := s.file.Map(s.end - s.base)
	if err != nil {
		return fmt.Errorf("map %s into memory: %w", s.path, err)
	}
	s.m, s.b = m, m.Bytes()
	s.pins.Store(0)
	return nil
}

// pin makes the mapping safe to use until unpin. It fails if the segment is not mapped or about to be unmapped.
func (s *segment) pin() bool {
	if s.pins.Add(1) < closing {
		return true
	}
	s.unpin()
	return false
}

func (s *segment) unpin() {
	if s.pins.Add(-1) == closing {
		s.unmap()
	}
}

// unmap closes the mapping once: pins == closing is reached by one goroutine only, which moves it on.
func (s *segment) unmap() {
	if s.pins.CompareAndSwap(closing, closing+closing/2) {
		if s.m != nil {
			_ = s.m.Close()
		}
	}
}

// letGo allows no new pins and unmaps now or at the last unpin.
func (s *segment) letGo() {
	for {
		p := s.pins.Load()
		if p >= closing {
			return
		}
		if s.pins.CompareAndSwap(p, p+closing) {
			if p == 0 {
				s.unmap()
			}
			return
		}
	}
}

// close unmaps and closes the file. Reads that are under way keep the mapping, not the file.
func (s *segment) close() error {
	s.letGo()
	defer s.unload()
	return s.file.Close()
}
