package projection

import (
	"errors"
	"io"
	"io/fs"
	"math"
	"path/filepath"

	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/projection/digest"
)

// State is derived state that is small enough to be encoded as a whole while dispatch is paused.
type State interface {
	// Level is Projection.Level.
	Level() format.Level
	// Apply is Projection.Apply. It also reports whether the record changed the state.
	Apply(at int64, v *message.View) (changed bool, err error)
	// Encode appends the state to dst. The empty state appends nothing.
	Encode(dst []byte) []byte
	// Decode replaces the state with the result of Encode.
	Decode(data []byte) error
}

// InMemory returns a projection that checkpoints state in a single file.
func InMemory(name string, state State) Projection { return &memory{name: name, state: state} }

type memory struct {
	name  string
	state State
	fs    vfs.FS
	path  string

	changes uint64 // The number of records that changed the state.
	saved   uint64 // The value of changes at the last successful checkpoint.
}

func (m *memory) Name() string { return m.name }

func (m *memory) Level() format.Level { return m.state.Level() }

func (m *memory) Open(fsys vfs.FS, dir string) (int64, error) {
	m.fs = fsys
	m.path = filepath.Join(dir, "checkpoint")
	applied, data, err := tablefile.ReadCheckpoint(fsys, m.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, err
	}
	return applied, m.state.Decode(data)
}

func (m *memory) Apply(at int64, v *message.View) error {
	changed, err := m.state.Apply(at, v)
	if changed {
		m.changes++
	}
	return err
}

func (m *memory) Checkpoint(applied int64) func() error {
	if m.changes == m.saved {
		return nil
	}
	return m.capture(applied)
}

func (m *memory) capture(applied int64) func() error {
	changes := m.changes
	data := m.state.Encode(make([]byte, tablefile.CheckpointHeader))
	return func() error {
		if err := tablefile.WriteCheckpoint(m.fs, m.path, applied, data); err != nil {
			return err
		}
		m.saved = changes
		return nil
	}
}

func (m *memory) Snapshot() func(io.Writer) error {
	data := m.state.Encode(nil)
	if len(data) == 0 {
		return nil
	}
	return func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	}
}

func (m *memory) Install(r io.Reader, applied int64) (err error) {
	var data []byte
	if r != nil {
		if data, err = io.ReadAll(r); err != nil {
			return err
		}
	}
	if err := m.state.Decode(data); err != nil {
		return err
	}
	return m.capture(applied)()
}

func (m *memory) Digest() func() (uint64, error) {
	if d, ok := m.state.(Digester); ok {
		return d.Digest()
	}
	data := m.state.Encode(nil)
	return func() (uint64, error) { return digest.Of(data), nil }
}

func (m *memory) Pinned() int64 {
	if p, ok := m.state.(Pinner); ok {
		return p.Pinned()
	}
	return math.MaxInt64
}

func (m *memory) IgnoresPlain() bool { return IgnoresPlain(m.state) }

func (m *memory) Close() error { return nil }
