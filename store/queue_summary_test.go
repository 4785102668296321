package store

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/oldstore"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/state"
)

const (
	firstQueueFile = "consumequeue/T0/0/00000000000000000000"
	lastQueueFile  = "consumequeue/T0/0/00000000000000002000"
)

// stoppedStore returns a store whose queue T0-0 has three files. It is the working directory.
func stoppedStore(t *testing.T) (cfg Config, acked []stored) {
	cfg = testConfig(t.TempDir(), false)
	s := openStore(t, cfg, vfs.OS{})
	for i := range 110 {
		key := fmt.Sprint("first", i)
		acked = append(acked, stored{"T0", 0, key, *s.put("T0", 0, key, 10)})
	}
	s.fill(10, rand.New(rand.NewPCG(1, 2)), &acked)
	s.stop()
	t.Chdir(cfg.Root)
	// With a later summary, only the stamps reveal a change.
	if err := os.Chtimes(queueSummaryFile, time.Time{}, time.Now().Add(time.Hour)); err != nil {
		t.Fatal(err)
	}
	return cfg, acked
}

func TestChangesToAStoppedStoreLoseNothing(t *testing.T) {
	touch := func() error { return os.Chtimes(lastQueueFile, time.Time{}, time.Now().Add(time.Minute)) }
	zero := func() error { return errors.Join(os.WriteFile(lastQueueFile, make([]byte, 1000), 0o644), touch()) }
	remove := func(path string) func() error { return func() error { return os.RemoveAll(path) } }
	marked := func(mark string) func() error {
		return func() error { return errors.Join(os.RemoveAll("consumequeue"), os.WriteFile(mark, nil, 0o644)) }
	}
	for name, c := range map[string]struct {
		change  func() error
		rebuild bool
	}{
		"nothing":        {func() error { return nil }, false},
		"touched file":   {touch, false},
		"no summary":     {remove(queueSummaryFile), true},
		"torn summary":   {func() error { return os.Truncate(queueSummaryFile, 70) }, true},
		"no first file":  {remove(firstQueueFile), true},
		"no middle file": {remove("consumequeue/T0/0/00000000000000001000"), true},
		"no last file":   {remove(lastQueueFile), true},
		"no queue":       {remove(filepath.Dir(lastQueueFile)), true},
		"no queues":      {remove("consumequeue"), true},
		"short file":     {func() error { return os.Truncate(lastQueueFile, 40) }, true},
		"zeroed file":    {zero, true},
		"Java's abort":   {marked(layout.AbortFile), true},
		"Java's backup":  {marked(layout.AbortBackup), true},
	} {
		t.Run(name, func(t *testing.T) {
			cfg, acked := stoppedStore(t)
			if err := c.change(); err != nil {
				t.Fatal(err)
			}
			s := openStore(t, cfg, vfs.OS{})
			defer s.stop()
			s.verify(acked)
			if n := s.stats.Dispatched.Load(); (n >= int64(len(acked))) != c.rebuild {
				t.Errorf("%d records were dispatched; want a rebuild: %v", n, c.rebuild)
			}
		})
	}
}

func TestDeletedExpiredQueueKeepsItsOffset(t *testing.T) {
	cfg := testConfig(t.TempDir(), false)
	s := openStore(t, cfg, vfs.OS{})
	s.put("Old", 0, "k", 10)
	for range 3 {
		s.put("New", 0, "k", 30_000)
	}
	if deleted, err := s.deleteByForce(cfg.Retention); !deleted || err != nil {
		t.Fatal(deleted, err)
	}
	s.stop()
	if err := os.RemoveAll(s.Dir("consumequeue")); err != nil {
		t.Fatal(err)
	}
	openStore(t, cfg, vfs.OS{}).kill()
	s = openStore(t, cfg, vfs.OS{})
	defer s.stop()
	if offset := s.put("Old", 0, "k", 10).QueueOffset; offset != 1 {
		t.Fatalf("the queue continues at %d", offset)
	}
}

// An older release leaves the summary in place, while its queues grow.
func TestStaleQueueSummaryVouchesForNothing(t *testing.T) {
	cfg, acked := stoppedStore(t)
	stale, err := os.ReadFile(queueSummaryFile)
	s := openStore(t, cfg, vfs.OS{})
	s.fill(10, rand.New(rand.NewPCG(3, 4)), &acked)
	s.stop()
	if err := errors.Join(err, os.WriteFile(queueSummaryFile, stale, 0o644)); err != nil {
		t.Fatal(err)
	}
	oldstore.SetLevel(t, cfg.Root, format.Level3)
	check.NoError(t, os.RemoveAll(filepath.Dir(lastQueueFile)))
	s = openStore(t, cfg, vfs.OS{})
	defer s.stop()
	s.verify(acked)
}

func TestJavaMarkWithoutMetadataRebuildsOnceAndKeepsOffsets(t *testing.T) {
	cfg := idleStore(t, state.OffsetPut("G", "Idle", 0, 5))
	check.NoError(t, os.RemoveAll(filepath.Join(cfg.Root, "consumequeue")))
	writeFiles(t, cfg.Root, layout.AbortFile, "")
	for _, rebuilds := range []bool{true, false} {
		s := openStore(t, cfg, vfs.Unsynced{})
		check.Equal(t, "it rebuilds", s.Queues.SummaryWrong(), rebuilds)
		for topic, end := range map[string]int64{"Busy": 1, "Idle": 5} {
			q := s.Queues.Get(topic, 0)
			check.Equal(t, topic+" has its end", q != nil && q.Max() == end, true)
		}
		s.stop()
	}
}

