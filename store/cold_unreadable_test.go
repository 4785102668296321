package store

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/store/cold"
	"github.com/castor-mq/castor/store/cold/objstore"
)

// getFault returns the error of a read, or nil.
type getFault func(key string, offset, n int64) error

// faultyGets fails some reads, and counts the uploads.
type faultyGets struct {
	objstore.Store
	fault getFault
	puts  atomic.Int32
}

func (f *faultyGets) Get(ctx context.Context, key string, offset, n int64) (io.ReadCloser, error) {
	if err := f.fault(key, offset, n); err != nil {
		return nil, err
	}
	return f.Store.Get(ctx, key, offset, n)
}

func (f *faultyGets) Put(ctx context.Context, key string, r io.ReaderAt, size int64) error {
	f.puts.Add(1)
	return f.Store.Put(ctx, key, r, size)
}

// failGets restarts the store with a bucket whose reads have a fault.
func (n *coldNode) failGets(fault getFault) *faultyGets {
	bucket := &faultyGets{Store: n.bucket, fault: fault}
	n.cfg.Cold.Open = func() (objstore.Store, error) { return bucket, nil }
	n.restartWithout()
	return bucket
}

func noFault(string, int64, int64) error { return nil }

func badSector(s cold.Segment) getFault {
	return func(key string, offset, n int64) error {
		if key == s.Key && offset <= 100 && offset+n > 100 {
			return syscall.EIO
		}
		return nil
	}
}

func denied(segments ...cold.Segment) getFault {
	return func(key string, _, _ int64) error {
		for _, s := range segments {
			if key == s.Key {
				return syscall.EACCES
			}
		}
		return nil
	}
}

// throttled fails so many requests in a row, and then answers so many.
func throttled(failed, answered int32) getFault {
	var calls atomic.Int32
	return func(string, int64, int64) error {
		if (calls.Add(1)-1)%(failed+answered) < failed {
			return errors.New("SlowDown")
		}
		return nil
	}
}

func (n *coldNode) expectUnreadable(s cold.Segment) {
	n.test.Helper()
	if bad := n.ColdStatus().Objects.Bad; len(bad) != 1 || bad[0].Key != s.Key || bad[0].Fault != cold.Unreadable {
		n.test.Fatalf("bad objects: %+v", bad)
	}
}

func TestUnreadableObjectIsUploadedAgain(t *testing.T) {
	n := newColdMaster(t)
	n.uploadAll()
	bucket, fault := n.failGets(noFault), badSector(n.catalog().Segments[0])
	bucket.fault = func(key string, offset, length int64) error {
		if bucket.puts.Load() > 0 {
			return nil
		}
		return fault(key, offset, length)
	}
	n.expectOnlyCold()
	n.expectNoOrphans()
}

func TestObjectThatStaysUnreadableGetsANewKey(t *testing.T) {
	n := newColdMaster(t)
	n.uploadAll()
	segments := n.catalog().Segments
	n.failGets(denied(segments[0]))
	for range 3 {
		if noErrors(t, n.archive(cold.Policy{}), n.deleteAllowed()); n.catalog().Segments[0].Key != segments[0].Key {
			t.Fatal("the object was replaced before three uploads had failed")
		}
	}
	noErrors(t, n.archive(cold.Policy{}))
	n.expectOnlyCold()
}

func TestScrubListsAnUnreadableObjectUntilItIsBack(t *testing.T) {
	n := newColdMaster(t)
	n.moveToCold()
	victim := n.catalog().Segments[1]
	bucket := n.failGets(badSector(victim))
	n.scrubObjects()
	noErrors(t, n.cold.NewScrubber().Step(t.Context(), 0)) // Its last byte can be read.
	n.expectUnreadable(victim)
	bucket.fault = noFault
	if n.scrubObjects(); len(n.ColdStatus().Objects.Bad) > 0 {
		t.Fatalf("%+v", n.ColdStatus())
	}
}

func TestFailedPullHasItsObjectExamined(t *testing.T) {
	n := newColdMaster(t)
	n.moveToCold()
	victim := n.catalog().Segments[0]
	n.failGets(badSector(victim))
	noErrors(t, n.cold.FollowCatalog(t.Context()))
	if err := n.lookUp(n.acked[0])[0]; !errors.Is(err, ErrColdUnavailable) {
		t.Fatal(err)
	}
	noErrors(t, n.cold.FollowCatalog(t.Context()))
	n.expectUnreadable(victim)
	n.restartWithout()
	n.scrubObjects()
	if err := n.lookUp(n.acked[0])[0]; !errors.Is(err, cold.ErrBadObject) {
		t.Fatal(err)
	}
}

func TestDeniedObjectsCostOnlyTheirOwnMessages(t *testing.T) {
	master := newColdMaster(t)
	master.moveToCold()
	bad := master.catalog().Segments[1:3]
	n := newColdNode(t, master.bucket, true)
	bucket := n.failGets(denied(bad...))
	n.copyFrom(master)
	noErrors(t, n.cold.FollowCatalog(t.Context()))
	n.expectAllBut(bad...)
	bucket.fault = noFault
	n.scrubObjects()
	n.expectComplete()
}

func TestUploadsGoOnBesideDeniedObjects(t *testing.T) {
	n := newColdMaster(t)
	n.moveToCold()
	segments := n.catalog().Segments
	n.failGets(denied(segments[0], segments[len(segments)-1]))
	for range 50 { // The object that they are compared with is chosen at random.
		_ = n.cold.FollowCatalog(t.Context())
	}
	n.grow(20)
	n.moveToCold()
}

func TestThrottlingAndOutagesAreNoFaultOfAnObject(t *testing.T) {
	n := newColdMaster(t)
	n.moveToCold()
	bucket, segments := n.failGets(noFault), n.catalog().Segments
	for failed := int32(1); failed <= 8; failed++ {
		for answered := range int32(9) {
			bucket.fault = throttled(failed, answered)
			for range 4 {
				if err := n.cold.Reader.Verify(t.Context(), &segments[1], 0); cold.FaultOf(err) != "" {
					t.Fatalf("%d failures and %d answers in turn: %v", failed, answered, err)
				}
			}
		}
	}
}

func TestOnlyALastingFaultLetsAnObjectBeGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newColdMaster(t)
		n.moveToCold()
		victim, bucket := n.catalog().Segments[1], n.failGets(throttled(1, 1))
		n.expectNotGivenUp(victim, "while cold storage fails")

		bucket.fault = func(string, int64, int64) error {
			bucket.fault = noFault
			return objstore.ErrNotFound
		}
		n.expectNotGivenUp(victim, "did not recur")

		for _, recovers := range []bool{true, false} {
			bucket.fault = badSector(victim)
			n.expectNotGivenUp(victim, "still fails in 5m0s")
			time.Sleep(4 * time.Minute)
			n.expectNotGivenUp(victim, "still fails in 1m0s")
			if time.Sleep(time.Minute); recovers {
				bucket.fault = throttled(1, 1)
				n.expectNotGivenUp(victim, "while cold storage fails")
				bucket.fault = noFault
				n.expectNotGivenUp(victim, "is intact")
			}
		}
		noErrors(t, n.giveUp(victim))
	})
}
