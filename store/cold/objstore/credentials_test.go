package objstore_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/signer"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/cold/objstore"
	"github.com/castor-mq/castor/store/cold/objstore/objstoretest"
)

// guardedBucket checks signatures. Generation N of its credentials is hunter2-id-N, hunter2-key-N
// and hunter2-token-N.
type guardedBucket struct {
	*testing.T
	*objstoretest.Bucket
	oldest, newest atomic.Int64 // The valid generations.
	used           atomic.Int64 // That of the last accepted request.
}

func keysOf(generation int64) (id, key, token string) {
	return fmt.Sprint("hunter2-id-", generation), fmt.Sprint("hunter2-key-", generation),
		fmt.Sprint("hunter2-token-", generation)
}

// isSignedBy repeats the signature. The signer reads the clock, so the second must be the same.
func isSignedBy(r *http.Request, generation int64) (signed, sameSecond bool) {
	id, key, token := keysOf(generation)
	again := r.Clone(r.Context())
	again.Header = http.Header{"X-Amz-Content-Sha256": r.Header["X-Amz-Content-Sha256"]}
	for _, name := range []string{"Content-Md5", "Content-Type", "Range"} {
		if strings.Contains(r.Header.Get("Authorization"), strings.ToLower(name)) {
			again.Header[name] = r.Header[name]
		}
	}
	again = signer.SignV4(*again, id, key, token, "us-east-1")
	return again.Header.Get("Authorization") == r.Header.Get("Authorization"),
		again.Header.Get("X-Amz-Date") == r.Header.Get("X-Amz-Date")
}

func newGuardedBucket(t *testing.T) *guardedBucket {
	b := &guardedBucket{T: t, Bucket: objstoretest.NewBucket(t)}
	b.accept(1, 1)
	b.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		for generation := b.oldest.Load(); generation <= b.newest.Load(); generation++ {
			if signed, sameSecond := isSignedBy(r, generation); !sameSecond {
				return objstoretest.Refuse(w, 503, "SlowDown")
			} else if signed {
				b.used.Store(generation)
				return false
			}
		}
		http.Error(w, fmt.Sprintf("<Error><Code>SignatureDoesNotMatch</Code><Message>%s %s</Message></Error>",
			r.Header.Get("Authorization"), r.Header.Get("X-Amz-Security-Token")), http.StatusForbidden)
		return true
	})
	return b
}

func (b *guardedBucket) accept(oldest, newest int64) {
	b.oldest.Store(oldest)
	b.newest.Store(newest)
}

func (b *guardedBucket) open(c objstore.Config) objstore.Store {
	c.Location, c.Endpoint = "s3://cold", b.URL
	s := open(b.T, c)
	objstore.SetMinRenewal(s, 0)
	return s
}

func (b *guardedBucket) put(s objstore.Store) error { return s.Put(b.Context(), "a", zeros{}, 1) }

func (b *guardedBucket) wantGeneration(s objstore.Store, want int64) {
	b.Helper()
	if err := b.put(s); err != nil || b.used.Load() != want {
		b.Fatalf("generation %d is used, want %d: %v", b.used.Load(), want, err)
	}
}

func wantError(t *testing.T, err error, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("got %v, want %q and no secret", err, text)
		}
	}
}

func TestSessionToken(t *testing.T) {
	b := newGuardedBucket(t)
	var c objstore.Config
	c.AccessKey, c.SecretKey, c.SessionToken = keysOf(1)
	s := b.open(c)
	b.wantGeneration(s, 1)
	b.accept(2, 2)
	wantError(t, b.put(s), "wrong or have expired", "session token", "SignatureDoesNotMatch")
}

func profileOf(generation int64) string {
	id, key, token := keysOf(generation)
	return "[default]\naws_access_key_id=" + id + "\naws_session_token=" + token + "\naws_secret_access_key=" + key
}

