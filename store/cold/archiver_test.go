package cold

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/cold/objstore"
	"github.com/castor-mq/castor/store/cold/objstore/objstoretest"
)

// A segment has six records and three blocks. The n-th record was stored in the n-th second.
const (
	recordBytes  = 100_000
	segmentBytes = 6 * recordBytes
)

var logBytes = func() []byte {
	data := make([]byte, 3*segmentBytes)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(data)
	return data
}()

// group is an archiver with its log and its bucket.
type group struct {
	*Archiver
	*objstoretest.Mem
	t      *testing.T
	policy Policy
	logs   *observer.ObservedLogs
	ops    []string // committed in the present step

	catalog                *Catalog
	oldest, sealed, pinned int64
	damaged                map[int64]error // by the offset of the record
	fillsDisk              bool
	holder                 string
	flushErr               error
	scans                  int
	// refuse may fail a read of the bucket.
	refuse func(key string, offset int64) error
}

func (g *group) Catalog() *Catalog    { return g.catalog }
func (g *group) Oldest() int64        { return g.oldest }
func (g *group) Pinned() int64        { return g.pinned }
func (g *group) FillsDisk(int64) bool { return g.fillsDisk }
func (g *group) Holder(int64) string  { return g.holder }
func (g *group) Flush() error         { return g.flushErr }

func (g *group) ReadAt(p []byte, at int64) (int, error) {
	return bytes.NewReader(logBytes).ReadAt(p, at)
}

func (g *group) Sealed(base int64) (int64, bool) { return base + segmentBytes, base < g.sealed }

func (g *group) SkipDamage(_ context.Context, at int64) (int64, error) { return at + recordBytes, nil }

func (g *group) Scan(b *Builder, at, _ int64) (int64, error) {
	if g.scans++; g.damaged[at] != nil {
		return at, g.damaged[at]
	}
	n := at / recordBytes
	b.AddRecord(logBytes[at:][:recordBytes], n*1000)
	b.AddEntry(&Entry{QueueOffset: n, Messages: 1, Phy: at, Size: recordBytes, KeyHashes: make([]int32, (n+1)%2)})
	if n == 7 {
		b.AddDeletion("T", at)
	}
	return at + recordBytes, nil
}

func (g *group) Get(ctx context.Context, key string, offset, n int64) (io.ReadCloser, error) {
	if g.refuse != nil {
		if err := g.refuse(key, offset); err != nil {
			return nil, err
		}
	}
	return g.Mem.Get(ctx, key, offset, n)
}

func (g *group) commit(op Op) error {
	names := "- begin plan add expire retire deleted giveUp - - - - - deleteTopic replace"
	g.ops = append(g.ops, strings.Fields(names)[op.Kind])
	g.catalog = g.catalog.Apply(check.Must(DecodeOp(op.Encode())), 1)
	return nil
}

// scenario runs a subtest in virtual time, with an active catalog of some uploaded segments.
func scenario(t *testing.T, name string, uploaded int64, test func(*testing.T, *group)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			g := &group{
				Mem: objstoretest.NewMem(), t: t, policy: Policy{RepairWait: time.Minute},
				catalog: new(Catalog), sealed: uploaded * segmentBytes, pinned: math.MaxInt64,
				damaged: map[int64]error{},
			}
			core, logs := observer.New(zap.WarnLevel)
			open := func() (objstore.Store, error) { return g, nil }
			reader := check.Must(NewReader(Config{Open: open, ReadTimeout: time.Second}, g.Catalog, zap.New(core)))
			defer func() { check.NoError(t, reader.Close()) }()
			g.logs = logs
			g.Archiver = &Archiver{Log: g, Objects: g, Reader: reader, Cluster: "c", Group: "g", Commit: g.commit}
			g.steps("begin")
			for g.catalog.End < g.sealed {
				check.NoError(t, g.Step(t.Context(), g.policy))
			}
			test(t, g)
		})
	})
}

