package store

import (
	"bytes"
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/store/cold"
	"github.com/castor-mq/castor/store/cold/objstore"
	"github.com/castor-mq/castor/store/cold/objstore/objstoretest"
	"github.com/castor-mq/castor/store/internal/coldtier"
	"github.com/castor-mq/castor/store/internal/retention"
)

// rewrite replaces the object of a segment with a changed copy, until undo is called.
func (n *coldNode) rewrite(s cold.Segment, change func([]byte) []byte) (undo func()) {
	ctx := n.test.Context()
	body, err := n.bucket.Get(ctx, s.Key, 0, s.ObjectBytes())
	noErrors(n.test, err)
	data, err := io.ReadAll(body)
	noErrors(n.test, err)
	put := func(b []byte) { noErrors(n.test, n.bucket.Put(ctx, s.Key, bytes.NewReader(b), int64(len(b)))) }
	put(change(bytes.Clone(data)))
	return func() { put(data) }
}

// objectFaults are the lasting faults of one object. Each returns a function that ends it.
var objectFaults = map[string]func(*coldNode, cold.Segment) (undo func()){
	"missing": func(n *coldNode, s cold.Segment) func() {
		undo := n.rewrite(s, bytes.Clone)
		noErrors(n.test, n.bucket.Delete(n.test.Context(), s.Key))
		return undo
	},
	"flipped": func(n *coldNode, s cold.Segment) func() {
		return n.rewrite(s, func(b []byte) []byte { b[100] ^= 1; return b })
	},
	"truncated": func(n *coldNode, s cold.Segment) func() {
		return n.rewrite(s, func(b []byte) []byte { return b[:len(b)/2] })
	},
	"archived": func(n *coldNode, s cold.Segment) func() {
		n.bucket.SetArchived(s.Key, true)
		return func() { n.bucket.SetArchived(s.Key, false) }
	},
}

// uploadAll uploads the sealed segments, and has the store find their objects.
func (n *coldNode) uploadAll() {
	noErrors(n.test, n.archive(cold.Policy{}), n.cold.FollowCatalog(n.test.Context()))
}

// deleteAllowed is evict without a look at the catalog, so only retention can notice a fault.
func (n *coldNode) deleteAllowed() error {
	for {
		if deleted, err := n.deleteByForce(Retention{Batch: 10}); err != nil || !deleted {
			return err
		}
	}
}

func (n *coldNode) newReplica() *coldNode {
	replica := newColdNode(n.test, n.bucket, true)
	replica.copyFrom(n)
	replica.Pins.MasterEnd.Store(n.Log.End())
	noErrors(n.test, replica.cold.FollowCatalog(n.test.Context()))
	return replica
}

func (n *coldNode) emptyBucket() {
	for _, key := range n.bucket.Keys() {
		noErrors(n.test, n.bucket.Delete(n.test.Context(), key))
	}
}

func (n *coldNode) expectOnlyCold() {
	n.test.Helper()
	if noErrors(n.test, n.deleteAllowed()); n.Log.Min() != n.catalog().End {
		n.test.Fatalf("the log starts at %d, and the uploads end at %d", n.Log.Min(), n.catalog().End)
	}
	n.expectComplete()
}

func TestObjectIsUploadedAgainBeforeItsSegmentGoes(t *testing.T) {
	for name, fault := range objectFaults {
		t.Run(name, func(t *testing.T) {
			master := newColdMaster(t)
			master.uploadAll()
			replica := master.newReplica()
			fault(master, master.catalog().Segments[1])
			master.expectOnlyCold()

			fault(master, master.catalog().Segments[2]) // Only the replica still has this segment.
			replica.expectOnlyCold()
			master.restartWithout()
			master.expectComplete()
			master.expectNoOrphans()
		})
	}
}

func TestReplicaThatIsBehindUploadsOnlyToFreeItsDisk(t *testing.T) {
	for _, connected := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			master := newColdMaster(t)
			master.uploadAll()
			n := master.newReplica()
			noErrors(t, master.archive(cold.Policy{Retire: true}))
			if n.Pins.MasterEnd.Store(0); connected {
				n.Pins.MasterEnd.Store(master.Log.End())
			}
			if err := n.cold.NewScrubber().Step(t.Context(), 0); !errors.Is(err, coldtier.ErrStaleCatalog) {
				t.Errorf("the scrub: %v", err)
			}
			_, err := n.retention.DeleteOld(retention.Decision{Remove: true}, &retention.Policy{Batch: 10})
			if keys := n.bucket.Keys(); err != nil || len(keys) > 0 || !n.ColdStatus().Failing {
				t.Fatalf("uploaded %v: %v", keys, err)
			}
			noErrors(t, n.deleteAllowed())
			if keys := n.bucket.Keys(); len(keys) > 0 {
				t.Fatalf("uploaded %v without a master's word", keys)
			}
			n.Pins.AskColdStart.Store(new(func(context.Context) (int64, bool) { return 0, true }))
			n.expectOnlyCold()
		})
	}
}

