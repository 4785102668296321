package store

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/cold"
	"github.com/castor-mq/castor/store/cold/objstore/objstoretest"
	"github.com/castor-mq/castor/store/projection/pins"
	"github.com/castor-mq/castor/store/state"
)

func (n *coldNode) commit(op cold.Op) error {
	return errors.Join(n.Propose(nil, state.ColdOp(op.Encode())), n.tracked.Dead())
}

// scrubObjects makes the scrubber's rounds over all objects, and follows the catalog.
func (n *coldNode) scrubObjects() {
	scrubber := n.cold.NewScrubber()
	for range n.catalog().Segments {
		noErrors(n.test, scrubber.Step(n.test.Context(), n.cfg.SegmentSize))
	}
	noErrors(n.test, n.cold.FollowCatalog(n.test.Context()))
}

// expectAllBut checks that the messages of the segments must be retried, and all others are served.
func (n *coldNode) expectAllBut(bad ...cold.Segment) {
	n.test.Helper()
	for _, m := range n.acked {
		errs := n.lookUp(m)
		if slices.ContainsFunc(bad, func(s cold.Segment) bool { return s.Base == n.tracked.SegmentBase(m.entry.Phy) }) {
			if !errors.Is(errs[0], ErrColdUnavailable) {
				n.test.Fatalf("%s-%d offset %d is in a bad object: %v", m.topic, m.queue, m.entry.QueueOffset, errs)
			}
		} else if errs[0] != nil || errs[2] != nil && !errors.Is(errs[2], cold.ErrBadObject) {
			n.test.Fatalf("%s-%d offset %d at %d: %v", m.topic, m.queue, m.entry.QueueOffset, m.entry.Phy, errs)
		} else if hits := n.hitsOf(m); hits != 1 {
			n.test.Fatalf("the key of the message at %d has %d hits", m.entry.Phy, hits)
		}
	}
	if n.expectNoWrongAnswer(); n.ColdStatus().Restoring {
		n.test.Fatal("the restore does not end")
	}
}

func (n *coldNode) hitsOf(m stored) (hits int) {
	_ = n.QueryKey(m.topic, m.key, 100, 0, math.MaxInt64, func(phy int64) bool {
		if phy == m.entry.Phy {
			hits++
		}
		return true
	})
	return hits
}

func TestBadObjectCostsOnlyItsOwnMessages(t *testing.T) {
	for name, fault := range objectFaults {
		t.Run(name, func(t *testing.T) {
			master := newColdMaster(t)
			master.moveToCold()
			segments := master.catalog().Segments
			oldest, middle := segments[0], segments[2]
			if name == "missing" { // The units between their neighbours belong to either.
				oldest = segments[1]
			}
			undoOldest, undoMiddle := fault(master, oldest), fault(master, middle)
			n := master.newReplica()
			n.expectAllBut(oldest, middle)
			n.restartWithout()
			noErrors(t, n.evict())
			n.expectAllBut(oldest, middle)

			undoOldest()
			n.scrubObjects()
			n.expectAllBut(middle)
			undoMiddle()
			n.restartWithout() // The index remembers what it lacks.
			n.scrubObjects()
			n.expectComplete()
		})
	}
}

func TestGivenUpObjectIsSkipped(t *testing.T) {
	master := newColdMaster(t)
	master.moveToCold()
	older, newer := master.catalog().Segments[1], master.catalog().Segments[2]
	a := master.Archiver("c", "g", master.commit)
	giveUp := func(key string) error { return a.GiveUp(t.Context(), key) }
	for key, want := range map[string]string{newer.Key: "is intact", "c/g/other": "does not list"} {
		if err := giveUp(key); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("giving up %s: %v", key, err)
		}
	}
	master.bucket.Fail(objstoretest.All, errOutage)
	if err := giveUp(newer.Key); !errors.Is(err, errOutage) {
		t.Errorf("giving up during an outage: %v", err)
	}
	master.bucket.Heal()

	undo := objectFaults["missing"](master, older)
	objectFaults["archived"](master, newer)
	n := master.newReplica()
	noErrors(t, giveUp(newer.Key))
	for n.take(master.node, 1<<20) {
		n.Advance()
	}
	for _, n := range []*coldNode{master, n} {
		n.scrubObjects()
		n.forget(func(m stored) bool { return n.tracked.SegmentBase(m.entry.Phy) == newer.Base })
		n.expectAllBut(older)
	}
	undo()
	for _, n := range []*coldNode{master, n} {
		n.scrubObjects()
		n.expectPulled()
	}
	if noErrors(t, master.archive(cold.Policy{})); !slices.Contains(master.bucket.Keys(), newer.Key) {
		t.Error("the object was deleted")
	}
}