func (g *group) step() error {
	g.ops, g.policy.Now = nil, time.Now()
	return g.Step(g.t.Context(), g.policy)
}

// steps checks the operations that each of some steps commits.
func (g *group) steps(want ...string) {
	g.t.Helper()
	for _, ops := range want {
		check.NoError(g.t, g.step())
		check.Equal(g.t, "operations", strings.Join(g.ops, " "), ops)
	}
}

// fails checks that a step returns an error and commits nothing.
func (g *group) fails(want error) {
	g.t.Helper()
	expectIs(g.t, g.step(), want)
	check.Equal(g.t, "operations", strings.Join(g.ops, " "), "")
}

func (g *group) segment(i int) *Segment { return &g.catalog.Segments[i] }

func (g *group) verify(i int) error { return g.Reader.Verify(g.t.Context(), g.segment(i), 0) }

func (g *group) reupload(i int) error { return g.Reupload(g.t.Context(), g.segment(i), 0) }

// lose deletes an object, and lets the reader notice.
func (g *group) lose(i int) {
	check.NoError(g.t, g.Delete(g.t.Context(), g.segment(i).Key))
	expectIs(g.t, g.verify(i), objstore.ErrNotFound)
}

// flip changes a bit of a stored object.
func (g *group) flip(s *Segment, at int64) {
	data := check.Must(io.ReadAll(check.Must(g.Mem.Get(g.t.Context(), s.Key, 0, s.ObjectBytes()))))
	data[at] ^= 1
	check.NoError(g.t, g.Put(g.t.Context(), s.Key, bytes.NewReader(data), s.ObjectBytes()))
}

// deny makes all reads of an object fail.
func (g *group) deny(i int) {
	denied := g.segment(i).Key
	g.refuse = func(key string, _ int64) error { return map[string]error{denied: errBrokenLink}[key] }
}

func expectIs(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got the error %v, want %v", err, want)
	}
}

func expectText(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got the error %v, want %q", err, text)
	}
}

// flippingStore changes a bit of each object that it stores.
type flippingStore struct {
	objstore.Store
	at int64
}

func (s flippingStore) Put(ctx context.Context, key string, r io.ReaderAt, size int64) error {
	data := check.Must(io.ReadAll(io.NewSectionReader(r, 0, size)))
	data[min(s.at, size-1)] ^= 1
	return s.Store.Put(ctx, key, bytes.NewReader(data), size)
}

