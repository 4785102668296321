package compact

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/projection"
	"github.com/castor-mq/castor/store/state"
)

var host = netip.MustParseAddrPort("127.0.0.1:1")

// testLog implements projection.Log.
type testLog struct {
	data []byte
	next map[string]int64
	// reads, unless it is negative, is the number of reads that still succeed.
	reads int
}

func newLog() *testLog { return &testLog{next: map[string]int64{}, reads: -1} }

func (l *testLog) AppendRange(dst []byte, at int64, n int) ([]byte, error) {
	if l.reads == 0 {
		return dst, errors.New("the disk fails")
	}
	l.reads--
	return append(dst, l.data[at:at+int64(n)]...), nil
}

func (*testLog) Sync(int64) error { return nil }

func draft(topic string, queueID int32, key, text string) *message.Draft {
	d := &message.Draft{Topic: topic, QueueID: queueID, BornHost: host, StoreHost: host, Body: []byte(text)}
	d.Properties = message.AppendProp(nil, message.PropKeys, key)
	if err := d.Prepare(); err != nil {
		panic(err)
	}
	return d
}

func (l *testLog) send(topic string, queueID int32, key, text string) (offset int64) {
	queue := fmt.Sprint(topic, queueID)
	offset = l.next[queue]
	l.next[queue]++
	l.data = draft(topic, queueID, key, text).Encode(l.data, offset, int64(len(l.data)), 1)
	return offset
}

func (l *testLog) commit(changes ...state.Change) {
	l.send(state.Topic, 0, "", string(state.Append(nil, changes...)))
}

// replica is a projection that follows a testLog.
type replica struct {
	*State
	t       *testing.T
	log     *testLog
	dir     string
	applied int64
}

func newReplica(t *testing.T, log *testLog) *replica {
	r := &replica{t: t, log: log, dir: t.TempDir(), State: NewState()}
	r.restart()
	t.Cleanup(func() { check.NoError(t, r.Close()) })
	return r
}

// restart forgets all that is not in the file.
func (r *replica) restart() {
	check.NoError(r.t, r.Close())
	r.State = NewState()
	r.SetLog(r.log)
	r.applied = check.Must(r.Open(vfs.Unsynced{}, r.dir))
}

func (r *replica) follow() {
	for r.applied < int64(len(r.log.data)) {
		var v message.View
		check.NoError(r.t, v.Parse(r.log.data[r.applied:]))
		check.NoError(r.t, r.Apply(r.applied, &v))
		r.applied += int64(v.Size())
	}
}

func (r *replica) save() error {
	r.follow()
	if write := r.Checkpoint(r.applied); write != nil {
		return write()
	}
	return nil
}

func (r *replica) snapshot() []byte {
	r.follow()
	var b bytes.Buffer
	if write := r.Snapshot(); write != nil {
		check.NoError(r.t, write(&b))
	}
	return b.Bytes()
}

func (r *replica) content(topic string, queueID int32) (list []string) {
	check.NoError(r.t, r.Survivors(topic, queueID, 0, func(v *message.View) bool {
		list = append(list, fmt.Sprintf("%03d:%s", v.QueueOffset(), v.Body()))
		return true
	}))
	return list
}

func (r *replica) id(topic string) int64 {
	r.follow()
	t, _ := r.lookup(topic)
	return t.id
}

