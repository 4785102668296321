package portkeeper

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/castor-mq/castor/internal/base/netw/handoff"
	"github.com/castor-mq/castor/internal/base/netw/proxyproto"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

var masterStub = stub{Name: "master", Master: true}

// frame returns a request with the given JSON header.
func frame(header string) []byte {
	b := binary.BigEndian.AppendUint32(nil, uint32(4+len(header)))
	return append(binary.BigEndian.AppendUint32(b, uint32(len(header))), header...)
}

var javaSend = frame(`{"code":10,"language":"JAVA","opaque":1}`)

// exchange sends bytes on a new connection and returns it with the first reply, if there is one.
func exchange(t *testing.T, addr string, request []byte) (net.Conn, string) {
	nc := check.Must(net.Dial("tcp", addr))
	t.Cleanup(func() { _ = nc.Close() })
	check.Must(0, nc.SetDeadline(time.Now().Add(testTimeout)))
	check.Must(nc.Write(request))
	var size uint32
	_ = binary.Read(nc, binary.BigEndian, &size)
	return nc, string(check.Must(io.ReadAll(io.LimitReader(nc, int64(size)))))
}

func TestStopRightAfterTheStartKeepsClients(t *testing.T) {
	t.Parallel()
	first := start(t, keptBy(start(t, masterStub)))
	c := first.dial(t, nil)
	call(t, c, code.HeartBeat, "me")
	first.end(unix.SIGTERM)
	check.Equal(t, "the broker that answers", send(t, c).Name, "master")
}

func TestRelaysClientsOnly(t *testing.T) {
	t.Parallel()
	first := start(t, keptBy(start(t, masterStub)))
	first.client(t, nil)
	first.end(unix.SIGKILL)
	c := first.dial(t, nil)
	if e := send(t, c); e.Name != "master" || e.Peer != c.LocalAddr() {
		t.Errorf("got %+v for client %s", e, c.LocalAddr())
	}
	if err := call(t, c, code.GetBrokerHAStatus, "").Err(); !strings.Contains(fmt.Sprint(err), "is down") {
		t.Errorf("a tool got %v", err)
	}
	_, reply := exchange(t, first.Addr, frame(`{"code":10,"extFields":{"castorHop":"192.0.2.7:1"}}`))
	if !strings.Contains(reply, "is down") {
		t.Errorf("a forwarding replica got %q", reply)
	}
	check.Eventually(t, "a probe finds the broker down", func() bool { return probe(first.Addr) == down })
	h := proxyproto.Header{Source: netip.MustParseAddrPort("[2001:db8::7]:80")}
	if _, reply := exchange(t, first.Addr, append(h.Bytes(), javaSend...)); !strings.Contains(reply, "db8::7]:80") {
		t.Errorf("a client behind a load balancer got %q", reply)
	}
	h.Tag = handoff.RelayTag
	if _, reply := exchange(t, first.Addr, append(h.Bytes(), javaSend...)); reply != "" {
		t.Errorf("another keeper got %q", reply)
	}
}

func TestBrokersCanTellAProxyFromAClient(t *testing.T) {
	t.Parallel()
	first := start(t, keptBy(start(t, masterStub)))
	passed := first.client(t, nil)
	first.end(unix.SIGTERM)
	client := remoting.NewClient(nil, nil)
	t.Cleanup(client.Close)
	client.Represent(remoting.Origin{Addr: netip.MustParseAddrPort("192.0.2.7:1")})
	proxy := check.Must(client.Conn(t.Context(), first.Addr))
	accepted := first.dial(t, nil)
	servedBy := func(name string) {
		for what, c := range map[string]*remoting.Conn{"passed": passed, "accepted": accepted, "proxy": proxy} {
			check.Eventually(t, name+" serves", func() bool { return send(t, c).Name == name })
			check.Equal(t, what+" at "+name, send(t, c).MayRepresent, c == proxy)
		}
	}
	servedBy("master")
	first = start(t, *first)
	servedBy("first")
	first.client(t, nil)
	first.end(unix.SIGTERM)
	servedBy("master")
}

