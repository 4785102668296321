package commitlog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/vfs"
)

// prepareInterval is how often the preparer looks for room on a full disk, and closes what nobody reads any more.
const prepareInterval = 200 * time.Millisecond

// RunPrepare keeps one segment ready ahead of the end, writes zeros ahead of it if that is asked for, unmaps segments that have
// become cold and closes those that have been deleted.
func (l *Log) RunPrepare(ctx context.Context) error {
	tick := l.clk.NewTicker(prepareInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-l.wantPrep:
		case <-tick.C:
			if !l.full.Load() && l.Unfreed() == 0 {
				continue
			}
		}
		l.Prepare()
	}
}

// Prepare makes one pass of RunPrepare.
func (l *Log) Prepare() {
	l.ensureSpare()
	if l.zeroing.Load() {
		l.zeroAhead()
	}
	l.unmapCold()
	l.closeDeleted(l.clk.Now())
}

// ensureSpare makes the next segment when the present one is half full, so that an idle broker holds one segment only.
func (l *Log) ensureSpare() {
	segs := l.all()
	if l.Appended()-segs[len(segs)-1].base < l.cfg.SegmentSize/2 {
		return
	}
	if err := l.makeSpare(); err != nil && !errors.Is(err, ErrFull) {
		l.log.Error("the next commit log segment could not be preallocated; the write that needs it tries again",
			zap.Error(err))
	}
}

// makeSpare creates the segment behind the last one, unless it is there.
func (l *Log) makeSpare() error {
	l.making.Lock()
	defer l.making.Unlock()
	base, missing := l.spareBase()
	if !missing {
		return nil
	}
	s, err := l.createSegment(base)
	if vfs.NoSpace(err) {
		if !l.full.Swap(true) {
			l.log.Error("no room on the disk for the next segment: free space or lower fileReservedTime; "+
				"sends are refused when the present one is nearly full",
				zap.Stringer("dir", l.cfg.Folders), zap.Int64("bytes", l.cfg.SegmentSize))
		}
		return fmt.Errorf("%w: %w", ErrFull, err)
	}
	if err != nil {
		return err
	}
	if l.full.Swap(false) {
		l.log.Info("there is room on the disk again")
	}
	l.list.Lock()
	l.spare = s
	l.list.Unlock()
	return nil
}

// spareBase says where the segment behind the last one begins, and whether it has to be made. It stays so while the caller holds
// making: nobody can take a spare that is not there.
func (l *Log) spareBase() (base int64, missing bool) {
	l.list.Lock()
	defer l.list.Unlock()
	return l.limit(), l.spare == nil
}

// Allocated returns the offset at which the segments end, with the one that is made ahead of need.
func (l *Log) Allocated() int64 {
	end, missing := l.spareBase()
	if !missing {
		end += l.cfg.SegmentSize
	}
	return end
}

// takeSpare makes the spare segment the last of the log; nil if there is none.
func (l *Log) takeSpare() *segment {
	l.list.Lock()
	defer l.list.Unlock()
	s := l.spare
	if s != nil {
		l.spare = nil
		l.segments.Store(new(append(slices.Clone(l.all()), s)))
	}
	return s
}

// unmapCold lets go of the mappings that no read will use any more.
func (l *Log) unmapCold() {
	for _, s := range l.all() {
		l.unmapIfCold(s)
	}
}

func (l *Log) unmapIfCold(s *segment) {
	if s.mapped.Load() != nil && s.end <= l.End()-l.cfg.HotBytes {
		s.unmap()
	}
}

// reservedLocked reports whether total more bytes would reach into a part of a full log that e may
// not use. The last sixteenth is kept for records outside any queue, which consumers need for their
// offsets and locks, and its first quarter also for copies that lift pins. The end of that part is
// kept for records that free space.
func (l *Log) reservedLocked(e *Entry, total int) bool {
	if !l.full.Load() || e.FreesSpace {
		return false
	}
	reserved := l.cfg.SegmentSize / 16
	if e.Next == nil {
		reserved = min(reserved/2, 1<<20)
	} else if e.LiftsPin {
		reserved -= reserved / 4
	}
	return l.tail.end-l.end-int64(total) < reserved
}
