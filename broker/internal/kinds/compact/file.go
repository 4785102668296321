package compact

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	fileName = "survivors.db"
	// nextName is a file that is being filled to replace fileName.
	nextName = "survivors.next"
	// presentName is an empty file in the store's file system. If it exists, fileName must too.
	// Otherwise fileName is a leftover.
	presentName = "present"

	// pageSize wastes little room behind the last record of a page.
	pageSize = 16 << 10
	// growth is added to the file whenever it is too small.
	growth = 256 << 10
	// slack is the free space for which no file is rewritten.
	slack = 1 << 20
	// quickRewrite is the most that is copied to gain little. The store saves nothing meanwhile, and does
	// not change its role.
	quickRewrite = 256 << 20
)

var errClosed = code.New(code.SystemBusy, "the compacted topics are being reopened")

// file holds the survivors of all topics. It does not exist before the first update. Any number of
// views may run together with one call of the other methods.
type file struct {
	tablefile.File
	fs  vfs.FS
	dir string
	// distrust, unless it is nil, gets the first damage that is found in an open file.
	distrust func(path string, cause error) error
	damage   atomic.Pointer[error]
	// generation counts the writes, and is stored in the seal. If its last meta page is damaged,
	// bbolt shows the previous transaction instead, even while the file is open.
	generation atomic.Uint64

	// mu excludes the scrubber while rows change.
	mu       sync.Mutex
	scrubbed progress

	// present means that presentName is known to exist.
	present bool
	// packed is the size of the file after the last rewrite, and packedLive the estimate for it.
	packed, packedLive int64
	// shrinkDue means that the file should be rewritten, and that no checkpoint could do so yet.
	shrinkDue bool
	// unsealed means that an earlier release has written the file, and that it lacks checksums.
	unsealed bool
}

func (f *file) path(name string) string { return filepath.Join(f.dir, name) }

// open does not call load if there is no file.
func (f *file) open(fsys vfs.FS, dir string, load func(tables) error) error {
	f.fs = fsys
	if f.dir != dir { // Views may be running when the same file is opened again.
		f.dir = dir
		f.Path = f.path(fileName)
		f.NextPath = f.path(nextName)
		f.PageSize = pageSize
		f.Growth = growth
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.forgetContent()
	_, err := fsys.Stat(f.path(presentName))
	if errors.Is(err, fs.ErrNotExist) {
		return f.discardLeftover()
	}
	if err != nil {
		return err
	}
	f.present = true
	return f.Open(func(tx *tablefile.Tx) error {
		t, err := openTables(tx)
		if err == nil {
			err = load(t)
		}
		if err == nil && tx.Size() <= tablefile.QuickCheck {
			_, err = t.walkAll(ignoreRow)
		}
		f.generation.Store(t.generation)
		f.unsealed = !t.sealed
		f.shrinkDue = !t.sealed
		return err
	})
}

// forgetContent is called, with mu held, when the file gets rows that do not follow from its
// present ones.
func (f *file) forgetContent() {
	f.damage.Store(nil)
	f.scrubbed = progress{}
	f.packed = 0
	f.packedLive = 0
	f.unsealed = false
	f.shrinkDue = false
}

// discardLeftover removes a file whose creation was interrupted. One that has applied any of the
// log is no such file, and may be the only copy of its keys.
func (f *file) discardLeftover() error {
	if _, err := f.fs.Stat(f.Path); errors.Is(err, fs.ErrNotExist) {
		return f.discard()
	}
	err := f.Open(func(tx *tablefile.Tx) error {
		t, err := openTables(tx)
		if err != nil {
			return err
		}
		applied, err := tablefile.Applied(t.meta)
		if applied > 0 {
			return fmt.Errorf("the compaction file has data, but its empty marker file %s is missing: %w",
				f.path(presentName), fs.ErrNotExist)
		}
		return err
	})
	if err != nil {
		return err
	}
	return f.discard()
}

// clear durably removes the file.
func (f *file) clear() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := tablefile.Remove(f.fs, f.path(presentName)); err != nil {
		return err
	}
	f.forgetContent()
	return errors.Join(f.discard(), f.fs.SyncDir(f.dir))
}

func (f *file) discard() error {
	f.present = false
	return f.Discard()
}

