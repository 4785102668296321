package commitlog

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
)

// This file brings old records into memory for the readers of queues.
//
// Whatever is in memory is read from its segment's mapping. A poller must not wait for the disk, so the log has to know
// that in advance. It does for the hot range, which it has just written, and for the windows that it has loaded.
//
// The records of one queue lie scattered between those of others, so no single reader looks sequential. The log
// therefore adds up what all readers want of each window of a segment. Once that would cost more in single reads
// than the whole window does, the window is loaded. If it is in such demand again, the next windows are loaded in
// the background. Readers who want less get only their own pages.
//
// A write of the log can wait behind all requests that the disk has queued. While the log grows, each reader
// therefore has only one small request there at a time, or all of them together one for a huge page.

const (
	windowSize = 8 << 20
	// seekCost is the number of further bytes that a disk could deliver in the time of one more request.
	seekCost = 64 << 10
	// mergedGap is the largest gap between two ranges that are read with one request.
	mergedGap = 4 << 10
	// windowsAhead is how many windows are loaded beyond one that is in demand.
	windowsAhead = 4
	// demandPeriod is the time over which the demand for a window is added up.
	demandPeriod = time.Second
	// windowLife is the number of those periods for which a loaded window is expected to stay in memory.
	windowLife = 10
	// leastGrowth is the growth of the log in a period that counts.
	leastGrowth = 8 << 10
)

// window is a part of a segment. Only the last one of a segment is shorter than windowSize.
type window struct {
	// demand holds the number of a period in its upper half, and the cost of that period's reads in the lower.
	demand atomic.Uint64
	// loaded is set while the window is in memory, as far as it was written at its load.
	loaded  atomic.Bool
	loading sync.Mutex // It is held while the window is loaded or released.
	// passed is set if a reader has come near the end of the window since it was loaded.
	passed atomic.Bool
	// displaced is set from when the window had to make room before that, until a reader passes it.
	// It is not requested meanwhile, or readers at many positions would displace each other's
	// windows without end.
	displaced atomic.Bool
}

// add counts the cost of a read, and returns the sum in this period before and after it.
func (w *window) add(period uint32, cost int64) (before, after int64) {
	for {
		old := w.demand.Load()
		if before = 0; uint32(old>>32) == period {
			before = int64(uint32(old))
		}
		after = min(before+cost, windowSize)
		if before == after || w.demand.CompareAndSwap(old, uint64(period)<<32|uint64(after)) {
			return before, after
		}
	}
}

func (s *segment) windowOf(offset int64) *window { return &s.windows[(offset-s.base)/windowSize] }

func (s *segment) windowEnd(offset int64) int64 {
	return min(s.end, offset+windowSize-(offset-s.base)%windowSize)
}

// readAhead is the state of a log's windows.
type readAhead struct {
	period atomic.Uint32
	wanted chan int64 // Offsets in windows to load. A request that finds no room is dropped.
	bytes  atomic.Int64
	// isGrowing describes the log in the last period.
	isGrowing atomic.Bool
	// unqueued counts the bytes of the entries that were appended without a queue.
	unqueued atomic.Int64
	// fetchingHuge is held while a huge page is read for a growing log.
	fetchingHuge sync.Mutex

	mu sync.Mutex
	// Invariant: windows holds the loaded windows, oldest first, and Config.ReadAheadBytes bounds their number.
	windows []loadedWindow
}

type loadedWindow struct {
	of *segment
	Range
	period uint32
}

// Resident reports whether a range is expected to be in memory, because it is hot or was read ahead.
func (l *Log) Resident(r Range) bool {
	if l.Hot(r.Offset) {
		return true
	}
	s := l.segmentOf(r.Offset)
	return s != nil && r.isWithin(s.base, s.end) && l.isResident(s, r)
}

