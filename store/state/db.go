package state

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/internal/base/vfs"
)

// ErrInUse is wrapped by Open's error when another process has the file open.
var ErrInUse = tablefile.ErrInUse

// DamagedError says that state.db cannot be trusted. The state is not lost: it can be built again from a log that starts at
// 0, or fetched from another replica; SetAside makes room for that.
type DamagedError struct {
	Path string
	What string
	Err  error // may be nil
}

func (e *DamagedError) Error() string {
	if e.Err == nil {
		return fmt.Sprintf("state file %s is damaged: %s", e.Path, e.What)
	}
	return fmt.Sprintf("state file %s is damaged: %s: %v", e.Path, e.What, e.Err)
}

// Unwrap returns the cause.
func (e *DamagedError) Unwrap() error { return e.Err }

// Options are rarely needed. The zero value is ready.
type Options struct {
	// OpenFile replaces os.OpenFile.
	OpenFile func(name string, flag int, perm os.FileMode) (*os.File, error)
	// BeforeCommit is called with the applied offset that is about to be written; an error keeps it from being written. The
	// store makes the log durable up to there, so that the copy is never ahead of it. It may be nil.
	BeforeCommit func(applied int64) error
}

// DB is the copy of the tables on disk.
type DB struct {
	tables *Tables
	file   *tablefile.File
	before func(applied int64) error

	mu      sync.Mutex
	pending *dirty // cut from the tables and not yet written
	spare   *dirty // for the next cut
}

// Open opens the state file at path, or makes one, and loads the tables. applied is the log offset from which records have
// to be applied again; 0 for a new file. The caller checks that the log reaches that far: a copy that is ahead of its log
// belongs to another one.
//
// Errors wrap *DamagedError, ErrInUse, ErrNewer or what the system reported.
func Open(path string, o Options) (db *DB, tables *Tables, applied int64, err error) {
	db = &DB{tables: NewTables(), file: newFile(path), before: o.BeforeCommit}
	db.file.OpenFile = o.OpenFile
	if err := db.file.Open(db.load); err != nil {
		return nil, nil, 0, db.explain("open", err)
	}
	return db, db.tables, db.tables.Applied(), nil
}

// AppliedIn returns the applied offset of a closed file without loading its tables. It is 0 if the file
// is missing or cannot be read, which Open reports.
func AppliedIn(path string) int64 {
	var m meta
	file := newFile(path)
	file.Create = false
	err := file.Open(func(tx *tablefile.Tx) error {
		_, err := openRows(tx, &m)
		return err
	})
	if err != nil || file.Close() != nil {
		return 0
	}
	return m.applied
}

func newFile(path string) *tablefile.File {
	if target, err := filepath.EvalSymlinks(path); err == nil { // A rename would replace the link itself.
		path = target
	}
	return &tablefile.File{Options: tablefile.Options{Path: path, NextPath: path + ".restore", Create: true}}
}

// explain adds the operation to an error, which may be nil, and reports damage as a DamagedError.
func (db *DB) explain(operation string, err error) error {
	if err == nil {
		return nil
	}
	// The store must still recognize a poisoned file.
	if damage, ok := errors.AsType[tablefile.Damage](err); ok && !errors.Is(err, vfs.ErrSyncFailed) {
		return &DamagedError{db.file.Path, damage.Cause.Error(), nil}
	}
	return fmt.Errorf("cannot %s state.db, the broker's metadata file: %w", operation, err)
}

// load replaces the tables with the content of the file. An error leaves them as they were.
func (db *DB) load(tx *tablefile.Tx) error {
	var m meta
	rows, err := openRows(tx, &m)
	if err != nil {
		return err
	}
	fresh := NewTables()
	err = eachRow(rows, func(c *Change, _ []byte) error {
		fresh.set(c)
		return nil
	})
	if err == nil {
		db.pending, db.spare = nil, newDirty()
		db.tables.become(fresh, m)
	}
	return err
}

// Reload returns the tables to the last commit. Nothing may be applied meanwhile.
func (db *DB) Reload() error {
	db.mu.Lock()
	defer db.mu.Unlock()
	return db.explain("reload", db.file.View(db.load))
}

// Commit writes what changed since the last commit, together with the applied offset it belongs to, in one transaction,
// and makes it durable. Apply waits only while the dirty sets are swapped. After an error, which may pass (no space), the
// next Commit writes what this one did not.
func (db *DB) Commit() error {
	db.mu.Lock()
	defer db.mu.Unlock()
	if db.pending != nil {
		if err := db.writePending(); err != nil {
			return err
		}
	}
	db.pending = db.tables.cut(db.spare)
	if db.pending == nil {
		return nil
	}
	db.spare = nil
	return db.writePending()
}

// writePending writes the pending set and makes it the spare one. The caller holds mu.
func (db *DB) writePending() error {
	if db.before != nil {
		if err := db.before(db.pending.meta.applied); err != nil {
			return db.explain("commit", err)
		}
	}
	db.file.Preload()
	if err := db.pending.commit(db.file); err != nil {
		return db.explain("commit", err)
	}
	db.pending.reset()
	db.pending, db.spare = nil, db.pending
	return nil
}

func (d *dirty) commit(file *tablefile.File) error {
	return file.UpdateTally(d.meta.append(nil), d.write)
}

// write puts the set into state.db, in the order of the keys: bbolt splits a page only when the transaction ends, and until then
// each row that is not put behind the last one moves those behind it.
func (d *dirty) write(rows *tablefile.Tally) error {
	for _, k := range slices.Sorted(maps.Keys(d.rows)) {
		if err := rows.Put([]byte(k), d.rows[k]); err != nil {
			return err
		}
	}
	places := make(map[string]int, len(d.offsets))
	for i, o := range d.offsets {
		if !o.removed {
			places[string(appendStateKey(nil, KindOffsetPut, o.key))] = i
		}
	}
	var encoded []byte
	for _, k := range slices.Sorted(maps.Keys(places)) {
		o := &d.offsets[places[k]]
		c := OffsetPut(o.key.first, o.key.second, o.key.queueID, o.value)
		encoded = appendChange(encoded[:0], &c)
		if err := rows.Put([]byte(k), encoded); err != nil {
			return err
		}
	}
	return nil
}

// Clear drops the whole state, in memory and in state.db: nothing was applied to what is left, and records are applied to it from the
// log offset applied on. Nobody may call Apply meanwhile.
func (db *DB) Clear(applied int64) error {
	empty := dirty{meta: meta{applied: applied}}
	return db.explain("clear", db.replace(empty.commit))
}

// replace exchanges the file for one that fill writes, and loads the tables from it.
func (db *DB) replace(fill func(*tablefile.File) error) error {
	db.mu.Lock()
	defer db.mu.Unlock()
	if err := db.file.Replace(fill); err != nil {
		return err
	}
	return db.file.View(db.load)
}

// Remove deletes a state file that is not open, for good.
func Remove(path string) error { return tablefile.Remove(vfs.OS{}, path) }

// Close closes the file without a commit: what is not committed comes from the log again.
func (db *DB) Close() error {
	db.mu.Lock()
	defer db.mu.Unlock()
	return db.file.Close()
}

// SetAside renames a damaged state file so that a new one can be made, and returns its new name. The file is evidence: it
// replaces an older one of that name, but is never deleted.
func SetAside(path string) (string, error) {
	aside := path + ".damaged"
	if err := os.Rename(path, aside); err != nil {
		return "", fmt.Errorf("rename the damaged state.db: %w", err)
	}
	return aside, vfs.OS{}.SyncDir(filepath.Dir(path))
}
