package commitlog

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	expect "github.com/castor-mq/castor/internal/testkit/check"
)

const backlogSegment = 3*windowSize + 4096

// backlog returns a log on the real disk with two segments of old bytes, and those bytes.
func backlog(t *testing.T, cfg Config) (*Log, []byte) {
	cfg.Dir, cfg.SegmentSize = t.TempDir(), backlogSegment
	data := bytes.Repeat([]byte("a period of 23 letters."), 2*backlogSegment/23+1)[:2*backlogSegment]
	for base := 0; base < len(data); base += backlogSegment {
		expect.NoError(t, os.WriteFile(filepath.Join(cfg.Dir, fileName(int64(base))), data[base:][:backlogSegment],
			0o600))
	}
	l := expect.Must(Open(cfg, vfs.OS{}, clock.Real{}, zap.NewNop()))
	l.opened.Store(l.End())
	t.Cleanup(func() { _ = l.Abandon() })
	return l, data
}

// drain reads 1,000 bytes at every stride in pulls of 32, and loads what is wished as RunReadAhead would.
func drain(t *testing.T, l *Log, data []byte, from, to, stride int64) (fromDisk int) {
	t.Helper()
	for at := from; at < to; {
		var ranges []Range
		for ; len(ranges) < 32 && at < to; at += stride {
			if at%backlogSegment+1000 <= backlogSegment {
				ranges = append(ranges, Range{at, 1000})
			}
		}
		cold := len(ranges) > 0 && !l.Resident(ranges[0])
		if l.Announce(ranges, cold); cold {
			fromDisk++
		}
		for len(ranges) > 0 {
			_, n := l.AppendRanges(nil, ranges, func(i int, b []byte) bool {
				return bytes.Equal(b, data[ranges[i].Offset:][:1000])
			})
			if ranges = ranges[n:]; n == 0 {
				t.Fatalf("%v is not read correctly", ranges[0])
			}
		}
		for len(l.ahead.wanted) > 0 {
			l.loadWindow(<-l.ahead.wanted)
		}
	}
	return fromDisk
}

// mappedSegments returns the number of the log's files that the process has mapped.
func mappedSegments(t *testing.T, l *Log) (n int) {
	maps, err := os.ReadFile("/proc/self/maps")
	expect.NoError(t, err)
	for base := int64(0); base < l.End(); base += l.cfg.SegmentSize {
		if bytes.Contains(maps, []byte(filepath.Join(l.cfg.Dir, fileName(base)))) {
			n++
		}
	}
	return n
}

func TestOnlyDenseReadersLoadWindows(t *testing.T) {
	for name, c := range map[string]struct {
		cfg    Config
		off    bool
		stride int64
		loaded int64
	}{
		"every record":       {stride: 1000, loaded: 2 * backlogSegment},
		"a tenth":            {stride: 10_000, loaded: 2 * backlogSegment},
		"a hundredth":        {stride: 100_000},
		"without read-ahead": {stride: 10_000, off: true},
		"without mappings":   {stride: 10_000, cfg: Config{NoMapping: true}},
	} {
		t.Run(name, func(t *testing.T) {
			l, data := backlog(t, c.cfg)
			l.SetReadAhead(!c.off)
			fromDisk := drain(t, l, data, 0, l.End(), c.stride)
			expect.Equal(t, "loaded windows", l.ReadAheadBytes()/windowSize, c.loaded/windowSize)
			if pulls := int(l.End() / c.stride / 32); c.loaded > 0 && fromDisk > pulls/5 {
				t.Errorf("%d of %d pulls have waited for the disk", fromDisk, pulls)
			}
		})
	}
}

func TestSparseReadersAddUpOnlyWithinAPeriod(t *testing.T) {
	l, data := backlog(t, Config{})
	for range 3 {
		l.ahead.period.Add(1)
		drain(t, l, data, 0, windowSize, 100_000)
	}
	expect.Equal(t, "loaded for one reader at a time", l.ReadAheadBytes(), 0)
	drain(t, l, data, 5000, windowSize, 100_000)
	expect.Equal(t, "loaded for two", l.ReadAheadBytes(), windowSize)
}