func TestUpload(t *testing.T) {
	scenario(t, "follows the plan of a sealed segment", 1, func(t *testing.T, g *group) {
		g.steps("")
		g.sealed += segmentBytes
		g.steps("plan")
		check.Equal(t, "objects", len(g.Keys()), 1)
		g.steps("deleteTopic add", "")
		s := g.segment(1)
		check.Equal(t, "key", s.Key[:25], "c/g/00000000000000600000-")
		check.Equal(t, "range, size, times", fmt.Sprint(s.Base, s.End, s.RecordBytes, s.MinTimeMs, s.MaxTimeMs),
			"600000 1200000 600000 6000 11000")
		check.Equal(t, "keyed records", fmt.Sprint(g.segment(0).FirstKeyed, s.FirstKeyed, s.LastKeyed),
			"0 600000 1000000")
		check.Equal(t, "deletions", fmt.Sprint(g.catalog.Deletions), "[{T 700000}]")
		got := check.Must(g.Reader.AppendRange(nil, s, s.Base, segmentBytes))
		check.Equal(t, "content is equal", bytes.Equal(got, logBytes[s.Base:s.End]), true)
		var entries []int64
		check.NoError(t, s.EachEntry(check.Must(g.Reader.Summary(t.Context(), s)), func(e *Entry) error {
			entries = append(entries, e.QueueOffset, e.Phy/recordBytes)
			return nil
		}))
		check.Equal(t, "entries", fmt.Sprint(entries), "[6 6 7 7 8 8 9 9 10 10 11 11]")
	})
	for _, at := range []int64{0, frameSize, math.MaxInt64} {
		scenario(t, fmt.Sprint("is not listed with a wrong byte at ", at), 0, func(t *testing.T, g *group) {
			g.Objects, g.sealed = flippingStore{g, at}, segmentBytes
			g.steps("plan")
			g.fails(ErrCorrupt)
			g.Objects = g
			g.steps("add")
			check.Equal(t, "scans, which are repeated after corruption", g.scans, 12)
		})
	}
	scenario(t, "waits for a durable plan, and scans once during an outage", 0, func(t *testing.T, g *group) {
		g.flushErr, g.sealed = syscall.EIO, segmentBytes
		g.steps("plan")
		g.fails(syscall.EIO)
		check.Equal(t, "objects", len(g.Keys()), 0)
		g.flushErr = nil
		g.Fail(objstoretest.Put, errBrokenLink)
		g.fails(errBrokenLink)
		g.Heal()
		g.steps("add")
		check.Equal(t, "scans", g.scans, 6)
	})
	for _, key := range []string{"c/other/0", "c/g/0" + partialSuffix} {
		scenario(t, "never writes "+key, 0, func(t *testing.T, g *group) {
			g.sealed = segmentBytes
			check.NoError(t, g.commit(Op{OpPlan, Segment{Key: key}}))
			g.steps("plan", "deleted add")
			check.Equal(t, "holes and objects", fmt.Sprint(g.segment(0).Key == key, len(g.Keys())), "false 1")
		})
	}
	scenario(t, "continues behind segments that were deleted first", 1, func(t *testing.T, g *group) {
		g.oldest = segmentBytes
		g.steps("")
		g.oldest, g.sealed = 2*segmentBytes, 3*segmentBytes
		g.steps("begin", "plan", "add")
		check.Equal(t, "segment in the gap", g.catalog.Find(segmentBytes), nil)
	})
	scenario(t, "needs an object store once the catalog is active", 0, func(_ *testing.T, g *group) {
		g.Objects = nil
		g.fails(errNotConfigured)
		g.policy.Retire = true
		g.steps("retire", "")
		g.policy.Retire = false
		g.steps("")
	})
}

func TestDeletion(t *testing.T) {
	scenario(t, "takes expired segments below the pin", 3, func(t *testing.T, g *group) {
		g.policy.ExpiredBeforeMs = 5000
		g.steps("")
		g.policy.ExpiredBeforeMs, g.pinned = 99_000, 2*segmentBytes-1
		g.steps("expire deleted", "")
		check.Equal(t, "objects and start", fmt.Sprint(len(g.Keys()), g.catalog.Start), "2 600000")
		g.pinned++
		g.steps("expire deleted")
		check.Equal(t, "deletions of topics", len(g.catalog.Deletions), 0)
	})
	scenario(t, "of overdue segments is slowed down", 1, func(t *testing.T, g *group) {
		g.policy.ExpiredBeforeMs = 5001 + overdueAfter.Milliseconds()
		g.steps("")
		time.Sleep(499 * time.Millisecond)
		g.steps("")
		check.Equal(t, "overdue", g.Overdue(), true)
		time.Sleep(time.Millisecond)
		g.steps("expire deleted")
	})
	scenario(t, "waits for a durable log, and does not hold up uploads", 1, func(t *testing.T, g *group) {
		check.NoError(t, g.commit(Op{OpExpire, Segment{End: segmentBytes}}))
		g.flushErr = syscall.EIO
		g.fails(syscall.EIO)
		g.flushErr, g.sealed = nil, 2*segmentBytes
		g.Fail(objstoretest.Delete, errBrokenLink)
		expectIs(t, errors.Join(g.step(), g.step()), errBrokenLink)
		check.Equal(t, "objects, garbage, end", fmt.Sprint(len(g.Keys()), len(g.catalog.Garbage), g.catalog.End),
			"2 1 1200000")
	})
	scenario(t, "of everything goes in batches, and spares other groups", 1, func(t *testing.T, g *group) {
		check.NoError(t, g.Put(t.Context(), "c/g2/0", strings.NewReader("x"), 1))
		g.catalog.Garbage = []string{"c/g2/0"}
		for i := range deleteBatch - 1 {
			g.catalog.Garbage = append(g.catalog.Garbage, fmt.Sprint("c/g/", i))
		}
		g.policy.Retire = true
		g.steps("retire", "deleted", "deleted", "")
		check.Equal(t, "objects", fmt.Sprint(g.Keys()), "[c/g2/0]")
	})
	scenario(t, "spares inherited objects until they are taken over", 3, func(t *testing.T, g *group) {
		g.catalog = g.catalog.Apply(InheritOp(g.catalog), 1).Apply(Op{OpExpire, Segment{End: segmentBytes}}, 1)
		expectIs(t, g.reupload(1), errInherited)
		g.catalog = g.catalog.Apply(Op{Kind: OpTakeOver}, 1)
		check.NoError(t, g.reupload(1))
		g.policy.Retire = true
		g.steps("retire", "deleted")
		check.Equal(t, "objects", len(g.Keys()), 1)
	})
}