// Checkpoints of many transactions are interrupted at random. The result must be that of a model, and
// equal to that of a replica which has applied the log in one go.
func TestContentDependsOnTheLogAlone(t *testing.T) {
	type value struct {
		offset int64
		text   string
	}
	for seed := range uint64(3) {
		rng, log := rand.New(rand.NewPCG(seed, 0)), newLog()
		r, model := newReplica(t, log), [2]map[string]value{{}, {}}
		log.commit(state.CompactionStart("T"))
		for step := range 400 {
			id, key := rng.Int32N(2), fmt.Sprint("k", rng.IntN(12))
			below := rng.Int64N(log.next[fmt.Sprint("T", id)] + 1)
			switch n := rng.IntN(100); {
			case n < 85:
				text := []string{"", fmt.Sprint("v", step)}[min(rng.IntN(5), 1)]
				model[id][key] = value{log.send("T", id, key, text), text}
				log.send("Other", id, key, "x")
			case n < 89:
				log.commit(decision{verb: verbCompact, topicID: r.id("T"), queueID: id, dropBelow: below}.change("T"))
				maps.DeleteFunc(model[id], func(_ string, v value) bool { return v.offset < below && v.text == "" })
			case n < 91:
				log.commit(state.EmptiedPut("T", id, below))
				maps.DeleteFunc(model[id], func(_ string, v value) bool { return v.offset < below })
			case n < 92:
				old := r.id("T")
				log.commit(state.TopicDelete("T"), state.CompactionStart("T"))
				log.commit(decision{verb: verbCompact, topicID: old, horizon: 1 << 40}.change("T"))
				clear(log.next)
				model = [2]map[string]value{{}, {}}
			default:
				r.maxRows, log.reads = 4, rng.IntN(12)
				if rng.IntN(3) > 0 {
					_ = r.save()
				} else {
					r.follow()
					_, _ = r.Digest()()
				}
				if log.reads = -1; rng.IntN(2) == 0 {
					r.restart()
				}
			}
		}
		check.NoError(t, r.save())
		for id, values := range model {
			var want []string
			for _, v := range values {
				want = append(want, fmt.Sprintf("%03d:%s", v.offset, v.text))
			}
			slices.Sort(want)
			check.Equal(t, "content", fmt.Sprint(r.content("T", int32(id))), fmt.Sprint(want))
			stats := r.Queues("T")[int32(id)]
			check.Equal(t, "count and horizon", [2]int64{stats.Survivors, stats.Horizon}, [2]int64{int64(len(want))})
		}
		snapshot := r.snapshot()
		check.Equal(t, "another replica is equal", bytes.Equal(newReplica(t, log).snapshot(), snapshot), true)
		wiped := newReplica(t, log)
		check.NoError(t, wiped.Install(bytes.NewReader(snapshot), r.applied))
		wiped.restart()
		check.Equal(t, "offset of the snapshot", wiped.applied, r.applied)
		check.Equal(t, "a wiped replica is equal", bytes.Equal(wiped.snapshot(), snapshot), true)
		digest := newReplica(t, log).digest()
		check.Equal(t, "digests", [2]uint64{r.digest(), wiped.digest()}, [2]uint64{digest, digest})
	}
}

func TestOtherTopicsCostNothing(t *testing.T) {
	log := newLog()
	r := newReplica(t, log)
	log.commit(state.CompactionStart("T"))
	r.follow()
	var plain, commit message.View
	check.NoError(t, plain.Parse(draft("Other", 0, "k", "x").Encode(nil, 0, 0, 1)))
	offsets := string(state.Append(nil, state.OffsetPut("G", "T", 0, 1)))
	check.NoError(t, commit.Parse(draft(state.Topic, 0, "", offsets).Encode(nil, 0, 0, 1)))
	check.Equal(t, "allocations", testing.AllocsPerRun(100, func() {
		_, _ = r.Apply(0, &plain), r.Apply(0, &commit)
		r.Compacted("Other", 0)
	}), 0.0)
}

func TestReplacedMessagesLeaveTheDisk(t *testing.T) {
	log := newLog()
	r := newReplica(t, log)
	log.commit(state.CompactionStart("T"))
	for range 3 {
		for key := range 6000 {
			log.send("T", 0, fmt.Sprint(key), strings.Repeat("x", 1000))
		}
		check.NoError(t, r.save())
	}
	log.commit(decision{verb: verbCompact, topicID: r.id("T"), horizon: 18000}.change("T"))
	check.NoError(t, r.save())
	if live := r.Queues("T")[0].Bytes; r.FileBytes() > live*13/10 || len(r.content("T", 0)) != 6000 {
		t.Errorf("the file has %d bytes for %d", r.FileBytes(), live)
	}
	// A Java broker can replace a compacted topic with an ordinary one.
	log.commit(state.TopicPut(&body.TopicConfig{TopicName: "T"}))
	check.NoError(t, r.save())
	check.Equal(t, "the file is small", r.FileBytes() < slack, true)
}

