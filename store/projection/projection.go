// Package projection defines how state that is derived from the CommitLog plugs into a store.
//
// A projection is listed in store.Config.Projections. The store then feeds it every confirmed
// record once and in log order, on masters and replicas alike, checkpoints it, replays the log
// after a crash, and copies it to new replicas. State that fits in memory needs only InMemory.
package projection

import (
	"io"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/message"
)

// Projection is a deterministic function of the confirmed log.
//
// The store never calls two of these methods at once. The functions that Checkpoint and Snapshot
// return run concurrently with Apply, but not with each other or with Install.
type Projection interface {
	// Name identifies the projection on disk and in snapshots.
	Name() string

	// Level returns the lowest format level whose logs can hold its records. A store of a lower level
	// has no files for the projection, and has lost none.
	Level() format.Level

	// Open loads the last checkpoint from dir, which exists and belongs to the projection. It
	// returns the log offset that all of its files together reflect, or 0 if there is none. If they are
	// damaged, or do not belong together, the error matches tablefile.ErrDamaged or fs.ErrNotExist. The
	// store may then call Close, empty dir and call Open again. Open deletes no file.
	Open(fsys vfs.FS, dir string) (applied int64, err error)

	// Apply consumes the record at a log offset, after the consume queues and the metadata have.
	// It sees state records too. It runs on the send path, so it must not block, and must not
	// allocate for records that it ignores. The view is borrowed. An error stops the store.
	//
	// During a replay the queues and the metadata may be ahead of the record, so the result must
	// not depend on them.
	Apply(at int64, v *message.View) error

	// Checkpoint captures the state, which reflects the log below applied, while dispatch is
	// paused. The returned function makes state and offset durable, atomically. It is nil if
	// nothing has changed since the last successful checkpoint. If the function fails or is never
	// called, the next checkpoint must cover its changes.
	Checkpoint(applied int64) (write func() error)

	// Snapshot captures the state while dispatch is paused. The returned function streams it to a
	// new replica. It is nil if the state is empty, and is not called after an earlier failure.
	Snapshot() (write func(io.Writer) error)

	// Install durably replaces the state with a snapshot of the log below applied. A nil reader
	// stands for the empty state. If it is interrupted, the store empties dir before the next Open.
	Install(r io.Reader, applied int64) error

	// Close releases the projection's files without writing a checkpoint. Open may follow, and then
	// returns to the last checkpoint.
	Close() error
}

// Selective is implemented by a Projection or State that can be spared most records.
type Selective interface {
	// IgnoresPlain reports whether Apply does nothing with a plain message, which is then not passed to
	// it. A plain message has no mark and no flag of a transaction, and is not in a system topic.
	IgnoresPlain() bool
}

// IgnoresPlain reports whether a Projection or State is Selective and ignores plain messages.
func IgnoresPlain(p any) bool {
	s, ok := p.(Selective)
	return ok && s.IgnoresPlain()
}

// Pinner is implemented by a Projection or State that refers to records in the log.
type Pinner interface {
	// Pinned returns the lowest log offset that is still needed, or math.MaxInt64. Retention keeps
	// the log from there on, even when the disk is full. It is called concurrently with Apply. The
	// store syncs the log before it acts on a lifted pin, so a replay lifts the pin again.
	Pinned() int64
}

// Watcher is implemented by a Projection that keeps files open.
type Watcher interface {
	// Missing returns the path of an open file that another program has removed or replaced, or "". It
	// is called concurrently with all other methods.
	Missing() string
}

// Digester is implemented by a Projection that replicas can compare (package digest). InMemory compares
// the encoding of a State, unless that implements Digester itself.
type Digester interface {
	// Digest captures the state while dispatch is paused. The returned function runs as that of Snapshot
	// does. Replicas that have applied the same log get the same number from it, whatever their checkpoints,
	// restarts and retention were. It is nil if the state does not allow that.
	Digest() func() (uint64, error)
}