// isResident is Resident for a range that lies in s.
func (l *Log) isResident(s *segment, r Range) bool {
	for at, end := r.Offset, r.Offset+int64(r.Size); at < end && !l.Hot(at); at = s.windowEnd(at) {
		if !s.windowOf(at).loaded.Load() {
			return false
		}
	}
	return true
}

// ReadAheadBytes returns how much of the log has been loaded in whole windows.
func (l *Log) ReadAheadBytes() int64 { return l.ahead.bytes.Load() }

// Announce tells the log that a reader is about to read some ranges, which are in ascending order. If mayBlock is
// set, it loads their windows where that pays, and may have the disk fetch the other ranges side by side.
func (l *Log) Announce(ranges []Range, mayBlock bool) {
	for len(ranges) > 0 && !l.Hot(ranges[0].Offset) {
		s := l.segmentOf(ranges[0].Offset)
		if s == nil {
			return
		}
		first := ranges[0].Offset
		end := s.windowEnd(first)
		n, cost := costBelow(ranges, end)
		w := s.windowOf(first)
		before, after := w.add(l.ahead.period.Load(), cost)
		switch loaded := w.loaded.Load(); {
		case loaded && before < windowSize && after == windowSize:
			l.requestWindows(end)
		case loaded || !mayBlock:
		case after == windowSize && l.loadWindow(first):
		case !l.ahead.isGrowing.Load():
			adviseRanges(s, ranges[:n])
		}
		if last := ranges[n-1]; end-last.Offset-int64(last.Size) < windowSize/8 {
			w.passed.Store(true)
			w.displaced.Store(false)
		}
		ranges = ranges[n:]
	}
}

// costBelow returns how many of the first ranges begin before end, and what it costs to read them one by one.
func costBelow(ranges []Range, end int64) (n int, cost int64) {
	at := ranges[0].Offset - seekCost
	for ; n < len(ranges); n++ {
		follows := at <= ranges[n].Offset && ranges[n].Offset < end
		if n > 0 && !follows {
			break
		}
		cost += int64(ranges[n].Size)
		if ranges[n].Offset-at > mergedGap {
			cost += seekCost
		}
		at = ranges[n].Offset + int64(ranges[n].Size)
	}
	return n, cost
}

// adviseRanges starts to read ranges of a segment, with one request for those that nearly touch.
func adviseRanges(s *segment, ranges []Range) {
	from := ranges[0].Offset
	for i, r := range ranges {
		to := r.Offset + int64(r.Size)
		if i+1 < len(ranges) && ranges[i+1].Offset-to > mergedGap {
			vfs.WillNeed(s.file, from-s.base, to-from)
			from = ranges[i+1].Offset
		} else if i+1 == len(ranges) && from > ranges[0].Offset { // The kernel reads ahead of a single run by itself.
			vfs.WillNeed(s.file, from-s.base, to-from)
		}
	}
}

// requestWindows has the windows from an offset on loaded in the background. It counts each as in
// demand, so that a reader who arrives early waits for the window instead of fetching single pages
// of it.
func (l *Log) requestWindows(offset int64) {
	for range windowsAhead {
		s := l.segmentOf(offset)
		if s == nil || l.Hot(offset) {
			return
		}
		if w := s.windowOf(offset); !w.loaded.Load() && !w.displaced.Load() {
			if before, _ := w.add(l.ahead.period.Load(), windowSize); before < windowSize {
				select {
				case l.ahead.wanted <- offset:
				default:
				}
			}
		}
		offset = s.windowEnd(offset)
	}
}

// RunReadAhead loads the windows that readers are about to reach, and releases old ones, until ctx ends. Several
// loads at once keep a fast disk busy.
func (l *Log) RunReadAhead(ctx context.Context) error {
	g := lifecycle.New(ctx)
	for range windowsAhead {
		g.Go("load", func(ctx context.Context) error {
			for {
				select {
				case <-ctx.Done():
					return nil
				case offset := <-l.ahead.wanted:
					l.loadWindow(offset)
				}
			}
		})
	}
	before := l.messageBytes()
	for range lifecycle.Ticks(ctx, l.clk, demandPeriod, nil) {
		now := l.messageBytes()
		l.ahead.isGrowing.Store(now-before >= leastGrowth)
		before = now
		l.ahead.period.Add(1)
		l.releaseWindows(nil)
	}
	return g.Stop()
}

