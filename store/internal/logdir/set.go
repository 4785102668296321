// Package logdir manages the folders of a commit log, which may be on several disks. It finds the
// segment files, chooses the folder of a new one, and detects a disk that is missing.
//
// A segment is identified by its file name alone, so it can be moved to another folder while the
// broker is stopped. A log with several folders keeps an inventory (inventory.go) with two
// invariants: a segment is listed before it holds a record, and unlisted before it is removed.
//
// The package starts no goroutines. Format: docs/internals/format/commitlog.md.
// Java: MultiPathMappedFileQueue.
package logdir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
)

// Config describes the folders of a log.
type Config struct {
	Dirs     []string
	ReadOnly []string // These get no new segments. They may also be in Dirs.
	// Root is the folder of the store's other files, and of the inventory. Without it there is no
	// inventory.
	Root string
	// Limits returns the usage in percent above which a disk gets a segment only as a last resort:
	// for the disk of Root, and for the others. It may be nil.
	Limits func() (root, other int)
	// TakeOver says that a Java broker used the folders last, so that any inventory is outdated.
	TakeOver bool
	// Replicated says that peers can supply lost segments. A damaged or outdated inventory then stops
	// Load only if a disk may be unmounted.
	Replicated bool
}

type folder struct {
	path     string // As configured.
	readOnly bool
	failedMs atomic.Int64 // When an allocation last failed, or 0.
	wasFull  atomic.Bool  // The disk then showed too little free space.
}

// Set is the folders of one log. It is safe for concurrent use.
type Set struct {
	cfg     Config
	fs      vfs.FS
	clk     clock.Clock
	folders []*folder // Sorted by path.

	mu       sync.Mutex         // It is held over changes of files.
	paths    map[int64]string   // The segment files by base offset.
	open     map[int64]vfs.File // Those of them that the log has opened.
	recorded []byte             // The inventory on disk: nil if there is none, empty if it is unknown.
	saved    bool               // The inventory matches paths.
}

// New returns the set of cfg's folders without accessing them.
func New(cfg Config, fsys vfs.FS, clk clock.Clock) *Set {
	s := &Set{cfg: cfg, fs: fsys, clk: clk, paths: map[int64]string{}, open: map[int64]vfs.File{}}
	for i, path := range slices.Concat(cfg.Dirs, cfg.ReadOnly) {
		f := s.folder(path)
		if f == nil {
			f = &folder{path: path}
			s.folders = append(s.folders, f)
		}
		f.readOnly = i >= len(cfg.Dirs)
	}
	slices.SortFunc(s.folders, func(a, b *folder) int { return cmp.Compare(a.path, b.path) })
	return s
}

func (s *Set) folder(path string) *folder {
	for _, f := range s.folders {
		if filepath.Clean(f.path) == filepath.Clean(path) {
			return f
		}
	}
	return nil
}

func (s *Set) matching(keep func(*folder) bool) (dirs []string) {
	for _, f := range s.folders {
		if keep(f) {
			dirs = append(dirs, f.path)
		}
	}
	return dirs
}

// All returns every folder.
func (s *Set) All() []string { return s.matching(func(*folder) bool { return true }) }

// Writable returns the folders that may get new segments.
func (s *Set) Writable() []string { return s.matching(func(f *folder) bool { return !f.readOnly }) }

// String lists the folders for messages.
func (s *Set) String() string { return strings.Join(s.All(), ", ") }

// File is a segment file.
type File struct {
	Base   int64
	Path   string
	Listed bool // It is in the inventory, so it once had its full size.
}

// Listing is the content of the folders.
type Listing struct {
	Segments  []File // Sorted by base offset.
	Temporary []string
	Foreign   []string
	// InventoryErr is a fault of the inventory that Load has tolerated because of Config.Replicated.
	InventoryErr error
}