func TestRelaysTLS(t *testing.T) {
	t.Parallel()
	secure := &tls.Config{InsecureSkipVerify: true}
	replica := start(t, stub{Name: "secure", TLSMode: remoting.TLSEnforcing})
	for _, sig := range []unix.Signal{unix.SIGKILL, unix.SIGTERM} {
		first := start(t, keptBy(replica))
		first.client(t, secure)
		first.end(sig)
		c := first.dial(t, secure)
		if e := send(t, c); e.Name != "secure" || e.Peer != c.LocalAddr() {
			t.Errorf("%v: got %+v for client %s", sig, e, c.LocalAddr())
		}
		if _, reply := exchange(t, first.Addr, javaSend); reply != "" {
			t.Errorf("%v: plain text was served: %q", sig, reply)
		}
	}
}

// streamSends keeps sends in flight until stop is closed, and checks that each is answered in
// order.
func streamSends(c *remoting.Conn, stop <-chan struct{}) error {
	const window = 8
	body := func(i int) string { return fmt.Sprint(i, strings.Repeat("x", i*7919%20000)) }
	replies := make(chan *remoting.Reply, window+1)
	for i := 0; ; i++ {
		c.Go(code.SendMessage, nil, []byte(body(i)), func(r *remoting.Reply, _ error) { replies <- r })
		if i < window {
			continue
		}
		select {
		case <-stop:
			return nil
		case r := <-replies:
			var e echo
			if r == nil || json.Unmarshal(r.Body, &e) != nil || e.Body != body(i-window) {
				return fmt.Errorf("send %d was answered by %q with %.10q", i-window, e.Name, e.Body)
			}
		}
	}
}

func TestConnectionSurvivesRollingRestart(t *testing.T) {
	t.Parallel()
	second := keptBy(start(t, masterStub))
	second.Name, second.Master = "second", true
	replica := start(t, second)
	first := start(t, keptBy(replica))
	c := first.client(t, nil)
	call(t, c, code.HeartBeat, "member")
	stop, result := make(chan struct{}), make(chan error, 1)
	go func() { result <- streamSends(c, stop) }()
	servedBy := func(name string) {
		t.Helper()
		check.Eventually(t, name+" serves", func() bool { return send(t, c).Name == name })
		if e := send(t, c); e.Heartbeat != "member" || e.Peer != c.LocalAddr() {
			t.Errorf("got %+v for client %s", e, c.LocalAddr())
		}
	}
	first.end(unix.SIGTERM)
	servedBy("second")
	first.Replicas = append(first.Replicas, start(t, stub{Name: "follower"}).Addr)
	first = start(t, *first)
	servedBy("first")

	first.client(t, nil)
	first.end(unix.SIGTERM)
	if send(t, c).Name == "second" { // On a busy machine the follower may have answered much earlier.
		replica.client(t, nil)
		replica.end(unix.SIGTERM)
		servedBy("master")
	}
	pull(t, c)
	send(t, c)
	start(t, stub{Name: "without keeper", Addr: first.Addr})
	servedBy("without keeper")
	if e := send(t, c); e.Pulls != 1 {
		t.Errorf("the held pull was repeated %d times", e.Pulls)
	}
	close(stop)
	if err := <-result; err != nil {
		t.Error(err)
	}
}

func TestCrashFailsOutstandingRequests(t *testing.T) {
	t.Parallel()
	replica := start(t, masterStub)
	first := start(t, keptBy(replica))
	c := first.client(t, nil)
	wantHeldRefused := pull(t, c)
	java, _ := exchange(t, first.Addr, javaSend)
	other := first.client(t, nil)
	check.Eventually(t, "the pull is held", func() bool { return send(t, other).Pulls == 1 })
	check.Eventually(t, "the keeper has both ledgers", func() bool { return keeperConnStates(first) == 2 })
	check.Must(0, first.cmd.Process.Signal(unix.SIGSTOP))
	check.Must(unix.Wait4(first.cmd.Process.Pid, nil, unix.WUNTRACED, nil))
	wantUnreadRefused := pull(t, c)
	first.end(unix.SIGKILL)
	wantHeldRefused()
	wantUnreadRefused()
	if rest, _ := io.ReadAll(java); !bytes.Equal(rest, make([]byte, 5)) {
		t.Errorf("the Java client got %q, want an empty frame", rest)
	}

	c = first.dial(t, nil)
	wantRelayedRefused := pull(t, c)
	send(t, c)
	replica.end(unix.SIGKILL)
	wantRelayedRefused()
}

