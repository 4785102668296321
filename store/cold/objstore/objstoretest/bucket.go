package objstoretest

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/castor-mq/castor/store/cold/objstore"
)

// BucketName is the name of the one bucket that a Bucket serves.
const BucketName = "cold"

// Bucket serves as much of S3 as package objstore uses, on loopback. It checks no signatures.
type Bucket struct {
	*Mem
	// URL is the endpoint.
	URL string

	intercept atomic.Pointer[func(http.ResponseWriter, *http.Request) bool]

	uploadsMu sync.Mutex
	uploads   map[string]*upload
	lastID    int
}

type upload struct {
	Key       string
	UploadID  string `xml:"UploadId"`
	Initiated time.Time
	parts     map[string][]byte
}

// NewBucket starts a server that stops at the end of the test.
func NewBucket(t testing.TB) *Bucket {
	b := &Bucket{Mem: NewMem(), uploads: map[string]*upload{}}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if f := b.intercept.Load(); f == nil || *f == nil || !(*f)(w, r) {
			b.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	b.URL = server.URL
	return b
}

// Intercept passes each request to f, which reports whether it has answered it. Nil ends that.
func (b *Bucket) Intercept(f func(http.ResponseWriter, *http.Request) bool) { b.intercept.Store(&f) }

// Refuse answers with an S3 error. It returns true, for use in Intercept.
func Refuse(w http.ResponseWriter, status int, code string) bool {
	http.Error(w, "<Error><Code>"+code+"</Code></Error>", status)
	return true
}

// Uploads returns the number of unfinished multipart uploads.
func (b *Bucket) Uploads() int {
	b.uploadsMu.Lock()
	defer b.uploadsMu.Unlock()
	return len(b.uploads)
}

// ServeHTTP answers a request without interception.
func (b *Bucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	key, inBucket := strings.CutPrefix(r.URL.Path, "/"+BucketName+"/")
	body, err := io.ReadAll(r.Body)
	switch query := r.URL.Query(); {
	case err != nil:
	case !inBucket:
		Refuse(w, http.StatusNotFound, "NoSuchBucket")
	case query.Has("uploads") || query.Has("uploadId"):
		err = b.serveUpload(w, r, key, body)
	case r.Method == http.MethodPut:
		err = b.Put(r.Context(), key, bytes.NewReader(body), int64(len(body)))
	case r.Method == http.MethodDelete:
		if err = b.Delete(r.Context(), key); err == nil {
			w.WriteHeader(http.StatusNoContent)
		}
	case query.Has("list-type"):
		err = b.serveList(w, r)
	default:
		err = b.serveRange(w, r, key)
	}
	switch {
	case errors.Is(err, objstore.ErrNotFound):
		Refuse(w, http.StatusNotFound, "NoSuchKey")
	case errors.Is(err, objstore.ErrArchived):
		Refuse(w, http.StatusForbidden, "InvalidObjectState")
	case errors.Is(err, objstore.ErrShort):
		Refuse(w, http.StatusRequestedRangeNotSatisfiable, "InvalidRange")
	case err != nil:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

func (b *Bucket) serveUpload(w http.ResponseWriter, r *http.Request, key string, body []byte) error {
	b.uploadsMu.Lock()
	defer b.uploadsMu.Unlock()
	query := r.URL.Query()
	switch u := b.uploads[query.Get("uploadId")]; {
	case r.Method == http.MethodGet:
		var list struct {
			XMLName xml.Name `xml:"ListMultipartUploadsResult"`
			Upload  []*upload
		}
		for _, u := range b.uploads {
			list.Upload = append(list.Upload, u)
		}
		return xml.NewEncoder(w).Encode(list)
	case query.Has("uploads"):
		b.lastID++
		u = &upload{Key: key, UploadID: strconv.Itoa(b.lastID), Initiated: time.Now(), parts: map[string][]byte{}}
		b.uploads[u.UploadID] = u
		return xml.NewEncoder(w).Encode(u)
	case u == nil:
		Refuse(w, http.StatusNotFound, "NoSuchUpload")
	case r.Method == http.MethodPut:
		u.parts[query.Get("partNumber")] = body
	case r.Method == http.MethodDelete:
		delete(b.uploads, u.UploadID)
		w.WriteHeader(http.StatusNoContent)
	default:
		return b.completeLocked(w, r, u, body)
	}
	return nil
}

func (b *Bucket) completeLocked(w http.ResponseWriter, r *http.Request, u *upload, body []byte) error {
	var request struct {
		Numbers []string `xml:"Part>PartNumber"`
	}
	if err := xml.Unmarshal(body, &request); err != nil {
		return err
	}
	var data []byte
	for _, number := range request.Numbers {
		data = append(data, u.parts[number]...)
	}
	if err := b.Put(r.Context(), u.Key, bytes.NewReader(data), int64(len(data))); err != nil {
		return err
	}
	delete(b.uploads, u.UploadID)
	_, err := io.WriteString(w, "<Result><Bucket>"+BucketName+"</Bucket></Result>")
	return err
}

func (b *Bucket) serveList(w http.ResponseWriter, r *http.Request) error {
	type entry struct {
		Key          string
		Size         int64
		LastModified time.Time
	}
	var list struct {
		XMLName  xml.Name `xml:"ListBucketResult"`
		Contents []entry
	}
	err := b.List(r.Context(), r.URL.Query().Get("prefix"), func(o objstore.Object) error {
		list.Contents = append(list.Contents, entry{o.Key, o.Size, o.Modified})
		return nil
	})
	if err != nil {
		return err
	}
	return xml.NewEncoder(w).Encode(list)
}

func (b *Bucket) serveRange(w http.ResponseWriter, r *http.Request, key string) error {
	first := 0
	last := -1
	_, _ = fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-%d", &first, &last) // A test for existence has no range.
	data, err := Read(r.Context(), b, key, first, last+1-first)
	if err != nil {
		return err
	}
	w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
	w.Header().Set("Content-Length", strconv.Itoa(len(data)))
	if len(data) > 0 {
		w.Header().Set("Content-Range", fmt.Sprintf("bytes %d-%d/*", first, last))
		w.WriteHeader(http.StatusPartialContent)
	}
	_, _ = w.Write(data) // The client may have gone.
	return nil
}
