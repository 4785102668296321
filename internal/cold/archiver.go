package cold

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/objstore"
)

// deleteBatch bounds the objects that one step deletes.
const deleteBatch = 64

var errNotConfigured = errors.New("the log uses cold storage, but coldStorePath is not set on this broker")

// Log is the archiver's view of a store.
type Log interface {
	// ReaderAt reads local bytes by log offset.
	io.ReaderAt
	Catalog() *Catalog
	// Oldest returns the first local offset.
	Oldest() int64
	// Sealed returns the end of the segment at base, and whether all of the segment is confirmed.
	Sealed(base int64) (end int64, ok bool)
	// Pinned returns the lowest offset that must not expire.
	Pinned() int64
	// Scan checks some records of one segment, adds them to b and returns the offset after them.
	Scan(b *Builder, from int64) (int64, error)
	// Flush makes the log durable.
	Flush() error
}

// Policy holds the settings of one step.
type Policy struct {
	// Now is a reading of the monotonic clock.
	Now time.Time
	// Retire stops the use of cold storage and deletes all objects.
	Retire bool
	// ExpiredBeforeMs is the store time below which records have expired.
	ExpiredBeforeMs int64
	// BytesPerSecond limits each pass over a segment. 0 is unlimited.
	BytesPerSecond int64
}

// Archiver does the master's part. Its progress is in the catalog, so any master can continue after
// an interruption.
type Archiver struct {
	Log     Log
	Objects objstore.Store // It is nil if none is configured.
	// Cluster and Group begin the keys. Objects under other names are never written or deleted: a
	// store that was restored under a new name shares them with the original.
	Cluster, Group string
	// MayRefill allows uploads to a location without any listed object, if all of them are local.
	MayRefill bool
	// Commit appends an operation to the log and waits until it is applied.
	Commit func(Op) error

	// unsent is the object of a failed upload. Retries during an outage need not scan it again.
	unsent *object
	expiry expiryPacer
}

// Step expires segments, deletes garbage and uploads at most one segment. The catalog changes
// unless there is an error or nothing to do.
func (a *Archiver) Step(ctx context.Context, p Policy) error {
	c := a.Log.Catalog()
	switch {
	case p.Retire && c.Active:
		a.expiry = expiryPacer{}
		return a.Commit(Op{Kind: OpRetire})
	case a.Objects == nil && c.Active:
		return errNotConfigured
	case a.Objects == nil:
		return nil
	case p.Retire:
		return a.deleteGarbage(ctx)
	case !c.Active || a.Log.Oldest() > c.End:
		return a.Commit(Op{OpBegin, Segment{Base: a.Log.Oldest()}})
	}
	// Deletions must go on while the bucket is full, and uploads while it refuses deletions.
	return errors.Join(a.expire(p), a.deleteGarbage(ctx), a.uploadNext(ctx, p))
}

func (a *Archiver) prefix() string {
	return url.PathEscape(a.Cluster) + "/" + url.PathEscape(a.Group) + "/"
}

// Overdue reports whether the last step held back segments that expired long ago.
func (a *Archiver) Overdue() bool { return a.expiry.waiting }

// prepareChange must precede each change of the object store.
func (a *Archiver) prepareChange(ctx context.Context) error {
	if err := interruptible(ctx, func() error { return a.CheckLocation(ctx) }); err != nil {
		return err
	}
	return a.Log.Flush()
}

func (a *Archiver) expire(p Policy) error {
	to := a.expiry.due(a.Log.Catalog().Segments, a.Log.Pinned(), p)
	if to == 0 {
		return nil
	}
	return a.Commit(Op{OpExpire, Segment{End: to}})
}

func (a *Archiver) deleteGarbage(ctx context.Context) error {
	keys := a.Log.Catalog().Garbage
	if keys = keys[:min(len(keys), deleteBatch)]; len(keys) == 0 {
		return nil
	}
	if err := a.prepareChange(ctx); err != nil {
		return err
	}
	if err := interruptible(ctx, func() error { return a.deleteObjects(ctx, keys) }); err != nil {
		return err
	}
	return a.Commit(Op{OpDeleted, Segment{Key: keys[len(keys)-1]}})
}

func (a *Archiver) deleteObjects(ctx context.Context, keys []string) error {
	ctx, cancel := context.WithTimeout(ctx, stallTimeout)
	defer cancel()
	for _, key := range keys {
		if !strings.HasPrefix(key, a.prefix()) {
			continue
		}
		if err := a.Objects.Delete(ctx, key); err != nil {
			return fmt.Errorf("delete %s: %w", key, err)
		}
		a.abortUploads(ctx, key)
	}
	return nil
}

// abortUploads removes the parts of interrupted uploads. They only take space, so a store that
// refuses the request must not stop the archiver.
func (a *Archiver) abortUploads(ctx context.Context, key string) {
	const clockSkew = time.Hour
	_ = a.Objects.AbortUploads(ctx, key, time.Now().Add(clockSkew))
}

func (a *Archiver) uploadNext(ctx context.Context, p Policy) error {
	c := a.Log.Catalog()
	end, sealed := a.Log.Sealed(c.End)
	if !sealed {
		return nil
	}
	key := c.Planned.Key
	if !strings.HasPrefix(key, a.prefix()) {
		key = fmt.Sprintf("%s%020d-%s", a.prefix(), c.End, strings.ToLower(rand.Text()))
		return a.Commit(Op{OpPlan, Segment{Key: key, Base: c.End}})
	}
	if err := a.prepareChange(ctx); err != nil {
		return err
	}
	t := newTransfer(ctx, p.BytesPerSecond)
	defer t.close()
	var err error
	o := a.unsent
	if o == nil || o.Key != key {
		o, err = a.build(t, newBuilder(key, c.End, end))
	}
	if err == nil {
		err = interruptible(ctx, func() error { return a.putAndVerify(t, o) })
	}
	if a.unsent = o; err == nil || errors.Is(err, ErrCorrupt) {
		a.unsent = nil
	}
	if err != nil {
		return fmt.Errorf("upload the segment at %d: %w", c.End, err)
	}
	return a.Commit(Op{OpAdd, o.Segment})
}

func (a *Archiver) build(t *transfer, b *Builder) (*object, error) {
	for at := b.segment.Base; at < b.segment.End; {
		next, err := a.Log.Scan(b, at)
		if err == nil {
			err = t.advance(next - at)
		}
		if err != nil {
			return nil, err
		}
		at = next
	}
	return b.finish(a.Log), nil
}
