package store

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/state"
)

const manyTestQueues = 400

// wideStore has many queues on a disk that counts their reads and writes.
type wideStore struct {
	*testStore
	config        Config
	disk          *vfs.Mem
	reads, writes atomic.Int64
	acked         []stored
}

func newWideStore(t *testing.T) *wideStore {
	w := &wideStore{config: testConfig("/store", true), disk: vfs.NewMem(clock.Real{})}
	w.config.StateFile = filepath.Join(check.MemoryDir(t), "state.db")
	w.config.FlushInterval = time.Second
	w.open(t)
	t.Cleanup(func() { w.stop() })
	return w
}

func (w *wideStore) open(t *testing.T) {
	w.testStore = openStore(t, w.config, vfs.Faulty(w.disk, func(op vfs.Op, path string, _, _ int64) error {
		if isQueue := strings.Contains(path, "consumequeue"); isQueue && op == vfs.OpReadAt {
			w.reads.Add(1)
		} else if isQueue && op == vfs.OpWriteAt {
			w.writes.Add(1)
		}
		return nil
	}))
}

func (w *wideStore) putInEach() {
	for i := range int32(manyTestQueues) {
		m := stored{topic: fmt.Sprint("T", i/8), queue: i % 8, key: fmt.Sprint("k", len(w.acked))}
		m.entry = *w.put(m.topic, m.queue, m.key, 100)
		w.acked = append(w.acked, m)
	}
}

func TestManyQueuesAreWrittenInTurn(t *testing.T) {
	for _, seconds := range []int{20, 40, 55, 70} { // The power fails before, during and after the syncs.
		synctest.Test(t, func(t *testing.T) {
			w := newWideStore(t)
			for second := range seconds {
				if second%15 == 0 {
					w.putInEach()
				}
				time.Sleep(time.Second)
				if n := w.writes.Swap(0); n > manyTestQueues/10 {
					t.Fatalf("%d queues are written in second %d", n, second)
				}
			}
			check.Equal(t, "there is a checkpoint", w.derived.Saved().Hard > 0, seconds > 50)
			w.kill()
			w.disk = w.disk.CrashClone(nil, vfs.CrashDrop)
			w.open(t)
			w.verify(w.acked)
		})
	}
}

func TestDeletionDoesNotWaitForTheSearchOfManyQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWideStore(t)
		w.putInEach()
		w.putInEach()
		time.Sleep(time.Minute)
		w.putInEach()
		check.NoError(t, errors.Join(w.Sync(), w.g.Stop()))
		w.config.Retention.Keep = time.Second
		w.reads.Store(0)
		check.NoError(t, errors.Join(w.Reconfigure(w.config), w.Clean(true)))
		check.Equal(t, "reads of the deletion", w.reads.Load(), 0)

		q := w.Queues.Get("T0", 0)
		var p Plan
		limits := Limits{Count: 9, Bytes: 1 << 20, ScanUnits: 9}
		check.Equal(t, "a read that may not wait", w.Read(&p, q, 0, limits, Filter{}, true), ErrCold)
		check.NoError(t, w.Read(&p, q, 0, limits, Filter{}, false))
		check.Equal(t, "a read meanwhile", fmt.Sprint(p.Status, p.Next, q.Min()), "OFFSET_TOO_SMALL 2 2")
		check.Equal(t, "the time of an expired message", w.KnownTimeAt(q, 0), w.OldestTime())
		check.Equal(t, "the first time", w.EarliestTime(w.Queues.Get("T0", 1)), time.Now().UnixMilli())
		w.g = newGroup(w.Store)
		time.Sleep(time.Second)
		for _, m := range w.acked {
			isListed := m.entry.QueueOffset >= w.Queues.Get(m.topic, m.queue).Min()
			check.Equal(t, m.key+" is in its queue", isListed, m.entry.Phy >= w.Log.Min())
		}
	})
}

func TestFiguresEndWithTheirTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWideStore(t)
		for range 2 {
			want := time.Now().UnixMilli()
			w.put("T", 0, "k", 10)
			time.Sleep(2 * time.Minute)
			q := w.Queues.Get("T", 0)
			check.Equal(t, "the times", [2]int64{w.KnownTimeAt(q, 0), w.PacedTimeAt(q, 0)}, [2]int64{want, want})
			done := make(waitErr, 1)
			check.NoError(t, errors.Join(w.Propose(done, state.TopicDelete("T")), <-done))
		}
	})
}

func TestTheTimeOfANewLastMessageNeedsNoRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWideStore(t)
		var times []int64
		for range 2 {
			times = append(times, time.Now().UnixMilli())
			w.put("T", 0, "k", 10)
			time.Sleep(time.Minute)
		}
		reads := 0
		w.figures.Read = func(f figure) int64 {
			reads++
			return w.readFigure(f)
		}
		q := w.Queues.Get("T", 0)
		check.Equal(t, "the last time", w.PacedTimeAt(q, 1), times[1])
		check.Equal(t, "the last time in a report", w.KnownTimeAt(q, 1), times[1])
		_, _, isListed := w.figures.Recall(figure{q, q.Life(), timeAtOffset, 1})
		check.Equal(t, "it is a figure from the log", isListed, false)
		check.Equal(t, "reads", reads, 0)
		q.Cut(1)
		check.Equal(t, "the last time after a cut", w.PacedTimeAt(q, 0), times[0])
	})
}

func TestColdQueuesAreNotTriedOneAfterTheOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWideStore(t)
		w.putInEach()
		check.NoError(t, w.Sync())
		w.reads.Store(0)
		w.disk.Inject(func(op vfs.Op, _ string, _, _ int64) error {
			return map[vfs.Op]error{vfs.OpReadAt: vfs.ErrWouldBlock}[op]
		})
		defer w.disk.Inject(nil)
		for _, q := range w.Queues.All() {
			limits := Limits{Count: 1, Bytes: 1 << 20, ScanUnits: 1}
			check.Equal(t, "a read that may not wait", w.Read(new(Plan), q, 0, limits, Filter{}, true), ErrCold)
			q.CachedAt(0)
		}
		check.Equal(t, "attempts", w.reads.Load(), 2)
	})
}
