// Package runs keeps the backups of a cluster in a folder or a bucket, encrypted with age.
//
// A run is one backup of all broker groups. It lists objects with the snapshot of each group, and
// with the pieces of its log. Runs share those pieces, so a later run stores only what is new.
//
// A run reuses a piece only if the broker finds its last records, byte for byte, at the same place
// in its log. It does not read the objects that it reuses.
//
// # Invariants
//
//	R1 An object with data is written once, under a name that no other command uses.
//	R2 A run is written after its objects, and removed before them.
//	R3 Pruning removes only objects with this package's names, and none that a kept run lists.
//	R4 Each command announces itself before it looks at the set. Pruning does not begin beside
//	   another command. A backup that begins beside it reuses only what the newest complete run
//	   lists, which pruning keeps.
//	R5 If a complete run could be restored before pruning, one can afterwards.
//
// Formats: docs/internals/format/backup.md. Start reading at Set.Begin.
package runs

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"filippo.io/age"

	"github.com/castor-mq/castor/store/backup"
	"github.com/castor-mq/castor/store/cold/objstore"
)

const (
	labelKey = "castor-backups.json"
	version  = 1
)

// ErrEmpty means that a folder or a bucket holds nothing yet.
var ErrEmpty = errors.New("it is empty")

// Key encrypts and decrypts a set.
type Key struct{ identity *age.X25519Identity }

// NewKeyFile returns the text of a new key, which the program age reads too.
func NewKeyFile() ([]byte, error) {
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		return nil, err
	}
	return fmt.Appendf(nil, "# No backup of this cluster can be read without this key.\n%s\n", identity), nil
}

// ParseKey reads the first key of a file.
func ParseKey(text []byte) (Key, error) {
	identities, err := age.ParseIdentities(bytes.NewReader(text))
	if err == nil {
		if identity, ok := identities[0].(*age.X25519Identity); ok {
			return Key{identity}, nil
		}
	}
	return Key{}, errors.New("want a line that begins with AGE-SECRET-KEY-1") // The library's error may quote the key.
}

// id tells keys apart. It is not the public key, with which anyone could write a run.
func (k Key) id() string {
	return fmt.Sprintf("%.8x", sha256.Sum256([]byte(k.identity.Recipient().String())))
}

// label marks a folder or a bucket as a set.
type label struct {
	Version int    `json:"version"`
	KeyID   string `json:"keyId"`
}

// Set is the runs of one cluster.
type Set struct {
	objects objstore.Store
	key     Key
	// pieceSize is the size at which an object ends. Each is built in memory.
	pieceSize int
}

func newSet(objects objstore.Store, key Key) *Set {
	return &Set{objects: objects, key: key, pieceSize: 64 << 20}
}

// Probe returns nil if there is a set, and ErrEmpty if one can be created. It needs no key.
func Probe(ctx context.Context, objects objstore.Store) error {
	_, err := readLabel(ctx, objects)
	return err
}

// Create makes a set where Probe has found nothing.
func Create(ctx context.Context, objects objstore.Store, key Key) (*Set, error) {
	text, _ := json.Marshal(label{version, key.id()}) // It holds a number and a text.
	s := newSet(objects, key)
	return s, s.put(ctx, labelKey, text)
}

// Open returns an existing set.
func Open(ctx context.Context, objects objstore.Store, key Key) (*Set, error) {
	l, err := readLabel(ctx, objects)
	if err != nil {
		return nil, err
	}
	if l.KeyID != key.id() {
		return nil, fmt.Errorf("the backups in %s have another key; each cluster needs its own folder", objects)
	}
	return newSet(objects, key), nil
}

func readLabel(ctx context.Context, objects objstore.Store) (l label, _ error) {
	found, err := first(ctx, objects, labelKey)
	if err != nil {
		return l, err
	}
	if found.Key != labelKey {
		other, err := first(ctx, objects, "")
		switch {
		case err != nil:
			return l, err
		case other.Key != "":
			return l, fmt.Errorf("%s has other files than backups, such as %.80q, and no %s",
				objects, other.Key, labelKey)
		}
		return l, fmt.Errorf("%s has no backups: %w", objects, ErrEmpty)
	}
	body, err := objects.Get(ctx, labelKey, 0, found.Size)
	if err != nil {
		return l, err
	}
	defer func() { _ = body.Close() }()
	if err := json.NewDecoder(body).Decode(&l); err != nil {
		return l, fmt.Errorf("read %s/%s: %w", objects, labelKey, err)
	}
	if l.Version != version {
		return l, fmt.Errorf("the backups in %s have the version %d, which needs a later release", objects, l.Version)
	}
	return l, nil
}

// first returns some object with a prefix, or the zero value.
func first(ctx context.Context, objects objstore.Store, prefix string) (found objstore.Object, _ error) {
	enough := errors.New("one object is enough")
	err := objects.List(ctx, prefix, func(o objstore.Object) error {
		found = o
		return enough
	})
	if errors.Is(err, enough) {
		err = nil
	}
	return found, err
}

// String returns the location of the set.
func (s *Set) String() string { return s.objects.String() }

// list returns the objects with some prefixes, by their keys.
func (s *Set) list(ctx context.Context, prefixes ...string) (map[string]objstore.Object, error) {
	all := map[string]objstore.Object{}
	for _, prefix := range prefixes {
		err := s.objects.List(ctx, prefix, func(o objstore.Object) error {
			all[o.Key] = o
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

func (s *Set) put(ctx context.Context, key string, data []byte) error {
	return s.objects.Put(ctx, key, bytes.NewReader(data), int64(len(data)))
}

// encrypt returns a writer that replaces the content of out by the ciphertext of what it is given.
func (s *Set) encrypt(out *bytes.Buffer) (io.WriteCloser, error) {
	out.Reset()
	return age.Encrypt(out, s.key.identity.Recipient())
}

// decrypt replaces the content of out by the plain text of an object.
func (s *Set) decrypt(ctx context.Context, out *bytes.Buffer, key string, size int64) error {
	body, err := s.objects.Get(ctx, key, 0, size)
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }()
	in := &watchedReader{Reader: body}
	out.Reset()
	plain, err := age.Decrypt(in, s.key.identity)
	if err == nil {
		_, err = out.ReadFrom(plain)
	}
	switch {
	case in.failure != nil:
		return fmt.Errorf("read %s/%s: %w", s, key, in.failure)
	case err != nil:
		return fmt.Errorf("%w: %s/%s: %w", backup.ErrDamaged, s, key, err)
	}
	return nil
}

// watchedReader tells a failure of the store from damage of the content.
type watchedReader struct {
	io.Reader
	failure error
}

func (r *watchedReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		r.failure = err
	}
	return n, err
}
