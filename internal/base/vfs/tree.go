package vfs

import (
	"iter"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Tree gives fast access to a directory that holds very many files. It uses system calls that FS
// lacks only on OS itself, so a file system that wraps OS still sees every operation.
type Tree struct {
	fs   FS
	path string
	dir  *os.File // Nil unless the fast calls are available.
	fd   int
}

// OpenTree returns the tree at path, which need not exist. The caller must call Close.
func OpenTree(fsys FS, path string) *Tree {
	t := &Tree{fs: fsys, path: path}
	if _, direct := fsys.(OS); direct {
		if dir, err := os.OpenFile(path, os.O_RDONLY|unix.O_DIRECTORY, 0); err == nil {
			t.dir, t.fd = dir, int(dir.Fd())
		}
	}
	return t
}

// Stat returns the size and the modification time of a path relative to the tree.
func (t *Tree) Stat(name string) (size, modifiedNs int64, err error) {
	if t.dir == nil {
		info, err := t.fs.Stat(filepath.Join(t.path, name))
		if err != nil {
			return 0, 0, err
		}
		return info.Size(), info.ModTime().UnixNano(), nil
	}
	var st unix.Stat_t
	if err := retry(func() error { return unix.Fstatat(t.fd, name, &st, 0) }); err != nil {
		return 0, 0, pathError(OpStat, filepath.Join(t.path, name), err)
	}
	return st.Size, st.Mtim.Nano(), nil
}

// SyncAll syncs the whole file system of the tree. It reports whether everything written since
// OpenTree in the given directories, which are relative to the tree, is now durable. If not, the
// caller must sync each file and directory, which also shows whether a failure concerns them.
func (t *Tree) SyncAll(dirs iter.Seq[string]) bool {
	var root, st unix.Stat_t
	if t.dir == nil || unix.Fstat(t.fd, &root) != nil {
		return false
	}
	for name := range dirs {
		err := unix.Fstatat(t.fd, name, &st, 0)
		onSameDevice := err == nil && st.Dev == root.Dev
		if err != unix.ENOENT && !onSameDevice {
			return false
		}
	}
	// The fsync reports an aborted journal, which syncfs does only since Linux 5.17.
	return syncFileSystem(t.fd) == nil && t.dir.Sync() == nil
}

// Close releases the directory. It must not run concurrently with other calls.
func (t *Tree) Close() {
	if t.dir != nil {
		_ = t.dir.Close() // It was only read.
		t.dir = nil
	}
}
