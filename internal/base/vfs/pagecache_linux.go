package vfs

import (
	"errors"
	"unsafe"

	"golang.org/x/sys/unix"
)

func setReadAhead(fd int, on bool) error {
	if on {
		return unix.Fadvise(fd, 0, 0, unix.FADV_NORMAL)
	}
	return unix.Fadvise(fd, 0, 0, unix.FADV_RANDOM)
}

func willNeed(fd int, offset, n int64) error { return unix.Fadvise(fd, offset, n, unix.FADV_WILLNEED) }

func startWriteback(fd int) error { return unix.SyncFileRange(fd, 0, 0, unix.SYNC_FILE_RANGE_WRITE) }

func mapLoaded(fd int, offset int64, n int) ([]byte, error) {
	b, err := unix.Mmap(fd, offset, n, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return nil, err
	}
	const step = 1 << 20 // The kernel reads no more than one request's worth for each advice.
	for at, page := 0, make([]byte, 1); at < n; at += step {
		// Advice for a cached range would look up each of its pages in vain, so the first page decides.
		if mincore(b[at:at+1], page) != nil || page[0]&1 == 0 {
			_ = willNeed(fd, offset+int64(at), int64(min(step, n-at)))
		}
	}
	if err = unix.Madvise(b, unix.MADV_POPULATE_READ); err == nil {
		return b, nil
	}
	if unmapped := unix.Munmap(b); unmapped != nil || !errors.Is(err, unix.EINVAL) {
		return nil, errors.Join(err, unmapped)
	}
	return unix.Mmap(fd, offset, n, unix.PROT_READ, unix.MAP_SHARED|unix.MAP_POPULATE) // Before Linux 5.14.
}

func mincore(mapped, pages []byte) error {
	_, _, errno := unix.Syscall(unix.SYS_MINCORE,
		uintptr(unsafe.Pointer(&mapped[0])), uintptr(len(mapped)), uintptr(unsafe.Pointer(&pages[0])))
	if errno != 0 {
		return errno
	}
	return nil
}
