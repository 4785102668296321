// Package objstore stores immutable objects in a folder or an S3 bucket.
package objstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"
)

// ErrNotFound means that the store answered and does not have the object. A missing bucket or an
// unmounted folder is a different error.
var ErrNotFound = errors.New("no such object in the bucket or folder")

// ErrArchived means that the store has the object, but in an archive class that cannot be read until
// somebody restores it. Other objects are not affected, and the object can still be replaced or
// deleted.
var ErrArchived = errors.New("objstore: the object is in an archive class and must be restored before it is read")

// ErrShort means that the store answered, and the object ends before the range that was asked for.
// A broken connection is a different error. ErrShort also matches io.ErrUnexpectedEOF.
var ErrShort = fmt.Errorf("objstore: the object is too short: %w", io.ErrUnexpectedEOF)

// ErrUnconfirmed means that a Put has sent everything and failed in its last step. If the object can
// be read now, it is durable.
var ErrUnconfirmed = errors.New("objstore: the upload was not confirmed")

// Watcher can be implemented by the source of a Put that takes a pause in its reads for a stall.
type Watcher interface {
	// Progressed is called, also concurrently, when bytes that were read earlier are sent.
	Progressed()
}

// Object describes a stored object.
type Object struct {
	Key      string
	Size     int64
	Modified time.Time
}

// Store is a set of objects whose keys are relative, slash-separated paths. It is safe for
// concurrent use.
type Store interface {
	// Put durably stores size bytes of r under key. An interrupted Put leaves no partial object.
	// A bucket keeps its finished parts for a while, and the next Put of key sends only the others.
	Put(ctx context.Context, key string, r io.ReaderAt, size int64) error

	// Get streams n bytes at offset. The reader returns an error if the object has fewer.
	Get(ctx context.Context, key string, offset, n int64) (io.ReadCloser, error)

	// Delete removes an object. Deleting a missing object succeeds.
	Delete(ctx context.Context, key string) error

	// List calls f for each object whose key starts with prefix, until f returns an error.
	List(ctx context.Context, prefix string, f func(Object) error) error

	// AbortUploads removes the unfinished Puts under prefix that began before the given time.
	AbortUploads(ctx context.Context, prefix string, before time.Time) error

	// String returns the store's location, without credentials.
	String() string
}
