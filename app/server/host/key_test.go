package host

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// providedKey returns the key that the broker of a host gets from its server.
func providedKey(t *testing.T, f *File) string {
	t.Helper()
	check.NoError(t, os.MkdirAll(f.DataDir, 0o700))
	check.NoError(t, f.provideKey(check.Must(f.Broker())))
	env := (&Server{file: f}).environment(&part{name: Broker})
	key, _ := os.ReadFile(f.keyPath())
	check.Equal(t, "the broker is told", slices.Contains(env, conf.KeyVariable+"="+f.keyPath()), key != nil)
	return string(key)
}

func TestHostsOfAnEarlierInitAgreeOnAKey(t *testing.T) {
	const (
		secret = "0123456789abcdef0123456789abcdef\n"
		inner  = `{"accessKey":"a","secretKey":"b"}`
		ofInit = "clusterSecretFile=cluster.secret\ninnerClientAuthenticationCredentials=file:inner.json\n"
	)
	start := func(dir, settings, secrets string) string {
		t.Helper()
		check.NoError(t, os.WriteFile(filepath.Join(dir, "cluster.secret"), []byte(secrets), 0o600))
		check.NoError(t, os.WriteFile(filepath.Join(dir, "inner.json"), []byte(inner), 0o600))
		return providedKey(t, check.Must(Parse("castor.conf", dir, []byte(settings), "data")))
	}
	first := t.TempDir()
	key := start(first, ofInit, secret)
	// Stored passwords depend on this value.
	check.Equal(t, "key", key, "bc3fed4ccc5462c53c1a4ff419e354a6c7c14f9298dc25c93ab9750711dd5f0c\n")
	check.Equal(t, "key of another host", start(t.TempDir(), ofInit, "# Old.\r\n"+secret+"x"+secret), key)
	check.Equal(t, "key after the secret is replaced", start(first, ofInit, "x"+secret), key)
	check.Equal(t, "key of another cluster is the same", start(t.TempDir(), ofInit, "x"+secret) == key, false)
	check.Equal(t, "key beside authKeyPath", start(t.TempDir(), ofInit+"authKeyPath=own", secret), "")
	check.Equal(t, "key of other files", start(t.TempDir(), "clusterSecretFile=cluster.secret", secret), "")
}

func TestAContainerWithUsersGetsAKey(t *testing.T) {
	variable := "ROCKETMQ_INNER_CLIENT_AUTHENTICATION_CREDENTIALS"
	start := func(user string) string {
		env := map[string]string{"HOME": t.TempDir(), variable: user}
		return providedKey(t, check.Must(ContainerFile(func(name string) (string, bool) {
			return env[name], env[name] != ""
		})))
	}
	const inner = `{"accessKey":"a","secretKey":"#b"}`
	check.Equal(t, "key without users", start(""), "")
	// Stored passwords depend on this value, which is PBKDF2 with HMAC-SHA256 and 600,000 rounds.
	const key = "f57b7c28e1259d36cffb4382f8c71e149609d7050fe29a6bd11e2407c28ab40e\n"
	check.Equal(t, "key", start(inner), key)
	variable = "ROCKETMQ_INIT_AUTHENTICATION_USER"
	check.Equal(t, "key without an inner user", start(`{"username":"a","password":"#b"}`), key)
}
