package vfs

import (
	"errors"
	"sync"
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
	if !beginsOnDisk(b) || !readsHugePages(b) {
		adviseMissing(fd, offset, b)
	}
	if err = unix.Madvise(b, unix.MADV_POPULATE_READ); err == nil {
		return b, nil
	}
	if unmapped := unix.Munmap(b); unmapped != nil || !errors.Is(err, unix.EINVAL) {
		return nil, errors.Join(err, unmapped)
	}
	return unix.Mmap(fd, offset, n, unix.PROT_READ, unix.MAP_SHARED|unix.MAP_POPULATE) // Before Linux 5.14.
}

// hugePage is the size of a huge page where pages have 4 KiB.
const hugePage = 2 << 20

// beginsOnDisk reports whether a mapping begins with a huge page's worth that seems not to be in the page cache.
func beginsOnDisk(b []byte) bool {
	return len(b) >= hugePage && !isResident(b, 0) && !isResident(b, hugePage-1)
}

// readsHugePages asks the kernel to read a mapping in huge pages, and reports whether the first fault has brought
// that much. An old kernel would read one small page at a time.
//
// Huge pages take a tenth of the processor time of the small ones that advice brings. A file system that has none
// may get the same requests, and fill small pages.
func readsHugePages(b []byte) bool {
	// Without MADV_RANDOM, the kernel would also read the next huge page, which may lie beyond the mapping.
	if errors.Join(unix.Madvise(b, unix.MADV_HUGEPAGE), unix.Madvise(b, unix.MADV_RANDOM)) == nil &&
		unix.Madvise(b[:1], unix.MADV_POPULATE_READ) == nil && isResident(b, hugePage-1) {
		return true
	}
	_ = unix.Madvise(b, unix.MADV_NORMAL) // It is only advice.
	return false
}

func fetchHuge(fd int, offset int64, n int, turn sync.Locker) (fetched bool, _ error) {
	b, err := unix.Mmap(fd, offset, n, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return false, err
	}
	if beginsOnDisk(b) {
		turn.Lock()
		fetched = readsHugePages(b)
		turn.Unlock()
	}
	for at := hugePage; fetched && at < n; at += hugePage {
		turn.Lock()
		fetched = unix.Madvise(b[at:min(at+hugePage, n)], unix.MADV_POPULATE_READ) == nil
		turn.Unlock()
	}
	return fetched, unix.Munmap(b)
}

// adviseMissing starts to read the parts of a mapping that are not in the page cache.
func adviseMissing(fd int, offset int64, b []byte) {
	const step = 1 << 20 // The kernel reads no more than one request's worth for each advice.
	for at := 0; at < len(b); at += step {
		// Advice for a cached range would look up each of its pages in vain, so the last page decides.
		if end := min(at+step, len(b)); !isResident(b, end-1) {
			_ = willNeed(fd, offset+int64(at), int64(end-at))
		}
	}
}

// isResident reports whether a byte of a mapping is in the page cache.
func isResident(b []byte, at int) bool {
	at -= at % unix.Getpagesize()
	var page [1]byte
	return mincore(b[at:at+1], page[:]) == nil && page[0]&1 != 0
}

func mincore(mapped, pages []byte) error {
	_, _, errno := unix.Syscall(unix.SYS_MINCORE,
		uintptr(unsafe.Pointer(&mapped[0])), uintptr(len(mapped)), uintptr(unsafe.Pointer(&pages[0])))
	if errno != 0 {
		return errno
	}
	return nil
}
