package store

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/cold"
	"github.com/castor-mq/castor/store/cold/objstore"
	"github.com/castor-mq/castor/store/cold/objstore/objstoretest"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/projection"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

var errOutage = errors.New("the bucket is away")

// coldNode is a store without goroutines, whose cold storage the test drives.
type coldNode struct {
	*node
	test   *testing.T
	bucket *objstoretest.Mem
	group  string
	acked  []stored
}

func newColdNode(t *testing.T, bucket *objstoretest.Mem, replica bool, changes ...func(*Config)) *coldNode {
	n := &coldNode{test: t, bucket: bucket, group: "g"}
	n.node = &node{cfg: testConfig("/store", false), fs: vfs.NewMem(clock.Real{})}
	n.cfg.StateFile = filepath.Join(t.TempDir(), "state.db")
	n.cfg.SegmentSize, n.cfg.QueueFile, n.cfg.IndexItems = 16<<10, 4*queue.UnitSize, 50
	n.cfg.Replicated, n.cfg.Cold = replica, &cold.Config{Cluster: "c", Group: n.group, ReadTimeout: time.Minute}
	if bucket != nil {
		n.cfg.Cold.Expected, n.cfg.Cold.Open = true, func() (objstore.Store, error) { return bucket, nil }
	}
	for _, change := range changes {
		change(&n.cfg)
	}
	n.boot(t, 0)
	n.start()
	t.Cleanup(func() { _ = n.abandon() })
	return n
}

// newColdMaster returns a store with several sealed segments. The topic Early is only in the first.
func newColdMaster(t *testing.T, changes ...func(*Config)) *coldNode {
	n := newColdNode(t, objstoretest.NewMem(), false, changes...)
	n.send("Early", 6)
	n.grow(50)
	noErrors(t, n.Sync())
	return n
}

func (n *coldNode) start() {
	var all confirm
	all.at.Store(math.MaxInt64)
	n.open(n.test, &all)
}

func (n *coldNode) restartWithout(paths ...string) {
	noErrors(n.test, n.Close())
	for _, path := range paths {
		noErrors(n.test, n.fs.RemoveAll(n.Dir(path)))
	}
	noErrors(n.test, n.fs.SyncDir(n.cfg.Root))
	n.start()
}

func (n *coldNode) grow(count int) { n.fill(count, rand.New(rand.NewPCG(1, 2)), &n.acked) }

func (n *coldNode) send(topic string, count int) {
	for range count {
		key := fmt.Sprint("at", n.Log.End())
		n.acked = append(n.acked, stored{topic: topic, key: key, entry: *n.put(topic, 0, key, 1000)})
	}
}

func (n *coldNode) catalog() *cold.Catalog { return n.ColdStatus().Catalog }

// archive steps until the catalog stops changing.
func (n *coldNode) archive(p cold.Policy) error {
	a := n.Archiver("c", n.group, n.commit)
	for {
		before := n.catalog()
		if err := a.Step(n.test.Context(), p); err != nil || n.catalog() == before {
			return err
		}
	}
}

// evict deletes every local segment that disk pressure may delete.
func (n *coldNode) evict() error {
	followErr := n.cold.FollowCatalog(n.test.Context())
	for {
		deleted, err := n.deleteByForce(Retention{Keep: -time.Hour, Batch: 10})
		if err != nil || !deleted {
			return errors.Join(followErr, err)
		}
	}
}

func (n *coldNode) moveToCold() {
	n.test.Helper()
	noErrors(n.test, n.archive(cold.Policy{}), n.evict())
	if len(n.Log.Segments()) != 1 || n.Log.Min() == 0 {
		n.test.Fatalf("local segments: %v", n.Log.Segments())
	}
}

func (n *coldNode) copyFrom(master *coldNode) {
	var snapshot bytes.Buffer
	_, err := master.WriteSnapshot(&snapshot, master.Log.Min())
	noErrors(n.test, err)
	_, err = n.Install(bytes.NewReader(snapshot.Bytes()), int64(snapshot.Len()), func(int64) error { return nil })
	noErrors(n.test, err)
	for n.take(master.node, 1<<20) {
		n.Advance()
	}
	n.acked = slices.Clone(master.acked)
}

