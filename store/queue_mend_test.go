package store

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/internal/units"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// queueRig is a store whose queue T-0 has three files, and no unit in memory. The log also holds a
// deleted topic of that name.
type queueRig struct {
	*testStore
	fs   vfs.FS
	want []byte // The records of the queue.
}

const rigUnits = 110

var onlyTagT = Filter{Tags: func(code int64) bool { return code == units.HashTags([]byte("T")) }}

func newQueueRig(t *testing.T) *queueRig {
	r := new(queueRig)
	r.testStore, r.fs = sealedStore(t, testConfig(t.TempDir(), false))
	for range 60 {
		r.put("T", 0, "deleted", 10)
	}
	check.NoError(t, r.Propose(nil, state.Change{Kind: state.KindTopicDelete, Topic: "T"}))
	for i := range rigUnits {
		r.put("T", 0, fmt.Sprint("k", i), 10)
		r.put("U", 0, "other", 10)
	}
	r.want = check.Must(r.consume(r.queue(), 0, Filter{}))
	check.NoError(t, r.Sync())
	return r
}

func (r *queueRig) queue() *queue.Queue { return r.Queues.Get("T", 0) }

func (r *queueRig) path(file int64) string {
	return r.Dir(layout.QueuesDir, "T", "0", fmt.Sprintf("%020d", file*r.cfg.QueueFile))
}

// change rewrites a file of the queue in place.
func (r *queueRig) change(file int64, f func([]byte) []byte) {
	data, disk := f(check.Must(r.fs.ReadFile(r.path(file)))), check.Must(r.fs.Open(r.path(file)))
	_, err := disk.WriteAt(data, 0)
	check.NoError(r.t, errors.Join(err, disk.Truncate(int64(len(data))), disk.Close()))
}

// restart stops the store cleanly or as a kill would, and calls down before it starts again.
func (r *queueRig) restart(clean bool, down func()) {
	if clean {
		check.NoError(r.t, r.Close())
	} else {
		check.NoError(r.t, r.abandon())
	}
	down()
	r.Store = check.Must(Open(r.cfg, r.fs, clock.Real{}, zap.NewNop()))
}

func (r *queueRig) expectAll(when string) {
	r.t.Helper()
	if got, err := r.consume(r.queue(), 0, onlyTagT); !bytes.Equal(got, r.want) || err != nil || r.Damaged() {
		r.t.Fatalf("%s: read %d of %d bytes, log damaged: %v, %v", when, len(got), len(r.want), r.Damaged(), err)
	}
}

func TestEveryByteOfAUnitIsVerified(t *testing.T) {
	r := newQueueRig(t)
	for _, offset := range []int64{0, 49, 50, 77, rigUnits - 1} {
		file, before := offset/50, check.Must(r.fs.ReadFile(r.path(offset/50)))
		for i := range int64(queue.UnitSize) {
			r.change(file, func(b []byte) []byte {
				b[offset%50*queue.UnitSize+i] ^= 1
				return b
			})
			r.expectAll(fmt.Sprint("byte ", i, " of unit ", offset))
			check.Equal(t, "the file is mended", bytes.Equal(check.Must(r.fs.ReadFile(r.path(file))), before), true)
		}
	}
	check.Equal(t, "mended blocks", r.mender.Mended.Load(), 5*queue.UnitSize)
}

func TestQueueFilesHeal(t *testing.T) {
	rewrite := func(f func([]byte) []byte) func(*queueRig, int64) {
		return func(r *queueRig, file int64) { r.change(file, f) }
	}
	harms := map[string]func(r *queueRig, file int64){
		"zeroed":   rewrite(func(b []byte) []byte { return make([]byte, len(b)) }),
		"hole":     rewrite(func(b []byte) []byte { return slices.Concat(b[:52], make([]byte, 100), b[152:]) }),
		"tag":      rewrite(func(b []byte) []byte { return slices.Concat(b[:39], []byte{'U'}, b[40:]) }),
		"cut":      rewrite(func(b []byte) []byte { return b[:70] }),
		"outdated": rewrite(func(b []byte) []byte { return slices.Concat(b[:100], make([]byte, len(b)-100)) }),
		"lost":     func(r *queueRig, file int64) { check.NoError(r.t, r.fs.Remove(r.path(file))) },
		"all lost": func(r *queueRig, _ int64) { check.NoError(r.t, r.fs.RemoveAll(r.Dir(layout.QueuesDir))) },
	}
	for _, when := range []string{"running", "stopped", "killed"} {
		r := newQueueRig(t)
		for name, harm := range harms {
			for file := range int64(3) {
				if when == "running" {
					r.Queues.Close() // An open file would still be read.
					harm(r, file)
				} else {
					r.restart(when == "stopped", func() { harm(r, file) })
				}
				r.expectAll(fmt.Sprint(when, ", file ", file, ": ", name))
				check.Equal(t, "the next offset", r.queue().Next, rigUnits)
				check.NoError(t, r.Sync())
			}
		}
	}
}

