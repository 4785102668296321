package chaos

import (
	"bytes"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestDelayLineReturnsPacketsLateAndInOrder(t *testing.T) {
	const delay = 50 * time.Millisecond
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	check.NoError(t, err)
	kernel := os.NewFile(uintptr(pair[0]), "kernel")
	defer kernel.Close() //nolint:errcheck // The test has read everything.
	var line delayLine
	line.start(os.NewFile(uintptr(pair[1]), "device"), delay)
	defer line.close()

	near, far := []byte{10, 79, 0, 1}, []byte{10, 79, 0, 2}
	ipv4 := func(from, to []byte, text string) []byte {
		return slices.Concat([]byte{0x45}, make([]byte, 11), from, to, []byte(text))
	}
	ipv6, short := append([]byte{0x60}, make([]byte, 39)...), []byte{0x45}
	sent := time.Now()
	for _, p := range [][]byte{ipv6, short, ipv4(near, far, "first"), ipv4(near, far, "second")} {
		if _, err := kernel.Write(p); err != nil {
			t.Fatal(err)
		}
	}
	_ = kernel.SetReadDeadline(sent.Add(10 * time.Second))
	for _, text := range []string{"first", "second"} {
		got := make([]byte, maxPacketBytes)
		n, err := kernel.Read(got)
		if err != nil || !bytes.Equal(got[:n], ipv4(far, near, text)) || time.Since(sent) < delay {
			t.Errorf("after %v got %q, %v, want %s", time.Since(sent), got[:n], err, text)
		}
	}
}

func TestNegativeDelayIsRefused(t *testing.T) {
	err := Main(t.Context(), []string{"-delay", "-1ms", "-rounds", "0"}, io.Discard)
	if err == nil || !strings.Contains(err.Error(), "-delay") {
		t.Errorf("got %v", err)
	}
}
