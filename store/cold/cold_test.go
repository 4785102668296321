package cold

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"reflect"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/cold/objstore"
	"github.com/castor-mq/castor/store/cold/objstore/objstoretest"
)

var sampleEntry = Entry{
	Queue: QueueName{"T", 3}, QueueOffset: 7, Messages: 2, Phy: 5, Size: 91, StoreTimeMs: 1e12,
	TagsHash: -4, DelayLevel: -1, KeyHashes: []int32{1, 1 << 30},
}

func sampleObject(size int) (*object, []byte) {
	records := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(records)
	b := newBuilder("c/g/0", 0, 1<<30)
	b.AddRecord(records[:100], 1)
	b.AddRecord(records[100:], 2)
	b.AddEntry(&sampleEntry)
	return b.finish(bytes.NewReader(records)), records
}

func readerOf(t *testing.T, o *object, cacheBytes int64) (*Reader, *objstoretest.Mem) {
	bucket := objstoretest.NewMem()
	open := func() (objstore.Store, error) { return bucket, nil }
	cfg := Config{Open: open, CacheBytes: cacheBytes, ReadTimeout: 30 * time.Second}
	r, err := NewReader(cfg, func() *Catalog { return new(Catalog) }, zap.NewNop())
	if err = errors.Join(err, bucket.Put(t.Context(), o.Key, o, o.ObjectBytes())); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.Close() })
	return r, bucket
}

func TestObjectRoundTrip(t *testing.T) {
	small, _ := sampleObject(100)
	for _, size := range []int{100, blockSize - len(small.summary), blockSize - 1, blockSize, 3*blockSize + 1} {
		o, records := sampleObject(size)
		r, _ := readerOf(t, o, frameSize)
		got, err := r.AppendRange(nil, &o.Segment, 1, size-1)
		if err != nil || !bytes.Equal(got, records[1:]) || r.Stats().CacheBytes > frameSize {
			t.Errorf("%d bytes: %v, %+v", size, err, r.Stats())
		}
		summary, err := r.Summary(t.Context(), &o.Segment)
		var entry Entry
		err = errors.Join(err, o.EachEntry(summary, func(e *Entry) error { entry = *e; return nil }))
		if err != nil || !reflect.DeepEqual(entry, sampleEntry) {
			t.Errorf("%d bytes: %+v, %v", size, entry, err)
		}
	}
	whole, err := io.ReadAll(io.NewSectionReader(small, 0, small.ObjectBytes()))
	err = errors.Join(err, iotest.TestReader(io.NewSectionReader(small, 0, small.ObjectBytes()), whole))
	if err != nil {
		t.Error(err)
	}
}

func TestObjectUnderAnotherKeyIsCorrupt(t *testing.T) {
	o, _ := sampleObject(100)
	o.Key = "c/g/1"
	r, _ := readerOf(t, o, 0)
	if err := r.Verify(t.Context(), &o.Segment, 0); !errors.Is(err, ErrCorrupt) {
		t.Fatal(err)
	}
}

func TestHangingStoreBlocksOneReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, _ := sampleObject(4 * blockSize)
		r, bucket := readerOf(t, o, 64<<20)
		expect := func(block int64, want error, wait time.Duration) {
			start := time.Now()
			_, err := r.AppendRange(nil, &o.Segment, block*blockSize, 1)
			if !errors.Is(err, want) || time.Since(start) != wait {
				t.Errorf("block %d: %v after %v, want %v after %v", block, err, time.Since(start), want, wait)
			}
		}
		expect(0, nil, 0)
		bucket.Hang(objstoretest.Get)
		expect(1, ErrUnavailable, r.cfg.ReadTimeout)
		expect(2, ErrUnavailable, 0)
		expect(0, nil, 0)
		time.Sleep(trialInterval)
		go expect(2, nil, time.Second)
		time.Sleep(time.Second)
		expect(3, ErrUnavailable, 0)
		bucket.Heal()
		synctest.Wait()
		expect(3, nil, 0)
		bucket.Hang(objstoretest.Get)
		expect(1, nil, 0) // The load that timed out has filled the cache.
	})
}

func TestReadAheadOnlyForDenseReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, _ := sampleObject(9 * blockSize)
		r, bucket := readerOf(t, o, 64<<20)
		for _, c := range []struct{ records, loads int }{{2, 0}, {32, readAheadBlocks}, {32, readAheadBlocks}} {
			r.ReadAhead(&o.Segment, 0, 2*blockSize, c.records)
			if synctest.Wait(); bucket.Calls(objstoretest.Get) != c.loads {
				t.Errorf("%+v: %d loads", c, bucket.Calls(objstoretest.Get))
			}
		}
	})
}

func TestTransferIsPacedAndEndsOnStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		transfer, start := newTransfer(t.Context(), 10), time.Now()
		defer transfer.close()
		if err := errors.Join(transfer.advance(1000), transfer.advance(1000)); err != nil {
			t.Fatal(err)
		}
		<-transfer.ctx.Done()
		if got := time.Since(start).Round(time.Second); got != 200*time.Second+stallTimeout {
			t.Errorf("the transfer ended after %v", got)
		}
	})
}

func TestRunningTransferFollowsACorrectedRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var rate atomic.Int64
		rate.Store(1)
		time.AfterFunc(9500*time.Millisecond, func() { rate.Store(500) })
		transfer := (&Reader{Rate: rate.Load}).newTransfer(t.Context(), 1)
		defer transfer.close()
		start := time.Now()
		check.NoError(t, errors.Join(transfer.advance(1000), transfer.advance(1000)))
		check.Equal(t, "the duration", time.Since(start).Round(time.Second), 12*time.Second)
	})
}

func TestShutdownDoesNotWaitForHangingMount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mount := make(chan error)
		defer close(mount)
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if err := interruptible(ctx, func() error { return <-mount }); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
	})
}

func sampleCatalog() *Catalog {
	c := &Catalog{}
	for at, op := range []Op{
		{OpBegin, Segment{Base: 10}},
		{OpPlan, Segment{Key: "replaced", Base: 10}},
		{OpPlan, Segment{Key: "a", Base: 10}},
		{OpAdd, Segment{Key: "replaced", Base: 10, End: 20}},
		{OpAdd, Segment{Key: "a", Base: 10, End: 20}},
		{OpAdd, Segment{Key: "a", Base: 10, End: 20}},
		{OpPlan, Segment{Key: "late", Base: 10}},
		{OpBegin, Segment{Base: 10}},
		{OpDeleted, Segment{Key: "a"}},
		{OpPlan, Segment{Key: "b", Base: 20}},
	} {
		c = c.Apply(op, int64(at))
	}
	return c
}

func TestOutdatedOperationsHaveNoEffect(t *testing.T) {
	want := &Catalog{
		Version: 10, Active: true, Start: 10, End: 20, Segments: []Segment{{Key: "a", Base: 10, End: 20, AddedAt: 4}},
		Planned: Segment{Key: "b", Base: 20}, Garbage: []string{"replaced"},
	}
	if got, err := DecodeCatalog(sampleCatalog().Encode(nil)); err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("%+v, %v", got, err)
	}
}

func FuzzDecode(f *testing.F) {
	o, _ := sampleObject(1000)
	f.Add(o.summary)
	f.Add(sampleCatalog().Encode(nil))
	f.Add(level3Catalog().Encode(nil))
	f.Add([]byte(Op{OpAdd, Segment{Key: "b", Base: 20, End: 30}}.Encode()))
	f.Fuzz(func(t *testing.T, data []byte) {
		roundTrip := func(c *Catalog) {
			again, err := DecodeCatalog(c.Encode(nil))
			if err != nil || !bytes.Equal(again.Encode(nil), c.Encode(nil)) {
				t.Fatalf("%+v: %v", c, err)
			}
		}
		if c, err := DecodeCatalog(data); err == nil {
			roundTrip(c)
		}
		if op, err := DecodeOp(string(data)); err == nil {
			roundTrip(sampleCatalog().Apply(op, 100))
		}
		var end int64
		_ = o.EachEntry(data, func(e *Entry) error {
			if e.Phy < end || e.Size <= 0 || e.Phy+e.Size > o.RecordBytes {
				t.Fatalf("%+v follows a record that ends at %d", e, end)
			}
			end = e.Phy + e.Size
			return nil
		})
	})
}

