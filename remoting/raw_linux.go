package remoting

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// The sockets never block. A call that Go's scheduler is not told of saves its bookkeeping, and the
// handover of the processor to another thread that follows when a call has taken 20 µs.

// maxRawBytes bounds the time for which such a call keeps its processor.
const maxRawBytes = 256 << 10

func readSocket(fd int, b []byte) (int, error) { return rawCall(unix.SYS_READ, fd, b) }

func writeSocket(fd int, b []byte) (int, error) {
	return rawCall(unix.SYS_WRITE, fd, b)
}

func rawCall(call uintptr, fd int, b []byte) (int, error) {
	n, _, errno := unix.RawSyscall(call, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))),
		uintptr(min(len(b), maxRawBytes)))
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}

// peekSocket copies the next input without taking it. The result is not positive if there is none.
func peekSocket(fd int, b []byte) int {
	n, _, _ := unix.RawSyscall6(unix.SYS_RECVFROM, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))),
		uintptr(len(b)), unix.MSG_PEEK|unix.MSG_DONTWAIT, 0, 0)
	return int(n)
}
