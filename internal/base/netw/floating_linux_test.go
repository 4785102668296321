package netw

import (
	"errors"
	"io"
	"net"
	"os/exec"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// isolate moves the test's goroutine to a new network namespace. Its thread ends with the test.
func isolate(t *testing.T) {
	t.Helper()
	if _, err := exec.LookPath("ip"); err != nil {
		t.Skip(err)
	}
	runtime.LockOSThread()
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Skipf("cannot create a network namespace: %v", err)
	}
	ip(t, "link", "set", "lo", "up")
}

func ip(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.Command("ip", args...).CombinedOutput(); err != nil {
		t.Fatalf("ip %v: %v: %s", args, err, out)
	}
}

func TestReplyLeavesAfterTheAddressHasMoved(t *testing.T) {
	const floating, own = "192.0.2.10", "192.0.2.1"
	for _, bind := range []string{"", floating} {
		t.Run("bound to "+bind, func(t *testing.T) {
			isolate(t)
			ip(t, "addr", "add", own+"/32", "dev", "lo")
			ip(t, "addr", "add", floating+"/32", "dev", "lo")
			ln, err := Listen(nil, bind+":0")
			if err != nil {
				t.Fatal(err)
			}
			defer ln.Close()
			client, err := net.DialTCP("tcp", &net.TCPAddr{IP: net.ParseIP(own)},
				&net.TCPAddr{IP: net.ParseIP(floating), Port: ln.Addr().(*net.TCPAddr).Port})
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			server, err := ln.Accept()
			if err != nil {
				t.Fatal(err)
			}
			ip(t, "addr", "del", floating+"/32", "dev", "lo")
			_, err = server.Write([]byte("reply"))
			if err = errors.Join(err, server.Close()); err != nil {
				t.Fatal(err)
			}
			_ = client.SetReadDeadline(time.Now().Add(20 * time.Second))
			if got, err := io.ReadAll(client); string(got) != "reply" || err != nil {
				t.Fatalf("the client read %q, %v; want the reply and the end of the stream", got, err)
			}
		})
	}
}

func TestListenRefusesAnAddressOfAnotherHost(t *testing.T) {
	isolate(t)
	if _, err := Listen(nil, "192.0.2.10:0"); !errors.Is(err, unix.EADDRNOTAVAIL) {
		t.Fatalf("got %v, want %v", err, unix.EADDRNOTAVAIL)
	}
}
