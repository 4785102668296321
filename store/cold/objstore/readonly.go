package objstore

import (
	"context"
	"errors"
	"io"
	"time"
)

// ErrReadOnly is the answer of a store of ReadOnly to every change.
var ErrReadOnly = errors.New("coldStoreReadOnly forbids changes of the bucket or folder")

// ReadOnly returns a store that passes on only reads.
func ReadOnly(s Store) Store { return readOnly{s} }

// IsReadOnly reports whether a store is a result of ReadOnly.
func IsReadOnly(s Store) bool {
	_, is := s.(readOnly)
	return is
}

type readOnly struct{ Store }

func (readOnly) Put(context.Context, string, io.ReaderAt, int64) error { return ErrReadOnly }
func (readOnly) Delete(context.Context, string) error                  { return ErrReadOnly }
func (readOnly) AbortUploads(context.Context, string, time.Time) error { return ErrReadOnly }

// Close closes the store, if that needs it.
func (r readOnly) Close() error {
	if closer, ok := r.Store.(io.Closer); ok {
		return closer.Close()
	}
	return nil
}
