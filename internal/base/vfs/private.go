package vfs

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// othersPerm holds the permissions of everyone but the owner.
const othersPerm fs.FileMode = 0o077

// Private is an OS whose MkdirAll and WriteFileAtomic close what is new to other users, wherever it lies.
type Private struct{ OS }

// MkdirAll implements FS.
func (Private) MkdirAll(path string) error {
	return pathError(OpMkdirAll, path, os.MkdirAll(path, dirPerm&^othersPerm))
}

// WriteFileAtomic implements FS. A file that exists keeps its permissions.
func (p Private) WriteFileAtomic(path string, data []byte) error {
	if _, err := os.Stat(path); err == nil {
		return p.OS.WriteFileAtomic(path, data)
	}
	const perm = filePerm &^ othersPerm
	temp := path + TempSuffix
	_ = os.Remove(temp) // A remnant may be another user's. If it stays, the next step fails.
	file, err := os.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, perm)
	if err != nil {
		return err
	}
	if err := file.Close(); err != nil {
		return err
	}
	return writeFileAtomic(osWithPerm{p.OS, perm}, path, data)
}

// Protect closes a directory to other users if it is still empty. OS then gives the same protection to
// all that it creates in there. A directory that has content, or another owner, stays as it is.
func Protect(fsys FS, dir string) {
	if p, ok := fsys.(interface{ protect(dir string) }); ok {
		p.protect(dir)
	}
}

func (OS) protect(dir string) {
	entries, err := os.ReadDir(dir)
	if err != nil || slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() != "lost+found" }) {
		return
	}
	if info, err := os.Stat(dir); err == nil && info.Mode()&fs.ModeSticky == 0 {
		_ = os.Chmod(dir, info.Mode()&^othersPerm) // castor doctor reports a store that others can read.
	}
}

// inherit returns perm without the permissions of other users if they cannot enter the nearest
// directory above path that exists.
func inherit(path string, perm fs.FileMode) fs.FileMode {
	for dir := filepath.Dir(path); dir != path; path, dir = dir, filepath.Dir(dir) {
		if info, err := os.Stat(dir); err == nil && info.Mode()&othersPerm == 0 {
			return perm &^ othersPerm
		} else if err == nil {
			break
		}
	}
	return perm
}
