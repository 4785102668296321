package host

import (
	"context"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestAHostRefusesADeliveryThatIsNotMeantForIt(t *testing.T) {
	dir := t.TempDir()
	secret, key := []byte(strings.Repeat("s", 32)+"\r\n"), []byte("# A comment\n"+strings.Repeat("k", 32))
	check.NoError(t, os.WriteFile(filepath.Join(dir, SecretFile), secret, 0o600))
	check.NoError(t, os.WriteFile(filepath.Join(dir, KeyFile), key, 0o600))
	const settings = "host=127.0.0.1\nmetricsPromExporterPort=1\nclusterSecretFile=cluster.secret\nauthKeyPath=auth.key"
	f := check.Must(Parse("castor.conf", dir, []byte(settings), dir))
	all := append(Digests(secret), Digests(key)...)
	next := map[string][]byte{SecretFile: []byte("next")}
	for want, d := range map[string]Delivery{
		"not of mq1":                  {Host: "mq1", Known: all, Files: next},
		"cluster.secret has a line":   {Host: "127.0.0.1", Known: Digests(key), Files: next},
		"auth.key has a line":         {Host: "127.0.0.1", Known: Digests(secret), Files: next},
		`not use the file "../other"`: {Host: "127.0.0.1", Known: all, Files: map[string][]byte{"../other": {1}}},
		`not use the file "inner.json"`: {
			Host: "127.0.0.1", Known: all, Files: map[string][]byte{SecretFile: {1}, InnerFile: {1}},
		},
		"does not answer": {Host: "127.0.0.1", Known: all, Files: map[string][]byte{SecretFile: nil}},
	} {
		if err := f.Take(t.Context(), d); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		check.Equal(t, "the secret", string(check.Must(os.ReadFile(filepath.Join(dir, SecretFile)))), string(secret))
	}
}

func TestOnlyItsOwnMachineMakesAHostReload(t *testing.T) {
	own := &net.TCPAddr{IP: net.ParseIP("192.0.2.1")}
	for from, want := range map[string]bool{"192.0.2.1:1": true, "127.0.0.1:1": true, "192.0.2.2:1": false} {
		ctx := context.WithValue(t.Context(), http.LocalAddrContextKey, own)
		check.Equal(t, from, isLocal((&http.Request{RemoteAddr: from}).WithContext(ctx)), want)
	}
}
