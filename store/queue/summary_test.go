package queue

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"
	"pgregory.net/rapid"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
)

var testSummary = SummaryFile{Path: "/summary", Token: [32]byte{1}}

// steppingClock advances by step at each reading.
type steppingClock struct {
	clock.Real
	step int64
	ns   atomic.Int64
}

func (c *steppingClock) Now() time.Time { return time.Unix(1, c.ns.Add(c.step)) }

func noError(t rapid.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openSummarized(t rapid.TB, disk vfs.FS, file SummaryFile) *Set {
	t.Helper()
	s, err := OpenWithSummary(Config{Dir: "/cq", FileSize: testFile}, disk, zap.NewNop(), file)
	noError(t, err)
	return s
}

// fillTopics gives queue 0 of the topics T0, T1, ... units at the log offsets 100, 200, ...
func fillTopics(t *testing.T, s *Set, topics int, units int64) {
	for i := range topics {
		for n := range units {
			put(t, s.GetOrCreate(fmt.Sprint("T", i), 0), n, Unit{Phy: 100 * (n + 1), Size: 50})
		}
	}
}

func summarizedDisk(t *testing.T, clockStep int64, topics int, units int64) vfs.FS {
	disk := vfs.NewMem(&steppingClock{step: clockStep})
	s := openSet(t, disk)
	fillTopics(t, s, topics, units)
	noError(t, errors.Join(flush(s, true), s.WriteSummary(testSummary)))
	return disk
}

func countOpens(disk vfs.FS) (vfs.FS, *atomic.Int64) {
	var opens atomic.Int64
	return vfs.Faulty(disk, func(op vfs.Op, _ string, _, _ int64) error {
		if op == vfs.OpOpen {
			opens.Add(1)
		}
		return nil
	}), &opens
}

func TestSummaryAndSmallChunksAgainstModel(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		disk := vfs.NewMem(&steppingClock{step: rapid.Int64Range(0, 1).Draw(rt, "clock step")})
		s, m := openSet(t, disk), model{phy: 100}
		actions := m.actions(&s, func() *Set {
			noError(rt, errors.Join(flush(s, true), s.WriteSummary(testSummary)))
			return openSummarized(rt, disk, testSummary)
		})
		actions["trim"] = func(rt *rapid.T) {
			s.GetOrCreate("T", 3).trimLocked(rapid.Int64Range(0, 2*smallUnits).Draw(rt, "keep"))
		}
		rt.Repeat(actions)
	})
}

func TestStartOpensEachFileOnceOrNotAtAll(t *testing.T) {
	const topics = 3 * itemsPerWorker
	stored := summarizedDisk(t, 1, topics, 10)
	for file, want := range map[SummaryFile]int64{testSummary: 0, {Path: testSummary.Path}: topics, {}: topics} {
		disk, opens := countOpens(stored)
		s := openSummarized(t, disk, file)
		noError(t, errors.Join(s.Truncate(5000), s.CorrectMin(100)))
		if q := s.Get("T7", 0); opens.Load() != want || s.Odd() || len(s.All()) != topics || q.Max() != 10 {
			t.Errorf("%v: %d opens, want %d; %d queues, max %d", file, opens.Load(), want, len(s.All()), q.Max())
		}
	}
}

func TestCorrectMinReadsOnlyAffectedQueues(t *testing.T) {
	const topics = maxReaders + 10
	disk, opens := countOpens(summarizedDisk(t, 1, topics, 9))
	s := openSummarized(t, disk, testSummary)
	for _, c := range []struct{ logMin, min, opens int64 }{{310, 3, topics}, {400, 3, 0}, {901, 9, 0}} {
		noError(t, s.CorrectMin(c.logMin))
		if n, low := opens.Swap(0), s.Get("T9", 0).Min(); n != c.opens || low != c.min {
			t.Errorf("%+v: %d opens, min %d", c, n, low)
		}
	}
}

func TestSummaryRevealsAChangeWithinOneClockTick(t *testing.T) {
	disk := summarizedDisk(t, 0, 1, 5)
	noError(t, disk.WriteFileAtomic("/cq/T0/0/00000000000000000000", make([]byte, testFile)))
	if !openSummarized(t, disk, testSummary).Odd() {
		t.Fatal("the loss was not noticed")
	}
}