func TestAdoptionYieldsToLaterMessages(t *testing.T) {
	log := newLog()
	r := newReplica(t, log)
	log.next["T0"] = 10
	log.commit(decision{verb: verbBegin}.change("T"))
	log.send("T", 0, "a", "new")
	var records []byte
	for i, key := range []string{"b", "a", "b"} {
		records = draft("T", 0, key, "old").Encode(records, int64(5-i), noLogOffset, 1)
	}
	log.commit(decision{verb: verbAdopt, topicID: r.id("T"), records: records}.change("T"))
	check.NoError(t, r.save())
	log.commit(decision{verb: verbStatus, topicID: r.id("T"), status: ready}.change("T"))
	r.follow()
	check.Equal(t, "a part is not served", r.Survivors("T", 0, 0, nil) != nil, true)
	check.NoError(t, r.save())
	check.Equal(t, "content", fmt.Sprint(r.content("T", 0)), "[005:old 010:new]")
	check.Equal(t, "end", r.Queues("T")[0].End, int64(11))
}

func TestDamage(t *testing.T) {
	log := newLog()
	r := newReplica(t, log)
	log.commit(state.CompactionStart("T"))
	log.send("T", 0, "a", "old")
	check.NoError(t, r.save())
	log.send("T", 0, "a", "value")
	log.send("T", 0, "other key", "b")
	log.send("T", 0, "c", "intact")
	r.follow()
	log.data[bytes.Index(log.data, []byte("value"))] = 'V'
	log.data[bytes.Index(log.data, []byte("other key"))] = 'O'
	check.Equal(t, "the checkpoint waits for a repair", errors.Is(r.save(), projection.ErrAwaitsRepair), true)
	r.GivesUp = func(int64, error) bool { return true }
	check.NoError(t, r.save())
	check.Equal(t, "content", fmt.Sprint(r.content("T", 0)), "[003:intact]")

	check.NoError(t, r.Close())
	check.Equal(t, "a closed file looks empty", r.Survivors("T", 0, 0, nil) == nil, false)
	path := r.file.path(fileName)
	whole := check.Must(os.ReadFile(path))
	for name, data := range map[string][]byte{
		"empty": {}, "cut": whole[:2*pageSize], "text": []byte("x"), "missing": nil,
	} {
		if check.NoError(t, os.RemoveAll(path)); data != nil {
			check.NoError(t, os.WriteFile(path, data, 0o600))
		}
		if _, err := r.Open(vfs.Unsynced{}, r.dir); err == nil {
			t.Errorf("a file that is %s is accepted", name)
		}
		check.NoError(t, r.Close())
	}
}

func FuzzRecords(f *testing.F) {
	record := draft("T", 0, "k", "v").Encode(nil, 0, 0, 1)
	f.Add(record)
	f.Add([]byte(decision{verb: verbAdopt, topicID: 1, records: record}.change("T").Data))
	f.Add([]byte(decision{verb: verbCompact, topicID: 1, horizon: 3}.change("T").Data))
	f.Fuzz(func(t *testing.T, data []byte) {
		starts, _ := scanSegment(data, "T", 0, 10)
		for _, at := range starts {
			var v message.View
			check.NoError(t, v.Parse(data[at:]))
			rocketmq.IsDeletion(&v)
		}
		s, log := NewState(), newLog()
		log.commit(state.CompactionStart("T"), state.CompactionOp("T", string(data)))
		var v message.View
		check.NoError(t, v.Parse(log.data))
		if s.Apply(0, &v) != nil {
			return
		}
		for _, o := range slices.Concat(s.pending...) {
			if o.kind == opAdopt {
				check.NoError(t, v.Parse(log.data[o.within:][:o.size]))
			}
		}
	})
}

