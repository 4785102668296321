package replica

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/projection/pins"
	"github.com/castor-mq/castor/store/state"
)

var refusal = closeFrame(appendText([]byte{0, 0, 0, 0, kindRefusal}, "no record"))

func TestStoreIsReplacedOnlyIfTheMasterHasItsNewestRecord(t *testing.T) {
	m := stillMaster(t, noRule, 0)
	first, end := m.write(1), m.write(1)
	same := dataFrame(data{Offset: first, Body: m.bytes(first, end)})
	other := dataFrame(data{Offset: first, Body: m.bytes(0, first)})
	for name, c := range map[string]struct {
		answer    []byte
		masterMin int64
		lossEpoch int32
		want      error
		fetches   bool
	}{
		"the same record":                  {same, 0, 0, errFetch, true},
		"another record":                   {other, 0, 0, errStay, false},
		"none":                             {refusal, 0, 0, errStay, false},
		"parted before the master's start": {other, first, 0, errStay, false},
		"no answer":                        {nil, 0, 4, errFetch, false},
		"an earlier loss":                  {other, 0, 3, errStay, false},
		"an accepted loss":                 {other, 0, 4, errFetch, true},
		"expired":                          {refusal, end, 0, errFetch, true},
	} {
		r := stillReplica(t, wholeSet).copyFrom(m, end)
		r.confirmTo(end)
		r.answering(map[string][]byte{"": c.answer})
		k := r.sink()
		k.role.LossEpoch = c.lossEpoch
		answer := welcome{Verdict: diverged, Epoch: 3, Min: c.masterMin, End: 2 * end, Levels: sameLevels}
		conn, err := k.aligns(answer.encode())
		wantError(t, name, err, c.want)
		check.Equal(t, name+": fetches", len(conn.frames()) == 2, c.fetches)
	}
}

func TestMasterWithAFaultyStoreReplacesNoOther(t *testing.T) {
	m := stillMaster(t, noRule, 70)
	refuses := func(end int64, reason string) {
		t.Helper()
		h := &hello{Cluster: "c", Group: "g", ID: 2, Epoch: 3, SegmentSize: testSegment, End: end, Fetch: true}
		w := m.welcome(h)
		if (w.Verdict == refused) != (reason != "") || !strings.Contains(w.Reason, reason) {
			t.Errorf("got %+v, want %q", w, reason)
		}
	}
	refuses(m.end(), "")
	check.NoError(t, m.store.Sync())
	m.store.Pins.Lacking.Store(check.Must(m.store.Log.RemoveBefore(testSegment, 1)))
	refuses(m.end(), "lacks unexpired")
	m.store.Pins.PostFollower(3, pins.Room{}, false, 0)
	refuses(m.end(), "")
	m.store.Unreadable(testSegment, errDisk)
	refuses(m.end(), "damaged")
	refuses(0, "")
	check.NoError(t, m.store.Integrity.Distrust("a file", errDisk))
	refuses(0, "unusable file")
	_, err := snapshotOf(m, fetch{Epoch: 3})
	wantError(t, "a snapshot", err, errDisk)
}

func TestReplicasRepairEachOtherWithoutAMaster(t *testing.T) {
	t.Parallel()
	f, master, _, _ := threeInSync(t)
	end := f.members[1].store.Log.End()
	want := check.Must(f.members[1].node.sumOf(end, int(end)))
	f.name(0)
	for id, m := range f.members {
		at := check.Must(m.store.Queues.Get("T", 0).At(30 * id)).Phy
		m.end()
		check.NoError(t, os.Remove(m.cfg.StateFile)) // The start then needs every record.
		m.overwrite(at+4, []byte{0})
		m.peers = []string{fmt.Sprint(id%3 + 1)}
	}
	check.Equal(t, "withholds its report", f.start(1).node.Report().Withheld, true)
	_, err := master.store.WriteSnapshot(io.Discard, 0)
	wantError(t, "a snapshot", err, "damaged")
	master.end()
	wantError(t, "an export", store.Export(master.cfg, master.fs, zap.NewNop(), "/export"), "damaged")
	check.Equal(t, "confirmed after a restart", f.start(1).store.Confirmed(), end)
	master.fs.SetFree(testSegment - 1) // That is too little for a copy of the segment.
	f.start(2)
	f.start(3)
	for _, m := range f.members {
		f.await("a report", func() bool { return !m.node.Report().Withheld })
		m.fs.SetFree(1 << 30)
		check.Equal(t, "the log", check.Must(m.node.sumOf(end, int(end))), want)
	}
	f.await("a replica that can be elected", func() bool { return !master.node.Report().Suspended })
	f.elect(1).put("T", 1)
	f.inSync(master, f.members[2])
	f.same(f.members[1], f.members[2])
}

