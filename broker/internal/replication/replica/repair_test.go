package replica

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// threeInSync returns a group whose master is member 1, with several segments of messages.
func threeInSync(t *testing.T) (f *fleet, master, second, third *member) {
	f = newFleet(t)
	f.start(1)
	second, third = f.start(2), f.start(3)
	master = f.elect(1)
	master.put("T", 200)
	f.inSync(master, second)
	f.inSync(master, third)
	return f, master, second, third
}

// corrupt changes the body of a message in queue T-0 and returns the offset of its record.
func (m *member) corrupt(queueOffset int64) int64 {
	u, err := m.store.Queues.Get("T", 0).At(queueOffset)
	check.NoError(m.f.t, err)
	m.overwrite(u.Phy+500, []byte("rot"))
	return u.Phy
}

func (m *member) corruptAndNote(queueOffset int64) {
	m.store.Unreadable(m.corrupt(queueOffset), errors.New("injected"))
}

func (f *fleet) awaitRepair(m, healthy *member, segments int64) {
	f.t.Helper()
	f.await("repair", func() bool { return m.store.Repairs() == segments && !m.store.Damaged() })
	f.sameLog(m, healthy, healthy.store.Log.End())
}

func TestRepairOfReplicaAndMasterDamagedInOneSegment(t *testing.T) {
	t.Parallel()
	f, master, second, third := threeInSync(t)
	master.corruptAndNote(6)
	second.corruptAndNote(5)
	second.corruptAndNote(70)
	f.awaitRepair(second, third, 2)
	f.elect(2)
	f.awaitRepair(master, third, 1)
}

func TestRepairWaitsForAnIntactCopy(t *testing.T) {
	t.Parallel()
	f, master, second, third := threeInSync(t)
	master.corrupt(5)
	second.corruptAndNote(5)
	f.await("damage found by the master", master.store.Damaged)
	if !second.store.Damaged() || second.store.Log.End() != third.store.Log.End() {
		t.Fatal("the replica has changed its log")
	}
	f.elect(3)
	f.awaitRepair(master, third, 1)
	f.awaitRepair(second, third, 1)
}

// An older master closes the connection without an answer.
func TestRepairWaitsForAMasterThatAnswers(t *testing.T) {
	t.Parallel()
	f, master, second, third := threeInSync(t)
	p := newProxy(t, master.node.cfg.Listener.Addr().String())
	f.mu.Lock()
	f.via["1"] = p.l.Addr().String()
	f.mu.Unlock()
	second.corruptAndNote(5)
	f.await("further attempts", func() bool { return p.tries() > 1 })
	if !second.store.Damaged() {
		t.Fatal("the damage is forgotten")
	}
	p.set(1<<30, false)
	f.awaitRepair(second, third, 1)
}

func TestRepairOfATailThatFailsTheHandshake(t *testing.T) {
	t.Parallel()
	f, master, second, third := threeInSync(t)
	second.corrupt(99)
	second.end()
	f.awaitRepair(f.start(2), third, 1)
	master.put("T", 2)
	f.inSync(master, second)
}

// The followers cannot follow such a master, so they serve its repair without following.
func TestRepairOfAMastersTailThatFailsTheHandshake(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	master := f.start(1)
	master.end()
	master.peers = []string{"2"}
	f.start(1)
	second := f.start(2)
	f.elect(1).put("T", 200)
	f.inSync(master, second)
	f.await("confirmation", func() bool { return second.store.Confirmed() == master.store.Log.End() })
	second.end()
	master.corrupt(99)
	second = f.start(2)
	f.awaitRepair(master, second, 1)
	master.put("T", 2)
	f.inSync(master, second)
}

func TestOnlyAStoreOfTheGroupServesRepairsWithoutFollowing(t *testing.T) {
	master := stillMaster(t, noRule, 2)
	r := stillReplica(t, noRule).copyFrom(master, master.end())
	r.store.SetGate(func(written, _ int64) int64 { return written })
	r.store.Advance()
	serves := func() bool {
		_, err := r.readLocal(&readRequest{r.cfg.Cluster, r.cfg.Group, 0, 100})
		return err == nil
	}
	check.Equal(t, "without ids of groups", serves(), false)
	for _, known := range []bool{false, true} {
		r.cfg.OfGroup = func() bool { return known }
		check.Equal(t, "serves", serves(), known)
	}
	r.epochs = nil
	check.Equal(t, "before the first epoch", serves(), false)
}

func TestRepairRefusesOtherGroupsAndHistories(t *testing.T) {
	t.Parallel()
	_, master, second, _ := threeInSync(t)
	for _, q := range []readRequest{{"c", "other", 0, 100}, {"c", "g", 7, 100}, {"c", "g", 1 << 40, 100}} {
		if _, err := master.node.readLocal(&q); err == nil || master.store.Damaged() {
			t.Errorf("%+v: error %v, damaged %v", q, err, master.store.Damaged())
		}
	}
	check.NoError(t, second.node.saveEpochs(Epochs{{Epoch: 9}}))
	if _, err := second.node.readRemote(t.Context(), 0, 100); err == nil || !strings.Contains(err.Error(), "history") {
		t.Fatal(err)
	}
}

func FuzzReadRequest(f *testing.F) {
	f.Add((&readRequest{"c", "g", 5, 100}).encode()[4:])
	f.Fuzz(func(t *testing.T, b []byte) {
		var q readRequest
		if q.decode(b) == nil && !bytes.Equal(q.encode()[4:], b) {
			t.Fatalf("%x decodes to %+v", b, q)
		}
	})
}