// lookUp finds a message by offset, time and key. It returns the error of each.
func (n *coldNode) lookUp(m stored) (errs [3]error) {
	q, e := n.Queues.Get(m.topic, m.queue), m.entry
	var p Plan
	var v message.View
	tagged := Filter{Tags: func(code int64) bool { return code == 'T' }}
	errs[0] = n.Read(&p, q, e.QueueOffset, Limits{Count: 3, Bytes: 1 << 20, ScanUnits: 10}, tagged, false)
	got := p.AppendTo(nil)
	if errs[0] == nil && (len(got) != p.Len() || v.Parse(got) != nil || v.Verify(e.Phy) != nil) {
		errs[0] = fmt.Errorf("pull: %v, next %d", p.Status, p.Next)
	}
	lower, lowerErr := n.OffsetByTime(q, e.StoreTimestamp, Lower)
	upper, upperErr := n.OffsetByTime(q, e.StoreTimestamp, Upper)
	if errs[1] = errors.Join(lowerErr, upperErr); errs[1] == nil && (lower > e.QueueOffset || upper < e.QueueOffset) {
		errs[1] = fmt.Errorf("search by time: %d to %d", lower, upper)
	}
	hits := 0
	errs[2] = n.QueryKey(m.topic, m.key, 100, 0, math.MaxInt64, func(phy int64) bool {
		if phy == e.Phy {
			hits++
		}
		return true
	})
	if errs[2] == nil && hits != 1 {
		errs[2] = fmt.Errorf("query by key: %d hits", hits)
	}
	return errs
}

// expectNoWrongAnswer returns the number of lookups that must be retried.
func (n *coldNode) expectNoWrongAnswer() (retries int) {
	n.test.Helper()
	for _, m := range n.acked {
		for i, err := range n.lookUp(m) {
			localPull := i == 0 && m.entry.Phy >= n.Log.Min()
			if errors.Is(err, ErrColdUnavailable) && !localPull {
				retries++
			} else if err != nil {
				n.test.Fatalf("%s-%d offset %d at %d: %v", m.topic, m.queue, m.entry.QueueOffset, m.entry.Phy, err)
			}
		}
	}
	return retries
}

func (n *coldNode) expectComplete() {
	n.test.Helper()
	var queued int64
	for _, q := range n.Queues.All() {
		queued += q.Max() - q.Min()
	}
	if retries := n.expectNoWrongAnswer(); retries > 0 || queued != int64(len(n.acked)) || n.ColdStatus().Restoring {
		n.test.Fatalf("%d lookups failed; the queues hold %d of %d messages", retries, queued, len(n.acked))
	}
}

func (n *coldNode) expectNoOrphans() {
	n.test.Helper()
	var want []string
	for _, s := range n.catalog().Segments {
		want = append(want, s.Key)
	}
	if got := n.bucket.Keys(); !slices.Equal(got, want) {
		n.test.Fatalf("objects %v, want %v", got, want)
	}
}

func (n *coldNode) forget(match func(stored) bool) { n.acked = slices.DeleteFunc(n.acked, match) }

func TestColdReads(t *testing.T) {
	n := newColdMaster(t)
	n.moveToCold()
	n.expectComplete()
	n.restartWithout(layout.ProjectionsDir)
	n.expectComplete()

	var p Plan
	q, limits, calls := n.Queues.Get("Early", 0), Limits{32, 1 << 20, 100}, n.bucket.Calls(objstoretest.All)
	if err := n.Read(&p, q, 0, limits, Filter{}, true); !errors.Is(err, ErrArchived) {
		t.Errorf("a read that may not block returned %v", err)
	}
	end, err := n.OffsetByTime(q, math.MaxInt64, Lower)
	if end != 6 || err != nil || n.EstimateTimeAt(q, 0) <= 0 || n.bucket.Calls(objstoretest.All) != calls {
		t.Errorf("reads that need no object: offset %d, %v", end, err)
	}
	want := n.acked[3]
	byKey := Filter{Props: func(p message.Props) bool { return string(p.Lookup(message.PropUniqueKey)) == want.key }}
	var got []int64
	for at := int64(0); at < 6; at = p.Next {
		noErrors(t, n.Read(&p, q, at, limits, byKey, false))
		got = append(got, offsetsIn(t, p.AppendTo(nil))...)
	}
	if !slices.Equal(got, []int64{want.entry.Phy}) {
		t.Errorf("the filter matched %v", got)
	}
	if _, err := n.Record(want.entry.Phy+1, nil, new(message.View)); err == nil || errors.Is(err, ErrColdUnavailable) {
		t.Errorf("an offset inside a record returned %v", err)
	}
}

