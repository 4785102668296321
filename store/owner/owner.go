// Package owner keeps a store usable for its broker when root runs a tool that writes to it.
package owner

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Keep is called before a tool writes to some folders. The function that it returns gives all that
// root has in each of them to the user of that folder. That is its owner, or the owner of its
// parent if it is missing or belongs to root. The function does nothing unless root calls it.
func Keep(dirs ...string) (giveBack func() error) {
	var claims []claim
	for _, dir := range dirs {
		if c := claimOf(dir); os.Geteuid() == 0 && c.uid != 0 {
			claims = append(claims, c)
		}
	}
	return func() error {
		var errs []error
		for _, c := range claims {
			if err := c.apply(); err != nil {
				errs = append(errs, fmt.Errorf("change the owner of %s to the user with id %d: %w", c.top, c.uid, err))
			}
		}
		return errors.Join(errs...)
	}
}

// Share gives files that root has written outside a store to the user of that store. It does nothing unless root
// calls it.
func Share(store string, files ...string) (err error) {
	c := claimOf(store)
	if os.Geteuid() != 0 || c.uid == 0 {
		return nil
	}
	for _, c.top = range files {
		if info, absent := os.Lstat(c.top); absent == nil && info.Mode().IsRegular() {
			err = errors.Join(err, c.apply())
		}
	}
	return err
}

// claim is a folder and the user who is to own it.
type claim struct {
	top      string
	uid, gid int
}

// claimOf includes the missing parents of dir, which the tool will create. It follows links first,
// so that a user gets nothing by pointing one at a folder of root.
func claimOf(dir string) claim {
	top, _ := filepath.Abs(dir) // Without a working directory, the tool fails too.
	for top != filepath.Dir(top) && isMissing(filepath.Dir(top)) {
		top = filepath.Dir(top)
	}
	if target, err := filepath.EvalSymlinks(top); err == nil {
		top = target
	}
	for _, path := range []string{top, filepath.Dir(top)} {
		if info, err := os.Stat(path); err == nil && statOf(info).Uid != 0 {
			return claim{top, int(statOf(info).Uid), int(statOf(info).Gid)}
		}
	}
	return claim{}
}

func isMissing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist)
}

func statOf(info fs.FileInfo) *syscall.Stat_t { return info.Sys().(*syscall.Stat_t) }

// apply follows no link out of the folder, and leaves out files that have a name elsewhere.
func (c claim) apply() error {
	if isMissing(c.top) {
		return nil
	}
	parent, err := os.OpenRoot(filepath.Dir(c.top))
	if err != nil {
		return err
	}
	defer parent.Close() //nolint:errcheck // It was only read.
	return fs.WalkDir(parent.FS(), filepath.Base(c.top), func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && entry.Name() == "lost+found" {
			return fs.SkipDir
		}
		info, err := parent.Lstat(name)
		if err != nil {
			return err
		}
		isShared := !info.IsDir() && statOf(info).Nlink > 1
		if statOf(info).Uid != 0 || isShared {
			return nil
		}
		return parent.Lchown(name, c.uid, c.gid)
	})
}
