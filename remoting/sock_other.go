//go:build !linux

package remoting

import (
	"net"
	"syscall"
)

// limitSilence does nothing: keepalive and sendTimeout find most dead peers.
func limitSilence(*net.TCPConn) {}

// LowerPriority does nothing: the niceness is the process's.
func LowerPriority() {}

func unsentBytes(int) int64 { return 0 }

func readSocket(fd int, b []byte) (int, error) { return syscall.Read(fd, b) }

func writeSocket(fd int, b []byte) (int, error) { return syscall.Write(fd, b) }

func peekSocket(fd int, b []byte) int {
	n, _, _ := syscall.Recvfrom(fd, b, syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
	return n
}
