package objstore_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/cold/objstore"
	"github.com/castor-mq/castor/store/cold/objstore/objstoretest"
)

func checkBucket(t *testing.T, c objstore.Config) error {
	t.Helper()
	warning, err := objstore.Check(t.Context(), open(t, c), "cluster/group/", "id")
	check.NoError(t, warning)
	return err
}

func TestCheckNamesTheCause(t *testing.T) {
	for _, test := range []struct {
		request    string // The refused requests contain this.
		status     int
		code, want string
	}{
		{"", 403, "PathStyleDomainForbidden", "set objectStoreVirtualHost=true"},
		{"", 403, "InvalidAccessKeyId", "check the access key"},
		{"", 400, "ExpiredToken", "have expired"},
		{"", 403, "RequestTimeTooSkewed", "clock"},
		{"", 400, "AuthorizationHeaderMalformed", `in the region "north-7", check objectStoreRegion`},
		{"", 301, "PermanentRedirect", "objectStoreEndpoint"},
		{"", 404, "NoSuchBucket", "the bucket does not exist"},
		{"", 503, "SlowDown", "throttles"},
		{"GET /cold/prefix", 403, "AccessDenied", "no permission to read"},
		{"PUT", 403, "AccessDenied", "no permission to write"},
		{"PUT", 400, "KMS.NotFoundException", "objectStoreEncryptionKeyId"},
		{"POST", 403, "AccessDenied", "no permission to upload in parts"},
		{"partNumber", 403, "AccessDenied", "UploadPart"},
		{"DELETE", 403, "AccessDenied", "no permission to delete"},
		{"list-type", 403, "AccessDenied", "no permission to list"},
	} {
		bucket := objstoretest.NewBucket(t)
		bucket.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			w.Header().Set("X-Amz-Bucket-Region", "north-7")
			return strings.Contains(r.Method+" "+r.RequestURI, test.request) &&
				objstoretest.Refuse(w, test.status, test.code)
		})
		wantError(t, checkBucket(t, s3Config(bucket.URL)), test.want, test.code)
		if keys := bucket.Keys(); len(keys) > 0 || bucket.Uploads() > 0 {
			t.Errorf("%s: %q or an upload is left", test.want, keys)
		}
	}
}

func TestCheckOfWrongEndpoints(t *testing.T) {
	website := serve(t, http.NotFound)
	wantError(t, checkBucket(t, website), "not that of an S3 server")
	wantError(t, checkBucket(t, s3Config(strings.Replace(website.Endpoint, "http", "https", 1))), "does not speak TLS")
	untrusted := httptest.NewTLSServer(http.NotFoundHandler())
	defer untrusted.Close()
	wantError(t, checkBucket(t, s3Config(untrusted.URL)), "objectStoreCAFile")
	broken := serve(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	wantError(t, checkBucket(t, broken), broken.Endpoint+" does not answer")

	bucket := objstoretest.NewBucket(t)
	check.NoError(t, checkBucket(t, s3Config(bucket.URL)))
	bucket.Corrupt(objstoretest.Get)
	wantError(t, checkBucket(t, s3Config(bucket.URL)), "other bytes")
	bucket.Heal()
	bucket.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if !r.URL.Query().Has("list-type") {
			return false
		}
		_, _ = io.WriteString(w, "<ListBucketResult/>")
		return true
	})
	wantError(t, checkBucket(t, s3Config(bucket.URL)), "does not list")
}

func TestCheckOnlyWarnsAboutUploads(t *testing.T) {
	m := objstoretest.NewMem()
	m.Fail(objstoretest.AbortUploads, errors.New("refused"))
	warning, err := objstore.Check(t.Context(), m, "", "id")
	check.NoError(t, err)
	wantError(t, warning, "interrupted uploads")
}

func TestCancelledCheckLeavesNothing(t *testing.T) {
	bucket := objstoretest.NewBucket(t)
	ctx, cancel := context.WithCancel(t.Context())
	bucket.Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
		if r.Header.Get("Range") != "" {
			cancel()
		}
		return false
	})
	if _, err := objstore.Check(ctx, open(t, s3Config(bucket.URL)), "", "id"); err == nil || len(bucket.Keys()) > 0 {
		t.Errorf("%q is left: %v", bucket.Keys(), err)
	}
}