func (n *coldNode) giveUp(s cold.Segment) error {
	return n.Archiver("c", "g", n.commit).GiveUp(n.test.Context(), s.Key)
}

func (n *coldNode) expectNotGivenUp(s cold.Segment, reason string) {
	n.test.Helper()
	if err := n.giveUp(s); !strings.Contains(fmt.Sprint(err), reason) || n.catalog().Find(s.Base) == nil {
		n.test.Fatalf("giving up: %v, want %q", err, reason)
	}
}

func TestObjectIsNotGivenUpWhileABrokerHasItsSegment(t *testing.T) {
	for name, fault := range objectFaults {
		t.Run(name, func(t *testing.T) {
			n := newColdMaster(t)
			n.uploadAll()
			victim := n.catalog().Segments[1]
			fault(n, victim)
			n.expectNotGivenUp(victim, "the master still has")
			n.expectOnlyCold()

			fault(n, victim)
			n.Pins.PostFollower(2, pins.Room{Start: victim.End}, true, 1)
			n.Pins.PostFollower(3, pins.Room{Start: victim.Base}, false, 1)
			n.expectNotGivenUp(victim, "replica 3 still has")
			n.Pins.PostFollower(3, pins.Room{Start: victim.End}, false, 1)
			noErrors(t, n.giveUp(victim))
		})
	}
}

// Nobody may upload it again, so its segment could never be deleted.
func TestInheritedObjectIsGivenUpDespiteItsSegment(t *testing.T) {
	n := newColdMaster(t)
	n.uploadAll()
	victim := n.catalog().Segments[0]
	objectFaults["missing"](n, victim)
	noErrors(t, n.commit(cold.InheritOp(n.catalog())), n.giveUp(victim))
}

func TestReplicaMendsDamageInsideAnObject(t *testing.T) {
	master := newColdMaster(t)
	master.uploadAll()
	replica := master.newReplica()
	master.expectOnlyCold()
	objectFaults["flipped"](master, master.catalog().Segments[1])
	master.scrubObjects()
	replica.scrubObjects()
	if master.scrubObjects(); len(master.ColdStatus().Objects.Bad) > 0 || replica.ColdStatus().Reuploads != 1 {
		t.Fatalf("master: %+v\nreplica: %+v", master.ColdStatus(), replica.ColdStatus())
	}
	master.expectComplete()
}

// expectPulled reads every queue from its start, and expects exactly the acknowledged messages.
func (n *coldNode) expectPulled() {
	n.test.Helper()
	var got, want []int64
	for _, q := range n.Queues.All() {
		var p Plan
		for at := int64(0); at < q.Max(); at = p.Next {
			noErrors(n.test, n.Read(&p, q, at, Limits{32, 1 << 20, 100}, Filter{}, false))
			got = append(got, offsetsIn(n.test, p.AppendTo(nil))...)
		}
	}
	for _, m := range n.acked {
		want = append(want, m.entry.Phy)
	}
	if slices.Sort(got); !slices.Equal(got, want) || n.expectNoWrongAnswer() > 0 {
		n.test.Fatalf("pulled %v, want %v", got, want)
	}
}

func TestDeletedTopicDoesNotReturnAcrossABadObject(t *testing.T) {
	master := newColdMaster(t)
	noErrors(t, master.Propose(nil, state.TopicDelete("Early")))
	master.forget(func(m stored) bool { return m.topic == "Early" })
	for base := master.tracked.SegmentBase(master.Log.End()); master.tracked.SegmentBase(master.Log.End()) == base; {
		master.send("Padding", 1)
	}
	first := master.Log.End()
	master.send("Early", 20)
	master.grow(20)
	master.moveToCold()
	bad := *master.catalog().Find(first)
	objectFaults["missing"](master, bad)
	master.newReplica().expectAllBut(bad)
}

func TestScrubFindsLaterLosses(t *testing.T) {
	want := map[string]cold.Fault{
		"missing": cold.Missing, "flipped": cold.Damaged, "truncated": cold.Damaged, "archived": cold.Archived,
	}
	for name, fault := range objectFaults {
		t.Run(name, func(t *testing.T) {
			n := newColdMaster(t)
			n.moveToCold()
			n.restartWithout()
			if got := n.ColdStatus().Objects; len(got.Unchecked) != len(n.catalog().Segments) {
				t.Fatalf("before any check: %+v", got)
			}
			n.grow(20)
			n.uploadAll()
			lost, local := n.catalog().Segments[1], *n.catalog().Find(n.Log.Min())
			undo := fault(n, lost)
			objectFaults["missing"](n, local)
			n.scrubObjects()
			n.scrubObjects()
			got := n.ColdStatus()
			if bad := got.Objects.Bad; len(bad) != 1 || bad[0].Key != lost.Key || bad[0].Fault != want[name] ||
				got.Reuploads != 1 || len(got.Objects.Unchecked) > 0 {
				t.Fatalf("%+v", got)
			}
			undo()
			if n.scrubObjects(); len(n.ColdStatus().Objects.Bad) > 0 {
				t.Errorf("after the object came back: %+v", n.ColdStatus())
			}
		})
	}
}

