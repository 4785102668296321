package vfs

import (
	"errors"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// SetReadAhead turns the kernel's read-ahead for f on or off. This is only advice, and has no
// effect unless f is a file of OS on Linux.
func SetReadAhead(f File, on bool) {
	if o, ok := f.(*osFile); ok {
		_ = withFd(o.f, func(fd int) error { return setReadAhead(fd, on) })
	}
}

// WillNeed starts to read a range of f into the page cache. It is advice, as SetReadAhead is.
func WillNeed(f File, offset, n int64) {
	if o, ok := f.(*osFile); ok {
		_ = withFd(o.f, func(fd int) error { return willNeed(fd, offset, n) })
	}
}

// StartWriteback starts to write the changed pages of f to the disk. It is advice, as SetReadAhead is.
func StartWriteback(f File) {
	if o, ok := f.(*osFile); ok {
		_ = withFd(o.f, startWriteback) // The next sync reports a failure.
	}
}

// Load waits until a range of f is in memory, and present in m, which maps f from its start. The range begins at a
// page. Unless turn is nil, the disk gets one request at a time, and turn is held during a large one.
//
// It fails with errors.ErrUnsupported unless f is a file of OS on Linux.
func Load(f File, m Mapping, offset, n int64, turn sync.Locker) error {
	o, ok := f.(*osFile)
	if !ok {
		return errors.ErrUnsupported
	}
	return pathError(OpMap, o.f.Name(), load(f, m.Bytes()[offset:][:n], offset, turn))
}

// Unload takes a range of f that begins at a page out of m and out of the page cache. It is advice.
func Unload(f File, m Mapping, offset, n int64) {
	if _, ok := f.(*osFile); ok {
		_ = unix.Madvise(m.Bytes()[offset:][:n], unix.MADV_DONTNEED) // The page cache would keep what is mapped.
	}
	f.DontNeed(offset, n)
}

// Fetch brings a range of f into the page cache, with one request to the disk at a time. It ignores failures.
func Fetch(f File, offset, n int64) {
	const step = 256 << 10
	for end := offset + n; offset < end; offset += step {
		WillNeed(f, offset, min(step, end-offset))
		_, _ = f.ReadAt(make([]byte, 1), min(offset+step, end)-1)
	}
}

// Preload fetches those of the first size bytes of a file that are not in the page cache. It ignores failures.
func Preload(path string, size int64) {
	f, err := OS{}.Open(path)
	if err != nil {
		return
	}
	defer func() { _ = f.Close() }() // It was only read.
	resident, _ := SampleResident(f, size, 1)
	page := int64(os.Getpagesize())
	for from := 0; from < len(resident); from++ {
		to := from
		for to < len(resident) && !resident[to] {
			to++
		}
		Fetch(f, int64(from)*page, int64(to-from)*page)
		from = to
	}
}

// BypassPageCache turns off read-ahead for f, and returns a function that evicts a range of it.
// Both are only advice, for a caller that keeps its own cache.
func BypassPageCache(f *os.File, offset, n int64) (evict func()) {
	_ = withFd(f, func(fd int) error { return setReadAhead(fd, false) })
	return func() { _ = withFd(f, func(fd int) error { return dontNeed(fd, offset, n) }) }
}

// SampleResident reports for every step-th page in the first size bytes of f whether it is in the
// page cache. It reads no data.
func SampleResident(f File, size int64, step int) ([]bool, error) {
	m, err := f.Map(size)
	if err != nil {
		return nil, err
	}
	pages := make([]byte, (size-1)/int64(os.Getpagesize())+1)
	if err := errors.Join(mincore(m.Bytes(), pages), m.Close()); err != nil {
		return nil, err
	}
	resident := make([]bool, (len(pages)-1)/step+1)
	for i := range resident {
		resident[i] = pages[i*step]&1 != 0
	}
	return resident, nil
}
