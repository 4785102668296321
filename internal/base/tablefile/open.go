package tablefile

import (
	"cmp"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"syscall"
	"time"

	bolt "go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/castor-mq/castor/internal/base/vfs"
)

const (
	// lockTimeout is how long Open waits for another process to close the file.
	lockTimeout = time.Second
	// A new file has newPages pages. Its first page states their number at the offset pageCountAt, and
	// the first commit raises it.
	newPages    = 4
	pageSizeAt  = 24
	pageCountAt = 56
)

// Open opens a file that is absent or closed, and calls load in a read transaction. It changes no
// file that has ever held a row, and so needs no room on the disk. After an error the File is closed.
//
// It syncs the file and its name, because the last process may have died before it did, and the
// owner is about to act on what it has read.
func (f *File) Open(load func(*Tx) error) error {
	f.writing.Lock()
	defer f.writing.Unlock()
	// Views must not see the file before it has been checked.
	opened := &File{Options: f.Options}
	evictUnsynced(vfs.OS{}, f.Path)
	err := opened.openDB()
	if err == nil {
		err = opened.View(func(tx *Tx) error {
			if opened.Size() < tx.Size() {
				return Damagedf("the file has only %d of its %d bytes", opened.Size(), tx.Size())
			}
			if err := checkPages(tx, f.Path); err != nil {
				return err
			}
			return load(tx)
		})
	}
	if err == nil {
		err = errors.Join(opened.step(vfs.OpSyncData, opened.db.Sync), opened.syncDir())
	}
	if err != nil {
		return errors.Join(err, opened.Close(), f.swap(nil, true))
	}
	_ = os.Remove(f.NextPath) // The next Replace reports a failure.
	return f.adopt(opened)
}

// evictUnsynced evicts the pages that a failed sync may have left behind (see vfs.Evict): the meta pages, and
// those beyond the size that the first of them states. Each page below that size was written by a commit that
// succeeded, and a later one writes only to those that are free. Failures are left to openDB.
func evictUnsynced(fsys vfs.FS, path string) {
	file, err := fsys.Open(path)
	if err != nil {
		return
	}
	defer func() { _ = file.Close() }() // It was only read.
	file.DontNeed(0, vfs.EvictionUnit)
	var meta [pageCountAt + 8]byte
	_, _ = file.ReadAt(meta[:], 0) // Zeros evict everything.
	pageSize := int64(binary.NativeEndian.Uint32(meta[pageSizeAt:]))
	vfs.Evict(file, max(0, pageSize*int64(binary.NativeEndian.Uint64(meta[pageCountAt:]))))
}

// openDB opens the database of a File that no other goroutine knows yet.
func (f *File) openDB() error {
	var file *os.File
	err := f.step(vfs.OpOpen, func() (err error) {
		f.db, err = bolt.Open(f.Path, 0o600, &bolt.Options{
			Timeout: lockTimeout, FreelistType: bolt.FreelistMapType, PageSize: f.PageSize,
			OpenFile: func(_ string, flag int, perm os.FileMode) (_ *os.File, err error) {
				file, err = f.openFile(flag, perm)
				return file, err
			},
		})
		switch {
		case errors.Is(err, bolterrors.ErrTimeout):
			return ErrInUse
		case err == nil, file == nil, errors.As(err, new(syscall.Errno)):
			return err
		}
		return Damage{err}
	})
	if errors.Is(err, errPanic) {
		// The mapping that bbolt has left behind would keep the lock of a file that is merely closed.
		return errors.Join(err, syscall.Flock(int(file.Fd()), syscall.LOCK_UN), file.Close())
	}
	f.measure()
	return err
}

// openFile opens the file for bbolt, which initializes an empty one.
func (f *File) openFile(flag int, perm os.FileMode) (*os.File, error) {
	open := f.OpenFile
	if open == nil {
		open = os.OpenFile
	}
	if !f.Create {
		flag &^= os.O_CREATE
		if info, err := os.Stat(f.Path); err == nil && info.Size() == 0 {
			return nil, Damagedf("the file has 0 bytes")
		}
	}
	file, err := open(f.Path, flag, perm)
	if err != nil {
		return nil, err
	}
	info, err := file.Stat()
	f.held.Store(&identity{f.Path, info})
	if err == nil && f.Create && f.unfinished(file) {
		err = file.Truncate(0) // After an error bbolt closes the file.
	}
	return file, err
}

// unfinished reports whether a full disk or a crash has cut the creation of the file short. The size
// alone does not tell, because a file that has lost its rows to a cut must be refused.
func (f *File) unfinished(file *os.File) bool {
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return false // Another process may be creating it right now.
	}
	pages := make([]byte, newPages*cmp.Or(f.PageSize, os.Getpagesize()))
	_, err := file.ReadAt(pages, 0)
	return errors.Is(err, io.EOF) && binary.NativeEndian.Uint64(pages[pageCountAt:]) == newPages
}