func TestDistrustedReplicaCopiesItsMaster(t *testing.T) {
	t.Parallel()
	f, master, running, stopped := threeInSync(t)
	check.NoError(t, running.store.Integrity.Distrust("a file", errDisk))
	f.await("a copy", func() bool { return running.store.Ill() == nil })
	f.inSync(master, running)

	f.name(0)
	check.NoError(t, stopped.store.Integrity.Distrust("a file", errDisk))
	confirmed := stopped.store.Confirmed()
	for range 2 {
		stopped.end()
		check.NoError(t, os.Remove(stopped.cfg.StateFile))
		f.start(3)
		check.Equal(t, "confirmed", stopped.store.Confirmed(), confirmed)
		wantError(t, "a promotion", stopped.store.Promote(), store.ErrJoining)
	}
	f.elect(1).put("T", 1)
	f.inSync(master, stopped)
	f.same(master, stopped)
	check.NoError(t, stopped.store.Ill())
}

func TestLostSegmentsAreFetchedOneByOne(t *testing.T) {
	t.Parallel()
	f, master, second, _ := threeInSync(t)
	for i, segment := range second.store.Log.Segments()[1:] {
		f.name(0)
		second.end()
		check.NoError(t, second.fs.Remove(segment.Path))
		f.start(2).end() // The new file of zeros must not pass for the segment.
		check.Equal(t, "torn", f.start(2).store.Torn(), i == 2)
		f.elect(1)
		f.awaitRepair(second, master, 1)
		check.Equal(t, "the offset of a snapshot", second.store.JoinsAt(), 0)
	}
}

func TestLostCheckpointConfirmsNothing(t *testing.T) {
	t.Parallel()
	f, master, second, _ := threeInSync(t)
	f.freeze(true)
	second.end()
	confirmed := master.store.Confirmed()
	master.put("refused", 1)
	f.name(0)
	master.end()
	check.NoError(t, master.fs.WriteFileAtomic("/store/castor.checkpoint", nil))
	check.Equal(t, "confirmed", f.start(1).store.Confirmed(), confirmed)
	check.Equal(t, "torn", master.node.Report().Torn, true)
}

func TestReplicaWithoutEpochsRejoins(t *testing.T) {
	t.Parallel()
	f, master, second, _ := threeInSync(t)
	f.name(0)
	second.end()
	check.NoError(t, second.fs.Remove("/store/epochs"))
	check.Equal(t, "torn", f.start(2).node.Report().Torn, true)
	f.elect(1).put("T", 1)
	f.inSync(master, second)
	f.same(master, second)
}

func TestJavaMasterReplacesNoConfirmedRecords(t *testing.T) {
	m := stillMaster(t, noRule, 1)
	r := stillReplica(t, noRule).copyFrom(m, m.end())
	r.confirmTo(m.end())
	wantError(t, "another history", (&javaSink{sink: r.sink()}).alignWith(&JavaMaster{End: m.end()}), errStay)
}

// exporter appends a record during an export, as the converters of services do.
type exporter struct{ store.JavaConverter }

func (exporter) ExportJava(s *store.Store, _ string) error {
	return s.Propose(nil, state.OffsetPut("G", "exported", 0, 1))
}