func TestAdoptedObjectNeverStaysGarbage(t *testing.T) {
	segment := Segment{Key: "new", End: 10}
	c := new(Catalog).Apply(Op{Kind: OpBegin}, 0)
	if c.Adopt([]Segment{segment}, 9) != c || c.Adopt([]Segment{{Key: "gap", Base: 10, End: 20}}, 20) != c {
		t.Error("an unconfirmed or detached segment was adopted")
	}
	c = c.Adopt([]Segment{segment}, 10)
	for _, op := range []Op{{Kind: OpRetire}, {Kind: OpBegin}, {OpPlan, segment}, {OpAdd, segment}} {
		c = c.Apply(op, 0)
	}
	if len(c.Garbage) > 0 || c.Find(0) == nil {
		t.Errorf("catalog %+v", c)
	}
}

func TestOneObjectDoesNotHoldBackTheOthers(t *testing.T) {
	now, refused := time.Now(), errors.New("access denied")
	var b breaker
	for _, key := range []string{"a", "b"} {
		b.record(now, key, objstore.ErrArchived)
	}
	if err := b.admit(now, "c", time.Second); err != nil {
		t.Errorf("after two archived objects: %v", err)
	}
	b.record(now, "a", refused)
	if own, other := b.admit(now, "a", time.Second), b.admit(now, "b", time.Second); own == nil || other != nil {
		t.Errorf("after one refused object: %v and %v", own, other)
	}
	if b.record(now, "b", refused); b.admit(now, "c", time.Second) == nil {
		t.Error("two failures in a row did not open the breaker")
	}
}

func level3Catalog() *Catalog {
	c := sampleCatalog()
	for _, op := range []Op{
		{OpDeleteTopic, Segment{Key: "T", Base: 25}},
		{OpDeleteTopic, Segment{Key: "T", Base: 25}},
		{OpAdd, Segment{Key: "b", Base: 20, End: 30, Holes: []Hole{{21, 22}, {25, 30}}}},
		{OpInherit, Segment{End: 20}},
		{Kind: OpSetHours},
		{OpSetDeleteAll, Segment{Base: 1}},
	} {
		decoded, _ := DecodeOp(op.Encode())
		c = c.Apply(decoded, 99)
	}
	return c
}

func TestLevel3IsEncodedOnlyWhenUsed(t *testing.T) {
	want := level3Catalog()
	got, err := DecodeCatalog(want.Encode(nil))
	if err != nil || !reflect.DeepEqual(got, want) || len(got.Deletions) != 1 || len(got.Segments[1].Holes) != 2 ||
		len(got.Inherited()) != 1 || got.Retention != (Retention{-1, 99, true}) {
		t.Errorf("%+v, %v", got, err)
	}
	if extra := sampleCatalog().appendLevel3(nil); len(extra) > 0 {
		t.Errorf("a catalog of level 2 ends with %x", extra)
	}
}

func TestReplacementHasTheSameEffectAfterAnAdoption(t *testing.T) {
	partial := Segment{Key: "a" + partialSuffix, Base: 10, End: 20, Holes: []Hole{{11, 12}}}
	replace, err := DecodeOp(Op{OpReplace, partial}.Encode())
	if err != nil {
		t.Fatalf("%+v, %v", replace, err)
	}
	partial.AddedAt = 51
	planned := sampleCatalog().Apply(Op{OpPlan, Segment{Key: partial.Key, Base: 20}}, 50)
	for _, before := range []*Catalog{planned, planned.Adopt([]Segment{{Key: "c", Base: 20, End: 30}}, 30)} {
		c := before.Apply(replace, 51)
		if !reflect.DeepEqual(c.Segments[0], partial) || c.Planned.Key != "" || before.Segments[0].Key != "a" ||
			!reflect.DeepEqual(c.Garbage, []string{"replaced", "b"}) {
			t.Errorf("%+v", c)
		}
	}
	if c := planned.Apply(Op{OpExpire, Segment{End: 20}}, 51).Apply(replace, 52); len(c.Segments) > 0 {
		t.Errorf("an expired segment has returned: %+v", c)
	}
}
