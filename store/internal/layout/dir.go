// Package layout names the files in a store's root folder, and keeps the small ones: the format
// level, the abort file and the reserve. Every other part of the store reaches the disk through it.
//
// Two orders matter. The level is read before any file changes, and is raised durably before data
// of that level is written, so an earlier release refuses a store instead of misreading it. A new
// folder is synced in its parent before it gets files, so a power loss cannot take synced files
// away with their folder.
package layout

import (
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/codec"
	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store/removal"
)

// The files and folders that several parts know. See docs/internals/format.
const (
	LockFile           = "lock"
	CheckpointFile     = "castor.checkpoint"
	JavaCheckpointFile = "checkpoint"
	QueuesDir          = "consumequeue"
	IndexDir           = "index"
	ProjectionsDir     = "projections"
	ColdDir            = "cold"
	ColdIndexDir       = "coldindex"
	ColdProgressFile   = "castor.cold"
)

// Dir is the root folder of a store, with the clock and the logger of those who work in it. Its
// methods take names below the root. It is safe for concurrent use.
type Dir struct {
	Root   string
	FS     vfs.FS
	Clock  clock.Clock
	Logger *zap.Logger
	// Removals is told of confirmed data that is deleted.
	Removals *removal.Ledger
	// ReserveBytes is the disk space that is kept for ReserveFS.
	ReserveBytes int64
	// Replicated and AcceptLoss are the settings of store.Config. They decide what Distrust does.
	Replicated, AcceptLoss bool

	distrust atomic.Pointer[error] // See Distrusted.
	removed  atomic.Pointer[error] // See NoteRemoved.

	raising sync.Mutex // Serializes writes of levelFile.
	// Invariant: after RestoreLevel, level is at most the level that levelFile holds durably.
	level     atomic.Uint32
	levelLost bool // LoadLevel has taken the copy.
}

// Path returns a path below the root.
func (d *Dir) Path(elem ...string) string {
	return filepath.Join(append([]string{d.Root}, elem...)...)
}

// HasFile reports whether a file or folder is known to exist.
func (d *Dir) HasFile(elem ...string) bool { return d.StatFile(elem...) == nil }

// StatFile returns the error of looking for a file or folder.
func (d *Dir) StatFile(elem ...string) error {
	_, err := d.FS.Stat(d.Path(elem...))
	return err
}

// ReadFile returns the content of a file.
func (d *Dir) ReadFile(elem ...string) ([]byte, error) { return d.FS.ReadFile(d.Path(elem...)) }

// ReadJSON decodes a file of WriteJSON into v. After an error that matches tablefile.ErrDamaged, v may
// be partly filled.
func (d *Dir) ReadJSON(v any, elem ...string) error {
	data, err := d.ReadFile(elem...)
	if err != nil {
		return err
	}
	if err := cmp.Or(codec.CheckJSON(data), json.Unmarshal(data, v)); err != nil {
		return tablefile.Damage{Cause: err}
	}
	return nil
}

// RemoveFile removes a file if it exists.
func (d *Dir) RemoveFile(name string) error { return IgnoreMissing(d.FS.Remove(d.Path(name))) }

// RemoveAll removes a file, or a folder with its content.
func (d *Dir) RemoveAll(elem ...string) error { return d.FS.RemoveAll(d.Path(elem...)) }

// SyncRoot makes the creations and removals in the root durable.
func (d *Dir) SyncRoot() error { return d.FS.SyncDir(d.Root) }

// WriteJSON atomically replaces the file at path with a JSON object that has a checksum.
func WriteJSON(fsys vfs.FS, path string, v any) error {
	data, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return fsys.WriteFileAtomic(path, codec.SealJSON(data))
}

// IgnoreMissing returns nil if err says that a file does not exist.
func IgnoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// IgnoreNoSpace is for writes that stay pending and are repeated later.
func IgnoreNoSpace(err error) error {
	if vfs.NoSpace(err) {
		return nil
	}
	return err
}
