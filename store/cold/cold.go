// Package cold keeps sealed CommitLog segments in an object store.
//
// The master's Archiver uploads each segment as one object and records its progress as Ops in the
// log, from which every replica derives the Catalog. A Reader reads objects through a cache. Each
// object ends with a summary of its records, from which consume queues and the key index can be
// restored.
//
// # Invariants
//
//	C1 An object's key is in the log before the object is created, and follows the segment there.
//	   All logs that hold a key therefore agree on the object's content.
//	C2 A segment enters the catalog only after its object was read back and checked.
//	C3 An object is deleted only after the log lists it as garbage.
//	C4 A local segment is deleted only after its replica has just read all of the object.
//	C5 A log that was restored from a backup never writes or deletes the objects that it inherited.
//
// Formats: docs/internals/format/cold.md. Start reading at Catalog.Apply and Archiver.Step.
package cold

import (
	"errors"
	"time"

	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/cold/objstore"
)

var (
	// ErrUnavailable means that a message exists but cannot be read now. Clients see only this
	// text, and not the cause that accompanies it.
	ErrUnavailable = code.New(code.SystemBusy, "the messages are in cold storage, which is unavailable; try again")
	// ErrBadObject is the ErrUnavailable of messages whose own object has a Fault.
	ErrBadObject error = unavailableError{code.New(code.SystemBusy,
		"the messages' object in cold storage is missing, damaged, archived or unreadable; see castor status")}
	// ErrLacking is the ErrUnavailable of messages that only other replicas have.
	ErrLacking error = unavailableError{code.New(code.SystemBusy,
		"this broker lacks the segments of the messages until another replica supplies them; try again")}
	// ErrCorrupt means that stored bytes are malformed or have a wrong checksum.
	ErrCorrupt = errors.New("cannot read an object or the list of objects: corrupt cold storage data")
)

// unavailableError matches ErrUnavailable, but gives clients its own text.
type unavailableError struct{ error }

func (e unavailableError) Unwrap() []error { return []error{e.error, ErrUnavailable} }

// IgnoreBadObject returns nil for ErrBadObject, for callers that can do without its messages.
func IgnoreBadObject(err error) error {
	if errors.Is(err, ErrBadObject) {
		return nil
	}
	return err
}

// Config describes a replica's access to cold storage.
type Config struct {
	// Open returns the object store without contacting it. It is nil if none is configured.
	Open func() (objstore.Store, error)
	// Endpoint tells buckets of the same name apart.
	Endpoint string
	// Cluster and Group are those of the Archiver.
	Cluster, Group string
	// BytesPerSecond limits each pass of a check or a repeated upload. 0 is unlimited.
	BytesPerSecond int64
	// ScrubBytesPerSecond is the rate at which a replica reads objects in turn. 0 only probes them.
	ScrubBytesPerSecond int64
	// Expected keeps local segments even before the master has activated the catalog.
	Expected    bool
	CacheBytes  int64
	ReadTimeout time.Duration
}
