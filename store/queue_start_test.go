package store

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/state"
)

// manyTopics is enough for a summary in two parts.
const manyTopics = 1100

func diskWithBootID(t *testing.T) *vfs.Mem {
	disk := vfs.NewMem(clock.Real{})
	noErrors(t, disk.MkdirAll(filepath.Dir(bootFile)), disk.WriteFileAtomic(bootFile, []byte("boot")))
	return disk
}

func (s *testStore) putInTopics(n int, key string) (acked []stored) {
	for i := range n {
		topic := fmt.Sprint("T", i)
		acked = append(acked, stored{topic, 0, key, *s.put(topic, 0, key, 10)})
	}
	return acked
}

func TestStartAfterAKillOpensOnlyTheQueuesInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, cfg := diskWithBootID(t), testConfig(t.TempDir(), false)
		var mu sync.Mutex
		opened, summaries := map[string]bool{}, 0
		disk.Inject(func(op vfs.Op, path string, _, _ int64) error {
			mu.Lock()
			defer mu.Unlock()
			if op == vfs.OpOpen && strings.Contains(path, layout.QueuesDir) {
				opened[path] = true
			} else if strings.Contains(path, queueSummaryFile) {
				summaries++
			}
			return nil
		})
		take := func() (files, operations int) {
			mu.Lock()
			defer mu.Unlock()
			files, operations, opened, summaries = len(opened), summaries, map[string]bool{}, 0
			return files, operations
		}
		s := openStore(t, cfg, disk)
		acked := s.putInTopics(manyTopics, "first")
		useAndKill := func(when string) {
			acked = append(acked, s.putInTopics(3, when)...)
			time.Sleep(2 * time.Second)
			s.kill()
			take()
			s = openStore(t, cfg, disk)
			files, _ := take()
			check.Equal(t, "files opened "+when, files, 3)
			s.verify(acked)
		}
		time.Sleep(55 * time.Second) // The sync begins after 30 s, and takes 20 s.
		useAndKill("without a clean stop")
		time.Sleep(40 * time.Second)
		s.stop()
		s = openStore(t, cfg, disk)
		time.Sleep(2 * time.Second)
		useAndKill("soon after a clean start")

		time.Sleep(40 * time.Second)
		acked = append(acked, s.putInTopics(1, "last")...)
		time.Sleep(40 * time.Second)
		_, err := disk.Stat(s.Dir(queueSummaryFile + ".recent"))
		check.Equal(t, "the summary has two parts", err == nil, true)
		take()
		time.Sleep(5 * time.Minute)
		_, operations := take()
		check.Equal(t, "operations on the summary of an idle store", operations, 0)
		s.stop()
	})
}

// The saves write units, delete a topic that is then made again, and write the second part of the summary.
func TestCrashWhileALargeSummaryIsRenewed_Slow(t *testing.T) {
	disk, cfg, rng := diskWithBootID(t), testConfig("/store", false), rand.New(rand.NewPCG(5, 8))
	cfg.StateFile = filepath.Join(t.TempDir(), "state")
	s := &testStore{Store: check.Must(Open(cfg, disk, clock.Real{}, zap.NewNop())), t: t}
	acked := s.putInTopics(manyTopics, "first")[1:]
	check.NoError(t, s.Sync())
	check.NoError(t, s.Propose(nil, state.Change{Kind: state.KindTopicDelete, Topic: "T0"}))
	acked = append(acked, s.putInTopics(2, "second")...)
	check.NoError(t, s.Log.Flush())

	type crash struct {
		disk  *vfs.Mem
		state []byte
	}
	var crashes []crash
	disk.Inject(func(op vfs.Op, path string, _, _ int64) error {
		changesQueues := op == vfs.OpWriteAt || op == vfs.OpRemoveAll
		if changesQueues || op != vfs.OpStat && strings.Contains(path, queueSummaryFile) {
			for _, mode := range []vfs.CrashMode{vfs.CrashKeep, vfs.CrashMix} {
				crashes = append(crashes, crash{disk.CrashClone(rng, mode), check.Must(os.ReadFile(cfg.StateFile))})
			}
		}
		return nil
	})
	check.NoError(t, s.Sync())
	disk.Inject(nil)
	check.Must(disk.Stat(s.Dir(queueSummaryFile + ".recent")))
	check.NoError(t, s.abandon())
	for i, c := range crashes {
		if testing.Short() && i%5 != 0 {
			continue
		}
		check.NoError(t, os.WriteFile(cfg.StateFile, c.state, 0o644))
		s.Store = check.Must(Open(cfg, c.disk, clock.Real{}, zap.NewNop()))
		s.verify(acked)
		check.Equal(t, fmt.Sprint("crash ", i, " causes a rebuild"), s.stats.Dispatched.Load() >= manyTopics, false)
		check.NoError(t, s.abandon())
	}
}
