package commitlog

import (
	"context"
	"os"

	"github.com/castor-mq/castor/internal/base/vfs"
)

// SetReadAhead turns read-ahead on or off, both the kernel's and that of windows. It is on by default.
func (l *Log) SetReadAhead(on bool) { l.randomReads.Store(!on) }

// adviseRead applies the read-ahead mode to a segment that is about to be read.
func (l *Log) adviseRead(s *segment) {
	if random := l.randomReads.Load(); s.randomReads.Swap(random) != random {
		vfs.SetReadAhead(s.file, !random)
	}
}

// Residency is an immutable sample of the parts of a log that are in the page cache.
type Residency struct {
	segmentSize, stepBytes int64
	segments               map[int64][]bool // By base offset.
}

// SampleResidency examines every step-th page of the log. Segments that cannot be examined before
// ctx ends count as not resident.
func (l *Log) SampleResidency(ctx context.Context, step int) *Residency {
	step = max(step, 1)
	r := &Residency{l.cfg.SegmentSize, int64(step) * int64(os.Getpagesize()), map[int64][]bool{}}
	for _, s := range l.all() {
		if ctx.Err() == nil {
			r.segments[s.base], _ = vfs.SampleResident(s.file, r.segmentSize, step)
		}
	}
	return r
}

// Contains reports whether the sample found a log offset resident. A nil Residency is empty.
func (r *Residency) Contains(offset int64) bool {
	if r == nil || offset < 0 {
		return false
	}
	at := offset % r.segmentSize
	resident := r.segments[offset-at]
	return resident != nil && resident[at/r.stepBytes]
}
