package objstore_test

import (
	"encoding/pem"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/cold/objstore"
	"github.com/castor-mq/castor/store/cold/objstore/objstoretest"
)

func s3Config(endpoint string) objstore.Config {
	return objstore.Config{Location: "s3://cold/prefix", Endpoint: endpoint, AccessKey: "castor", SecretKey: "hunter2"}
}

func serve(t *testing.T, handler http.HandlerFunc) objstore.Config {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return s3Config(server.URL)
}

func serveUnused(t *testing.T) objstore.Config {
	return serve(t, func(_ http.ResponseWriter, r *http.Request) { t.Errorf("unexpected request for %s", r.URL) })
}

func serveDigits(w http.ResponseWriter, r *http.Request) {
	http.ServeContent(w, r, "", time.Now(), strings.NewReader("0123456789"))
}

// TestS3Server runs against the server that tests/clients/interop/cold starts.
func TestS3Server(t *testing.T) {
	c := s3Config(os.Getenv("CASTOR_TEST_S3_ENDPOINT"))
	if c.Endpoint == "" {
		t.Skip("run by tests/clients/interop/cold")
	}
	c.SecretKey = os.Getenv("CASTOR_TEST_S3_SECRET")
	objstoretest.Run(t, func(t *testing.T) objstore.Store {
		c.Location = "s3://cold/" + t.Name()
		return open(t, c)
	})
	wantFailure(t, open(t, s3Config(c.Endpoint)), "check the access key")
	c.Location = "s3://missing"
	if _, err := open(t, c).Get(t.Context(), "a", 0, 1); err == nil || !strings.Contains(err.Error(), "NoSuchBucket") {
		t.Errorf("Get from a missing bucket: %v", err)
	}
}

func TestOpenChecksOnlyTheConfiguration(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "ignored")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "ignored")
	good := serveUnused(t)
	if got := open(t, good).String(); got != good.Location {
		t.Errorf("String() = %q", got)
	}
	var c objstore.Config
	for _, test := range []struct {
		field       *string
		value, want string
	}{
		{&c.Location, "", "a folder or s3://"},
		{&c.Location, "gs://cold", "a folder or s3://"},
		{&c.Location, "cold/prefix", "does not start with s3://"},
		{&c.Location, "s3://", "bucket"},
		{&c.Location, "s3://castor:hunter2@cold", "credentials"},
		{&c.Location, "s3://cold/../a", "prefix"},
		{&c.Endpoint, "", "endpoint"},
		{&c.Endpoint, strings.TrimPrefix(good.Endpoint, "http://"), "endpoint"},
		{&c.Endpoint, good.Endpoint + "/cold", "endpoint"},
		{&c.Endpoint, strings.Replace(good.Endpoint, "//", "//castor:hunter2@", 1), "endpoint"},
		{&c.AccessKey, "", "access key"},
		{&c.SecretKey, "", "secret key"},
		{&c.CAFile, "s3_test.go", "no PEM certificate"},
	} {
		c = good
		*test.field = test.value
		_, err := objstore.Open(c)
		if err == nil || !strings.Contains(err.Error(), test.want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: got %v, want %q", test.value, err, test.want)
		}
	}
}

func TestS3Refusals(t *testing.T) {
	elsewhere := serveUnused(t).Endpoint
	for _, test := range []struct {
		status, requests int
		body, want       string
	}{
		{403, 4, "<Error><Code>SignatureDoesNotMatch</Code></Error>", "check the access key"},
		{404, 4, "<Error><Code>NoSuchBucket</Code></Error>", "NoSuchBucket"},
		{404, 4, "no backend", "does not exist"},
		{307, 4, "", "307"},
		{503, 3*2 + 20, "two\nlines", `two\nlines`},
	} {
		var requests atomic.Int64
		wantFailure(t, open(t, serve(t, func(w http.ResponseWriter, _ *http.Request) {
			requests.Add(1)
			w.Header().Set("Location", elsewhere)
			http.Error(w, test.body, test.status)
		})), test.want)
		if got := int(requests.Load()); got != test.requests {
			t.Errorf("status %d: four calls made %d requests", test.status, got)
		}
	}
}

func TestS3ArchivedObject(t *testing.T) {
	s := open(t, serve(t, func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "<Error><Code>InvalidObjectState</Code></Error>", http.StatusForbidden)
	}))
	_, err := s.Get(t.Context(), "a", 0, 1)
	if !errors.Is(err, objstore.ErrArchived) || strings.Contains(err.Error(), "access key") {
		t.Errorf("got %v", err)
	}
}

func TestS3StalledRequestsEnd(t *testing.T) {
	c := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Range") != "" { // Stall in the body.
			w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
			w.(http.Flusher).Flush()
		}
		<-t.Context().Done()
	})
	c.StallTimeout = 50 * time.Millisecond
	wantFailure(t, open(t, c), "no progress for 50ms")
}

func TestS3IgnoredRangeIsAnError(t *testing.T) {
	s := open(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		r.Header.Del("Range")
		serveDigits(w, r)
	}))
	if got, err := objstoretest.Read(t.Context(), s, "a", 2, 3); err == nil {
		t.Errorf("got %q", got)
	}
}

func TestS3VerifiesCertificates(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(serveDigits))
	defer server.Close()
	c := s3Config(server.URL)
	if _, err := open(t, c).Get(t.Context(), "a", 2, 3); err == nil {
		t.Error("an unknown certificate was accepted")
	}
	c.CAFile = filepath.Join(t.TempDir(), "ca.pem")
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	check.NoError(t, os.WriteFile(c.CAFile, certificate, 0o644))
	plain := c
	plain.Endpoint = strings.Replace(c.Endpoint, "https:", "http:", 1)
	open(t, plain) // The file has no effect there, and is no reason to refuse.
	if got, err := objstoretest.Read(t.Context(), open(t, c), "a", 2, 3); string(got) != "234" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestS3UploadMemoryIsBounded(t *testing.T) {
	size := int64(1 << 30)
	if testing.Short() {
		size = 128 << 20
	}
	var received atomic.Int64
	s := open(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		if n, _ := io.Copy(io.Discard, r.Body); r.Method == http.MethodPut {
			received.Add(n)
			return
		}
		_, _ = io.WriteString(w, "<Result><Bucket>cold</Bucket><UploadId>1</UploadId></Result>")
	}))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	check.NoError(t, s.Put(t.Context(), "a", zeros{}, size))
	runtime.ReadMemStats(&after)
	allocated := after.TotalAlloc - before.TotalAlloc
	t.Logf("uploading %d MiB allocated %d MiB", size>>20, allocated>>20)
	if received.Load() != size || allocated > 56<<20 {
		t.Errorf("the server received %d of %d bytes, and %d were allocated", received.Load(), size, allocated)
	}
}
