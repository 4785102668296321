package dledger

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/vfs"
)

// markerFile exists in the new store until the import is complete. A running import locks it.
const markerFile = "import.incomplete"

// target is the folders of the new store, with their links resolved.
type target struct {
	root string
	dirs []string // The root and the folders of the log.
}

func newTarget(root string, logDirs []string) target {
	t := target{root: vfs.Resolve(root)}
	for _, dir := range append([]string{root}, logDirs...) {
		t.dirs = append(t.dirs, vfs.Resolve(dir))
	}
	return t
}

func (t target) marker() string { return filepath.Join(t.root, markerFile) }

// claim marks the target as incomplete. It must be empty or hold an interrupted import, which is
// removed.
func (t target) claim(sources []string) (vfs.Unlocker, error) {
	for _, dir := range sources {
		dir = vfs.Resolve(dir)
		if slices.ContainsFunc(t.dirs, func(own string) bool { return vfs.Overlap(dir, own) }) {
			return nil, fmt.Errorf("the new store overlaps %s of the old one; choose another folder with -to", dir)
		}
	}
	disk := vfs.OS{}
	for _, dir := range t.dirs {
		if err := errors.Join(disk.MkdirAll(dir), disk.SyncDir(filepath.Dir(dir))); err != nil {
			return nil, err
		}
	}
	// The marker names all folders, so that it never permits the removal of other files.
	folders := strings.Join(t.dirs, "\n") + "\n"
	if text, _ := os.ReadFile(t.marker()); string(text) != folders {
		err := t.eachFile(func(path string) error { return fmt.Errorf("the new store is not empty: %s exists", path) })
		if err != nil {
			return nil, err
		}
	}
	lock, err := disk.Lock(t.marker())
	if err != nil {
		return nil, fmt.Errorf("another import may be running: %w", err)
	}
	if err := errors.Join(t.eachFile(os.Remove), t.writeMarker(folders)); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

func (t target) writeMarker(text string) error {
	disk := vfs.OS{}
	f, err := disk.Create(t.marker())
	if err != nil {
		return err
	}
	_, err = f.WriteAt([]byte(text), 0)
	return errors.Join(err, f.SyncData(), f.Close(), disk.SyncDir(t.root))
}

// release allows brokers to open the store.
func (t target) release() error { return errors.Join(os.Remove(t.marker()), vfs.OS{}.SyncDir(t.root)) }

// eachFile visits everything except folders, the marker and links to the log's folders.
func (t target) eachFile(visit func(path string) error) error {
	walk := func(path string, e fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case e.IsDir() && e.Name() == "lost+found":
			return fs.SkipDir
		case e.IsDir() || path == t.marker() || slices.Contains(t.dirs[1:], vfs.Resolve(path)):
			return nil
		}
		return visit(path)
	}
	for _, dir := range t.dirs {
		if err := filepath.WalkDir(dir, walk); err != nil {
			return err
		}
	}
	return nil
}
