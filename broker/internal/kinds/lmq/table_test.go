package lmq

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
	"unsafe"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/codec"
	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

var (
	g      = GroupKey{"G", "P"}
	reader = Consumer{GroupKey: g, Client: "c"}
)

func startTable(t *testing.T) (*testLog, *replica) {
	t.Parallel()
	l := newLog()
	return l, newReplica(t, l.clock)
}

func (r *replica) do(l *testLog, op Op) {
	op.GroupKey, op.Client = g, reader.Client
	l.change(op.Change())
	r.follow(l)
}

// claim returns a Take of the next message of the first ready lite topic.
func (r *replica) claim(invisibleMs int64) Op {
	c, ok := r.Claim(reader)
	check.Equal(r.t, "claimed", ok, true)
	r.Release([]Claim{c}, -1, nil)
	c.End, c.Messages = c.From+1, []int64{c.From}
	return Op{Kind: Take, PopTime: c.PopTime + 1, InvisibleMs: invisibleMs, Items: []Item{c.Item}}
}

func TestSizesInMemory(t *testing.T) {
	check.Equal(t, "entry", unsafe.Sizeof(entry{}) <= 64, true)
	check.Equal(t, "link", unsafe.Sizeof(link{}), 16)
}

func TestOffsetsOfAJavaLog(t *testing.T) {
	l, r := startTable(t)
	l.send("%LMQ%a", "7")
	l.send("%LMQ%a,%LMQ%a,b", "0,0,0") // The queue was deleted.
	first := l.send("%LMQ%b,%LMQ%a", "5,1")
	l.send("%LMQ%b", "5")
	l.send("%LMQ%b", fmt.Sprint(7+maxGap))
	l.send("%LMQ%b,%LMQ%c,%LMQ%d", "-1,x")
	last := l.send("%LMQ%b", "8")
	r.follow(l)
	for range 2 {
		check.Equal(t, "queues", r.Counts().Queues, 2)
		check.Equal(t, "a", len(r.units("%LMQ%a", 3)), 2)
		check.Equal(t, "b", slices.Equal(r.units("%LMQ%b", 3), []queue.Unit{first, queue.Gap, queue.Gap, last}), true)
		check.NoError(t, r.save())
	}
}

func TestRecordOfAnActingMasterEntersNoQueue(t *testing.T) {
	l, r := startTable(t)
	l.send("%LMQ%a", "0")
	check.NoError(t, r.Apply(500, l.records[0]))
	check.Equal(t, "queues", r.Counts().Queues, 0)
}

func TestLongQueueIsReadAndTrimmedAtAnyOffset(t *testing.T) {
	l, r := startTable(t)
	var want []queue.Unit
	for i := range 3 * pageSize {
		if want = append(want, l.send("%LMQ%a,%LMQ%b", fmt.Sprint(i, ",", i))); i == 3*maxRun {
			r.follow(l)
			check.NoError(t, r.save())
		}
	}
	r.follow(l)
	q := r.Reader("%LMQ%a")
	for i, u := range want {
		check.Equal(t, "unit", check.Must(q.At(int64(i))), u)
	}
	_, err := q.ReadCached(0, make([]queue.Unit, 1))
	check.Equal(t, "a read of the disk is refused", err != nil, true)
	check.NoError(t, r.save())
	check.NoError(t, r.trim(context.Background(), l.end, func(int64) bool { return false }))
	check.Equal(t, "min while the messages are in cold storage", q.Min(), 0)
	for _, offset := range []int{1, maxRun, maxRun + 1, len(want) - 1} {
		check.NoError(t, r.trim(context.Background(), want[offset].Phy, always))
		check.Equal(t, "units", slices.Equal(r.units("%LMQ%b", 100), want[offset:]), true)
	}
	check.NoError(t, r.trim(context.Background(), l.end, always))
	check.NoError(t, r.save())
	r.restart()
	low, end := source{r.Table}.Bounds("%LMQ%a")
	check.Equal(t, "bounds", [2]int64{low, end}, [2]int64{3 * pageSize, 3 * pageSize})
}