func TestExportedReplicaRejoins(t *testing.T) {
	t.Parallel()
	f, master, second, _ := threeInSync(t)
	second.end()
	cfg := second.cfg
	cfg.Converters = []store.JavaConverter{exporter{}}
	check.NoError(t, store.Export(cfg, second.fs, zap.NewNop(), "/export"))
	master.put("T", 2)
	f.inSync(master, f.start(2))
	f.same(master, second)
	check.Equal(t, "still marked", second.store.Integrity.Exported(), false)
}

// No consumer has read the damaged record, so the master does not know of it.
func TestCopyDoesNotDestroyTheLastIntactRecord(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.start(1).end()
	f.members[1].peers = []string{"2"}
	f.start(1)
	follower := f.start(2)
	master := f.elect(1)
	master.put("T", 200)
	f.inSync(master, follower)
	master.corrupt(10)
	check.NoError(t, follower.store.Integrity.Distrust("a file", errDisk))
	f.await("the master's repair", func() bool { return master.store.Repairs() == 1 })
	follower.node.nextCopy.Store(0)
	f.await("a copy", func() bool { return follower.store.Ill() == nil })
	f.inSync(master, follower)
	f.same(master, follower)
}

func TestSuspendedReplicaReportsAnIntactLog(t *testing.T) {
	t.Parallel()
	f, _, _, stopped := threeInSync(t)
	f.name(0)
	end := stopped.store.Log.End()
	check.NoError(t, stopped.store.Integrity.Distrust("a file", errDisk))
	stopped.end()
	f.start(3)
	r := stopped.node.Report()
	if r.Withheld || !r.Suspended || r.Partial || r.Log.End != end {
		t.Errorf("the report is %+v", r)
	}
	stopped.store.Pins.Incomplete.Store(true)
	check.Equal(t, "withheld with a partial log", stopped.node.Report().Withheld, true)
	stopped.store.Pins.Incomplete.Store(false)
	stopped.end() // A running replica would repair the damage, perhaps before the report.
	check.Equal(t, "withheld after the stop", stopped.node.Report().Withheld, false)
	stopped.store.Unreadable(testSegment, errDisk)
	check.Equal(t, "withheld with a damaged log", stopped.node.Report().Withheld, true)
}

func TestReplicaNoticesThatASegmentWasRemovedUnderIt(t *testing.T) {
	t.Parallel()
	f, master, second, _ := threeInSync(t)
	check.NoError(t, second.store.Clean(false))
	check.NoError(t, second.store.Ill())
	path := second.store.Log.Segments()[1].Path
	check.NoError(t, second.fs.Remove(path))
	check.NoError(t, second.store.Clean(false))
	check.Equal(t, "it has noticed", second.store.Ill() != nil, true)
	f.await("a copy", func() bool { return second.store.Ill() == nil })
	f.inSync(master, second)
	f.same(master, second)
	check.Must(second.fs.Stat(path))
}

func TestMasterSkipsItsReadOnlyForGoodReason(t *testing.T) {
	for name, c := range map[string]struct {
		set   []int64
		last  *verification
		reads bool
	}{
		"a third replica in sync":   {[]int64{3}, nil, false},
		"one that is still copying": {nil, nil, true},
		"a read for this replica":   {nil, &verification{2, testSegment, time.Now()}, false},
		"one for another":           {nil, &verification{4, testSegment, time.Now()}, true},
		"one long ago":              {nil, &verification{2, testSegment, time.Now().Add(-time.Hour)}, true},
	} {
		m := stillMaster(t, noRule, 70, c.set...)
		m.store.Integrity.Log.Confirmed.Store(m.end())
		file := check.Must(m.fs.Open(m.store.Log.Segments()[0].Path))
		check.Must(file.WriteAt([]byte("rot"), 500))
		check.NoError(t, file.Close())
		m.store.Pins.PostFollower(3, pins.Room{}, false, 0)
		m.verified.Store(c.last)
		err := m.verifyForCopy(t.Context(), &hello{ID: 2, End: m.end()})
		check.Equal(t, name, errors.Is(err, errMasterDamaged), c.reads)
	}
}
