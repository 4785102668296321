package vfs

import (
	"cmp"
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

// load is Load for b, which maps f from offset on.
func load(f File, b []byte, offset int64, turn sync.Locker) error {
	huge := loadHuge(b, turn)
	fetch := WillNeed
	if turn != nil {
		fetch = Fetch
	}
	forMissing(b[huge:], func(from, n int64) { fetch(f, offset+int64(huge)+from, n) })
	err := unix.Madvise(b, unix.MADV_POPULATE_READ)
	if errors.Is(err, unix.EINVAL) { // Before Linux 5.14, the readers map the pages.
		Fetch(f, offset, int64(len(b)))
		return nil
	}
	return err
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

// loadHuge reads the whole huge pages of a mapping, if it begins on the disk, and returns their size. A part of one
// may be the end of a log, and each small write there would dirty all of it. turn may be nil.
func loadHuge(b []byte, turn sync.Locker) (size int) {
	if b = b[:len(b)-len(b)%hugePage]; !beginsOnDisk(b) {
		return 0
	}
	turn = cmp.Or[sync.Locker](turn, new(sync.Mutex))
	for ok := true; ok && size < len(b); {
		turn.Lock()
		if size == 0 {
			ok = readsHugePages(b)
		} else {
			ok = unix.Madvise(b[size:][:hugePage], unix.MADV_POPULATE_READ) == nil
		}
		turn.Unlock()
		if ok {
			size += hugePage
		}
	}
	return size
}

// forMissing calls fetch for the parts of a mapping that are not in the page cache.
func forMissing(b []byte, fetch func(from, n int64)) {
	const step = 1 << 20 // The kernel reads no more than one request's worth for each advice.
	for at := 0; at < len(b); at += step {
		// Advice for a cached range would look up each of its pages in vain, so the last page decides.
		if end := min(at+step, len(b)); !isResident(b, end-1) {
			fetch(int64(at), int64(end-at))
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
