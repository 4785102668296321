package broker

import (
	"syscall"
	"testing"
)

func TestKeysOfSocketBuffers(t *testing.T) {
	t.Parallel()
	b := startBroker(t, map[string]string{"serverSocketSndBufSize": "30000", "serverSocketRcvBufSize": "40000"})
	b.client.send("T", 0, "x")
	for fd := range 4096 {
		send, _ := syscall.GetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_SNDBUF)
		receive, _ := syscall.GetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_RCVBUF)
		if send == 2*30000 && receive == 2*40000 { // Linux doubles the sizes.
			return
		}
	}
	t.Error("no socket of this process has the configured buffers")
}