func TestOutdatedOperationsAreVoid(t *testing.T) {
	l, r := startTable(t)
	r.do(l, Op{Kind: Subscribe, Items: []Item{{Name: "a"}}})
	send := func(offsets ...string) {
		for _, offset := range offsets {
			l.send("%LMQ%$P$a", offset)
		}
		r.follow(l)
	}
	void := func(what string, op Op) {
		t.Helper()
		before := r.describe()
		r.do(l, op)
		check.Equal(t, what, r.describe(), before)
	}
	send("0", "1")
	take, created := r.claim(0), r.Progress(g, "a").Created
	l.change(state.TopicDelete("%LMQ%$P$a"))
	send("0", "1")
	void("a take from an old queue", take)
	void("a seek in an old queue", Op{Kind: Seek, Items: []Item{{Name: "a", Created: created, Offset: 1}}})
	void("the expiry of an old queue", Op{Kind: Expire, Items: []Item{{Name: "a", Created: created, End: 2}}})
	created = r.Progress(g, "a").Created
	void("an expiry before a message", Op{Kind: Expire, Items: []Item{{Name: "a", Created: created, End: 1}}})
	void("an import over messages", Op{Kind: Import, Items: []Item{{Name: "%LMQ%$P$a", End: 9}}})

	take = r.claim(0)
	r.do(l, Op{Kind: Seek, Items: []Item{{Name: "a", Offset: 1}}})
	void("a take before a seek", take)
	take = r.claim(0)
	r.do(l, take)
	take.PopTime++
	void("a take before another", take)
	void("an ack of another delivery", Op{Kind: Ack, Items: []Item{{Name: "a", Offset: 1, PopTime: take.PopTime}}})
}

func TestLeaseOutlastsARestartByWhatIsLeftOfIt(t *testing.T) {
	l, r := startTable(t)
	l.send("%LMQ%$P$a", "0")
	r.do(l, Op{Kind: Subscribe, Items: []Item{{Name: "a"}}})
	r.do(l, r.claim(10_000))
	check.NoError(t, r.save())
	readyAfter := func(d time.Duration) bool {
		r.clock.Advance(d)
		r.ExpireLeases()
		return r.HasReady(reader)
	}
	check.Equal(t, "before the restart", readyAfter(6*time.Second), false)
	r.restart()
	check.Equal(t, "early", readyAfter(3*time.Second), false)
	check.Equal(t, "in time", readyAfter(time.Second), true)

	r.clock = clock.NewManual(r.clock.Now().Add(-24 * time.Hour))
	r.restart()
	check.Equal(t, "at once after a step", readyAfter(0), false)
	check.Equal(t, "after a whole lease", readyAfter(10*time.Second), true)
}

func TestDamagedFilesAreRefused(t *testing.T) {
	l, r := startTable(t)
	l.send("%LMQ%a name that is easy to find", "0")
	r.follow(l)
	check.NoError(t, r.save())
	check.NoError(t, r.Close())
	refused := func(part string) {
		t.Helper()
		if _, err := NewTable(r.path).Open(r.fs, dir); err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("got %v, want %q", err, part)
		}
	}
	db := check.Must(os.ReadFile(r.path))
	check.NoError(t, os.WriteFile(r.path, bytes.ReplaceAll(db, []byte("easy"), []byte("hard")), 0o600))
	refused("wrong checksum")
	check.NoError(t, os.WriteFile(r.path, slices.Concat(db[:2*os.Getpagesize()], make([]byte, len(db))), 0o600))
	refused("damaged")
	check.NoError(t, os.Remove(r.path))
	refused(FileName)
	check.NoError(t, r.fs.WriteFileAtomic(dir+"/"+checkpointFile, make([]byte, headerSize)))
	refused("wrong checksum")
}