func TestFullReplicaDeletesWhatTheMasterListsNoMore(t *testing.T) {
	for _, knowsUploads := range []bool{false, true} {
		master := newColdMaster(t)
		master.uploadAll()
		if !knowsUploads {
			master.grow(300)
		}
		n := master.newReplica()
		master.uploadAll()
		noErrors(t, master.archive(cold.Policy{Retire: true}))
		listed, err := cold.DecodeCatalog(master.ListUploads(0, 1))
		noErrors(t, err)
		n.Pins.AskColdStart.Store(new(func(context.Context) (int64, bool) { return listed.Start, true }))
		noErrors(t, n.deleteAllowed())
		if keys := n.bucket.Keys(); len(keys) > 0 || len(n.Log.Segments()) > 1 {
			t.Errorf("it has uploaded %v, and kept %v", keys, n.Log.Segments())
		}
	}
}

func TestEmptiedLocationIsFilledAgain(t *testing.T) {
	master := newColdMaster(t)
	master.uploadAll()
	replica := master.newReplica()
	for _, n := range []*coldNode{master, replica} {
		n.emptyBucket()
		n.restartWithout()
		n.Pins.MasterEnd.Store(master.Log.End())
		n.expectOnlyCold()
	}
}

func TestSegmentsStayWhileTheirObjectsCannotBeChecked(t *testing.T) {
	elsewhere := func(n *coldNode) {
		n.bucket = objstoretest.NewMem()
		n.cfg.Cold.Open = func() (objstore.Store, error) { return n.bucket, nil }
	}
	for name, fault := range map[string]func(*coldNode){
		"outage": func(n *coldNode) { n.bucket.Fail(objstoretest.All, errOutage) },
		"full bucket": func(n *coldNode) {
			objectFaults["missing"](n, n.catalog().Segments[0])
			n.bucket.Fail(objstoretest.Put, errOutage)
		},
		"another endpoint": func(n *coldNode) {
			elsewhere(n)
			n.cfg.Cold.Endpoint = "https://other"
		},
		"empty mount point": func(n *coldNode) {
			noErrors(n.test, n.Promote())
			_, err := n.deleteByForce(Retention{Batch: 1})
			noErrors(n.test, err)
			elsewhere(n)
		},
		"objects of another name": func(n *coldNode) {
			objectFaults["missing"](n, n.catalog().Segments[0])
			n.cfg.Cold.Group = "copy"
		},
	} {
		t.Run(name, func(t *testing.T) {
			master := newColdMaster(t)
			master.uploadAll()
			n := master.newReplica()
			fault(n)
			n.restartWithout()
			low, puts := n.Log.Min(), len(n.bucket.Keys())
			if noErrors(t, n.deleteAllowed()); n.Log.Min() != low || !n.ColdStatus().Failing {
				t.Errorf("the log starts at %d instead of %d: %+v", n.Log.Min(), low, n.ColdStatus())
			}
			if len(n.bucket.Keys()) != puts {
				t.Errorf("objects were uploaded: %v", n.bucket.Keys())
			}
		})
	}
}

func TestSlowCheckDoesNotHoldUpRetention(t *testing.T) {
	n := newColdMaster(t)
	n.uploadAll()
	n.cfg.Cold.ReadTimeout = 1
	n.restartWithout()
	n.bucket.Hang(objstoretest.Get)
	if noErrors(t, n.deleteAllowed()); n.Log.Min() != 0 {
		t.Fatal("a segment was deleted without a check")
	}
	n.bucket.Heal()
	<-n.Pins.Retention // The check asks for the pass that uses its result.
	if noErrors(t, n.deleteAllowed()); n.Log.Min() == 0 {
		t.Fatal("the result of the check was not used")
	}
}

func TestRequestedCleaningOutlastsSlowChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newColdMaster(t)
		n.uploadAll()
		n.cfg.Cold.ReadTimeout = time.Second
		n.cfg.Retention = Retention{Interval: time.Hour, Batch: 10, MaxUsed: 100, CleanForced: 100, WarningLevel: 100}
		n.failGets(func(string, int64, int64) error { time.Sleep(2 * time.Second); return nil })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		n.WantClean(CleanExpired)
		if noErrors(t, n.retention.Run(ctx, time.Hour)); n.Log.Min() != n.catalog().End {
			t.Fatalf("the log starts at %d, and the uploads end at %d", n.Log.Min(), n.catalog().End)
		}
	})
}