func TestJavaBrokerInvalidatesQueueSummary(t *testing.T) {
	for _, name := range []string{layout.AbortFile, layout.AbortBackup, "checkpoint"} {
		s := openStore(t, testConfig(t.TempDir(), false), vfs.OS{})
		s.stop()
		before := s.derived.QueueSummary()
		if err := os.WriteFile(s.Dir(name), []byte("4711"), 0o644); err != nil {
			t.Fatal(err)
		}
		if s.derived.QueueSummary() == before {
			t.Errorf("the summary stays valid after a change of %s", name)
		}
	}
}

// idleStore returns a stopped store without a summary. The five messages of its topic Idle have expired, and
// the topic Busy has one in the log.
func idleStore(t *testing.T, witness state.Change) Config {
	cfg := testConfig(t.TempDir(), false)
	s := openStore(t, cfg, vfs.Unsynced{})
	for _, topic := range []string{"Idle", "Busy"} {
		config := &body.TopicConfig{TopicName: topic, ReadQueueNums: 1, WriteQueueNums: 1, Perm: 6}
		check.NoError(t, s.Propose(nil, state.TopicPut(config)))
	}
	for range 5 {
		s.put("Idle", 0, "k", 10)
	}
	for range 5 {
		s.put("Other", 0, "k", 30_000)
	}
	s.forceRetention()
	s.put("Busy", 0, "k", 10)
	check.NoError(t, s.Propose(nil, witness, state.OffsetPut("G", "Busy", 0, 9), state.OffsetPut("G", "None", 0, 9)))
	s.stop()
	check.NoError(t, os.Remove(s.Dir(queueSummaryFile)))
	return cfg
}

func TestLostSummaryHealsWhileTheExpiredQueuesAreIntact(t *testing.T) {
	cfg := idleStore(t, state.OffsetPut("G", "Idle", 0, 5))
	check.NoError(t, os.RemoveAll(filepath.Join(cfg.Root, "consumequeue/Busy")))
	s := openStore(t, cfg, vfs.Unsynced{})
	defer s.stop()
	check.NoError(t, s.Ill())
	check.Equal(t, "the next offset", s.put("Idle", 0, "k", 10).QueueOffset, 5)
	check.Equal(t, "nothing vouches for it", s.EndsInDoubt(), true)
}

func TestJoiningReplicaIsNotDistrustedForTheOffsetsOfItsSnapshot(t *testing.T) {
	g, _ := newExpiringGroup(t)
	m := g.master
	config := &body.TopicConfig{TopicName: "Late", ReadQueueNums: 1, WriteQueueNums: 1, Perm: 6}
	g.put("Late", 0)
	check.NoError(t, m.Propose(nil, state.TopicPut(config), state.OffsetPut("G", "Late", 0, 1)))
	g.logExpiry(0)
	var snapshot bytes.Buffer
	check.Must(m.WriteSnapshot(&snapshot, m.Log.SegmentSize()))
	file, r := bytes.NewReader(snapshot.Bytes()), g.replica
	check.Must(r.Install(file, file.Size(), func(int64) error { return nil }))
	noErrors(t, r.abandon(), layout.IgnoreMissing(r.fs.Remove(r.Dir(queueSummaryFile))))
	r.open(t, &g.confirm)
	check.Equal(t, "it is joining", r.Joining(), true)
	check.NoError(t, r.Integrity.Distrusted())
}

func TestQueueThatEndsBeforeAnOffsetInTheStateContinuesThere(t *testing.T) {
	t.Parallel()
	zero := func(dir string) error {
		return os.WriteFile(filepath.Join(dir, "0/00000000000000000000"), make([]byte, 1000), 0o644)
	}
	f := func(name string, witness state.Change, harm func(dir string) error, replicated bool) {
		t.Run(name, func(t *testing.T) {
			cfg := idleStore(t, witness)
			dir := filepath.Join(cfg.Root, "consumequeue/Idle")
			check.NoError(t, harm(dir))
			cfg.Replicated = replicated
			for i := 0; replicated && i < 2; i++ { // The first attempt has not hidden the loss.
				s := check.Must(Open(cfg, vfs.Unsynced{}, clock.Real{}, zap.NewNop()))
				text := fmt.Sprint(errors.Join(s.Ill(), s.Close()))
				check.Equal(t, text, strings.Contains(text, dir) && strings.Contains(text, layout.Remedy), true)
			}
			cfg.Replicated = false
			for _, cfg.AcceptLoss = range []bool{replicated, false} {
				s := openStore(t, cfg, vfs.Unsynced{})
				check.Equal(t, "the end", s.Queues.Get("Idle", 0).Max(), 5)
				check.Equal(t, "it is in doubt", s.EndsInDoubt(), true)
				s.kill()
			}
		})
	}
	committed := state.OffsetPut("G", "Idle", 0, 5)
	f("removed", committed, os.RemoveAll, false)
	f("zeroed", committed, zero, false)
	f("on a replica", committed, os.RemoveAll, true)
	f("emptied topic", state.EmptiedPut("Idle", 0, 5), os.RemoveAll, false)
}
