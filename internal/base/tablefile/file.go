package tablefile

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	bolt "go.etcd.io/bbolt"

	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/vfs"
)

// Options describe a File. They may be changed only while none of its methods runs.
type Options struct {
	Path string
	// NextPath is where Replace fills the next file, in the same directory.
	NextPath string
	// Create lets Open make a file that is missing, or that was never completely created.
	Create bool
	// PageSize is that of a new file, and Growth is added to a file that is too small. Zero stands for
	// the defaults of bbolt.
	PageSize, Growth int
	// NoSync leaves out the syncs of Update.
	NoSync bool
	// OpenFile replaces os.OpenFile, unless it is nil.
	OpenFile func(name string, flag int, perm os.FileMode) (*os.File, error)
	// Fault simulates a failing disk, unless it is nil. It is called before each step, and its error
	// takes the place of that step. A transaction is one step, vfs.OpReadAt or vfs.OpWriteAt.
	Fault func(vfs.Op) error
}

// File is a table file. It is safe for concurrent use, and its errors name its path.
//
// A File is absent, open or closed. It is absent at first and after Discard or Ignore: it then has no rows, and
// whatever lies at its path is a leftover. So an owner whose feature is unused needs no file.
type File struct {
	Options

	size atomic.Int64
	// held is the open file while Path should name it, and nil otherwise.
	held atomic.Pointer[identity]
	// broken is set after a panic in a write, or at the beginning of a view. bbolt may then hold one
	// of its locks for good, so it is not called again, not even to close the file.
	broken atomic.Bool

	// writing is held by all who change the file. It is taken before mu.
	writing sync.Mutex
	// poison is set once the content on disk is unknown, and wraps vfs.ErrSyncFailed. Opening the file
	// again does not clear it, because that would read the same cached pages.
	poison error

	// mu is shared by views. The fields below change only under both locks. closed implies db == nil.
	mu     sync.RWMutex
	db     *bolt.DB
	closed bool
}

// identity tells a file from a copy at its path.
type identity struct {
	path string
	info fs.FileInfo
}

// Missing returns Path if another program has removed or replaced the open file, and otherwise "". It
// never waits for a transaction, and may run while Options change.
func (f *File) Missing() string {
	held := f.held.Load()
	if held == nil {
		return ""
	}
	named, err := os.Stat(held.path)
	replaced := err == nil && !os.SameFile(named, held.info)
	displaced := replaced || errors.Is(err, fs.ErrNotExist)
	if !displaced || f.held.Load() != held { // The owner may have replaced it meanwhile.
		return ""
	}
	return held.path
}

// Size returns the size of the file, which is 0 unless it is open. It never waits for the disk.
func (f *File) Size() int64 { return f.size.Load() }

// Preload precedes a transaction that touches many pages. bbolt reads them through a mapping, and a goroutine that
// waits for the disk there holds up the garbage collector, and so the whole process. A file that would take much
// of the memory is left alone.
func (f *File) Preload() {
	if size := f.Size(); size > 0 && size <= limits.MemoryShare(8) {
		vfs.Preload(f.Path, size)
	}
}

// IsOpen reports whether the file is neither absent nor closed.
func (f *File) IsOpen() bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.db != nil
}

// View runs a read transaction. It does not call read if the file is absent.
func (f *File) View(read func(*Tx) error) error {
	f.mu.RLock()
	defer f.mu.RUnlock()
	began := false
	err := f.step(vfs.OpReadAt, func() error {
		if f.db == nil {
			return nil
		}
		return f.db.View(func(tx *Tx) error {
			began = true
			return read(tx)
		})
	})
	if !began && errors.Is(err, errPanic) {
		f.broken.Store(true)
	}
	return err
}

// Update runs a write transaction on an open file, and makes it durable. After an error that wraps
// vfs.ErrSyncFailed the file is poisoned. After any other, it is unchanged.
func (f *File) Update(write func(*Tx) error) error {
	return f.write(func() error { return f.db.Update(write) })
}

func (f *File) write(commit func() error) error {
	f.writing.Lock()
	defer f.writing.Unlock()
	if f.poison != nil {
		return f.poison
	}
	err := f.step(vfs.OpWriteAt, func() error {
		if f.db == nil {
			return ErrClosed
		}
		f.db.NoSync, f.db.NoGrowSync = f.NoSync, f.NoSync
		f.db.AllocSize = cmp.Or(f.Growth, f.db.AllocSize)
		return classify(commit())
	})
	if errors.Is(err, errPanic) {
		f.broken.Store(true)
		err = fmt.Errorf("%w: %w", vfs.ErrSyncFailed, err)
	}
	if errors.Is(err, vfs.ErrSyncFailed) {
		f.poison = err
	}
	f.measure()
	return err
}

