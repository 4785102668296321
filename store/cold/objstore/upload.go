package objstore

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"golang.org/x/sync/errgroup"
)

const (
	// A Put sends parallelParts parts of partBytes at a time, and holds only those in memory.
	partBytes     = 8 << 20
	parallelParts = 4
	maxParts      = 10000

	// abortTimeout bounds the abort of an upload. AbortUploads removes the remainder.
	abortTimeout = time.Second
	// defaultAbandonAfter is how long a failed upload is kept after its last finished part.
	defaultAbandonAfter = time.Hour
)

// upload is a multipart upload. The client's own parallel upload is not used, because it sends no
// Content-MD5 and aborts everything when one part fails.
type upload struct {
	name, id string
	size     int64
	parts    []part      // Each element belongs to the goroutine that sends the part.
	abandon  *time.Timer // It runs while the upload is suspended.

	mu         sync.Mutex
	progressed time.Time
}

// part describes what the server holds. It is zero unless the last attempt to send it succeeded.
type part struct{ md5, etag string }

// suspended holds the uploads whose Put has failed, by the name of their object.
type suspended struct {
	mu      sync.Mutex
	uploads map[string]*upload // It is nil after Close.
}

// Put reads r once, in order. The server checks each request's body against its Content-MD5.
func (s *s3) Put(ctx context.Context, key string, r io.ReaderAt, size int64) (err error) {
	if err := CheckRange(key, 0, size); err != nil {
		return err
	}
	if size > partBytes {
		return s.putParts(ctx, key, r, size)
	}
	defer s.explain(&err, opPut, key)
	data := make([]byte, size)
	if err := readSource(r, data, 0); err != nil {
		return err
	}
	_, err = s.uploader.PutObject(
		ctx, s.bucket, s.prefix+key, newBody(data, r), size, contentMD5(data), "", s.putOptions)
	return err
}

// putParts is Put as a multipart upload.
func (s *s3) putParts(ctx context.Context, key string, r io.ReaderAt, size int64) (err error) {
	defer s.explain(&err, opPutParts, key)
	if size > partBytes*maxParts {
		return fmt.Errorf("%d bytes exceed the limit of %d for a multipart upload", size, int64(partBytes*maxParts))
	}
	name := s.prefix + key
	if u := s.resume(name); u != nil && u.size != size {
		s.abort(u)
	} else if u != nil {
		if err := s.finish(ctx, u, r); !isUploadLost(err) {
			return err
		}
	}
	id, err := s.uploader.NewMultipartUpload(ctx, s.bucket, name, s.putOptions)
	if err != nil {
		return err
	}
	parts := make([]part, (size+partBytes-1)/partBytes)
	return s.finish(ctx, &upload{name: name, id: id, size: size, parts: parts, progressed: time.Now()}, r)
}

// finish sends the parts that the server lacks and completes the upload, or else suspends it.
func (s *s3) finish(ctx context.Context, u *upload, r io.ReaderAt) error {
	err := s.sendParts(ctx, u, r)
	if err == nil {
		list := make([]minio.CompletePart, len(u.parts))
		for i, p := range u.parts {
			list[i] = minio.CompletePart{PartNumber: i + 1, ETag: p.etag}
		}
		_, err = s.uploader.CompleteMultipartUpload(ctx, s.bucket, u.name, u.id, list, minio.PutObjectOptions{})
		if err != nil {
			err = fmt.Errorf("%w: %w", ErrUnconfirmed, err)
		}
	}
	if err == nil {
		return nil
	}
	if isUploadLost(err) || !s.suspend(u) {
		s.abort(u)
	}
	return err
}

// isUploadLost reports whether the server no longer has an upload or one of its parts.
func isUploadLost(err error) bool {
	response, _ := errors.AsType[minio.ErrorResponse](err)
	return response.StatusCode == http.StatusNotFound || response.Code == minio.InvalidPart
}

