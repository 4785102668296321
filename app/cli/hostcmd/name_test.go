package hostcmd

import (
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// covers fails unless the certificate of a host is valid for a name.
func (f folder) covers(host, name string) {
	f.Helper()
	c := &clusterFiles{shared: files{authorityFile: []byte(f.read(authorityFile))}}
	check.NoError(f, c.verify([]byte(f.read(host+"/server.pem")), []byte(f.read(host+"/server.key")), time.Now(), name))
}

func TestInitPrintsOneEndpoint(t *testing.T) {
	for line, want := range map[string]string{
		"a b c":                   "  gRPC endpoints  a:8081\n",
		"a b c -address 10.0.0.9": "  gRPC endpoints  10.0.0.9:8081\n",
		"a b c -name mq.example":  "  name servers    a:9876;b:9876;c:9876\n  gRPC endpoints  mq.example:8081\n",
		"a":                       "  gRPC endpoints  a:8081\n",
	} {
		f := newFolder(t)
		out := f.init(line)
		f.has(out, want)
		check.Equal(t, line+" warns", strings.Contains(out, "gRPC clients depend on the host a"), line == "a b c")
	}
}

func TestTheDNSNameIsInEveryCertificate(t *testing.T) {
	f := newFolder(t)
	f.init("a b c")
	out := f.init("a b c -name mq.example")
	check.Equal(t, "hosts that need no restart", strings.Count(out, "/install certificate\n"), 3)
	f.has(f.init("b c d"), "mq.example:8081")
	for _, host := range []string{"b", "c", "d"} {
		f.covers(host, "mq.example")
	}
	for _, name := range []string{"mq.example:8081", "10.0.0.9", "a;b", "*.example", "B"} {
		f.refuses("b c d -name "+name, "a DNS name")
	}
	own := newFolder(t)
	own.has(own.init("b c d -name other.example"+f.own(authorityFile)), "of d does not cover other.example")
}