func TestWindowsAreBoundedAndReleased(t *testing.T) {
	l, data := backlog(t, Config{ReadAheadBytes: 4 * windowSize, HotBytes: 1})
	drain(t, l, data, 0, l.End(), 10_000)
	expect.Equal(t, "windows after a drain", len(l.ahead.windows), 4)
	expect.Equal(t, "the start is resident", l.Resident(Range{0, 1}), false)
	expect.Equal(t, "mapped segments after a drain", mappedSegments(t, l), 1)

	drain(t, l, data, 0, windowSize/4, 10_000)
	l.unmapCold()
	expect.Equal(t, "mapped segments with a new reader", mappedSegments(t, l), 2)
	l.ahead.period.Add(windowLife + 1)
	l.releaseWindows(nil)
	expect.Equal(t, "mapped segments after a pause", mappedSegments(t, l), 1)

	drain(t, l, data, 0, windowSize/4, 10_000)
	deleted := l.all()[0]
	l.flushed.Store(l.End())
	expect.Must(l.RemoveBefore(backlogSegment, 1))
	l.CloseDeleted()
	expect.Equal(t, "a deleted segment is loaded again", l.loadRange(deleted, Range{0, 1}), false)
	expect.Equal(t, "mapped segments after a deletion", mappedSegments(t, l), 1)
}

func TestOldAndNewRangesAreReadFromOneMapping(t *testing.T) {
	l, data := backlog(t, Config{})
	l.opened.Store(2 * windowSize)
	ranges := []Range{{0, 100}, {windowSize - 50, 100}, {2*windowSize - 50, 100}, {2*windowSize + 50, 100}}
	for _, c := range []struct{ window, want int }{{0, 1}, {1, len(ranges)}} {
		expect.Equal(t, "a window is loaded", l.loadWindow(int64(c.window)*windowSize), true)
		_, n := l.AppendRanges(nil, ranges, func(i int, b []byte) bool {
			return bytes.Equal(b, data[ranges[i].Offset:][:100])
		})
		expect.Equal(t, "ranges of one read", n, c.want)
		expect.Equal(t, "the range between the windows is resident", l.Resident(ranges[1]), c.want > 1)
	}
}

func TestBacklogThatDoesNotFitLeavesThePageCache(t *testing.T) {
	l, data := backlog(t, Config{CacheBytes: backlogSegment})
	for _, s := range l.all() {
		expect.NoError(t, s.file.SyncData())
		s.file.DontNeed(0, backlogSegment)
	}
	if l.SampleResidency(t.Context(), 1).Contains(0) {
		t.Skip("this file system keeps its files in memory")
	}
	drain(t, l, data, 0, l.End(), 10_000)
	l.ahead.period.Add(windowLife + 1)
	l.releaseWindows(nil)
	cached := l.SampleResidency(t.Context(), 1)
	expect.Equal(t, "the far part is cached", cached.Contains(windowSize+windowSize/2), false)
	expect.Equal(t, "the near part is cached", cached.Contains(l.End()-windowSize), true)
}

func TestWindowThatFaultsIsGivenUp(t *testing.T) {
	l, data := backlog(t, Config{})
	drain(t, l, data, 0, windowSize/4, 10_000)
	expect.NoError(t, l.all()[0].file.Truncate(0))
	if _, err := l.AppendRange(nil, 8192, 100); err == nil || l.Resident(Range{8192, 100}) {
		t.Errorf("a read of a file that was cut ends with %v, or its range is still resident", err)
	}
	expect.Equal(t, "a window of the cut file is loaded", l.loadWindow(windowSize), false)
}

func TestReadAheadRunsInTheBackground(t *testing.T) {
	l, _ := backlog(t, Config{})
	go l.RunReadAhead(t.Context()) //nolint:errcheck // It ends with the test.
	l.requestWindows(windowSize)
	ahead := []Range{{windowSize, 1}, {2 * windowSize, 1}}
	for deadline := time.Now().Add(time.Minute); slices.ContainsFunc(ahead,
		func(r Range) bool { return !l.Resident(r) }); {
		if time.Sleep(time.Millisecond); time.Now().After(deadline) {
			t.Fatal("the windows are not loaded")
		}
	}
}

func TestReadersAtManyPositionsDoNotLoadWindowsOverAndOver(t *testing.T) {
	const readers, segment, stride = 3, 8 * windowSize, 10_000
	cfg := Config{Dir: t.TempDir(), SegmentSize: segment, ReadAheadBytes: (windowsAhead + 2) * windowSize}
	for i := range int64(readers) {
		path := filepath.Join(cfg.Dir, fileName(i*segment))
		expect.NoError(t, os.WriteFile(path, nil, 0o600))
		expect.NoError(t, os.Truncate(path, segment))
	}
	l := expect.Must(Open(cfg, vfs.OS{}, clock.Real{}, zap.NewNop()))
	l.opened.Store(l.End())
	t.Cleanup(func() { _ = l.Abandon() })
	zeros := make([]byte, l.End())
	for at := int64(0); at+32*stride < segment; at += 32 * stride {
		for i := range int64(readers) {
			drain(t, l, zeros, i*segment+at, i*segment+at+32*stride, stride)
		}
	}
	if times := l.ReadAheadBytes() / l.End(); times > 2 {
		t.Errorf("the log was loaded %d times", times)
	}
}