func TestUploadsGoOnBesideBadObjects(t *testing.T) {
	for name, bad := range map[string][]int{"archived": {0, 1, 2, -1}, "missing": {0, -1}} {
		n := newColdMaster(t)
		n.moveToCold()
		segments := n.catalog().Segments
		for _, i := range bad {
			objectFaults[name](n, segments[(i+len(segments))%len(segments)])
		}
		n.grow(20)
		n.moveToCold()
	}
}

func TestDamagedRecordsAreGivenUpAfterTheWaitForARepair(t *testing.T) {
	for name, at := range map[string]int64{"body": 500, "size": 2, "magic": 5} {
		t.Run(name, func(t *testing.T) {
			n := newColdMaster(t)
			replica, victim := n.newReplica(), n.acked[2].entry.Phy
			flip(t, n.fs, n.cfg, victim+at)
			a, p := n.Archiver("c", "g", n.commit), cold.Policy{Now: time.Unix(1, 0), RepairWait: time.Minute}
			run := func() error {
				for {
					before := n.catalog()
					if err := a.Step(t.Context(), p); err != nil || n.catalog() == before {
						return err
					}
				}
			}
			if first, second := run(), run(); first == nil || second == nil || n.catalog().End > 0 {
				t.Fatal("the archiver did not wait for a repair")
			}
			p.Now = p.Now.Add(p.RepairWait)
			noErrors(t, run(), n.evict())
			n.forget(func(m stored) bool { return m.entry.Phy == victim })
			n.expectPulled()
			n.expectNoOrphans()
			if _, err := n.Record(victim, nil, new(message.View)); err == nil || !n.Deleted(victim) || n.Damaged() {
				t.Fatalf("the damaged record: %v", err)
			}
			if _, err := n.fs.Stat(n.Dir(damagedDir, fmt.Sprintf("%020d", 0))); err != nil {
				t.Errorf("no copy of the segment was kept: %v", err)
			}

			for replica.take(n.node, 1<<20) { // An intact replica writes the same object.
				replica.Advance()
			}
			objectFaults["missing"](n, n.catalog().Segments[0])
			noErrors(t, replica.evict())
			if replica.Log.Min() == 0 {
				t.Fatal("the replica keeps its segments")
			}
			n.newReplica().expectPulled()
		})
	}
}

func TestInheritedObjectsAreOnlyRead(t *testing.T) {
	original := newColdMaster(t)
	original.moveToCold()
	original.grow(40)
	original.uploadAll()
	original.grow(20)
	original.bucket.Fail(objstoretest.Put, errOutage)
	if original.archive(cold.Policy{}) == nil || original.catalog().Planned.Key == "" {
		t.Fatal("no upload is in progress")
	}
	original.bucket.Heal()
	restore := func() *coldNode {
		n := original.newReplica()
		noErrors(t, n.Promote(), n.commit(cold.InheritOp(n.catalog())))
		n.restartWithout()
		noErrors(t, n.Promote())
		return n
	}
	expired, retired, heir := restore(), restore(), restore()
	original.uploadAll()
	want := original.bucket.Keys()

	local := *expired.catalog().Find(expired.Log.Min())
	undo := objectFaults["missing"](original, local)
	if noErrors(t, expired.deleteAllowed()); slices.Contains(original.bucket.Keys(), local.Key) {
		t.Error("the copy wrote an object of the original")
	}
	undo()
	expired.uploadAll()
	noErrors(t, expired.archive(cold.Policy{ExpiredBeforeMs: expired.Log.LastStoreTime() + 1}))
	retired.moveToCold()
	retired.expectComplete()
	noErrors(t, retired.archive(cold.Policy{Retire: true}))
	if got := original.bucket.Keys(); !slices.Equal(got, want) {
		t.Fatalf("objects %v, want %v", got, want)
	}

	noErrors(t, heir.commit(cold.Op{Kind: cold.OpTakeOver}), heir.archive(cold.Policy{Retire: true}))
	if slices.Contains(original.bucket.Keys(), want[0]) {
		t.Error("the objects were not taken over")
	}
}
