package objstoretest

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/castor-mq/castor/store/cold/objstore"
)

// largeBytes is large enough for a multipart upload.
const largeBytes = 9<<20 + 17

// Run tests the contract of objstore.Store. Each call of open must return an empty store.
func Run(t *testing.T, open func(*testing.T) objstore.Store) {
	for name, test := range map[string]func(suite){
		"Ranges": suite.ranges, "Delete": suite.delete, "List": suite.list, "InvalidKeys": suite.invalidKeys,
		"InterruptedPut": suite.interruptedPut, "ConcurrentPuts": suite.concurrentPuts,
		"Cancelled": suite.cancelled, "AbortUploads": suite.abortUploads,
	} {
		t.Run(name, func(t *testing.T) { test(suite{t, open(t)}) })
	}
}

// Read returns n bytes of an object.
func Read(ctx context.Context, s objstore.Store, key string, offset, n int) ([]byte, error) {
	r, err := s.Get(ctx, key, int64(offset), int64(n))
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(r)
	return data, errors.Join(err, r.Close())
}

type suite struct {
	*testing.T
	store objstore.Store
}

func random(seed byte, n int) []byte {
	data := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(data)
	return data
}

func (s suite) check(err error) {
	s.Helper()
	if err != nil {
		s.Error(err)
	}
}

func (s suite) put(key string, data []byte) {
	s.Helper()
	s.check(s.store.Put(s.Context(), key, bytes.NewReader(data), int64(len(data))))
}

func (s suite) wantData(key string, offset int, want []byte) {
	s.Helper()
	if got, err := Read(s.Context(), s.store, key, offset, len(want)); err != nil || !bytes.Equal(got, want) {
		s.Errorf("%d bytes at %d of %q differ (error: %v)", len(want), offset, key, err)
	}
}

func (s suite) wantKeys(prefix string, want ...string) {
	s.Helper()
	var got []string
	s.check(s.store.List(s.Context(), prefix, func(o objstore.Object) error {
		got = append(got, o.Key)
		return nil
	}))
	slices.Sort(got)
	if !slices.Equal(got, want) {
		s.Errorf("List(%q) = %q, want %q", prefix, got, want)
	}
}

func (s suite) ranges() {
	for i, size := range []int{0, 1, largeBytes, 1000} {
		data := random(byte(i), size)
		s.put("a/b", data)
		s.wantData("a/b", 0, data)
		s.wantData("a/b", 0, data[:min(1, size)])
		s.wantData("a/b", size/3, data[size/3:size/2])
		for _, offset := range []int{max(0, size-1), size, size + 10, -1} {
			_, err := Read(s.Context(), s.store, "a/b", offset, 2)
			if err == nil || errors.Is(err, objstore.ErrNotFound) ||
				errors.Is(err, objstore.ErrShort) != (offset >= 0) {
				s.Errorf("2 bytes at %d of %d: error %v", offset, size, err)
			}
		}
	}
}

func (s suite) delete() {
	s.put("a/b", []byte("1"))
	s.put("a/bc", []byte("2"))
	for _, key := range []string{"a/b", "a/b", "never/stored"} {
		s.check(s.store.Delete(s.Context(), key))
		if _, err := s.store.Get(s.Context(), key, 0, 1); !errors.Is(err, objstore.ErrNotFound) {
			s.Errorf("Get(%q) after Delete: %v", key, err)
		}
	}
	s.wantKeys("", "a/bc")
}