func TestSummaryDoesNotHideAddedQueues(t *testing.T) {
	disk := summarizedDisk(t, 1, 1, 5)
	s := openSet(t, disk)
	put(t, s.GetOrCreate("T0", 1), 0, Unit{Phy: 900, Size: 50})
	put(t, s.GetOrCreate("New", 0), 0, Unit{Phy: 950, Size: 50})
	noError(t, flush(s, true))
	if s = openSummarized(t, disk, testSummary); len(s.All()) != 3 || s.Odd() {
		t.Fatalf("%d queues, odd %v", len(s.All()), s.Odd())
	}
}

func TestTornSummaryIsRefused(t *testing.T) {
	whole, err := summarizedDisk(t, 1, 2, 5).ReadFile(testSummary.Path)
	noError(t, err)
	for i := range whole {
		flipped := bytes.Clone(whole)
		flipped[i] ^= 1
		for _, b := range [][]byte{whole[:i], flipped} {
			if _, err := decodeSummary(b); !errors.Is(err, errSummaryDamaged) {
				t.Fatalf("byte %d: %v", i, err)
			}
		}
	}
}

func TestLargeSyncReportsAFailedFile(t *testing.T) {
	s := openSet(t, vfs.Faulty(vfs.NewMem(clock.Real{}), func(op vfs.Op, path string, _, _ int64) error {
		if op == vfs.OpSyncData && filepath.Dir(path) == "/cq/T77/0" {
			return errors.New("I/O error")
		}
		return nil
	}))
	fillTopics(t, s, bulkSyncSize/2, 1)
	for _, sync := range []bool{true, false} {
		if err := flush(s, sync); !errors.Is(err, vfs.ErrSyncFailed) {
			t.Fatalf("sync %v: %v", sync, err)
		}
	}
}

func TestEndIsFoundInSparseFiles(t *testing.T) {
	cfg := Config{Dir: t.TempDir(), FileSize: 300_000 * UnitSize}
	var top int64
	for _, next := range []int64{1, 204, 205, 1024, 1025, 0} { // Around the ends of pages.
		s, err := Open(cfg, vfs.OS{}, zap.NewNop())
		noError(t, err)
		q := s.GetOrCreate("T", 0)
		if q.Max() != top {
			t.Fatalf("max %d, want %d", q.Max(), top)
		}
		for ; top < next; top++ {
			put(t, q, top, Unit{Phy: top, Size: 1})
		}
		noError(t, flush(s, false))
		s.Close()
	}
}

func TestBufferFollowsTrafficAmongManyQueues(t *testing.T) {
	q := openSet(t, vfs.NewMem(clock.Real{})).GetOrCreate("T", 0)
	for _, c := range []struct{ units, capacity int }{{1, 4}, {10, 16}, {118, 128}, {2, 4}} {
		for range c.units {
			put(t, q, q.Max(), Unit{Phy: q.Max(), Size: 1})
		}
		_, err := q.flush(manyActive+1, 0)
		noError(t, err)
		capacity := len(q.chunks) * chunkUnits
		if q.small != nil {
			capacity += len(q.small.b) / UnitSize
		}
		if capacity != c.capacity {
			t.Errorf("%+v: capacity %d", c, capacity)
		}
	}
}

// FuzzSummary adds a valid header and checksum, so that mutations reach the rows.
func FuzzSummary(f *testing.F) {
	queues := []queueSummary{{Max: 1, Last: Unit{Size: 9}}, {ID: 7, Min: 25, Max: 30, Last: Unit{Phy: 5, Size: 9}}}
	queues[1].sums = blockSums{2, []uint32{7, 8}}
	seed := summary{topics: []topicSummary{{"A", 1, queues}, {"B", noStamp, queues}}}.encode()
	f.Add(seed[summaryHeaderSize : len(seed)-crc32.Size])
	f.Fuzz(func(t *testing.T, rows []byte) {
		b := append(bytes.Clone(seed[:summaryHeaderSize]), rows...)
		b = binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b))
		list, err := decodeSummary(b)
		if err != nil {
			return
		}
		if !bytes.Equal(list.encode(), b) {
			t.Fatal("the summary changes in a round trip")
		}
		s := openSet(t, vfs.NewMem(clock.Real{}))
		noError(t, s.findLosses(list.topics, true, 0))
		for _, topic := range list.topics {
			restored := s.restoreTopic(topic)
			for _, e := range topic.queues {
				if q := s.Get(topic.name, e.ID); q.Max() != restored.Get(e.ID).Max() || q.odd != (e.Min < e.Max) {
					t.Fatalf("%+v without files: max %d, odd %v", e, q.Max(), q.odd)
				}
			}
		}
	})
}