func TestDatabaseWithoutACheckpointIsIgnored(t *testing.T) {
	l, r := startTable(t)
	l.send("%LMQ%a", "0")
	r.follow(l)
	check.NoError(t, r.save())
	check.NoError(t, r.fs.Remove(dir+"/"+checkpointFile))
	r.restart()
	check.Equal(t, "queues", r.Counts().Queues, 0)
	check.Must(os.Stat(r.path)) // The operator may restore the checkpoint file.
}

func TestSendsAreRefusedWhileCheckpointsFail(t *testing.T) {
	_, r := startTable(t)
	check.Must(r.Admit("%LMQ%a", "", 1))
	r.tail.end = maxTail
	_, err := r.Admit("%LMQ%a", "", 1)
	check.Equal(t, "refused", err != nil, true)
}

func TestViewLastsAsLongAsItIsUsed(t *testing.T) {
	_, r := startTable(t)
	kept := r.Queue("%LMQ%kept")
	r.Queue("%LMQ%dropped")
	check.Within(t, check.Timeout, "the unused view is forgotten", func() bool {
		runtime.GC()
		r.views.mu.Lock()
		defer r.views.mu.Unlock()
		return len(r.views.byName) == 1
	})
	check.Equal(t, "the same view", r.Queue("%LMQ%kept"), kept)
}

func TestReadyListOfAFollowerIsBounded(t *testing.T) {
	l, r := startTable(t)
	l.send("%LMQ%$P$a", "0")
	for range 2 * pageSize {
		r.do(l, Op{Kind: Unsubscribe, Items: []Item{{Name: "a"}}})
		r.do(l, Op{Kind: Subscribe, Items: []Item{{Name: "a"}}})
	}
	check.Equal(t, "bounded", r.groups[g].clients["c"].ready.len() <= pageSize+2, true)
	check.Equal(t, "ready", r.HasReady(reader), true)
}

func FuzzOp(f *testing.F) {
	for kind := range opKindEnd {
		item := Item{Name: "a", Created: 1, Offset: -1, End: 1, Messages: []int64{0}}
		op := Op{Kind: kind, Client: "c", PopTime: 1, Items: []Item{item}}
		f.Add(op.Change().Data)
	}
	f.Fuzz(func(t *testing.T, data string) {
		l, table := newLog(), NewTable("unused")
		l.send("%LMQ%$P$a", "0")
		l.change((&Op{Kind: Subscribe, GroupKey: g, Client: "c", Items: []Item{{Name: "a"}}}).Change())
		l.change(state.LiteOp(g.Group, g.Parent, data))
		for i, v := range l.records {
			if err := table.Apply(v.PhyOffset(), v); i < 2 {
				check.NoError(t, err)
			}
		}
		table.HasReady(reader)
		table.Checkpoint(l.end)
	})
}

func FuzzSnapshot(f *testing.F) {
	l := newLog()
	r := newReplica(f, l.clock)
	l.send("%LMQ%$P$a", "0")
	r.do(l, Op{Kind: Subscribe, Items: []Item{{Name: "a"}}})
	r.do(l, r.claim(1))
	var seed bytes.Buffer
	check.NoError(f, r.Snapshot()(&seed))
	f.Add(seed.Bytes())
	f.Fuzz(func(t *testing.T, data []byte) {
		r := newReplica(t, l.clock)
		if r.Install(bytes.NewReader(data), 1) == nil {
			before := r.describe()
			r.restart()
			check.Equal(t, "state", r.describe(), before)
		}
	})
}