func TestDamagedSegmentIsUploadedWithHoles(t *testing.T) {
	diskErr := errors.Join(ErrUnreadable, syscall.EIO)
	for name, c := range map[string]struct {
		err       error
		fillsDisk bool
		wait      time.Duration
	}{
		"after the wait for a repair": {ErrUnreadable, false, time.Minute},
		"later for a failing disk":    {diskErr, false, ioErrorWait},
		"earlier on a full disk":      {diskErr, true, fullDiskWait},
	} {
		scenario(t, name, 0, func(t *testing.T, g *group) {
			g.sealed, g.fillsDisk = segmentBytes, c.fillsDisk
			g.damaged = map[int64]error{
				recordBytes: c.err, 2 * recordBytes: c.err, 3 * recordBytes: c.err, 5 * recordBytes: c.err,
			}
			g.steps("plan")
			g.fails(ErrUnreadable)
			time.Sleep(c.wait - 1)
			g.fails(ErrUnreadable)
			time.Sleep(time.Nanosecond)
			g.steps("plan", "deleted add")
			check.Equal(t, "holes", fmt.Sprint(g.segment(0).Holes), "[{100000 400000} {500000 600000}]")
			want := bytes.Clone(logBytes[:segmentBytes])
			clear(want[recordBytes : 4*recordBytes])
			clear(want[5*recordBytes:])
			check.NoError(t, g.reupload(0))
			got := check.Must(g.Reader.AppendRange(nil, g.segment(0), 0, segmentBytes))
			check.Equal(t, "content is equal", bytes.Equal(got, want), true)
		})
	}
	scenario(t, "each after its own wait, and with the time of its predecessor", 0, func(t *testing.T, g *group) {
		g.sealed, g.policy.RepairWait, g.damaged[0] = 2*segmentBytes, 0, ErrUnreadable
		for at := int64(segmentBytes); at < g.sealed; at += recordBytes {
			g.damaged[at] = ErrUnreadable
		}
		for range 2 {
			g.steps("plan")
			g.fails(ErrUnreadable)
			g.steps("plan", "deleted add")
		}
		check.Equal(t, "times", fmt.Sprint(g.segment(1).MinTimeMs, g.segment(1).MaxTimeMs), "5000 5000")
	})
	scenario(t, "never for another error", 0, func(_ *testing.T, g *group) {
		g.sealed, g.policy.RepairWait, g.damaged[0] = segmentBytes, 0, errBrokenLink
		g.steps("plan")
		g.fails(errBrokenLink)
		g.fails(errBrokenLink)
	})
	b := newBuilder("k", 0, 1<<30)
	for i := range int64(maxHoles + 1) {
		check.Equal(t, "a further hole is refused", b.addHole(Hole{2 * i, 2*i + 1}) != nil, i == maxHoles)
	}
}