func TestColdReadsFailWithoutMovingOffsets(t *testing.T) {
	for name, fault := range map[string]func(*coldNode){
		"outage":       func(n *coldNode) { n.bucket.Fail(objstoretest.All, errOutage) },
		"missing":      func(n *coldNode) { n.bucket.Fail(objstoretest.Get, objstore.ErrNotFound) },
		"corrupt":      func(n *coldNode) { n.bucket.Corrupt(objstoretest.Get) },
		"unconfigured": func(n *coldNode) { n.cfg.Cold = &cold.Config{} },
		"hanging": func(n *coldNode) {
			n.cfg.Cold.ReadTimeout = time.Millisecond
			n.bucket.Hang(objstoretest.All)
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newColdMaster(t)
			n.moveToCold()
			fault(n)
			n.restartWithout()
			n.grow(20)
			noErrors(t, n.deleteAllowed(), n.cold.DropExpired(), n.Ill())
			if n.expectNoWrongAnswer() == 0 || n.Log.Min() != n.catalog().End {
				t.Fatalf("no read failed, or the log starts at %d", n.Log.Min())
			}
		})
	}
}

func TestSegmentsStayUntilVerified(t *testing.T) {
	n := newColdMaster(t)
	noErrors(t, n.evict())
	for i, fault := range []func(){
		func() { n.bucket.Fail(objstoretest.Put, errOutage) },
		func() { n.bucket.Fail(objstoretest.Get, errOutage) },
		func() { n.bucket.Corrupt(objstoretest.Put) },
	} {
		fault()
		err := n.archive(cold.Policy{})
		n.bucket.Heal()
		if noErrors(t, n.evict()); err == nil || n.Log.Min() != 0 {
			t.Fatalf("fault %d: %v; the log starts at %d", i, err, n.Log.Min())
		}
	}
	noErrors(t, n.archive(cold.Policy{}))
	n.expectNoOrphans()
	for _, other := range []*objstoretest.Mem{nil, objstoretest.NewMem()} {
		replica := newColdNode(t, other, true)
		replica.copyFrom(n)
		if err := replica.evict(); !replica.ColdStatus().Failing || replica.Log.Min() != 0 {
			t.Fatalf("a replica without the objects: %v; its log starts at %d", err, replica.Log.Min())
		}
	}
}

func TestDamagedSegmentIsNotUploaded(t *testing.T) {
	n := newColdMaster(t)
	flip(t, n.fs, n.cfg, 500)
	if err := n.archive(cold.Policy{}); !errors.Is(err, message.ErrCRC) || !n.Damaged() {
		t.Fatalf("archive returned %v", err)
	}
	n.expectNoOrphans()
}

func TestDamagedRecordIsRepairedFromItsUpload(t *testing.T) {
	n := newColdMaster(t)
	check.NoError(t, n.archive(cold.Policy{}))
	flip(t, n.fs, n.cfg, 500)
	n.Verify(t.Context(), 0)
	check.Equal(t, "damaged", n.Damaged(), true)
	n.expectComplete()
	check.NoError(t, n.Repair(t.Context(), n.Integrity.FromPeer))
	check.Equal(t, "damaged after the repair", n.Damaged(), false)
}

func TestRemovedSegmentLeavesAGap(t *testing.T) {
	n := newColdMaster(t)
	n.moveToCold()
	n.grow(50)
	removed := n.Log.Min()
	n.restartWithout(fmt.Sprintf("commitlog/%020d", removed))
	n.moveToCold()
	n.forget(func(m stored) bool { return n.tracked.SegmentBase(m.entry.Phy) == removed })
	replica := newColdNode(t, n.bucket, true)
	replica.copyFrom(n)
	noErrors(t, replica.evict())
	if n.expectNoWrongAnswer()+replica.expectNoWrongAnswer() > 0 || !n.Deleted(removed) {
		t.Fatal("the messages around the gap are unavailable")
	}
}