func TestExpiryIsVoidOnceAGroupNeedsTheMessagesAgain(t *testing.T) {
	l, r := startTable(t)
	a := []Item{{Name: "a", Offset: 1}}
	expiry := func() Op {
		items := r.Expired("P", l.clock.NowMs()+1000, nil, nil, 9)
		check.Equal(t, "expired", len(items), 1)
		return Op{Kind: Expire, Items: items}
	}
	l.send("%LMQ%$P$a", "0")
	r.do(l, Op{Kind: Seek, Items: a})
	late := expiry()
	r.do(l, Op{Kind: Seek, Items: []Item{{Name: "a"}}})
	r.do(l, late)
	check.Equal(t, "end after a seek", r.Progress(g, "a").End, 1)

	r.do(l, Op{Kind: Seek, Items: a})
	l.change((&Op{Kind: Subscribe, GroupKey: GroupKey{"H", "P"}, Client: "c", Items: a}).Change())
	r.do(l, late)
	check.Equal(t, "end after a subscription", r.Progress(g, "a").End, 1)

	check.NoError(t, r.save())
	check.NoError(t, r.trim(context.Background(), l.end, always))
	r.do(l, expiry())
	check.Equal(t, "end after the message has left the log", r.Progress(g, "a").End, 0)
}

func TestDatabaseThatAFullDiskCutShortIsMadeAgain(t *testing.T) {
	l, r := startTable(t)
	sent := l.send("%LMQ%a", "0")
	r.follow(l)
	check.NoError(t, os.WriteFile(r.path, make([]byte, os.Getpagesize()), 0o600))
	check.NoError(t, r.save())
	r.restart()
	check.Equal(t, "units", slices.Equal(r.units("%LMQ%a", 1), []queue.Unit{sent}), true)
}

// A crash or a full disk can stop a merge behind any row, and the disk may still be full at the start.
func TestUnfinishedCheckpointIsOpenedWithoutWriting(t *testing.T) {
	for merged, more := 0, true; more; merged++ {
		l := newLog()
		r := newReplica(t, l.clock)
		r.do(l, Op{Kind: Subscribe, Items: []Item{{Name: "a"}, {Name: "gone"}}})
		l.send("%LMQ%$P$a,%LMQ%$P$gone,%LMQ%idle", "0,0,0")
		r.follow(l)
		check.NoError(t, r.save())
		l.change(state.TopicDelete("%LMQ%$P$gone"))
		l.send("%LMQ%new,%LMQ%$P$a,%LMQ%short", "0,1,0")
		l.change(state.TopicDelete("%LMQ%short"))
		l.change((&Op{Kind: Subscribe, GroupKey: g, Client: "d", Items: []Item{{Name: "a"}}}).Change())
		r.do(l, r.claim(1000))
		want := r.describe()

		d := r.captureLocked()
		d.complete()
		check.NoError(t, tablefile.WriteCheckpoint(r.fs, r.checkpointPath, r.applied, d.rows))
		in := codec.NewReader(d.rows[headerSize:], errRow)
		for range merged {
			readRow(&in)
		}
		more = in.Len() > 0
		check.NoError(t, merge(&r.file, d.rows[headerSize:len(d.rows)-in.Len()], r.merged))
		check.NoError(t, r.Close())

		r.Table = NewTable(r.path)
		r.file.NoSync = true
		r.file.Fault = func(op vfs.Op) error {
			if op == vfs.OpWriteAt {
				return vfs.ErrNoSpace
			}
			return nil
		}
		applied, err := r.Open(r.fs, dir)
		r.file.Fault = nil
		check.NoError(t, err)
		r.start(l.clock)
		check.Equal(t, "applied", applied, l.end)
		check.Equal(t, "after the start", r.describe(), want)
		other := newReplica(t, l.clock)
		other.install(r)
		check.Equal(t, "in a snapshot", other.describe(), want)
		check.NoError(t, r.save())
		r.restart()
		check.Equal(t, "after the next checkpoint", r.describe(), want)
		check.Equal(t, "unsaved", r.Counts().Unsaved, 0)
	}
}