func TestCredentialsFileRotates(t *testing.T) {
	b, path := newGuardedBucket(t), filepath.Join(t.TempDir(), "credentials")
	write := func(text string) { check.NoError(t, os.WriteFile(path, []byte(text), 0o600)) }
	s := b.open(objstore.Config{CredentialsFile: path})
	wantError(t, b.put(s), "objectStoreCredentialsFile", "no such file")
	write("\ufeff" + profileOf(1) + "\r\n")
	b.wantGeneration(s, 1)

	b.accept(1, 2)
	check.NoError(t, os.Remove(path))
	b.wantGeneration(s, 1)
	next := profileOf(2)
	for n := range len(next) {
		write(next[:n])
		b.wantGeneration(s, 1)
	}
	check.Eventually(t, "the check warns", func() bool {
		warning, _ := objstore.Check(t.Context(), s, "", "id")
		return strings.Contains(fmt.Sprint(warning), "has not accepted its new keys (SignatureDoesNotMatch)")
	})
	write(next)
	check.Eventually(t, "the new keys are used", func() bool { check.NoError(t, b.put(s)); return b.used.Load() == 2 })

	b.accept(3, 3)
	for text, want := range map[string]string{
		" \n": "is empty", "[\x00d\x00": "UTF-16", strings.Repeat("#", 1<<16+1): "larger than",
	} {
		write(text)
		wantError(t, b.put(s), "check objectStoreCredentialsFile", want)
	}
	write(profileOf(3))
	check.Eventually(t, "the revoked keys are replaced", func() bool { return b.put(s) == nil })
}

// issuer is a service of roles on loopback.
type issuer struct {
	url      string
	requests atomic.Int64

	mu         sync.Mutex
	generation int64
	lifetime   time.Duration
	token      string
	fault      http.HandlerFunc
}

func newIssuer(t *testing.T) *issuer {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	i := &issuer{generation: 1, lifetime: time.Hour, token: "hunter2-a"}
	i.url = serve(t, i.ServeHTTP).Endpoint
	return i
}

func (i *issuer) change(f func()) {
	i.mu.Lock()
	defer i.mu.Unlock()
	f()
}

