package store

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/cold"
	"github.com/castor-mq/castor/store/cold/objstore/objstoretest"
	"github.com/castor-mq/castor/store/projection/pins"
)

// patientMaster runs one archiver, which waits ten minutes for a repair.
type patientMaster struct {
	*coldNode
	archiver *cold.Archiver
	policy   cold.Policy
}

func newPatientMaster(t *testing.T, changes ...func(*Config)) *patientMaster {
	n := newColdMaster(t, changes...)
	p := cold.Policy{Now: time.Unix(1, 0), RepairWait: 10 * time.Minute}
	return &patientMaster{n, n.Archiver("c", "g", n.commit), p}
}

// after lets time pass, and runs retention and the archiver until they rest.
func (m *patientMaster) after(d time.Duration) error {
	m.policy.Now = m.policy.Now.Add(d)
	noErrors(m.test, m.deleteAllowed())
	for range 100 {
		before := m.catalog()
		if err := m.archiver.Step(m.test.Context(), m.policy); m.catalog() == before {
			noErrors(m.test, m.deleteAllowed())
			return err
		}
	}
	m.test.Fatal("the archiver does not rest")
	return nil
}

// expectWait expects that the first segment is still kept after a time.
func (m *patientMaster) expectWait(d time.Duration) {
	m.test.Helper()
	if err := m.after(d); err == nil || m.Log.Min() > 0 {
		m.test.Fatalf("the log starts at %d: %v", m.Log.Min(), err)
	}
}

func (m *patientMaster) expectFreed(d time.Duration) {
	m.test.Helper()
	if err := m.after(d); err != nil || m.Log.Min() == 0 || m.Log.Min() != m.catalog().End {
		m.test.Fatalf("the log starts at %d, and the uploads end at %d: %v", m.Log.Min(), m.catalog().End, err)
	}
}

func (n *coldNode) lastIn(segment cold.Segment) (phy int64) {
	for _, m := range n.acked {
		if m.entry.Phy < segment.End {
			phy = max(phy, m.entry.Phy)
		}
	}
	return phy
}

func TestDamagedSegmentReplacesItsBadObjectAfterTheWaitForARepair(t *testing.T) {
	for name, fault := range objectFaults {
		t.Run(name, func(t *testing.T) {
			m := newPatientMaster(t)
			m.uploadAll()
			old := m.catalog().Segments[0]
			victim := m.lastIn(old)
			flip(t, m.fs, m.cfg, victim+5)
			fault(m.coldNode, old)
			m.expectWait(0)
			m.grow(20)
			if m.expectWait(time.Minute); m.ColdStatus().BacklogBytes > 0 {
				t.Error("the wait holds up other uploads")
			}
			m.expectFreed(m.policy.RepairWait)
			m.forget(func(m stored) bool { return m.entry.Phy == victim })
			m.expectPulled()
			m.restartWithout()
			m.expectPulled()
			m.newReplica().expectPulled()
			if status := m.ColdStatus(); status.Failing || len(status.Objects.Bad) > 0 {
				t.Errorf("%+v", status)
			}
			if name != "missing" && !slices.Contains(m.bucket.Keys(), old.Key) {
				t.Error("the old object was deleted, although it may hold the record")
			}
		})
	}
}

func TestNothingIsGivenUpIfEitherCopyComesBack(t *testing.T) {
	for _, back := range []string{"record", "object"} {
		m := newPatientMaster(t)
		m.uploadAll()
		old := m.catalog().Segments[0]
		flip(t, m.fs, m.cfg, m.lastIn(old)+5)
		undo := objectFaults["missing"](m.coldNode, old)
		m.expectWait(0)
		if back == "record" {
			undo = func() { flip(t, m.fs, m.cfg, m.lastIn(old)+5) }
		}
		undo()
		m.policy.Now = m.policy.Now.Add(m.policy.RepairWait)
		noErrors(t, m.archiver.Step(t.Context(), m.policy)) // It looks before retention does.
		m.expectFreed(0)
		m.expectComplete()
		m.expectNoOrphans()
	}
}