func TestWorthRewriting(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct {
		size, packed, written int64
		want                  bool
	}{
		{105, 100, 0, false}, {130, 100, 0, true}, {200, 100, 50, false}, {300, 100, 50, true},
		{2000, 1000, 0, false}, {3000, 1000, 0, true},
	} {
		check.Equal(t, fmt.Sprint(c), worthRewriting(c.size*mib, c.packed*mib, c.written*mib), c.want)
	}
}

// An operator's way out of a full disk must not have to wait for the messages that it removes.
func TestRemovedMessagesAreNotCopied(t *testing.T) {
	log := newLog()
	r := newReplica(t, log)
	log.commit(state.CompactionStart("T"), state.CompactionStart("U"))
	log.send("T", 0, "a", "1")
	log.send("U", 0, "a", "1")
	log.send("U", 0, "b", "2")
	log.send("U", 1, "c", "3")
	log.commit(state.TopicDelete("T"), state.EmptiedPut("U", 0, 1))
	log.reads = 2
	check.NoError(t, r.save())
	check.Equal(t, "content", fmt.Sprint(r.content("U", 0), r.content("U", 1)), "[001:2] [000:3]")
	log.send("U", 1, "d", "4")
	log.commit(state.EmptiedPut("U", 1, 2))
	check.NoError(t, r.save())
	check.Equal(t, "the emptied queue", r.Queues("U")[1], QueueStats{End: 2})
}

// smallDisk has 1 GiB.
type smallDisk struct {
	vfs.FS
	free int64
}

func (d *smallDisk) Usage(string) (total, free int64, _ error) { return 1 << 30, d.free, nil }

func TestDeletionFreesADiskThatIsNearlyFull(t *testing.T) {
	log, disk := newLog(), &smallDisk{FS: vfs.Unsynced{}}
	r := newReplica(t, log)
	check.Must(r.Open(disk, r.dir))
	log.commit(state.CompactionStart("T"))
	for key := range 30 {
		log.send("T", 0, fmt.Sprint(key), strings.Repeat("x", 100_000))
	}
	check.NoError(t, r.save())
	log.commit(state.TopicDelete("T"))
	check.NoError(t, r.save())
	check.Equal(t, "the file stays without room for another", r.FileBytes() > slack, true)
	disk.free = 10 << 20 // Sends are still refused, so the next checkpoint has nothing to write.
	check.NoError(t, r.save())
	check.Equal(t, "the file is small", r.FileBytes() < slack, true)
}

func TestTopicIsDeletedWhileTheFileCannotGrow(t *testing.T) {
	log := newLog()
	r := newReplica(t, log)
	log.commit(state.CompactionStart("T"), state.CompactionStart("U"))
	for key := range 4000 { // The records of the two topics share all pages.
		log.send([]string{"T", "U"}[key%2], 0, fmt.Sprint(key), strings.Repeat("x", 1000))
	}
	check.NoError(t, r.save())
	check.NoError(t, r.file.View(func(tx *tablefile.Tx) error {
		tx.DB().MaxSize = int(r.FileBytes()) + 1<<20 // As much as the store keeps in reserve.
		return nil
	}))
	for key := range 2000 {
		log.send("U", 1, fmt.Sprint(key), strings.Repeat("x", 1000))
	}
	check.Equal(t, "new keys find no room", r.save() != nil, true)
	log.commit(state.EmptiedPut("U", 1, 2000), state.TopicDelete("T"))
	check.NoError(t, r.save())
	r.restart()
	check.Equal(t, "topics", fmt.Sprint(r.Topics()), "[U]")
	check.Equal(t, "keys", len(r.content("U", 0)), 2000)
}