// sendParts starts no part after one has failed, but lets those under way finish.
func (s *s3) sendParts(ctx context.Context, u *upload, r io.ReaderAt) error {
	buffers := make(chan []byte, parallelParts)
	for range min(parallelParts, len(u.parts)) {
		buffers <- make([]byte, min(partBytes, u.size))
	}
	var senders errgroup.Group
	var failed atomic.Bool
	for i := range u.parts {
		buf := <-buffers
		offset := int64(i) * partBytes
		if failed.Load() {
			break
		}
		data := buf[:min(partBytes, u.size-offset)]
		if err := readSource(r, data, offset); err != nil {
			_ = senders.Wait() // The source's error is the one to report.
			return err
		}
		senders.Go(func() error {
			err := s.sendPart(ctx, u, i, data, r)
			if err != nil {
				failed.Store(true)
			}
			buffers <- buf
			return err
		})
	}
	return senders.Wait()
}

func (s *s3) sendPart(ctx context.Context, u *upload, i int, data []byte, source io.ReaderAt) error {
	sum := contentMD5(data)
	if u.parts[i].md5 == sum {
		return nil
	}
	u.parts[i] = part{}
	sent, err := s.uploader.PutObjectPart(ctx, s.bucket, u.name, u.id, i+1, newBody(data, source), int64(len(data)),
		minio.PutObjectPartOptions{Md5Base64: sum, DisableContentSha256: true})
	if err != nil {
		return err
	}
	u.parts[i] = part{sum, sent.ETag}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.progressed = time.Now()
	return nil
}

func contentMD5(data []byte) string {
	sum := md5.Sum(data)
	return base64.StdEncoding.EncodeToString(sum[:])
}

// suspend keeps u for the next Put of its object, and reports whether it could.
func (s *s3) suspend(u *upload) bool {
	s.suspended.mu.Lock()
	defer s.suspended.mu.Unlock()
	if s.suspended.uploads == nil || s.suspended.uploads[u.name] != nil {
		return false
	}
	s.suspended.uploads[u.name] = u
	u.abandon = time.AfterFunc(s.abandonAfter-time.Since(u.progressed), func() {
		if u := s.resume(u.name); u != nil {
			s.abort(u)
		}
	})
	return true
}

// resume hands the suspended upload of an object to the caller. It returns nil if there is none.
func (s *s3) resume(name string) *upload {
	s.suspended.mu.Lock()
	defer s.suspended.mu.Unlock()
	u := s.suspended.uploads[name]
	if u != nil {
		u.abandon.Stop()
		delete(s.suspended.uploads, name)
	}
	return u
}

// abortSuspended aborts the suspended uploads, and makes those that fail later abort at once.
func (s *s3) abortSuspended() {
	s.suspended.mu.Lock()
	uploads := s.suspended.uploads
	s.suspended.uploads = nil
	s.suspended.mu.Unlock()
	var wg sync.WaitGroup
	for _, u := range uploads {
		u.abandon.Stop()
		wg.Go(func() { s.abort(u) })
	}
	wg.Wait()
}

func (s *s3) abort(u *upload) {
	ctx, cancel := context.WithTimeout(context.Background(), abortTimeout)
	defer cancel()
	_ = s.core.AbortMultipartUpload(ctx, s.bucket, u.name, u.id)
}

// watchedBody tells a Watcher about bytes that are sent for the first time. A repetition is no
// progress.
type watchedBody struct {
	io.ReadSeeker
	watcher  Watcher
	furthest int64
}

func newBody(data []byte, source io.ReaderAt) io.ReadSeeker {
	if watcher, ok := source.(Watcher); ok {
		return &watchedBody{ReadSeeker: bytes.NewReader(data), watcher: watcher}
	}
	return bytes.NewReader(data)
}

func (b *watchedBody) Read(p []byte) (int, error) {
	n, err := b.ReadSeeker.Read(p)
	if at, _ := b.Seek(0, io.SeekCurrent); at > b.furthest {
		b.furthest = at
		b.watcher.Progressed()
	}
	return n, err
}
