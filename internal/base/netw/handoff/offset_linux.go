package handoff

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// OutputOffset returns a counter of the bytes written to a TCP socket, or UnknownOffset. No write
// may be in progress.
func OutputOffset(socket syscall.Conn) int64 {
	offset := int64(UnknownOffset)
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { offset = outputOffset(int(fd)) }) // On failure it stays unknown.
	}
	return offset
}

// outputOffset adds the acknowledged and the queued bytes. It reads them again if an
// acknowledgement arrives in between.
func outputOffset(fd int) int64 {
	const attempts = 16
	for range attempts {
		queued, errBefore := unix.IoctlGetInt(fd, unix.SIOCOUTQ)
		info, errInfo := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		after, errAfter := unix.IoctlGetInt(fd, unix.SIOCOUTQ)
		if errBefore != nil || errInfo != nil || errAfter != nil {
			break
		}
		if queued == after {
			return int64(info.Bytes_acked) + int64(queued)
		}
	}
	return UnknownOffset
}
