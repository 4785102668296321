package pass

import (
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/identity/record"
)

// maxFormer bounds the keys that a broker remembers beside its present one.
const maxFormer = 4

// Holder has the keys of a broker. It remembers the former ones, because they introduce the key of a new user
// or password to the servers that know only them. Use must not be called concurrently.
type Holder struct {
	fs  vfs.FS
	dir string

	keys atomic.Pointer[heldKeys]

	// These fields belong to Use.
	user, password string
	unsaved        bool
}

type heldKeys struct {
	Key    string   `json:"key"`
	Former []string `json:"former,omitempty"`
}

// OpenHolder reads the file in dir. After an error, the holder works without the former keys.
func OpenHolder(fsys vfs.FS, dir string) (*Holder, error) {
	h := &Holder{fs: fsys, dir: dir}
	keys, err := record.Load[heldKeys](fsys, filepath.Join(dir, fileName))
	h.keys.Store(&keys)
	return h, err
}

// Use makes the key of a user the present one. It blocks if that is a change. Without a user the keys stay,
// so that a broker whose users were removed can still tell its servers to open.
func (h *Holder) Use(user, password string) error {
	isChange := user != h.user || password != h.password
	if user != "" && isChange {
		key, err := Derive(user, password)
		if err != nil {
			return err
		}
		h.user = user
		h.password = password
		h.replace(key)
	}
	if !h.unsaved {
		return nil
	}
	makePrivate(h.fs, h.dir)
	err := record.Save(h.fs, filepath.Join(h.dir, fileName), h.keys.Load())
	h.unsaved = err != nil
	return err
}

func (h *Holder) replace(key string) {
	old := h.keys.Load()
	if old.Key == key {
		return
	}
	former := slices.DeleteFunc(append([]string{old.Key}, old.Former...), func(k string) bool {
		return k == "" || k == key
	})
	h.keys.Store(&heldKeys{Key: key, Former: former[:min(len(former), maxFormer)]})
	h.unsaved = true
}

// Pass returns the broker's pass. It has no key if the broker has never had a user.
func (h *Holder) Pass(d Demand) Pass {
	keys := h.keys.Load()
	return Pass{Demand: d, Key: keys.Key, Former: keys.Former}
}

// Recognizes reports whether a controller's pass has the present key of this broker.
func (h *Holder) Recognizes(p Pass) bool { return p.Has(h.keys.Load().Key) }