func TestReupload(t *testing.T) {
	scenario(t, "mends an object, and leaves other uploads alone", 2, func(t *testing.T, g *group) {
		g.lose(1)
		aborts := g.Calls(objstoretest.AbortUploads)
		check.NoError(t, errors.Join(g.reupload(1), g.verify(1)))
		check.Equal(t, "aborts", g.Calls(objstoretest.AbortUploads), aborts)
		g.steps("")
	})
	scenario(t, "refusals", 2, func(t *testing.T, g *group) {
		puts := g.Calls(objstoretest.Put)
		for want, edit := range map[string]func(*Segment){
			"whose backup":      func(s *Segment) { s.Key = "c/other/0" },
			"expired meanwhile": func(s *Segment) { s.Key += "x" },
			"differs":           func(s *Segment) { s.RecordBytes-- },
			"differs from":      func(s *Segment) { s.SummaryBytes-- },
			"differs from the":  func(s *Segment) { s.LastKeyed-- },
		} {
			s := *g.segment(0)
			edit(&s)
			expectText(t, g.Reupload(t.Context(), &s, 0), want)
		}
		expired := *g.segment(0)
		check.NoError(t, g.commit(Op{OpExpire, expired}))
		expectText(t, g.Reupload(t.Context(), &expired, 0), "expired meanwhile")
		g.lose(0)
		expectText(t, g.reupload(0), "lacks the group's earlier objects")
		check.Equal(t, "puts", g.Calls(objstoretest.Put), puts)
	})
}

func TestReplacement(t *testing.T) {
	// spoil leaves the second segment intact neither in the log nor in the bucket.
	spoil := func(g *group) {
		g.lose(1)
		g.damaged[segmentBytes] = ErrUnreadable
		expectIs(g.t, g.reupload(1), ErrUnreadable)
		g.fails(ErrUnreadable)
		time.Sleep(time.Minute)
	}
	scenario(t, "saves the rest of a segment, before further uploads", 2, func(t *testing.T, g *group) {
		spoil(g)
		g.sealed += segmentBytes
		g.Fail(objstoretest.Put, errBrokenLink)
		expectIs(t, g.step(), errBrokenLink)
		g.fails(errBrokenLink)
		g.Heal()
		g.steps("replace plan", "add")
		s := g.segment(1)
		check.Equal(t, "holes and times", fmt.Sprint(s.Holes, s.MinTimeMs, s.MaxTimeMs), "[{600000 700000}] 6000 11000")
		check.NoError(t, g.verify(1))
	})
	scenario(t, "is not needed after a repair of the log", 2, func(_ *testing.T, g *group) {
		spoil(g)
		clear(g.damaged)
		g.steps("", "")
	})
	scenario(t, "waits during an outage, and yields to another replica's upload", 2, func(t *testing.T, g *group) {
		s := g.segment(1)
		data := check.Must(io.ReadAll(check.Must(g.Get(t.Context(), s.Key, 0, s.ObjectBytes()))))
		spoil(g)
		g.Fail(objstoretest.Get, errBrokenLink)
		g.fails(errBrokenLink)
		g.Heal()
		check.NoError(t, g.Put(t.Context(), s.Key, bytes.NewReader(data), s.ObjectBytes()))
		g.steps("")
	})
	// refuseKey leaves the second object unreadable after all but the last attempt to mend it.
	refuseKey := func(g *group) {
		g.deny(1)
		check.Equal(g.t, "fault", FaultOf(g.verify(1)), Unreadable)
		for range maxFailedMends {
			g.steps("")
			expectIs(g.t, g.reupload(1), errBrokenLink)
		}
	}
	scenario(t, "gives an unreadable object another key", 2, func(t *testing.T, g *group) {
		refuseKey(g)
		g.steps("plan replace", "")
		check.NoError(t, g.verify(1))
		check.Equal(t, "holes", len(g.segment(1).Holes), 0)
	})
	scenario(t, "then waits for the repair of new damage", 2, func(t *testing.T, g *group) {
		refuseKey(g)
		g.Fail(objstoretest.Put, errBrokenLink)
		expectIs(t, g.step(), errBrokenLink)
		g.Heal()
		g.damaged[segmentBytes], g.unsent = ErrUnreadable, nil
		g.fails(ErrUnreadable)
		g.fails(ErrUnreadable)
		time.Sleep(time.Minute)
		g.steps("plan replace")
	})
}

