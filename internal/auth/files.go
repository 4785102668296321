package auth

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/castor-mq/castor/internal/base/textfile"
	"github.com/castor-mq/castor/internal/base/vfs"
)

const (
	maxFileBytes = 16 << 20
	maxFileDepth = 8
)

// ErrNoFiles means that all ACL files are missing or empty.
var ErrNoFiles = errors.New("this server has no ACL file to load accounts from")

// Files holds the accounts in plain_acl.yml and under conf/acl. A nil Files has none.
type Files struct {
	fs        vfs.FS
	path, dir string
	rules     atomic.Pointer[plainRules]
	broken    atomic.Bool

	previous, handled fileSet // Used only by Reload.
}

// fileSet is the result of reading all files once.
type fileSet struct {
	files   []fileText
	failure string
}

type fileText struct{ path, text string }

func (s fileSet) equal(o fileSet) bool {
	return s.failure == o.failure && slices.Equal(s.files, o.files)
}

// OpenFiles reads the files of an installation. As in Java, path is relative to home even if it
// starts with a slash, unless only the absolute path exists.
func OpenFiles(fsys vfs.FS, home, path string) (*Files, error) {
	home = vfs.Home(home)
	f := &Files{fs: fsys, path: filepath.Join(home, path), dir: filepath.Join(home, "conf", "acl")}
	if _, err := fsys.Stat(f.path); err != nil && filepath.IsAbs(path) {
		f.path = path
	}
	f.previous = f.read()
	return f, f.install(f.previous)
}

// Reload applies the files once they have changed and two calls have read the same text, which
// skips most partly written files. A fault is returned once, and the last good rules stay in force.
// Calls must not overlap.
func (f *Files) Reload() (changed bool, err error) {
	current := f.read()
	stable := current.equal(f.previous)
	f.previous = current
	if !stable || current.equal(f.handled) {
		return false, nil
	}
	err = f.install(current)
	return err == nil, err
}

// paths lists the files that were read last.
func (f *Files) paths() (paths []string) {
	for _, file := range f.handled.files {
		paths = append(paths, file.path)
	}
	return paths
}

// Broken reports whether the files on disk were refused.
func (f *Files) Broken() bool { return f != nil && f.broken.Load() }

// User returns an account, or nil.
func (f *Files) User(name string) *User {
	if f == nil {
		return nil
	}
	return f.rules.Load().users[name]
}

// Server returns the account with which servers sign if they have no other user, or nil. That is the
// first admin without a list of permissions, or else the first admin, or else the first account.
func (f *Files) Server() *User {
	if f == nil {
		return nil
	}
	return f.rules.Load().server
}

// Admin returns the result of Server if that account has admin rights, and otherwise nil.
func (f *Files) Admin() *User {
	if u := f.Server(); u != nil && u.admin {
		return u
	}
	return nil
}

// Whitelists reports whether an address is in globalWhiteRemoteAddresses.
func (f *Files) Whitelists(addr netip.Addr) bool {
	return f != nil && f.rules.Load().addresses.contains(addr.WithZone(""))
}

// Users returns all accounts, sorted by name.
func (f *Files) Users() []*User {
	if f == nil {
		return nil
	}
	byName := func(a, b *User) int { return strings.Compare(a.Name, b.Name) }
	return slices.SortedFunc(maps.Values(f.rules.Load().users), byName)
}

func (f *Files) install(set fileSet) (err error) {
	f.handled = set
	defer func() { f.broken.Store(err != nil) }()
	if set.failure != "" {
		return errors.New(set.failure)
	}
	rules := &plainRules{users: map[string]*User{}}
	found := false
	for _, file := range set.files {
		err := rules.add(file.path, []byte(file.text))
		if err != nil && !errors.Is(err, errEmptyFile) {
			return fmt.Errorf("%s: %w", file.path, err)
		}
		found = found || err == nil
	}
	if !found {
		return fmt.Errorf("%w: %s and %s are missing or empty", ErrNoFiles, f.path, f.dir)
	}
	f.rules.Store(rules)
	return nil
}

func (f *Files) read() (set fileSet) {
	if err := errors.Join(f.collect(&set, f.dir, 0), f.collect(&set, f.path, 0)); err != nil {
		return fileSet{failure: err.Error()}
	}
	return set
}

func (f *Files) collect(set *fileSet, path string, depth int) error {
	info, err := f.fs.Stat(path)
	isYAML := strings.HasSuffix(path, ".yml") || strings.HasSuffix(path, ".yaml")
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case depth > maxFileDepth:
		return fmt.Errorf("cannot load the ACL files: %s is more than %d directories deep", path, maxFileDepth)
	case info.IsDir():
		entries, err := f.fs.ReadDir(path)
		for _, e := range entries {
			// Editors and Kubernetes keep old copies under hidden names.
			if err == nil && !strings.HasPrefix(e.Name(), ".") && e.Name() != "tools.yml" {
				err = f.collect(set, filepath.Join(path, e.Name()), depth+1)
			}
		}
		return err
	case !isYAML && path != f.path:
		return nil
	case !info.Mode().IsRegular() || info.Size() > maxFileBytes:
		return fmt.Errorf("%s is not a regular file of at most %d bytes", path, maxFileBytes)
	}
	text, err := textfile.ReadWith(f.fs.ReadFile, path)
	set.files = append(set.files, fileText{path, string(text)})
	return err
}
