package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/castor-mq/castor/internal/base/vfs"
)

// markerFile exists in a store's root while it is being restored.
const markerFile = "restore.incomplete"

// CheckComplete returns an error if a restore into the store at root is running or was killed.
func CheckComplete(fsys vfs.FS, root string) error {
	if _, err := fsys.Stat(filepath.Join(root, markerFile)); err == nil {
		return fmt.Errorf("a restore into %s has not finished: wait for it, or empty the store and repeat it", root)
	}
	return nil
}

// target is the set of folders that a restore writes to.
type target struct {
	root     string
	dirs     []string        // The root and the folders of the log.
	existing map[string]bool // Folders that were there before, such as mount points.
}

// claimTarget checks that the folders hold no files, and creates the marker.
func claimTarget(root string, logDirs ...string) (*target, error) {
	if err := CheckComplete(vfs.OS{}, root); err != nil {
		return nil, err
	}
	t := &target{root: root, existing: map[string]bool{}}
	for _, dir := range append([]string{root}, logDirs...) {
		dir = filepath.Clean(dir)
		if err := (vfs.OS{}).MkdirAll(dir); err != nil {
			return nil, err
		}
		vfs.Protect(vfs.OS{}, dir)
		t.dirs = append(t.dirs, dir)
	}
	err := t.walk(func(path string, entry fs.DirEntry) error {
		if !entry.IsDir() && !slices.Contains(t.dirs, path) { // A folder may be a link to another disk.
			return fmt.Errorf("the store is not empty: %s exists; move the old store aside first", path)
		}
		t.existing[path] = true
		return nil
	})
	if err != nil {
		return nil, err
	}
	marker, err := os.OpenFile(t.marker(), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	return t, errors.Join(marker.Close(), vfs.OS{}.SyncDir(root))
}

// release allows brokers to open the store.
func (t *target) release() error {
	return errors.Join(os.Remove(t.marker()), vfs.OS{}.SyncDir(t.root))
}

// discard removes the files of a failed restore, unless another process has opened the store.
func (t *target) discard() error {
	lock, err := vfs.OS{}.Lock(filepath.Join(t.root, "lock"))
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }()
	err = t.walk(func(path string, entry fs.DirEntry) error {
		if t.existing[path] || path == t.marker() {
			return nil
		}
		if err := os.RemoveAll(path); err != nil || !entry.IsDir() {
			return err
		}
		return fs.SkipDir
	})
	if err != nil {
		return err
	}
	return t.release()
}

func (t *target) marker() string { return filepath.Join(t.root, markerFile) }

func (t *target) walk(visit func(path string, entry fs.DirEntry) error) error {
	for _, dir := range t.dirs {
		err := fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
			if err != nil {
				return fmt.Errorf("%s: %w", dir, err)
			}
			if entry.IsDir() && entry.Name() == "lost+found" {
				return fs.SkipDir
			}
			return visit(filepath.Join(dir, name), entry)
		})
		if err != nil {
			return err
		}
	}
	return nil
}
