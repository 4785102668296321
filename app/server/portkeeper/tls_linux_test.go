package portkeeper

import (
	"crypto/tls"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/netw/handoff"
	"github.com/castor-mq/castor/internal/base/netw/proxyproto"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// startProtected starts a replica and a stub whose keeper relays to it. Both demand TLS and a secret.
func startProtected(t *testing.T, keep time.Duration) (first, replica *stub) {
	t.Parallel()
	keys := conf.TLS{ClusterSecretFile: filepath.Join(t.TempDir(), "secret")}
	check.Must(0, os.WriteFile(keys.ClusterSecretFile, []byte(strings.Repeat("s", 32)), 0o600))
	replica = start(t, stub{Name: "replica", Keys: keys, TLSMode: remoting.TLSEnforcing})
	kept := keptBy(replica)
	kept.Keys, kept.TLSMode, kept.Keep = keys, remoting.TLSEnforcing, keep
	first = start(t, kept)
	first.client(t, &tls.Config{InsecureSkipVerify: true})
	return first, replica
}

// dialAs opens a TLS connection of a current Java client, or of a proxy that serves one at addr.
func (s *stub) dialAs(t *testing.T, addr netip.AddrPort) *remoting.Conn {
	client := remoting.NewClient(nil, &tls.Config{InsecureSkipVerify: true})
	t.Cleanup(client.Close)
	client.Represent(remoting.Origin{Addr: addr, Language: code.Java, Version: code.V5_5_0})
	return check.Must(client.Conn(t.Context(), s.Addr))
}

// javaClient is a producer and consumer with a held pull.
type javaClient struct {
	conn         *remoting.Conn
	wantAnswered func()
}

func (s *stub) javaClient(t *testing.T, wantBroker string) javaClient {
	t.Helper()
	c := s.dialAs(t, netip.AddrPort{})
	wantAnswered := pull(t, c)
	check.Equal(t, "the broker that answers", send(t, c).Name, wantBroker)
	return javaClient{c, wantAnswered}
}

// sendUntilDismissed fails the test if the connection ends before GO_AWAY.
func (c javaClient) sendUntilDismissed(t *testing.T) {
	t.Helper()
	check.Eventually(t, "the client is told to go", func() bool {
		return code.Response(call(t, c.conn, code.SendMessage, "").Code) == code.GoAway
	})
}

func (c javaClient) wantClosedInOrder(t *testing.T) {
	t.Helper()
	c.wantAnswered()
	check.Eventually(t, "the connection is closed", func() bool { return !c.conn.Alive() })
}

func TestRestartDismissesTLSClients(t *testing.T) {
	first, _ := startProtected(t, 2*testTimeout)
	direct := first.javaClient(t, "first")
	check.Must(0, first.cmd.Process.Signal(unix.SIGTERM))
	direct.sendUntilDismissed(t)
	relayed := first.javaClient(t, "replica")
	direct.wantClosedInOrder(t)
	check.Must(0, first.cmd.Wait())

	first = start(t, *first)
	relayed.sendUntilDismissed(t)
	first.javaClient(t, "first")
	relayed.wantClosedInOrder(t)
}

func TestKeeperDismissesTLSClientsBeforeItEnds(t *testing.T) {
	first, replica := startProtected(t, 2*endNotice)
	first.end(unix.SIGKILL)
	relayed, other := first.javaClient(t, "replica"), replica.dialAs(t, netip.AddrPort{})
	send(t, other)
	relayed.sendUntilDismissed(t)
	relayed.wantClosedInOrder(t)
	check.NoError(t, call(t, other, code.SendMessage, "").Err())
}

func TestClientThatIsSlowToMoveGetsEveryAnswer(t *testing.T) {
	first, _ := startProtected(t, 2*testTimeout)
	c := first.javaClient(t, "first")
	check.Must(0, first.cmd.Process.Signal(unix.SIGTERM))
	signalled := time.Now()
	c.sendUntilDismissed(t)
	for last := signalled; time.Since(signalled) < 2*handoff.DismissWait; {
		began := time.Now()
		_, err := c.conn.Call(t.Context(), code.SendMessage, nil, nil)
		if err != nil && time.Since(last) < time.Second { // After a stall of the machine, the close is right.
			t.Fatal(err)
		}
		last = began
	}
}

func TestProxyIsNotToldToGoAway(t *testing.T) {
	first, _ := startProtected(t, 2*testTimeout)
	c := first.dialAs(t, netip.MustParseAddrPort("192.0.2.7:1"))
	send(t, c)
	check.Must(0, first.cmd.Process.Signal(unix.SIGTERM))
	check.Eventually(t, "the connection is closed", func() bool {
		r, err := c.Call(t.Context(), code.SendMessage, nil, nil)
		if err == nil {
			check.NoError(t, r.Err())
		}
		return err != nil
	})
}

func TestOnlyAKeeperHasRelayedClientsDismissed(t *testing.T) {
	first, replica := startProtected(t, 2*testTimeout)
	first.end(unix.SIGKILL)
	c := first.javaClient(t, "replica").conn
	unsigned := proxyproto.Header{Source: netip.MustParseAddrPort(c.LocalAddr()), Tag: handoff.DismissTag}
	nc := check.Must(net.Dial("tcp", replica.Addr))
	defer nc.Close()
	check.Must(nc.Write(unsigned.Bytes()))
	check.Must(0, nc.(*net.TCPConn).CloseWrite())
	check.Must(io.ReadAll(nc))
	for end := time.Now().Add(handoff.DismissQuiet); time.Now().Before(end); {
		check.NoError(t, call(t, c, code.SendMessage, "").Err())
	}
}