func TestDamagedRowsAreNamed(t *testing.T) {
	_, r := startTable(t)
	bad := (&row{kind: queueRow, created: 7, value: []byte{0xff}}).appendTo(nil)
	for want, rows := range map[string][]byte{
		"no name row for the queue created at log offset 7": bad,

		"row 7/0 of bucket q is [ff]": (&row{kind: nameRow, created: 7, value: []byte("%LMQ%a")}).appendTo(bad),
	} {
		var snapshot bytes.Buffer
		check.NoError(t, tablefile.WriteFrames(&snapshot, rows))
		text := fmt.Sprint(r.Install(&snapshot, 9))
		check.Equal(t, text, strings.Contains(text, want) && strings.Contains(text, r.path), true)
	}
}

func TestFilesThatDoNotBelongTogetherAreDamaged(t *testing.T) {
	for name, harm := range map[string]func(r *replica, oldDatabase, oldCheckpoint []byte) error{
		"an old database": func(r *replica, old, _ []byte) error { return os.WriteFile(r.path, old, 0o600) },
		"an old checkpoint": func(r *replica, _, old []byte) error {
			return r.fs.WriteFileAtomic(r.checkpointPath, old)
		},
		"a lost row of units": func(r *replica, _, _ []byte) error {
			check.Must(r.Open(r.fs, dir))
			defer r.Close()
			return update(&r.file, func(l *tally) error {
				key, _ := bucketOf(l.tx, unitsRow).Cursor().Last()
				return bucketOf(l.tx, unitsRow).Delete(key)
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			r, oldDatabase, oldCheckpoint := afterTwoCheckpoints(t)
			check.NoError(t, harm(r, oldDatabase, oldCheckpoint))
			_, err := r.Open(r.fs, dir)
			check.Equal(t, fmt.Sprint(err), errors.Is(err, tablefile.ErrDamaged), true)
		})
	}
}

// An earlier release trims the database without its account, and writes checkpoint files without mergedRow.
func TestFilesThatAnEarlierReleaseHasChangedAreAccepted(t *testing.T) {
	r, _, _ := afterTwoCheckpoints(t)
	applied := check.Must(r.Open(r.fs, dir))
	check.NoError(t, r.file.Update(func(tx *tablefile.Tx) error {
		key, _ := bucketOf(tx, unitsRow).Cursor().First()
		return bucketOf(tx, unitsRow).Delete(key)
	}))
	check.NoError(t, tablefile.WriteCheckpoint(r.fs, r.checkpointPath, applied+1, make([]byte, headerSize)))
	for range 2 {
		check.NoError(t, r.Close())
		check.Equal(t, "applied", check.Must(r.Open(r.fs, dir)), applied+1)
		check.NoError(t, update(&r.file, func(*tally) error { return nil }))
	}
}

// afterTwoCheckpoints returns a closed table, and the content of its files after the first checkpoint.
func afterTwoCheckpoints(t *testing.T) (r *replica, database, checkpoint []byte) {
	l, r := startTable(t)
	for offset := range 2 {
		database, _ = os.ReadFile(r.path) // They are missing at first.
		checkpoint, _ = r.fs.ReadFile(r.checkpointPath)
		l.send("%LMQ%a", fmt.Sprint(offset))
		r.follow(l)
		check.NoError(t, r.save())
	}
	check.NoError(t, r.Close())
	return r, database, checkpoint
}

func TestDigestDoesNotDependOnWhereAJavaLogBegins(t *testing.T) {
	l, long := startTable(t)
	short := newReplica(t, l.clock)
	l.send("%LMQ%a", "0")
	short.applied = l.end
	l.send("%LMQ%a", "1")
	same := func() bool { return check.Must(long.Digest()()) == check.Must(short.Digest()()) }
	long.follow(l)
	check.Equal(t, "a lost queue goes unnoticed", same(), false)
	short.follow(l)
	check.Equal(t, "the digests agree", same(), true)
}