func TestCheckOfFolder(t *testing.T) {
	c := objstore.Config{Location: filepath.Join(t.TempDir(), "cold")}
	wantError(t, checkBucket(t, c), "must exist")
	check.NoError(t, os.Mkdir(c.Location, 0o755))
	check.NoError(t, checkBucket(t, c))
	if entries, err := os.ReadDir(c.Location); err != nil || len(entries) > 0 {
		t.Errorf("%v is left: %v", entries, err)
	}
}

func TestEncryptionHeaders(t *testing.T) {
	for _, test := range []struct{ kind, key string }{{"", ""}, {"AES256", ""}, {"aws:kms", ""}, {"aws:kms", "k1"}} {
		bucket := objstoretest.NewBucket(t)
		var mu sync.Mutex
		creations := 0
		bucket.Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
			mu.Lock()
			defer mu.Unlock()
			want := " " // Amazon refuses the headers in other requests.
			if r.Method != http.MethodGet && !r.URL.Query().Has("uploadId") {
				want, creations = test.kind+" "+test.key, creations+1
			}
			const name = "X-Amz-Server-Side-Encryption"
			if got := r.Header.Get(name) + " " + r.Header.Get(name+"-Aws-Kms-Key-Id"); got != want {
				t.Errorf("%s %s has %q, want %q", r.Method, r.URL, got, want)
			}
			return false
		})
		c := s3Config(bucket.URL)
		c.Encryption, c.EncryptionKeyID = test.kind, test.key
		s := open(t, c)
		check.NoError(t, errors.Join(s.Put(t.Context(), "a", zeros{}, 1),
			s.Put(t.Context(), "a", zeros{}, partBytes+1)))
		if _, err := objstoretest.Read(t.Context(), s, "a", 0, 1); err != nil || creations != 2 {
			t.Errorf("%d objects were created: %v", creations, err)
		}
	}
}

func TestContradictorySettingsAreRefused(t *testing.T) {
	unused := serveUnused(t).Endpoint
	noKeys := func(c *objstore.Config) { c.AccessKey, c.SecretKey = "", "" }
	folder := func(c *objstore.Config) { c.Location, c.Endpoint = t.TempDir(), "" }
	for _, test := range []struct {
		want   string
		change func(*objstore.Config)
	}{
		{"not an IP address", func(c *objstore.Config) { c.VirtualHost = true }},
		{"objectStoreEndpoint", func(c *objstore.Config) { c.Endpoint = "http://127.0.0.1:70000" }},
		{"objectStoreRegion", func(c *objstore.Config) { c.Region = "eu west" }},
		{"odd character", func(c *objstore.Config) { c.SessionToken = "hunter2\n" }},
		{"only one of", func(c *objstore.Config) { c.CredentialsFile = "a" }},
		{"only one of", func(c *objstore.Config) { c.Role, c.RoleEndpoint = "instance", unused }},
		{"only one of", func(c *objstore.Config) {
			noKeys(c)
			c.Role, c.RoleEndpoint, c.CredentialsFile = "instance", unused, "a"
		}},
		{"need objectStoreRole", func(c *objstore.Config) { c.RoleEndpoint = unused }},
		{"want AES256 or aws:kms", func(c *objstore.Config) { c.Encryption = "true" }},
		{"needs objectStoreEncryption=aws:kms", func(c *objstore.Config) { c.EncryptionKeyID = "k1" }},
		{"odd character", func(c *objstore.Config) { c.Encryption, c.EncryptionKeyID = "aws:kms", "k1 # old" }},
		{"supports no objectStoreEncryption", func(c *objstore.Config) { folder(c); c.Encryption = "AES256" }},
	} {
		c := s3Config(unused)
		test.change(&c)
		_, err := objstore.Open(c)
		wantError(t, err, test.want)
	}
}