// keeperConnStates counts the open connection states of the keeper of a running stub.
func keeperConnStates(s *stub) (n int) {
	for name := range s.takeoverSockets() {
		conn := check.Must(net.DialUnix("unix", nil, &net.UnixAddr{Name: name}))
		var dir string
		check.Must(0, withFD(conn, func(fd int) {
			peer := check.Must(unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED))
			dir = fmt.Sprintf("/proc/%d/fd/", peer.Pid)
		}))
		_ = conn.Close()
		for _, entry := range check.Must(os.ReadDir(dir)) {
			if link, _ := os.Readlink(dir + entry.Name()); strings.Contains(link, "memfd:ledger") {
				n++
			}
		}
	}
	return n
}

func TestKeeperEnds(t *testing.T) {
	t.Parallel()
	replica := start(t, masterStub)
	t.Run("without a client", func(t *testing.T) {
		first := start(t, keptBy(replica))
		call(t, first.dial(t, nil), code.GetBrokerHAStatus, "")
		check.Eventually(t, "the keeper runs", func() bool { return len(first.takeoverSockets()) > 0 })
		first.end(unix.SIGKILL)
		first.awaitFreePort(t)
	})
	t.Run("after its time", func(t *testing.T) {
		first := start(t, stub{Replicas: []string{replica.Addr}, Keep: 50 * time.Millisecond})
		first.client(t, nil)
		first.end(unix.SIGTERM)
		first.awaitFreePort(t)
	})
	t.Run("when the only replica is a keeper too", func(t *testing.T) {
		second := start(t, keptBy(replica))
		first := start(t, keptBy(second))
		for _, s := range []*stub{first, second} {
			s.client(t, nil)
			s.end(unix.SIGKILL)
		}
		first.awaitFreePort(t)
	})
}

func TestKeeperHoldsNoInheritedPipe(t *testing.T) {
	t.Parallel()
	r, w, err := os.Pipe()
	check.Must(0, err)
	first := start(t, keptBy(start(t, masterStub)), w, w, w)
	check.Must(0, w.Close())
	first.client(t, nil)
	first.end(unix.SIGKILL)
	check.Must(0, r.SetDeadline(time.Now().Add(testTimeout)))
	if _, err := io.ReadAll(r); err != nil {
		t.Error(err)
	}
	send(t, first.dial(t, nil))
}

func TestNoTakeoverFromRunningBroker(t *testing.T) {
	t.Parallel()
	first := start(t, keptBy(start(t, masterStub)))
	first.client(t, nil)
	if _, _, err := bindOrTakeOver(first.Addr); !errors.Is(err, unix.EADDRINUSE) {
		t.Errorf("got %v", err)
	}
}

func TestNoTakeoverByAnotherUser(t *testing.T) {
	first := start(t, keptBy(start(t, masterStub)))
	first.client(t, nil)
	first.end(unix.SIGKILL)
	send(t, first.dial(t, nil))
	for name := range first.takeoverSockets() {
		runtime.LockOSThread() // Only this thread changes its user, and it ends with the test.
		if _, _, errno := unix.RawSyscall(unix.SYS_SETRESUID, 0, 65534, 0); errno != 0 {
			t.Skip("changing the user needs root")
		}
		ch := &channel{UnixConn: check.Must(net.DialUnix("unix", nil, &net.UnixAddr{Name: name}))}
		if m, err := ch.receive(); err == nil {
			t.Errorf("another user received %+v", m)
		}
	}
	send(t, first.dial(t, nil))
}

func FuzzFrames(f *testing.F) {
	f.Add(append(frame(`{"code":11,"opaque":7}`), javaSend[:9]...))
	f.Fuzz(func(t *testing.T, p []byte) {
		var visited []byte
		n, _ := eachFrame(p, func(_ *remoting.Command, frame []byte) { visited = append(visited, frame...) })
		if !bytes.Equal(visited, p[:n]) {
			t.Errorf("visited %q of %q", visited, p[:n])
		}
	})
}
