package store

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/index"
	"github.com/castor-mq/castor/store/internal/layout"
)

// indexRig is a running store whose index has three files. Time must be virtual.
type indexRig struct {
	*testStore
	fs    vfs.FS
	acked []stored
}

const (
	rigSlotsAt   = 40
	rigEntriesAt = rigSlotsAt + 16*4
)

func newIndexRig(t *testing.T) *indexRig {
	cfg := testConfig(t.TempDir(), false)
	cfg.IndexSlots, cfg.IndexItems, cfg.ScrubRate, cfg.FlushInterval = 16, 21, 1<<20, time.Hour
	r := &indexRig{fs: vfs.NewMem(clock.Real{})}
	r.testStore = openStore(t, cfg, r.fs)
	for i := range 28 {
		key := fmt.Sprint("k", i)
		r.acked = append(r.acked, stored{"T", 0, key, *r.put("T", 0, key, 10_000)})
	}
	check.NoError(t, r.Sync())
	return r
}

func (r *indexRig) path(file int) string {
	var paths []string
	for _, e := range check.Must(r.fs.ReadDir(r.Dir(layout.IndexDir))) {
		if len(e.Name()) == len("20260101000000000") {
			paths = append(paths, r.Dir(layout.IndexDir, e.Name()))
		}
	}
	return paths[file]
}

func (r *indexRig) change(file int, f func(b []byte) []byte) {
	data, disk := f(check.Must(r.fs.ReadFile(r.path(file)))), check.Must(r.fs.Open(r.path(file)))
	_, err := disk.WriteAt(data, 0)
	check.NoError(r.t, errors.Join(err, disk.Truncate(int64(len(data))), disk.Close()))
}

func TestIndexFilesHeal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newIndexRig(t)
		flipAt := func(at int) func(int) {
			return func(file int) { r.change(file, func(b []byte) []byte { b[at] ^= 1; return b }) }
		}
		for name, harm := range map[string]func(file int){
			"lost":   func(file int) { check.NoError(t, r.fs.Remove(r.path(file))) },
			"cut":    func(file int) { r.change(file, func(b []byte) []byte { return b[:len(b)/2] }) },
			"zeroed": func(file int) { r.change(file, func(b []byte) []byte { return make([]byte, len(b)) }) },
			"slots": func(file int) {
				r.change(file, func(b []byte) []byte { clear(b[rigSlotsAt:rigEntriesAt]); return b })
			},
			"begin time": flipAt(1),
			"hash":       flipAt(rigEntriesAt + 3*20 + 1),
			"log offset": flipAt(rigEntriesAt + 3*20 + 11),
		} {
			for file := range 3 {
				r.stop()
				harm(file)
				r.testStore = openStore(t, r.cfg, r.fs)
				time.Sleep(time.Second)
				for _, m := range r.acked {
					if !r.hasKey(m.topic, m.key, m.entry.Phy) {
						t.Fatalf("file %d, %s: the key %s is not found", file, name, m.key)
					}
				}
			}
		}
		r.stop()
	})
}

func TestQueryStartsTheRebuildOfTheIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newIndexRig(t)
		defer r.stop()
		time.Sleep(time.Second)
		r.change(0, func(b []byte) []byte { clear(b[rigEntriesAt:]); return b })
		query := func() error {
			return r.QueryKey("T", "k3", 9, 0, math.MaxInt64, func(int64) bool { return true })
		}
		if err := query(); !errors.Is(err, index.ErrDamaged) {
			t.Errorf("the query does not report the damage: %v", err)
		}
		time.Sleep(indexCheckPause)
		r.acked = append(r.acked, stored{"T", 0, "later", *r.put("T", 0, "later", 10)})
		check.NoError(t, query())
		r.verify(r.acked)
	})
}