// Load lists the folders and changes nothing. It fails if a segment exists twice, or if a segment
// or a folder of the inventory is missing. It must precede all changes.
func (s *Set) Load() (Listing, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var list Listing
	if len(s.Writable()) == 0 {
		return list, errors.New("commit log: every folder of storePathCommitLog is in readOnlyCommitLogStorePaths")
	}
	if err := s.checkAliases(); err != nil {
		return list, err
	}
	s.paths = map[int64]string{}
	s.saved = false
	var absent []string
	for _, f := range s.folders {
		entries, err := s.fs.ReadDir(f.path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return list, fmt.Errorf("commit log: cannot list the segments in a folder of storePathCommitLog: %w", err)
		}
		expected := !f.readOnly || s.cfg.TakeOver
		if err != nil && expected {
			absent = append(absent, f.path)
		}
		for _, e := range entries {
			list.add(filepath.Join(f.path, e.Name()))
		}
	}
	slices.SortStableFunc(list.Segments, func(a, b File) int { return cmp.Compare(a.Base, b.Base) })
	for _, f := range list.Segments {
		if other, ok := s.paths[f.Base]; ok {
			return list, fmt.Errorf("commit log: %s and %s are the same segment: remove the outdated copy",
				other, f.Path)
		}
		s.paths[f.Base] = f.Path
	}
	err := s.checkInventoryLocked(&list, absent)
	return list, err
}

func (l *Listing) add(path string) {
	name := filepath.Base(path)
	base, err := strconv.ParseUint(name, 10, 63)
	switch {
	case err == nil && len(name) == 20:
		l.Segments = append(l.Segments, File{Base: int64(base), Path: path})
	case filepath.Ext(name) == vfs.TempSuffix:
		l.Temporary = append(l.Temporary, path)
	case name != "lost+found":
		l.Foreign = append(l.Foreign, path)
	}
}

// checkAliases refuses two names of one folder, in which every segment would look like a duplicate.
func (s *Set) checkAliases() error {
	for i, a := range s.folders {
		for _, b := range s.folders[:i] {
			infoA, errA := s.fs.Stat(a.path)
			infoB, errB := s.fs.Stat(b.path)
			if errA == nil && errB == nil && os.SameFile(infoA, infoB) {
				return fmt.Errorf("commit log: %s and %s are the same folder: use one name for it", b.path, a.path)
			}
		}
	}
	return nil
}

// Unverified returns the folders without segments if there are several folders and no inventory.
// Such a folder may be the mount point of a missing disk.
func (s *Set) Unverified() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.folders) == 1 || len(s.recorded) > 0 {
		return nil
	}
	return s.emptyLocked()
}

func (s *Set) emptyLocked() []string {
	held := s.inventoryLocked(nil).Folders
	return s.matching(func(f *folder) bool { return len(held[filepath.Clean(f.path)]) == 0 })
}

// Watch tells Missing which file the log has opened for a segment that Load has found.
func (s *Set) Watch(base int64, file vfs.File) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open[base] = file
}

// Add makes the name of a new segment file durable, and lists and watches it. After an error, call Remove.
func (s *Set) Add(base int64, path string, file vfs.File) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.paths[base] = path
	s.open[base] = file
	s.saved = false
	if err := s.fs.SyncDir(filepath.Dir(path)); err != nil {
		return err
	}
	return s.writeLocked(nil)
}

// Remove deletes segment files in the given order. Each removal is durable before the next, so that
// a crash leaves no gap. It stops at the first error and can be repeated.
func (s *Set) Remove(bases ...int64) error {
	if len(bases) == 0 {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.writeOrDropLocked(bases); err != nil {
		return err
	}
	for _, base := range bases {
		path, ok := s.paths[base]
		if !ok {
			continue
		}
		if err := s.fs.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		delete(s.paths, base)
		delete(s.open, base)
		if err := s.fs.SyncDir(filepath.Dir(path)); err != nil {
			return err
		}
	}
	return nil
}

// Missing returns the path of a segment that another program has removed or replaced, or "". The log goes
// on using its open file, so nothing else would notice before the next start.
func (s *Set) Missing() string {
	s.mu.Lock()
	paths := maps.Clone(s.paths)
	open := maps.Clone(s.open)
	s.mu.Unlock()
	maps.DeleteFunc(paths, func(base int64, path string) bool { return !vfs.Displaced(s.fs, path, open[base]) })

	s.mu.Lock() // Remove and Add may have run meanwhile.
	defer s.mu.Unlock()
	for base, path := range paths {
		if s.paths[base] == path && vfs.Displaced(s.fs, path, s.open[base]) {
			return path
		}
	}
	return ""
}

// RemoveAll deletes all segments, newest first. The folders stay: they may be mount points.
func (s *Set) RemoveAll() error {
	list, err := s.Load()
	if err != nil {
		return err
	}
	var bases []int64
	for _, f := range slices.Backward(list.Segments) {
		bases = append(bases, f.Base)
	}
	return s.Remove(bases...)
}
