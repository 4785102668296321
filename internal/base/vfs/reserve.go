package vfs

import (
	"errors"
	"io/fs"
)

// reserveStep is how much of a reserve is released for one write, in addition to its data.
const reserveStep = 32 << 10

// FillReserve makes the file at path occupy size bytes of the disk. See WithReserve.
func FillReserve(fsys FS, path string, size int64) error {
	if info, err := fsys.Stat(path); err == nil && info.Size() >= size {
		return nil
	}
	f, err := fsys.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		f, err = fsys.Create(path)
	}
	if err != nil {
		return err
	}
	return errors.Join(f.Allocate(0, size), f.Close())
}

// WithReserve returns a file system whose WriteFileAtomic, on a full disk, shrinks the file at
// path and tries once more. It lets a process write the few small files that it needs to start.
func WithReserve(fsys FS, path string) FS { return reserveFS{fsys, path} }

type reserveFS struct {
	FS
	path string
}

func (r reserveFS) WriteFileAtomic(path string, data []byte) error {
	err := r.FS.WriteFileAtomic(path, data)
	if NoSpace(err) && ReleaseReserve(r.FS, r.path, int64(len(data))+reserveStep) == nil {
		return r.FS.WriteFileAtomic(path, data)
	}
	return err
}

// ReleaseReserve gives up to n bytes of the reserve at path back to the disk.
func ReleaseReserve(fsys FS, path string, n int64) error {
	f, err := fsys.Open(path)
	if err != nil {
		return err
	}
	size, err := f.Size()
	if err == nil {
		// A journaling file system reuses the blocks only after the truncation is durable.
		err = errors.Join(f.Truncate(max(0, size-n)), f.SyncData())
	}
	return errors.Join(err, f.Close())
}