func TestReplacementOutlastsAnOutageAndAMaster(t *testing.T) {
	m := newPatientMaster(t)
	m.uploadAll()
	old := m.catalog().Segments[0]
	flip(t, m.fs, m.cfg, m.lastIn(old)+5)
	objectFaults["missing"](m.coldNode, old)
	m.expectWait(0)
	m.grow(20)
	m.bucket.Fail(objstoretest.Put, errOutage)
	m.expectWait(m.policy.RepairWait)
	m.bucket.Heal()
	m.archiver = m.Archiver("c", "g", m.commit)
	m.expectWait(0)
	m.expectFreed(m.policy.RepairWait)
	m.expectNoOrphans()
}

// No checksum covers the properties of an unsealed record, but the summary of the object depends on them.
func TestAlteredSegmentReplacesItsBadObject(t *testing.T) {
	m := newPatientMaster(t, func(cfg *Config) { cfg.unsealed = true })
	m.uploadAll()
	old := m.catalog().Segments[0]
	record, err := m.Record(m.lastIn(old), nil, new(message.View))
	noErrors(t, err)
	flip(t, m.fs, m.cfg, m.lastIn(old)+int64(bytes.LastIndex(record, []byte("UNIQ_KEY"))))
	objectFaults["missing"](m.coldNode, old)
	m.expectWait(0)
	m.expectFreed(m.policy.RepairWait)
	if holes := m.catalog().Segments[0].Holes; len(holes) > 0 {
		t.Errorf("holes: %v", holes)
	}
}

func TestReplicaRestoresFromAReplacedObject(t *testing.T) {
	m := newPatientMaster(t)
	m.moveToCold()
	m.grow(20)
	m.uploadAll()
	old := *m.catalog().Find(m.Log.Min())
	victim := m.lastIn(old)
	// The replica copies the log of a former master, which has deleted the segment.
	former := m.newReplica()
	noErrors(t, former.evict(), former.Promote())
	flip(t, m.fs, m.cfg, victim+5)
	objectFaults["missing"](m.coldNode, old)
	n := former.newReplica()
	n.expectAllBut(old)

	if m.after(0) == nil {
		t.Fatal("the archiver did not wait for a repair")
	}
	m.expectFreed(m.policy.RepairWait)
	for n.take(m.node, 1<<20) {
		n.Advance()
	}
	n.scrubObjects()
	n.forget(func(m stored) bool { return m.entry.Phy == victim })
	n.expectAllBut()
}

func TestNearlyFullDiskCutsTheWaitForARepair(t *testing.T) {
	for _, uploaded := range []bool{false, true} {
		m := newPatientMaster(t)
		if uploaded {
			m.uploadAll()
			objectFaults["missing"](m.coldNode, m.catalog().Segments[0])
		}
		flip(t, m.fs, m.cfg, m.acked[2].entry.Phy+5)
		setForcedRatio := func(ratio int) {
			policy := m.retention.Policy.Load()
			policy.Force, policy.CleanForced, policy.WarningLevel = true, ratio, 100
		}
		setForcedRatio(-1)
		m.expectWait(0)
		m.expectWait(9 * time.Second)
		setForcedRatio(100)
		m.expectWait(time.Second)
		setForcedRatio(-1)
		m.expectFreed(0)
	}
}

func TestNearlyFullReplicaCutsTheWaitForARepair(t *testing.T) {
	m := newPatientMaster(t)
	flip(t, m.fs, m.cfg, m.acked[2].entry.Phy+5)
	m.Pins.PostFollower(2, pins.Room{Capacity: 2 * m.Log.End()}, true, 1)
	m.expectWait(0)
	m.expectWait(time.Minute)
	m.Pins.PostFollower(2, pins.Room{Capacity: m.Log.End() + 1}, true, 1)
	m.expectFreed(0)
}