func TestNewReplicaRestoresColdRange(t *testing.T) {
	master := newColdMaster(t)
	recreate := func(topic string, messages int) {
		noErrors(t, master.Propose(nil, state.TopicDelete(topic)))
		master.forget(func(m stored) bool { return m.topic == topic })
		master.send(topic, messages)
	}
	master.send("Again", 30)
	recreate("Again", 20)
	recreate("T0", 0)
	master.moveToCold()
	recreate("T1", 2)

	n := newColdNode(t, master.bucket, true)
	for range 2 { // The second copy replaces a restored store.
		n.bucket.Fail(objstoretest.All, errOutage)
		n.copyFrom(master)
		if err := n.evict(); !errors.Is(err, errOutage) || n.expectNoWrongAnswer() == 0 {
			t.Fatalf("a restore without the bucket returned %v", err)
		}
		n.bucket.Heal()
		noErrors(t, n.evict())
		n.expectComplete()
		n.restartWithout()
		n.expectComplete()
	}
	noErrors(t, n.Promote())
	n.send("Early", 30)
	n.moveToCold()
	n.expectComplete()
	n.expectNoOrphans()
}

func TestLostFilesAreRestoredFromColdStorage(t *testing.T) {
	n := newColdMaster(t)
	for _, lost := range []string{
		"consumequeue", "index", "index", layout.ColdIndexDir, layout.CheckpointFile, layout.ColdProgressFile,
		"consumequeue/Early",
	} {
		t.Log(lost)
		n.grow(20)
		n.moveToCold()
		n.restartWithout(lost)
		n.send("Early", 1)
		n.expectNoWrongAnswer()
		noErrors(t, n.evict())
		n.expectComplete()
	}
	noErrors(t, n.Close(), n.fs.RemoveAll(n.Dir(layout.ColdDir)))
	_, err := Open(n.cfg, n.fs, clock.Real{}, zap.NewNop())
	if err == nil || !strings.Contains(err.Error(), "catalog") {
		t.Fatalf("a store without its catalog: %v", err)
	}
}

func TestColdRetention(t *testing.T) {
	n := newColdMaster(t)
	n.moveToCold()
	pin := &offsetList{}
	pin.pinned.Store(n.cfg.SegmentSize)
	n.cfg.Projections = append(n.cfg.Projections, projection.InMemory("pin", pin))
	n.restartWithout()
	n.bucket.Fail(objstoretest.Delete, errOutage)
	if err := n.archive(cold.Policy{ExpiredBeforeMs: n.Log.LastStoreTime() + 1}); !errors.Is(err, errOutage) {
		t.Fatal(err)
	}
	n.bucket.Heal()
	n.cfg.Projections = nil
	n.restartWithout()
	n.moveToCold()
	n.forget(func(m stored) bool { return m.entry.Phy < n.cfg.SegmentSize })
	n.expectComplete()
	n.expectNoOrphans()

	clone := newColdNode(t, n.bucket, true)
	clone.group = "other"
	clone.copyFrom(n)
	noErrors(t, clone.Promote(), clone.archive(cold.Policy{Retire: true}))
	n.expectComplete()

	n.cfg.Cold.Expected = false
	n.grow(40)
	noErrors(t, n.Reconfigure(n.cfg), n.archive(cold.Policy{Retire: true}), n.evict())
	if len(n.bucket.Keys()) > 0 || len(n.Log.Segments()) > 1 {
		t.Fatalf("after retiring: %v and %v", n.bucket.Keys(), n.Log.Segments())
	}
	n.forget(func(m stored) bool { return m.entry.Phy < n.Log.Min() })
	n.restartWithout()
	n.expectComplete()
}

func TestColdStorageSurvivesCrashes(t *testing.T) {
	stride := 1
	if testing.Short() {
		stride = 13
	}
	for name, prepare := range map[string]func(*coldNode){
		"upload": func(*coldNode) {},
		"restore": func(n *coldNode) {
			n.moveToCold()
			n.restartWithout("consumequeue", "index")
			noErrors(n.test, n.Sync())
		},
	} {
		for at, done := 0, false; !done && !t.Failed(); at += stride {
			done = true // A subtest that is filtered out ends the loop.
			t.Run(fmt.Sprint(name, at), func(t *testing.T) {
				n := newColdMaster(t)
				prepare(n)
				done = n.crash(t, at, crashModes[at%len(crashModes)], func() error {
					return errors.Join(n.archive(cold.Policy{}), n.evict(), n.fs.SyncDir(n.cfg.Root))
				})
				n.start()
				n.expectNoWrongAnswer()
				n.moveToCold()
				n.expectComplete()
				n.expectNoOrphans()
			})
		}
	}
}