// report passes the damage in err on to the store, and returns err.
func (f *file) report(err error) error {
	if errors.Is(err, tablefile.ErrDamaged) && f.damage.CompareAndSwap(nil, new(err)) && f.distrust != nil {
		_ = f.distrust(f.Path, err) // It logs the reason. Intact survivors are served whatever it answers.
	}
	return err
}

// currentTables is openTables for a file that has reached a generation.
func currentTables(tx *tablefile.Tx, generation uint64) (tables, error) {
	t, err := openTables(tx)
	if err == nil && t.generation < generation {
		err = tablefile.Damagedf("the compaction file has lost writes: it had write %d, and now ends at write %d",
			generation, t.generation)
	}
	return t, err
}

// view does not call read if there is no file.
func (f *file) view(read func(tables) error) error {
	generation := f.generation.Load()
	err := f.View(func(tx *tablefile.Tx) error {
		t, err := currentTables(tx, generation)
		if err != nil {
			return err
		}
		return read(t)
	})
	if errors.Is(err, tablefile.ErrClosed) {
		return errClosed
	}
	return f.report(err)
}

// update runs a durable transaction. write returns the applied offset that the rows then reflect.
func (f *file) update(write func(tables) (applied int64, _ error)) error {
	if !f.present {
		if err := f.replace(func(*loader) error { return nil }, 0); err != nil {
			return err
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	var t tables
	generation := f.generation.Load()
	err := f.Update(func(tx *tablefile.Tx) (err error) {
		t, err = currentTables(tx, generation)
		if err != nil {
			return err
		}
		t.tally.scrubbed = f.scrubbed
		applied, err := write(t)
		if err != nil {
			return err
		}
		return t.finish(tx, generation+1, applied)
	})
	if err != nil {
		return f.report(err)
	}
	f.scrubbed = t.tally.scrubbed
	if t.sealed {
		f.generation.Store(generation + 1)
	}
	return nil
}

// replace gives the file the rows that fill adds. It writes presentName last, so that a crash may
// leave a leftover, but never a missing file.
func (f *file) replace(fill func(*loader) error, applied int64) error {
	if err := os.MkdirAll(f.dir, 0o700); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.refill(fill, applied); err != nil {
		return err
	}
	f.forgetContent()
	if f.present {
		return nil
	}
	err := f.fs.WriteFileAtomic(f.path(presentName), nil)
	f.present = err == nil
	return err
}

// refill puts a new, sealed file in the place of the present one.
func (f *file) refill(fill func(*loader) error, applied int64) error {
	generation := f.generation.Load() + 1
	err := f.Replace(func(next *tablefile.File) error {
		l := &loader{file: next, generation: generation, applied: applied}
		if err := fill(l); err != nil {
			return err
		}
		return l.flush()
	})
	if err == nil {
		f.generation.Store(generation)
	}
	return err
}

// rewrite checks all rows, and copies them to a file that has a seal and no free pages.
func (f *file) rewrite(applied int64) error {
	return f.refill(func(l *loader) error {
		return f.view(func(t tables) error {
			if _, err := t.walkAll(l.add); err != nil {
				return err
			}
			return l.flush() // The rows are borrowed from the view.
		})
	}, applied)
}

// worthRewriting decides whether to return the free space of a file to the disk. packed is the size
// that it would have, and written the size of the messages in the last checkpoint. Busy topics need
// free pages again at once, so their file may be larger.
func worthRewriting(size, packed, written int64) bool {
	if written > packed/16 || packed > quickRewrite {
		return size > packed*5/2+slack
	}
	return size > packed+packed/8+slack
}

// shrink rewrites the file if that is worth it and the disk has the room. live estimates the size of
// its content. After a failure the present file stays, and the next checkpoint tries again.
func (f *file) shrink(live, written, applied int64) {
	packed := live
	if f.packedLive > slack { // The last rewrite has shown how well such records fill pages.
		packed = int64(float64(live) * float64(f.packed) / float64(f.packedLive))
	}
	needsRewrite := f.unsealed || worthRewriting(f.Size(), packed, written)
	f.shrinkDue = needsRewrite && f.damage.Load() == nil
	if !f.shrinkDue {
		return
	}
	if total, free, err := f.fs.Usage(f.dir); err != nil || free < packed+min(total/20, packed+slack) {
		return
	}
	if err := f.rewrite(applied); err == nil {
		f.packed = f.Size()
		f.packedLive = live
		f.shrinkDue = false
		f.unsealed = false
	}
}