// Replace gives a file that is open or absent a new content, and leaves it open. fill writes that
// content to next, in any number of transactions. Views see the old content meanwhile.
//
// Open never reads NextPath, so one sync before the rename is enough, and a crash leaves either the old
// content or the new one at Path. A failure before the rename changes nothing. After a later one a
// restart may find either file, and would lose further writes to the old one, which is thus poisoned.
func (f *File) Replace(fill func(next *File) error) error {
	f.writing.Lock()
	defer f.writing.Unlock()
	if f.poison != nil {
		return f.poison
	}
	next := &File{Options: f.Options}
	next.Path = f.NextPath
	next.Create = true
	next.NoSync = true
	err := f.step(vfs.OpRemove, func() error { return os.RemoveAll(next.Path) })
	if err == nil {
		err = next.openDB()
	}
	if old, missing := os.Stat(f.Path); err == nil && missing == nil {
		err = os.Chmod(next.Path, old.Mode())
	}
	if err == nil {
		err = fill(next)
	}
	if err == nil {
		err = next.step(vfs.OpSyncData, next.db.Sync)
	}
	if err == nil {
		err = f.rename()
	}
	if err != nil {
		return errors.Join(err, next.Close(), os.RemoveAll(next.Path))
	}
	return f.adopt(next)
}

// adopt goes on with the database of another File, which now lies at Path.
func (f *File) adopt(other *File) error {
	err := f.swap(other.db, false)
	f.held.Store(&identity{f.Path, other.held.Load().info})
	return err
}

func (f *File) rename() error {
	f.held.Store(nil)
	err := f.step(vfs.OpRename, func() error { return os.Rename(f.NextPath, f.Path) })
	if err == nil {
		err = f.syncDir()
	}
	if err != nil && f.db != nil {
		f.poison = fmt.Errorf("the metadata database takes no more writes, because replacing its file failed: %w: %w",
			vfs.ErrSyncFailed, err)
		return f.poison
	}
	return err
}

// Discard deletes the file, which is then absent. A power loss may bring it back as a leftover, so
// the owner must have durably recorded that it has no file.
func (f *File) Discard() error {
	f.writing.Lock()
	defer f.writing.Unlock()
	return errors.Join(f.swap(nil, false), os.RemoveAll(f.Path), os.RemoveAll(f.NextPath))
}

// Ignore makes the file absent, and leaves whatever lies at its path until the next Replace or Discard.
func (f *File) Ignore() error {
	f.writing.Lock()
	defer f.writing.Unlock()
	return f.swap(nil, false)
}

// Close waits for the running transactions and closes the file. Open or Discard may follow.
func (f *File) Close() error {
	f.writing.Lock()
	defer f.writing.Unlock()
	return f.swap(nil, true)
}

// Remove durably deletes a file that is not open. It syncs the directory even if the file is missing,
// because an earlier attempt may have ended before that.
func Remove(fsys vfs.FS, path string) error {
	if err := fsys.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return fsys.SyncDir(filepath.Dir(path))
}

// step runs one access to the disk under the guard. The caller holds one of the locks.
func (f *File) step(op vfs.Op, access func() error) error {
	return Guard(f.Path, func() (err error) {
		switch {
		case f.closed:
			err = ErrClosed
		case f.broken.Load():
			err = Damage{errPanic}
		case f.Fault != nil:
			err = f.Fault(op)
		}
		if err == nil {
			err = access()
		}
		if err != nil {
			return fmt.Errorf("%s: %w", f.Path, err)
		}
		return nil
	})
}

func (f *File) syncDir() error {
	return f.step(vfs.OpSyncDir, func() error { return vfs.OS{}.SyncDir(filepath.Dir(f.Path)) })
}

// swap closes the present database, and goes on with another one or with none.
func (f *File) swap(db *bolt.DB, closed bool) error {
	f.held.Store(nil)
	f.mu.Lock()
	old := f.db
	f.db = db
	f.closed = closed
	f.mu.Unlock()
	f.measure()
	switch {
	case old == nil:
		return nil
	case f.broken.Load():
		return fmt.Errorf("%s: %w", f.Path, Damage{errPanic})
	}
	return old.Close()
}

func (f *File) measure() {
	if f.db == nil {
		f.size.Store(0)
	} else if info, err := os.Stat(f.Path); err == nil {
		f.size.Store(info.Size())
	}
}