func (i *issuer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	i.requests.Add(1)
	i.mu.Lock()
	id, key, token := keysOf(i.generation)
	expiry, want, fault := time.Now().Add(i.lifetime).Format(time.RFC3339Nano), i.token, i.fault
	i.mu.Unlock()
	const roles = "/latest/meta-data/iam/security-credentials/"
	hasSession := r.Header.Get("X-aws-ec2-metadata-token") == "session"
	switch path := r.URL.Path; {
	case fault != nil:
		fault(w, r)
	case r.FormValue("WebIdentityToken") == want && r.FormValue("RoleArn") == "arn":
		_, _ = fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/">
			<AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>%s</AccessKeyId>
			<SecretAccessKey>%s</SecretAccessKey><SessionToken>%s</SessionToken><Expiration>%s</Expiration>
			</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`,
			id, key, token, expiry)
	case path == "/latest/api/token":
		_, _ = io.WriteString(w, "session")
	case path == roles && hasSession:
		_, _ = io.WriteString(w, "broker")
	case path == roles+"broker" && hasSession || path == "/hunter2-path" && r.Header.Get("Authorization") == want:
		_, _ = fmt.Fprintf(w, `{"Code":"Success","AccessKeyId":%q,"SecretAccessKey":%q,"Token":%q,"Expiration":%q}`,
			id, key, token, expiry)
	default:
		http.Error(w, "<Error><Message>bad token "+r.FormValue("WebIdentityToken")+"</Message></Error>", 400)
	}
}

// config returns the settings of a role. They always name the issuer's address.
func (i *issuer) config(t *testing.T, role string) objstore.Config {
	c := objstore.Config{Role: role, RoleEndpoint: i.url}
	if role != "instance" {
		c.RoleTokenFile = filepath.Join(t.TempDir(), "token")
		check.NoError(t, os.WriteFile(c.RoleTokenFile, []byte(i.token+"\n"), 0o600))
	}
	switch role {
	case "webIdentity":
		c.RoleARN = "arn"
	case "container":
		c.RoleEndpoint += "/hunter2-path"
	}
	return c
}

func eachRole(t *testing.T, f func(*guardedBucket, *issuer, objstore.Config)) {
	for _, role := range []string{"webIdentity", "container", "instance"} {
		t.Run(role, func(t *testing.T) {
			i := newIssuer(t)
			f(newGuardedBucket(t), i, i.config(t, role))
		})
	}
}

func TestRoleIsCachedUntilItIsRefused(t *testing.T) {
	eachRole(t, func(b *guardedBucket, i *issuer, c objstore.Config) {
		s := b.open(c)
		if i.requests.Load() != 0 {
			b.Error("Open has contacted the issuer")
		}
		b.wantGeneration(s, 1)
		i.change(func() { i.generation, i.token = 2, "hunter2-b" })
		if c.RoleTokenFile != "" {
			check.NoError(b.T, os.WriteFile(c.RoleTokenFile, []byte("hunter2-b"), 0o600))
		}
		b.wantGeneration(s, 1)
		b.accept(2, 2)
		wantError(b.T, b.put(s), "check objectStoreRole")
		b.wantGeneration(s, 2)
	})
}

func TestRoleIsRenewedAndOutlastsItsIssuer(t *testing.T) {
	eachRole(t, func(b *guardedBucket, i *issuer, c objstore.Config) {
		i.change(func() { i.lifetime = 20 * time.Millisecond })
		b.accept(1, 2)
		s := b.open(c)
		b.wantGeneration(s, 1)
		i.change(func() { i.generation = 2 })
		check.Eventually(b.T, "the role is renewed",
			func() bool { check.NoError(b.T, b.put(s)); return b.used.Load() == 2 })
		i.change(func() { i.fault = http.NotFound })
		check.Eventually(b.T, "the check warns", func() bool {
			warning, err := objstore.Check(b.Context(), s, "", "id")
			return err == nil && strings.Contains(fmt.Sprint(warning), "objectStoreRole gives no new credentials")
		})
	})
}

func TestRoleFailures(t *testing.T) {
	elsewhere := serveUnused(t).Endpoint
	eachRole(t, func(b *guardedBucket, i *issuer, c objstore.Config) {
		for want, fault := range map[string]http.HandlerFunc{
			"is not allowed": http.RedirectHandler(elsewhere, http.StatusTemporaryRedirect).ServeHTTP,
			"EOF":            func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		} {
			i.change(func() { i.fault = fault })
			wantError(b.T, b.put(b.open(c)), "objectStoreRole gives no new credentials", want)
		}
		if c.Role == "container" {
			empty := func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "{}") }
			i.change(func() { i.fault = empty })
			wantError(b.T, b.put(b.open(c)), "holds no keys")
		}
		if c.RoleTokenFile != "" {
			i.change(func() { i.fault, i.token = nil, "other" })
			wantError(b.T, b.put(b.open(c)), "ask 127.0.0.1")
			check.NoError(b.T, os.WriteFile(c.RoleTokenFile, []byte("# token\nhunter2"), 0o600))
			wantError(b.T, b.put(b.open(c)), "more than one line")
		}
	})
}

func TestEnvironmentTurnsNoRoleOn(t *testing.T) {
	b, i := newGuardedBucket(t), newIssuer(t)
	for name, value := range map[string]string{
		"AWS_CONTAINER_CREDENTIALS_FULL_URI": i.url + "/hunter2-path", "AWS_CONTAINER_AUTHORIZATION_TOKEN": i.token,
		"AWS_EC2_METADATA_SERVICE_ENDPOINT": i.url, "AWS_ENDPOINT_URL_STS": i.url,
	} {
		t.Setenv(name, value)
	}
	_, err := objstore.Open(objstore.Config{Location: "s3://cold", Endpoint: b.URL})
	wantError(t, err, "needs an access key")
	wantError(t, b.put(b.open(s3Config(b.URL))), "check the access key")
	err = b.put(b.open(objstore.Config{CredentialsFile: t.TempDir() + "/missing"}))
	if !errors.Is(err, os.ErrNotExist) {
		t.Errorf("got %v", err)
	}
	if n := i.requests.Load(); n != 0 {
		t.Errorf("the issuer got %d requests", n)
	}
	b.wantGeneration(b.open(objstore.Config{Role: "container", RoleEndpoint: i.url + "/hunter2-path"}), 1)
}
