package kubecmd

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/auth/membership"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestSecretsAreCreatedOnce(t *testing.T) {
	stored := map[string]secretData{}
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var secret struct {
			Metadata struct{ Name string }
			Data     secretData
		}
		switch err := json.NewDecoder(r.Body).Decode(&secret); {
		case err != nil || r.Method != http.MethodPost || r.URL.Path != "/api/v1/namespaces/prod/secrets":
			w.WriteHeader(http.StatusForbidden)
		case stored[secret.Metadata.Name] != nil:
			w.WriteHeader(http.StatusConflict)
		default:
			stored[secret.Metadata.Name] = secret.Data
			w.WriteHeader(http.StatusCreated)
		}
	}))
	defer server.Close()
	account := t.TempDir()
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	check.NoError(t, os.WriteFile(filepath.Join(account, "token"), []byte("token"), 0o600))
	check.NoError(t, os.WriteFile(filepath.Join(account, "ca.crt"), authority, 0o600))
	host, port, _ := net.SplitHostPort(server.Listener.Addr().String())
	run := func(namespace, flags string, wantExit int, want string) {
		t.Helper()
		env := settings{"KUBERNETES_SERVICE_HOST": host, "KUBERNETES_SERVICE_PORT": port, "CASTOR_NAMESPACE": namespace}
		exit, out := castor(t, env, nil, "kube secrets -account "+account+" "+flags)
		if exit != wantExit || !strings.Contains(out, want) {
			t.Fatalf("got %d %q, want %d %q", exit, out, wantExit, want)
		}
	}

	run("", "-key k", 1, "CASTOR_NAMESPACE is not set")
	run("other", "-key k", 1, `create the Secret "k": the API server answers 403`)
	run("prod", "-key k", 0, "Created the Secret k.")
	check.Equal(t, "Secrets", len(stored), 1)
	before := maps.Clone(stored["k"])
	run("prod", "-key k -users u -membership m -certificate c -host mq-proxy -host ::1", 0, "The Secret k exists")
	check.Equal(t, "key", string(stored["k"]["auth.key"]), string(before["auth.key"]))

	check.Must(membership.ParseSecrets(stored["m"]["cluster.secret"]))
	for _, key := range []string{"initAuthenticationUser", "innerClientAuthenticationCredentials"} {
		user := check.Must(auth.ParseCredentials(strings.TrimSpace(string(stored["u"][key]))))
		check.Equal(t, "length of a password", len(user.SecretKey), 26)
	}
	check.Must(tls.X509KeyPair(stored["c"]["ca.crt"], stored["c"]["ca.key"]))
	pair := check.Must(tls.X509KeyPair(stored["c"]["tls.crt"], stored["c"]["tls.key"]))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(stored["c"]["ca.crt"])
	for _, name := range []string{"mq-proxy", "::1"} {
		later := time.Now().AddDate(certificateYears-1, 0, 0)
		check.Must(pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: name, CurrentTime: later}))
	}
}
