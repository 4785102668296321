package vfs

import "golang.org/x/sys/unix"

// DataEnd returns an offset from which a sparse or preallocated file of the given size holds only zeros. It returns
// size if the system cannot tell. Reading a hole instead would fill the page cache with zeros.
func DataEnd(f File, size int64) (end int64) {
	switch file := unwrap(f).(type) {
	case *memFile:
		return min(file.dataEnd(), size)
	case *osFile:
		err := withFd(file.f, func(fd int) error {
			for {
				data, err := unix.Seek(fd, end, unix.SEEK_DATA)
				if err != nil {
					return err
				}
				hole, err := unix.Seek(fd, data, unix.SEEK_HOLE)
				if err != nil || hole <= end {
					return err
				}
				end = hole
			}
		})
		if err == unix.ENXIO { //nolint:errorlint // It is the errno itself: no data follows.
			return min(end, size)
		}
	}
	return size
}

// OverwritesInPlace reports whether f is known to lie on a file system that syncs a block without any metadata if
// the block was written before. Those are ext4, XFS and Mem.
func OverwritesInPlace(f File) bool {
	switch file := unwrap(f).(type) {
	case *memFile:
		return true
	case *osFile:
		return withFd(file.f, requireExt4OrXFS) == nil
	}
	return false
}

// unwrap returns the file beneath the wrappers of this package.
func unwrap(f File) File {
	for {
		switch file := f.(type) {
		case *faultyFile:
			f = file.file
		case unsyncedFile:
			f = file.File
		default:
			return f
		}
	}
}
