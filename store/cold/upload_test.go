package cold

import (
	"bytes"
	"context"
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/store/cold/objstore"
	"github.com/castor-mq/castor/store/cold/objstore/objstoretest"
)

var errBrokenLink = errors.New("broken link")

// flakyStore breaks each read after streamBytes, and all reads once budget is used up.
type flakyStore struct {
	*objstoretest.Mem
	streamBytes  int64
	budget, read atomic.Int64
	afterPut     func(source io.ReaderAt) error
}

func (s *flakyStore) Put(ctx context.Context, key string, r io.ReaderAt, size int64) error {
	if err := s.Mem.Put(ctx, key, r, size); err != nil || s.afterPut == nil {
		return err
	}
	return s.afterPut(r)
}

func (s *flakyStore) Get(ctx context.Context, key string, offset, n int64) (io.ReadCloser, error) {
	if s.budget.Add(-1) < 0 {
		return nil, errBrokenLink
	}
	body, err := s.Mem.Get(ctx, key, offset, n)
	if err != nil {
		return nil, err
	}
	s.read.Add(min(n, s.streamBytes))
	return io.NopCloser(io.MultiReader(io.LimitReader(body, s.streamBytes), iotest.ErrReader(errBrokenLink))), nil
}

func newFlakyStore(reads int64) *flakyStore {
	s := &flakyStore{Mem: objstoretest.NewMem(), streamBytes: 2 * frameSize}
	s.budget.Store(reads)
	return s
}

func attemptUpload(t *testing.T, s objstore.Store, o *object) error {
	transfer := newTransfer(t.Context(), 0)
	defer transfer.close()
	return (&Archiver{Objects: s}).putAndVerify(transfer, o)
}

func TestBrokenReadBackIsResumed(t *testing.T) {
	o, _ := sampleObject((2*minSpanBlocks + 1) * blockSize)
	s := newFlakyStore(5)
	if err := attemptUpload(t, s, o); !errors.Is(err, errBrokenLink) || len(o.upload.unverified) != 2 {
		t.Fatalf("%d streams: %v", len(o.upload.unverified), err)
	}
	s.budget.Store(1000)
	err := attemptUpload(t, s, o)
	if err != nil || s.Calls(objstoretest.Put) != 1 || s.read.Load() != o.ObjectBytes() {
		t.Errorf("%d puts, %d of %d bytes read: %v", s.Calls(objstoretest.Put), s.read.Load(), o.ObjectBytes(), err)
	}
}

// After another error, such as a failed sync, an object that can be read need not be durable.
func TestOnlyAnUnconfirmedPutIsNotRepeated(t *testing.T) {
	for failure, puts := range map[error]int{objstore.ErrUnconfirmed: 1, errBrokenLink: 2} {
		o, _ := sampleObject(3 * blockSize)
		s := newFlakyStore(1000)
		s.afterPut = func(io.ReaderAt) error { s.afterPut = nil; return failure }
		first, second := attemptUpload(t, s, o), attemptUpload(t, s, o)
		if first == nil || second != nil || s.Calls(objstoretest.Put) != puts || s.read.Load() != o.ObjectBytes() {
			t.Errorf("%d puts, %d bytes read: %v, then %v", s.Calls(objstoretest.Put), s.read.Load(), first, second)
		}
	}
}

func TestObjectThatGoesBadDuringReadBackIsReplaced(t *testing.T) {
	o, _ := sampleObject(3 * blockSize)
	replace := func(size int64) func(*objstoretest.Mem) {
		return func(m *objstoretest.Mem) { _ = m.Put(t.Context(), o.Key, bytes.NewReader(make([]byte, size)), size) }
	}
	for want, spoil := range map[error]func(*objstoretest.Mem){
		objstore.ErrNotFound: func(m *objstoretest.Mem) { _ = m.Delete(t.Context(), o.Key) },
		objstore.ErrArchived: func(m *objstoretest.Mem) { m.SetArchived(o.Key, true) },
		objstore.ErrShort:    replace(1),
		ErrCorrupt:           replace(o.ObjectBytes()),
	} {
		s := newFlakyStore(1)
		first := attemptUpload(t, s, o)
		spoil(s.Mem)
		s.budget.Store(1000)
		second, third := attemptUpload(t, s, o), attemptUpload(t, s, o)
		if !errors.Is(first, errBrokenLink) || !errors.Is(second, want) || third != nil {
			t.Errorf("%v: got %v, %v, %v", want, first, second, third)
		}
	}
}

func TestUploadsAreAbortedOnlyBeforeAndAfter(t *testing.T) {
	o, _ := sampleObject(100)
	s := newFlakyStore(1000)
	s.Fail(objstoretest.Put, errBrokenLink)
	first, second := attemptUpload(t, s, o), attemptUpload(t, s, o)
	if first == nil || second == nil || s.Calls(objstoretest.AbortUploads) != 1 {
		t.Errorf("two failed attempts aborted %d times", s.Calls(objstoretest.AbortUploads))
	}
	s.Heal()
	if err := attemptUpload(t, s, o); err != nil || s.Calls(objstoretest.AbortUploads) != 2 {
		t.Errorf("aborted %d times: %v", s.Calls(objstoretest.AbortUploads), err)
	}
}

func TestSlowPutIsNoStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, _ := sampleObject(100)
		s := newFlakyStore(1000)
		s.afterPut = func(source io.ReaderAt) error {
			for range 4 {
				time.Sleep(stallTimeout / 2)
				source.(objstore.Watcher).Progressed()
			}
			return nil
		}
		if err := attemptUpload(t, s, o); err != nil {
			t.Error(err)
		}
	})
}