func TestGiveUp(t *testing.T) {
	giveUp := func(g *group) error { return g.GiveUp(g.t.Context(), g.segment(0).Key) }
	scenario(t, "only of a listed object with a lasting fault and no other copy", 2, func(t *testing.T, g *group) {
		expectText(t, g.GiveUp(t.Context(), "c/g/unknown"), "does not list")
		expectText(t, giveUp(g), "is intact")
		g.refuse = func(string, int64) error { g.refuse = nil; return objstore.ErrNotFound }
		expectText(t, giveUp(g), "did not recur")
		g.Fail(objstoretest.Get, errBrokenLink)
		expectText(t, giveUp(g), "while cold storage fails")
		g.Heal()
		g.lose(0)
		g.holder = "b1"
		expectText(t, giveUp(g), "b1 still has its segment")
		g.catalog.InheritedTo = segmentBytes
		check.NoError(t, giveUp(g))
		check.Equal(t, "segments and garbage", fmt.Sprint(len(g.catalog.Segments), g.catalog.Start, g.catalog.Garbage),
			"1 600000 []")
	})
	scenario(t, "of an unreadable object after five minutes", 2, func(t *testing.T, g *group) {
		g.deny(0)
		expectText(t, giveUp(g), "still fails in 5m0s")
		time.Sleep(unreadableWait - time.Second)
		expectText(t, giveUp(g), "still fails in 1s")
		time.Sleep(time.Second)
		check.NoError(t, giveUp(g))
	})
}

func TestCheckLocation(t *testing.T) {
	const lacks = "lacks the group's earlier objects"
	scenario(t, "looks for some of the objects", 0, func(t *testing.T, g *group) {
		for i := range int64(17) {
			g.catalog.Segments = append(g.catalog.Segments, Segment{Key: fmt.Sprint(i), Base: i, End: i + 1})
		}
		var tried []string
		errs := map[string]error{}
		g.refuse = func(key string, _ int64) error { tried = append(tried, key); return errs[key] }
		expectText(t, g.CheckLocation(t.Context()), lacks)
		check.Equal(t, "samples", fmt.Sprint(tried), "[16 0 3 6 9 12 15]")
		g.MayRefill = true
		check.NoError(t, g.CheckLocation(t.Context()))
		errs["16"] = errBrokenLink
		expectIs(t, g.CheckLocation(t.Context()), errBrokenLink)
		errs["15"] = objstore.ErrArchived
		check.NoError(t, g.CheckLocation(t.Context()))
		errs["0"] = errBrokenLink
		expectIs(t, g.CheckLocation(t.Context()), errBrokenLink)
		clear(errs)
		g.oldest = 1
		expectText(t, g.CheckLocation(t.Context()), lacks)
	})
	scenario(t, "precedes each upload", 1, func(t *testing.T, g *group) {
		g.lose(0)
		g.sealed += segmentBytes
		g.steps("plan")
		expectText(t, g.step(), lacks)
		check.Equal(t, "objects", len(g.Keys()), 0)
	})
}

func TestCheckAccess(t *testing.T) {
	scenario(t, "leaves nothing behind", 0, func(t *testing.T, g *group) {
		check.NoError(t, errors.Join(g.CheckAccess(t.Context(), "b1")))
		check.Equal(t, "objects", len(g.Keys()), 0)
		g.Fail(objstoretest.Put, errBrokenLink)
		_, err := g.CheckAccess(t.Context(), "b1")
		expectIs(t, err, errBrokenLink)
	})
}
