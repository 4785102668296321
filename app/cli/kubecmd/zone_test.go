package kubecmd

import (
	"encoding/pem"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestZone(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Header.Get("Authorization") != "Bearer good":
			w.WriteHeader(http.StatusForbidden)
		case r.URL.Path == "/api/v1/nodes/n1":
			_, _ = io.WriteString(w, `{"metadata":{"labels":{"topology.kubernetes.io/zone":"east","odd":"a\nb=c"}}}`)
		case r.URL.Path == "/api/v1/nodes/cut":
			_, _ = io.WriteString(w, `{"metadata":`)
		default:
			http.Redirect(w, r, "n1", http.StatusFound)
		}
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	host, port, _ := net.SplitHostPort(server.Listener.Addr().String())
	authority := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	for _, c := range []struct {
		host, node, token, authority, flags string
		exit                                int
		want                                string
	}{
		{host, "n1", "good\n", authority, "", 0, "east\n"},
		{host, "n1", "good", authority, "-label rack", 0, `has no label "rack"`},
		{host, "n1", "good", authority, "-label odd", 1, "is not the value of a label"},
		{host, "n1", "good", authority, "-json", 0, `"zone":"east"`},
		{host, "n1", "bad", authority, "", 1, "403 Forbidden"},
		{host, "n1", "good", "", "", 1, "has no certificate"},
		{"localhost", "n1", "good", authority, "", 1, "failed to verify certificate"},
		{host, "cut", "good", authority, "", 1, "unexpected end"},
		{host, "moved", "good", authority, "", 1, "302 Found"},
		{host, "", "good", authority, "", 1, "CASTOR_NODE is not set"},
	} {
		dir := t.TempDir()
		check.NoError(t, os.WriteFile(filepath.Join(dir, "token"), []byte(c.token), 0o600))
		check.NoError(t, os.WriteFile(filepath.Join(dir, "ca.crt"), []byte(c.authority), 0o600))
		env := settings{"KUBERNETES_SERVICE_HOST": c.host, "KUBERNETES_SERVICE_PORT": port, "CASTOR_NODE": c.node}
		exit, out := castor(t, env, nil, "kube zone -account "+dir+" "+c.flags)
		if exit != c.exit || !strings.Contains(out, c.want) {
			t.Errorf("got %d %q, want %d %q", exit, out, c.exit, c.want)
		}
	}
}
