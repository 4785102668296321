package portkeeper

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/netw/proxyproto"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestRelaysWithClusterSecret(t *testing.T) {
	t.Parallel()
	keys := conf.TLS{ClusterSecretFile: filepath.Join(t.TempDir(), "secret")}
	check.Must(0, os.WriteFile(keys.ClusterSecretFile, []byte(strings.Repeat("s", 32)), 0o600))
	kept := keptBy(start(t, stub{Name: "master", Master: true, Keys: keys}))
	kept.Keys = keys
	first := start(t, kept)
	first.client(t, nil)
	first.end(unix.SIGKILL)
	c := first.dial(t, nil)
	if e := send(t, c); e.Name != "master" || e.Peer != c.LocalAddr() {
		t.Errorf("got %+v for client %s", e, c.LocalAddr())
	}
	h := proxyproto.Header{Source: netip.MustParseAddrPort("192.0.2.7:1")}
	if _, reply := exchange(t, first.Addr, append(h.Bytes(), javaSend...)); reply != "" {
		t.Errorf("the keeper signed an untrusted header: %q", reply)
	}
}