func (s suite) list() {
	s.wantKeys("")
	keys := []string{"a/1", "a/b/2", "ab/3", "c %2F+&|主题/4"}
	for _, key := range keys {
		s.put(key, []byte(key))
		s.wantData(key, 0, []byte(key))
	}
	s.wantKeys("", keys...)
	s.wantKeys("a", keys[:3]...)
	s.wantKeys("a/", keys[:2]...)
	s.wantKeys("a/b/2", keys[1])
	s.wantKeys("missing/")
	calls := 0
	stop := errors.New("stop")
	err := s.store.List(s.Context(), "", func(o objstore.Object) error {
		calls++
		if o.Size != int64(len(o.Key)) || o.Modified.IsZero() {
			s.Errorf("listed %+v", o)
		}
		return stop
	})
	if calls != 1 || !errors.Is(err, stop) {
		s.Errorf("List made %d calls and returned %v", calls, err)
	}
}

func (s suite) invalidKeys() {
	for _, key := range []string{"", ".", "../a", "a/../b", "a/", "a//b", "a/.b", "a\n", "\xff"} {
		_, err := s.store.Get(s.Context(), key, 0, 1)
		if err == nil || errors.Is(err, objstore.ErrNotFound) || s.store.Delete(s.Context(), key) == nil ||
			s.store.Put(s.Context(), key, bytes.NewReader(nil), 0) == nil {
			s.Errorf("the key %q was accepted", key)
		}
	}
}

// hookedSource is largeBytes of zeros. It calls itself before it yields the last byte.
type hookedSource func()

func (h hookedSource) ReadAt(p []byte, offset int64) (int, error) {
	if offset+int64(len(p)) == largeBytes {
		h()
	}
	clear(p)
	return len(p), nil
}

func (s suite) interruptedPut() {
	s.put("old", []byte("kept"))
	if s.store.Put(s.Context(), "new", bytes.NewReader([]byte("short")), 6) == nil {
		s.Error("Put accepted a short source")
	}
	ctx, cancel := context.WithCancel(s.Context())
	defer cancel()
	if err := s.store.Put(ctx, "old", hookedSource(cancel), largeBytes); !errors.Is(err, context.Canceled) {
		s.Errorf("cancelled Put: %v", err)
	}
	s.wantKeys("", "old")
	s.wantData("old", 0, []byte("kept"))
}

func (s suite) concurrentPuts() {
	const size = 2 << 20
	var wg sync.WaitGroup
	for i := range byte(3) {
		wg.Go(func() { s.put("a/b", bytes.Repeat([]byte{i}, size)) })
	}
	wg.Wait()
	if got, err := Read(s.Context(), s.store, "a/b", 0, size); err != nil || bytes.Count(got, got[:1]) != size {
		s.Errorf("the object is not that of a single Put (error: %v)", err)
	}
}

func (s suite) cancelled() {
	s.put("a", []byte("1"))
	ctx, cancel := context.WithCancel(s.Context())
	cancel()
	_, err := s.store.Get(ctx, "a", 0, 1)
	for i, err := range []error{
		err, s.store.Delete(ctx, "a"), s.store.AbortUploads(ctx, "", time.Now()),
		s.store.List(ctx, "", func(objstore.Object) error { return nil }),
	} {
		if !errors.Is(err, context.Canceled) {
			s.Errorf("call %d returned %v", i, err)
		}
	}
}

func (s suite) abortUploads() {
	past := time.Now().Add(-time.Hour)
	future := time.Now().Add(time.Hour)
	s.check(s.store.Put(s.Context(), "a/kept", hookedSource(func() {
		s.wantKeys("")
		s.check(s.store.AbortUploads(s.Context(), "a/", past))
		s.check(s.store.AbortUploads(s.Context(), "a/other", future))
	}), largeBytes))
	if _, inMemory := s.store.(*Mem); !inMemory {
		abort := hookedSource(func() { s.check(s.store.AbortUploads(s.Context(), "a/", future)) })
		// A server may let parts that are under way revive the upload. The object must then be whole.
		if s.store.Put(s.Context(), "a/aborted", abort, largeBytes) == nil {
			s.wantData("a/aborted", largeBytes-1, []byte{0})
			s.check(s.store.Delete(s.Context(), "a/aborted"))
		}
	}
	s.wantKeys("", "a/kept")
}