// messageBytes grows with the log, but not by this broker's own records outside the queues. The readers of a backlog
// commit their offsets in those, and would otherwise give way to themselves.
func (l *Log) messageBytes() int64 { return l.End() - l.ahead.unqueued.Load() }

// loadWindow loads the window of an offset, and reports whether it is in memory. A reader reports its own errors.
func (l *Log) loadWindow(offset int64) bool {
	s := l.segmentOf(offset)
	if s == nil || l.Hot(offset) || l.cfg.NoMapping || l.randomReads.Load() {
		return false
	}
	w := s.windowOf(offset)
	w.loading.Lock()
	if w.loaded.Load() {
		w.loading.Unlock()
		return true
	}
	from := offset - (offset-s.base)%windowSize
	added := loadedWindow{of: s, Range: Range{from, int(min(s.windowEnd(offset), l.End()) - from)}}
	s.addLoads(1)
	isLoaded := l.loadRange(s, added.Range)
	if isLoaded {
		w.passed.Store(false)
		w.loaded.Store(true)
	}
	w.demand.Store(0)
	w.loading.Unlock()
	if !isLoaded {
		s.addLoads(-1)
		l.unmapIfCold(s)
		return false
	}
	l.ahead.bytes.Add(int64(added.Size))
	added.period = l.ahead.period.Load()
	l.releaseWindows(&added)
	return true
}

// loadRange brings a range into memory and into the mapping of its segment.
func (l *Log) loadRange(s *segment, r Range) bool {
	if r.Size <= 0 || s.mapIt() != nil {
		return false
	}
	m := s.pin()
	if m == nil {
		return false
	}
	defer m.unpin()
	var turn sync.Locker
	if l.ahead.isGrowing.Load() {
		turn = &l.ahead.fetchingHuge
	}
	return vfs.Load(s.file, m.Mapping, r.Offset-s.base, int64(r.Size), turn) == nil
}

// releaseWindows adds a window to the list unless it is nil, and releases those that are too old or too many.
//
// A window also leaves the page cache if the rest of the log would not fit there beside it. Otherwise its reader
// would displace the end of the log, which all other consumers need. A displaced window stays there for its reader.
func (l *Log) releaseWindows(added *loadedWindow) {
	a := &l.ahead
	a.mu.Lock()
	if added != nil {
		a.windows = append(a.windows, *added)
	}
	n := max(0, len(a.windows)-int(l.cfg.ReadAheadBytes/windowSize))
	for n < len(a.windows) && a.period.Load()-a.windows[n].period > windowLife {
		n++
	}
	old := slices.Clone(a.windows[:n])
	a.windows = slices.Delete(a.windows, 0, n)
	a.mu.Unlock()
	for _, w := range old {
		l.releaseWindow(w)
	}
}

func (l *Log) releaseWindow(w loadedWindow) {
	state := w.of.windowOf(w.Offset)
	state.loading.Lock() // A load in between would lose its pages, and still count as resident.
	state.loaded.Store(false)
	if !state.passed.Load() && l.ahead.period.Load()-w.period <= windowLife {
		state.displaced.Store(true)
	} else if l.End()-w.Offset-int64(w.Size) > l.cfg.CacheBytes {
		w.evict()
	}
	state.loading.Unlock()
	w.of.addLoads(-1)
	l.unmapIfCold(w.of)
}

// evict takes a window out of the page cache.
func (w loadedWindow) evict() {
	if m := w.of.pin(); m != nil {
		defer m.unpin()
		vfs.Unload(w.of.file, m.Mapping, w.Offset-w.of.base, int64(w.Size))
	}
}
