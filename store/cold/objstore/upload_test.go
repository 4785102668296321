package objstore_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/cold/objstore"
	"github.com/castor-mq/castor/store/cold/objstore/objstoretest"
)

const partBytes = 8 << 20

func TestMain(m *testing.M) {
	minio.DefaultRetryUnit, minio.DefaultRetryCap = time.Millisecond, time.Millisecond
	os.Exit(m.Run())
}

// uploader is a store and its bucket, which counts the requests for each part.
type uploader struct {
	*testing.T
	store  objstore.Store
	bucket *objstoretest.Bucket
	data   []byte

	mu       sync.Mutex
	requests map[string]int
}

// newUploader has data for two parts.
func newUploader(t *testing.T) *uploader {
	u := &uploader{T: t, bucket: objstoretest.NewBucket(t), data: make([]byte, partBytes+1)}
	u.store = open(t, s3Config(u.bucket.URL))
	return u
}

// throttle refuses the next n requests for a part, and restarts the count.
func (u *uploader) throttle(part string, n int) {
	u.requests = map[string]int{}
	u.bucket.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		number := r.URL.Query().Get("partNumber")
		if number == "" {
			return false
		}
		u.mu.Lock()
		defer u.mu.Unlock()
		u.requests[number]++
		return number == part && u.requests[number] <= n && objstoretest.Refuse(w, 503, "SlowDown")
	})
}

func (u *uploader) put() error {
	return u.store.Put(u.Context(), "a", bytes.NewReader(u.data), int64(len(u.data)))
}

// failPart makes a Put fail at its second part.
func (u *uploader) failPart() {
	u.Helper()
	u.throttle("2", 1000)
	if err := u.put(); err == nil || errors.Is(err, objstore.ErrUnconfirmed) || u.bucket.Uploads() != 1 {
		u.Fatalf("Put returned %v and left %d uploads", err, u.bucket.Uploads())
	}
	u.throttle("", 0)
}

func (u *uploader) wantPut(requests map[string]int) {
	u.Helper()
	check.NoError(u.T, u.put())
	got, err := objstoretest.Read(u.Context(), u.bucket, "prefix/a", 0, len(u.data))
	if !bytes.Equal(got, u.data) || !maps.Equal(u.requests, requests) || u.bucket.Uploads() != 0 {
		u.Errorf("equal data: %t (%v), requests by part: %v, open uploads: %d",
			bytes.Equal(got, u.data), err, u.requests, u.bucket.Uploads())
	}
}

func TestS3(t *testing.T) {
	objstoretest.Run(t, func(t *testing.T) objstore.Store { return open(t, s3Config(objstoretest.NewBucket(t).URL)) })
}

func TestThrottledPartIsRepeated(t *testing.T) {
	u := newUploader(t)
	u.throttle("2", 15)
	u.wantPut(map[string]int{"1": 1, "2": 16})
}

func TestFailedPutIsResumed(t *testing.T) {
	for name, test := range map[string]struct {
		change    func(*uploader)
		firstPart bool // Whether it is sent again.
	}{
		"same data":   {func(*uploader) {}, false},
		"other data":  {func(u *uploader) { u.data[0]++ }, true},
		"other size":  {func(u *uploader) { u.data = append(u.data, 1) }, true},
		"part failed": {(*uploader).failPart, false},
		"cancelled": {func(u *uploader) {
			ctx, cancel := context.WithCancel(u.Context())
			cancel()
			if u.store.Put(ctx, "a", bytes.NewReader(u.data), int64(len(u.data))) == nil {
				u.Error("a cancelled Put succeeded")
			}
		}, false},
		"completion failed": {func(u *uploader) {
			u.bucket.Fail(objstoretest.Put, io.ErrClosedPipe)
			if err := u.put(); !errors.Is(err, objstore.ErrUnconfirmed) {
				u.Errorf("Put returned %v", err)
			}
			u.bucket.Heal()
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			u := newUploader(t)
			u.failPart()
			test.change(u)
			want := map[string]int{"2": 1}
			if test.firstPart {
				want["1"] = 1
			}
			u.wantPut(want)
		})
	}
}

func TestLostUploadStartsOver(t *testing.T) {
	u := newUploader(t)
	u.failPart()
	check.NoError(t, open(t, s3Config(u.bucket.URL)).AbortUploads(t.Context(), "a", time.Now().Add(time.Hour)))
	u.wantPut(map[string]int{"1": 1, "2": 2})
}

func TestLostPartStartsOver(t *testing.T) {
	u := newUploader(t)
	u.failPart()
	u.bucket.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		return r.Method == http.MethodPost && r.URL.Query().Get("uploadId") == "1" &&
			objstoretest.Refuse(w, 400, "InvalidPart")
	})
	u.wantPut(nil)
}

func TestAbandonedUploadIsAborted(t *testing.T) {
	u := newUploader(t)
	u.failPart()
	check.NoError(t, u.store.(io.Closer).Close())
	u.throttle("2", 1000)
	if u.bucket.Uploads() != 0 || u.put() == nil || u.bucket.Uploads() != 0 {
		t.Error("a closed store has left an upload")
	}
	u.store = open(t, s3Config(u.bucket.URL))
	objstore.SetAbandonAfter(u.store, time.Millisecond)
	if u.put() == nil {
		t.Error("Put succeeded")
	}
	check.Eventually(t, "the upload is aborted", func() bool { return u.bucket.Uploads() == 0 })
}

type watchedZeros struct {
	zeros
	progress *atomic.Int64
}

func (z watchedZeros) Progressed() { z.progress.Add(1) }

func TestPartsAreSentInParallel(t *testing.T) {
	bucket := objstoretest.NewBucket(t)
	var arrived atomic.Int64
	four := make(chan struct{})
	bucket.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if r.Method != http.MethodPut {
			return false
		}
		_, _ = io.Copy(io.Discard, r.Body)
		if arrived.Add(1) == 4 {
			close(four)
		}
		select {
		case <-four:
			return true
		case <-time.After(10 * time.Second):
			return objstoretest.Refuse(w, 400, "NotInParallel")
		}
	})
	source := watchedZeros{progress: new(atomic.Int64)}
	check.NoError(t, open(t, s3Config(bucket.URL)).Put(t.Context(), "a", source, 4*partBytes+1))
	if source.progress.Load() < 5 {
		t.Errorf("five parts made progress %d times", source.progress.Load())
	}
}

func TestRepetitionIsNoProgress(t *testing.T) {
	s := open(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		objstoretest.Refuse(w, 503, "SlowDown")
	}))
	source := watchedZeros{progress: new(atomic.Int64)}
	if err := s.Put(t.Context(), "a", source, 1); err == nil || source.progress.Load() != 1 {
		t.Errorf("progress was made %d times: %v", source.progress.Load(), err)
	}
}
