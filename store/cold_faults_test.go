package store

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store/cold"
	"github.com/castor-mq/castor/store/cold/objstore"
	"github.com/castor-mq/castor/store/cold/objstore/objstoretest"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/internal/retention"
	"github.com/castor-mq/castor/store/state"
)

func TestFullLogRecoversAfterOutage(t *testing.T) {
	for _, restart := range []bool{false, true} {
		n := newColdMaster(t)
		n.cfg.ReserveBytes = 1 << 20
		n.restartWithout()
		n.bucket.Fail(objstoretest.All, errOutage)
		if err := n.archive(cold.Policy{}); !errors.Is(err, errOutage) {
			t.Fatal(err)
		}
		for base := n.tracked.SegmentBase(n.Log.End()); n.tracked.SegmentBase(n.Log.End()) == base; {
			n.send("T", 1)
		}
		noErrors(t, n.Sync())
		n.fs.SetFree(n.cfg.SegmentSize - 1)
		var err error
		for offset := int64(0); err == nil; offset++ { // Consumers commit until the log is full.
			n.Log.Prepare()
			err = n.Propose(nil, state.OffsetPut("G", "T", 0, offset))
		}
		if !errors.Is(err, commitlog.ErrFull) {
			t.Fatal(err)
		}
		if n.bucket.Heal(); restart {
			n.restartWithout()
		}
		err = n.archive(cold.Policy{})
		if noErrors(t, n.evict()); n.Log.Min() == 0 {
			t.Fatalf("no segment was deleted; the upload returned %v", err)
		}
		n.expectComplete()
	}
}

func TestMasterWithAnotherLocationChangesNothing(t *testing.T) {
	n := newColdMaster(t)
	n.moveToCold()
	n.grow(40)
	expiry := cold.Op{Kind: cold.OpExpire, Segment: cold.Segment{End: n.cfg.SegmentSize}}
	noErrors(t, n.Propose(nil, state.ColdOp(expiry.Encode())))
	n.forget(func(m stored) bool { return m.entry.Phy < expiry.End })

	location := objstoretest.NewMem() // An empty mount point looks like this.
	n.cfg.Cold.Open = func() (objstore.Store, error) { return location, nil }
	n.restartWithout()
	err := n.archive(cold.Policy{})
	if !strings.Contains(fmt.Sprint(err), "coldStorePath") || len(location.Keys()) > 0 {
		t.Fatalf("uploaded %v: %v", location.Keys(), err)
	}
	location = n.bucket
	n.restartWithout()
	n.moveToCold()
	n.expectComplete()
	n.expectNoOrphans()

	keys := n.bucket.Keys() // The loss of a single object does not stop the uploads.
	noErrors(t, n.bucket.Delete(t.Context(), keys[len(keys)-1]))
	n.grow(20)
	n.moveToCold()
}

func TestReplicaDoesNotFillUpForMasterWithoutColdStorage(t *testing.T) {
	master, replica := newColdNode(t, nil, false), newColdNode(t, objstoretest.NewMem(), true)
	master.grow(50)
	replica.copyFrom(master)
	deleted, err := replica.retention.DeleteOld(retention.Decision{Remove: true}, &retention.Policy{Batch: 10})
	if deleted || err != nil {
		t.Fatalf("a replica with room did not wait for the uploads: %v", err)
	}
	if noErrors(t, replica.evict()); replica.Log.Min() == 0 {
		t.Fatal("a replica without room keeps its segments")
	}
}

func TestQueueEndInAGapIsNoMessage(t *testing.T) {
	n := newColdMaster(t)
	n.moveToCold()
	n.send("Gone", 2)
	n.grow(50)
	var removed []string
	for _, segment := range n.Log.Segments()[:2] {
		removed = append(removed, fmt.Sprintf("commitlog/%020d", segment.Base))
	}
	n.restartWithout(removed...)
	n.moveToCold()
	n.restartWithout("consumequeue", queueSummaryFile)
	noErrors(t, n.evict())
	n.restartWithout()
	var p Plan
	noErrors(t, n.Read(&p, n.Queues.Get("Gone", 0), 1, Limits{32, 1 << 20, 100}, Filter{}, false))
	if p.Count > 0 || p.Next != 2 {
		t.Fatalf("%d messages of %d bytes, next offset %d", p.Count, p.Len(), p.Next)
	}
}

func TestUploadsFreeADiskWithoutAnyRoom(t *testing.T) {
	n := newColdMaster(t)
	n.cfg.ReserveBytes = 1 << 20
	n.restartWithout()
	n.fs.SetFree(1 << 30)
	for i := range 40 { // The files of these queues will not fit.
		n.send(fmt.Sprint("New", i), 1)
	}
	noErrors(t, n.archive(cold.Policy{}))
	n.fs.SetFree(0)
	if err := n.evict(); n.Log.Min() == 0 {
		t.Fatalf("no segment was deleted: %v", err)
	}
	n.fs.SetFree(1 << 30)
	n.crash(t, 0, vfs.CrashDrop, func() error { return nil })
	n.start()
	n.expectComplete()
}

func TestLostQueueKeepsItsEndAfterColdExpiry(t *testing.T) {
	n := newColdMaster(t)
	n.moveToCold()
	noErrors(t, n.archive(cold.Policy{ExpiredBeforeMs: n.Log.LastStoreTime() + 1}))
	n.restartWithout("consumequeue")
	n.crash(t, 0, vfs.CrashKeep, func() error { return nil })
	n.start()
	if e := n.put("Early", 0, "next", 1); e.QueueOffset != 6 {
		t.Fatalf("offset %d was used again", e.QueueOffset)
	}
}

func TestStoreOpensAfterItsActivationWasLost(t *testing.T) {
	master := newColdMaster(t)
	n := newColdNode(t, master.bucket, true)
	n.copyFrom(master)
	noErrors(t, n.Sync(), master.archive(cold.Policy{}))
	n.take(master.node, 1<<20)
	n.crash(t, 1000, vfs.CrashDrop, func() error { return n.cold.FollowCatalog(t.Context()) })
	n.start()
	if noErrors(t, n.evict()); n.catalog().Version > 0 || n.Log.Min() == 0 {
		t.Fatalf("the log starts at %d, with the catalog %+v", n.Log.Min(), n.catalog())
	}
	n.restartWithout()
}

func TestHangingBucketDelaysNoLookupOfALocalTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newColdMaster(t)
		n.moveToCold()
		n.restartWithout()
		n.send("Late", 2)
		n.send("Early", 2)
		n.bucket.Hang(objstoretest.Get)
		var tools sync.WaitGroup
		defer tools.Wait()
		for range 8 {
			tools.Go(func() { n.PacedTimeAt(n.Queues.Get("Early", 0), 1) })
		}
		synctest.Wait()
		for _, topic := range []string{"Late", "Early"} {
			q, began := n.Queues.Get(topic, 0), time.Now()
			if ms := n.PacedTimeAt(q, q.Max()-2); ms <= 0 || time.Since(began) > 0 {
				t.Errorf("the local time in %s is %d, and has taken %v", topic, ms, time.Since(began))
			}
		}
	})
}
