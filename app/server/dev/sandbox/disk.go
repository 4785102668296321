package sandbox

import "github.com/castor-mq/castor/internal/base/vfs"

// sparseFS neither waits for the disk nor reserves blocks, so a segment takes only what is written to it.
type sparseFS struct{ vfs.Unsynced }

func (s sparseFS) Create(path string) (vfs.File, error) { return sparse(s.Unsynced.Create(path)) }

func (s sparseFS) Open(path string) (vfs.File, error) { return sparse(s.Unsynced.Open(path)) }

func sparse(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return sparseFile{f}, nil
}

type sparseFile struct{ vfs.File }

func (f sparseFile) Allocate(off, n int64) error {
	size, err := f.Size()
	if err != nil || size >= off+n {
		return err
	}
	return f.Truncate(off + n)
}
