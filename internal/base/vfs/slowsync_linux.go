package vfs

import (
	"math/bits"
	"syscall"
	"unsafe"
)

// The runtime keeps these two for packages outside the standard library (go.dev/issue/67401).

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()

// slowFdatasync is fdatasync for a call that will block for long. An ordinary system call keeps its
// processor until the runtime notices that, which takes up to 10 ms in a quiet process. With two
// processors, of which a poller holds the other, every request would wait meanwhile.
//
//go:nosplit
//go:norace
func slowFdatasync(fd int) error {
	entersyscallblock()
	_, _, errno := syscall.RawSyscall6(syscall.SYS_FDATASYNC, uintptr(fd), 0, 0, 0, 0, 0)
	exitsyscall()
	if errno != 0 {
		return errno
	}
	return nil
}

// slowPwrite is one pwrite in the same way. p must not be empty.
//
//go:nosplit
//go:norace
func slowPwrite(fd int, p []byte, off int64) (int, error) {
	if bits.UintSize < 64 { // The offset would need two arguments.
		return 0, syscall.ENOSYS
	}
	entersyscallblock()
	n, _, errno := syscall.RawSyscall6(syscall.SYS_PWRITE64,
		uintptr(fd), uintptr(unsafe.Pointer(&p[0])), uintptr(len(p)), uintptr(off), 0, 0)
	exitsyscall()
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}