func TestKeysThatTheDiskRefusedAreIndexedAgain(t *testing.T) {
	for name, restarts := range map[string]bool{"while it runs": false, "after a restart": true} {
		synctest.Test(t, func(t *testing.T) {
			cfg := testConfig(t.TempDir(), false)
			cfg.IndexSlots, cfg.IndexItems, cfg.FlushInterval = 16, 3, time.Hour // A file fills a chunk of memory.
			var full atomic.Bool
			fsys := vfs.Faulty(vfs.NewMem(clock.Real{}), func(_ vfs.Op, path string, _, _ int64) error {
				if full.Load() && strings.Contains(path, "/index/") {
					return syscall.ENOSPC
				}
				return nil
			})
			s := openStore(t, cfg, fsys)
			time.Sleep(time.Second) // The check of the start passes.
			var acked []stored
			put := func() {
				key := fmt.Sprint("k", len(acked))
				acked = append(acked, stored{"T", 0, key, *s.put("T", 0, key, 10)})
			}
			for full.Store(true); s.Index.Dropped() < 5; {
				put()
			}
			full.Store(false)
			check.NoError(t, s.Sync())
			put()
			if restarts {
				s.stop()
				s = openStore(t, cfg, fsys)
			} else {
				time.Sleep(indexCheckPause)
			}
			defer s.stop()
			for _, m := range acked[len(acked)-10:] {
				check.Equal(t, name+", it finds "+m.key, s.hasKey(m.topic, m.key, m.entry.Phy), true)
			}
			check.Equal(t, "keys that count as missing", s.Index.Dropped(), 0)
		})
	}
}

func TestTheIndexRecoversFromAFailedSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig(t.TempDir(), false)
		cfg.IndexSlots = 16
		cfg.IndexItems = 3 // A file fills a chunk of memory.
		cfg.FlushInterval = time.Hour
		var failsOnce atomic.Bool
		fsys := vfs.Faulty(vfs.NewMem(clock.Real{}), func(op vfs.Op, path string, _, _ int64) error {
			if op == vfs.OpSyncData && strings.Contains(path, "/index/") && failsOnce.Swap(false) {
				return syscall.EIO
			}
			return nil
		})
		s := openStore(t, cfg, fsys)
		defer func() { s.stop() }()
		time.Sleep(time.Second) // The check of the start passes.
		var acked []stored
		put := func() {
			key := fmt.Sprint("k", len(acked))
			acked = append(acked, stored{"T", 0, key, *s.put("T", 0, key, 10)})
		}
		put()
		failsOnce.Store(true)
		_, err := s.Index.Flush(true)
		check.Equal(t, "the sync fails", errors.Is(err, syscall.EIO), true)
		for s.Index.Dropped() == 0 {
			put()
		}
		time.Sleep(indexCheckPause)
		put()
		findsAll := func(when string) {
			for _, m := range slices.Concat(acked[:3], acked[len(acked)-3:]) {
				check.Equal(t, when+", it finds "+m.key, s.hasKey(m.topic, m.key, m.entry.Phy), true)
			}
		}
		findsAll("while it runs")
		s.stop()
		s = openStore(t, cfg, fsys)
		findsAll("after a restart")
	})
}

func TestFetchedSegmentsAreIndexed(t *testing.T) {
	for name, restarts := range map[string]bool{"while it runs": false, "after a restart": true} {
		synctest.Test(t, func(t *testing.T) {
			g, _ := newExpiringGroup(t)
			g.loseSegments(2, func(disk *vfs.Mem) error { return disk.RemoveAll("/store/index") })
			r := g.replica
			runReindexer := func() (stop func()) {
				tasks := lifecycle.New(t.Context())
				tasks.Go("key index", r.reindexer.run)
				time.Sleep(2 * indexCheckPause)
				return func() { noErrors(t, tasks.Stop()) }
			}
			stop := runReindexer()
			if restarts {
				stop()
			}
			g.connectPeer()
			noErrors(t, r.retention.Fetch(t.Context()))
			check.Equal(t, "the start of the log", r.Log.Min(), 0)
			if restarts {
				noErrors(t, r.Close())
				r.open(t, &g.confirm)
				stop = runReindexer()
			}
			defer stop()
			time.Sleep(2 * indexCheckPause)
			for i, record := range g.log {
				if key := fmt.Sprint("k", i); !r.hasKey(record.topic, key, record.phy) {
					t.Fatalf("%s, the key %s is not found", name, key)
				}
			}
			time.Sleep(indexCheckPeriod)
			check.Equal(t, "rebuilds", r.Stats().Rebuilds.Load(), 1)
		})
	}
}
