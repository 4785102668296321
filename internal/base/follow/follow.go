// Package follow keeps a process in step with small files that an operator replaces while it runs, such as
// certificates and keys.
package follow

import (
	"crypto/sha256"
	"sync"
)

// Files loads some files again when the content of one changes. It is safe for concurrent use.
type Files struct {
	read  func(path string) ([]byte, error)
	paths []string
	load  func() error

	mu sync.Mutex
	// seen has the digests from just before the last call of load, so a change during that call is noticed later.
	seen map[string][sha256.Size]byte
	// failure is the result of the last call of load.
	failure error
}

// New notes the present contents, which the caller loads afterwards. A call of load that fails must leave the former
// contents in use.
func New(read func(path string) ([]byte, error), load func() error, paths ...string) *Files {
	f := &Files{read: read, paths: paths, load: load, seen: map[string][sha256.Size]byte{}}
	f.look()
	return f
}

// Reload loads the files if one has changed, or if the last attempt has failed. It returns an error while their
// present contents are not in use. isNews is false if neither the contents nor the success has changed, so that a
// caller that polls logs each event once.
func (f *Files) Reload() (isNews bool, _ error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	changed := f.look()
	if !changed && f.failure == nil {
		return false, nil
	}
	f.failure = f.load()
	return changed || f.failure == nil, f.failure
}

// look reports whether a file differs from the last look. One that cannot be read has not changed.
func (f *Files) look() (changed bool) {
	for _, path := range f.paths {
		text, err := f.read(path)
		if err != nil {
			continue
		}
		sum := sha256.Sum256(text)
		changed = changed || sum != f.seen[path]
		f.seen[path] = sum
	}
	return changed
}