// Fillers in place of the lost units would make consumers skip them.
func TestLostFileIsNotFilledUpByTheNextWrite(t *testing.T) {
	r := newQueueRig(t)
	r.restart(true, func() { check.NoError(t, r.fs.Remove(r.Dir(queueSummaryFile))) })
	check.NoError(t, r.fs.Remove(r.path(2)))
	r.want = append(r.want, check.Must(r.ReadIntact(nil, r.put("T", 0, "last", 10).Phy, 1))...)
	check.NoError(t, r.Sync())
	r.expectAll("without checksums")
}

func TestQueueIsMendedPastADamagedRecord(t *testing.T) {
	r := newQueueRig(t)
	lost, waitIsOver := check.Must(r.queue().At(70)), false
	r.Integrity.SetGiveUp(func(at int64, _ error) bool { return waitIsOver && at == lost.Phy })
	flip(t, r.fs, r.cfg, lost.Phy+5)
	r.change(1, func(b []byte) []byte { return make([]byte, len(b)) })
	if _, err := r.consume(r.queue(), 0, Filter{}); err == nil || !r.Damaged() {
		t.Fatal("the message is passed over during the wait")
	}
	check.NoError(t, r.Queues.CorrectMin(lost.Phy))
	check.Equal(t, "the first offset", r.queue().Min(), 0)
	waitIsOver = true
	check.Equal(t, "bytes", len(check.Must(r.consume(r.queue(), 0, Filter{}))), len(r.want)-int(lost.Size))
}

// expiredRig adds to a queueRig a queue Old-0 that has expired at offset 1. T-0 has one more message,
// which is the only one that the log still has.
func expiredRig(t *testing.T) *queueRig {
	r := newQueueRig(t)
	r.put("Old", 0, "k", 10)
	for range 3 {
		r.put("U", 0, "k", 30_000)
	}
	r.want = check.Must(r.ReadIntact(nil, r.put("T", 0, "last", 10).Phy, 1))
	check.NoError(t, r.Sync())
	r.change(2, func(b []byte) []byte { return make([]byte, len(b)) })
	check.Equal(t, "deleted", check.Must(r.deleteByForce(r.cfg.Retention)), true)
	return r
}

func TestDamagedUnitsDoNotMisleadRetention(t *testing.T) {
	r := expiredRig(t)
	check.Equal(t, "the first offset", r.queue().Min(), rigUnits)
	r.expectAll("after retention")
}

func TestExpiredQueueKeepsItsOffsetAfterACrash(t *testing.T) {
	r := expiredRig(t)
	r.restart(false, func() { check.NoError(t, r.fs.RemoveAll(r.Dir(layout.QueuesDir))) })
	check.Equal(t, "the next offset", r.put("Old", 0, "k", 10).QueueOffset, 1)

	check.NoError(t, r.abandon())
	check.NoError(t, errors.Join(r.fs.RemoveAll(r.Dir(layout.QueuesDir)), r.fs.Remove(r.Dir(queueSummaryFile))))
	if _, err := Open(r.cfg, r.fs, clock.Real{}, zap.NewNop()); !errors.Is(err, layout.ErrDistrusted) {
		t.Fatalf("without the summary too: %v", err)
	}
}

func TestCrashAfterADeletionRebuildsNoQueue(t *testing.T) {
	r := newQueueRig(t)
	check.NoError(t, r.Propose(nil, state.Change{Kind: state.KindTopicDelete, Topic: "U"}))
	check.NoError(t, r.derived.Save(false))
	r.restart(false, func() {})
	check.Equal(t, "all records are replayed", r.stats.Dispatched.Load() >= rigUnits, false)
}

func TestScrubMendsQueuesThatNobodyReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueueRig(t)
		before := check.Must(r.fs.ReadFile(r.path(1)))
		check.NoError(t, r.fs.RemoveAll(filepath.Dir(r.path(1))))
		go func() { _ = r.mender.Scrub(t.Context(), r.Queues, func() int64 { return 1 << 20 }) }()
		time.Sleep(2 * time.Minute)
		check.Equal(t, "the file is back", bytes.Equal(check.Must(r.fs.ReadFile(r.path(1))), before), true)
	})
}

func TestDamagedUnitsOfColdMessagesAreRestored(t *testing.T) {
	n := newColdMaster(t)
	n.moveToCold()
	noErrors(t, n.Sync())
	file := check.Must(n.fs.Open(n.Dir(layout.QueuesDir, "Early", "0", fmt.Sprintf("%020d", 0))))
	_, err := file.WriteAt([]byte{'U'}, 2*queue.UnitSize-1)
	noErrors(t, err, file.Close())
	if n.expectNoWrongAnswer() == 0 {
		t.Fatal("no reader has to wait")
	}
	noErrors(t, n.cold.FollowCatalog(t.Context()))
	n.expectComplete()
}

func TestScrubOpensShortQueuesSlowly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newQueueRig(t)
		r.putInTopics(100, "k")
		check.NoError(t, r.Sync())
		var opens atomic.Int64
		r.fs.(*vfs.Mem).Inject(func(op vfs.Op, _ string, _, _ int64) error {
			if op == vfs.OpOpen {
				opens.Add(1)
			}
			return nil
		})
		go func() { _ = r.mender.Scrub(t.Context(), r.Queues, func() int64 { return 4 << 20 }) }()
		time.Sleep(time.Minute + time.Second)
		check.Equal(t, "files opened in a second", opens.Load() > 0 && opens.Load() <= 20, true)
	})
}
