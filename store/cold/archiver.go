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

	"github.com/castor-mq/castor/store/cold/objstore"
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
	// Scan checks some records between two record boundaries of one segment, adds them to b and
	// returns the offset after them.
	Scan(b *Builder, from, to int64) (int64, error)
	// SkipDamage returns the offset of the next message after damage, or the segment's end.
	SkipDamage(ctx context.Context, at int64) (int64, error)
	// FillsDisk reports whether the segment at base keeps a nearly full disk from being freed.
	FillsDisk(base int64) bool
	// Holder names a broker of the group that is known to have the segment at base, or returns "".
	Holder(base int64) string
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
	// RepairWait is how long a damaged segment waits before it is uploaded with holes.
	RepairWait time.Duration
}

// Archiver does the master's part. Its progress is in the catalog, so any master can continue after
// an interruption.
type Archiver struct {
	Log     Log
	Objects objstore.Store // It is nil if none is configured.
	Reader  *Reader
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
	// damage belongs to the next segment, and replacing to one whose object is to be replaced.
	damage, replacing damage
}

// Step expires segments, deletes garbage, replaces at most one object and uploads at most one new
// segment. The catalog changes unless there is an error or nothing to do.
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
	case objstore.IsReadOnly(a.Objects): // Their owner deletes the objects at about the same time.
		return a.expire(p)
	case p.Retire:
		return a.deleteGarbage(ctx)
	case !c.Active || a.Log.Oldest() > c.End:
		return a.Commit(Op{OpBegin, Segment{Base: a.Log.Oldest()}})
	}
	// Deletions must go on while the bucket is full, and uploads while it refuses deletions.
	err := errors.Join(a.expire(p), a.deleteGarbage(ctx), a.replaceNext(ctx, p))
	if a.replacing.isPlanned(a.Log.Catalog()) { // Only one key is reserved at a time.
		return err
	}
	return errors.Join(err, a.uploadNext(ctx, p))
}

func (a *Archiver) prefix() string {
	return url.PathEscape(a.Cluster) + "/" + url.PathEscape(a.Group) + "/"
}

// Names reports whether a key has the archiver's cluster and group.
func (a *Archiver) Names(key string) bool { return strings.HasPrefix(key, a.prefix()) }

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
		if !a.Names(key) {
			continue
		}
		if err := a.Objects.Delete(ctx, key); err != nil {
			return fmt.Errorf("delete %s from cold storage: %w", key, err)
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
	if !a.mayUpload(key) {
		return a.Commit(Op{OpPlan, Segment{Key: a.newKey(c.End), Base: c.End}})
	}
	o, err := a.upload(ctx, p, &Segment{Key: key, Base: c.End, End: end}, key == a.damage.key)
	if errors.Is(err, ErrUnreadable) && a.givesUp(&a.damage, c.End, err, p) {
		return a.planPartial(&a.damage)
	} else if err != nil {
		return fmt.Errorf("upload the segment at %d: %w", c.End, err)
	}
	return a.add(o)
}

// upload builds and stores the object of a planned key.
func (a *Archiver) upload(ctx context.Context, p Policy, s *Segment, skipDamage bool) (*object, error) {
	if err := a.prepareChange(ctx); err != nil {
		return nil, err
	}
	t := a.Reader.newTransfer(ctx, p.BytesPerSecond)
	defer t.close()
	var err error
	o := a.unsent
	if o == nil || o.Key != s.Key {
		o, err = a.build(t, s, skipDamage)
	}
	if err == nil {
		err = interruptible(ctx, func() error { return a.putAndVerify(t, o) })
	}
	a.unsent = o
	if err == nil || errors.Is(err, ErrCorrupt) {
		a.unsent = nil
	}
	return o, err
}

func (a *Archiver) newKey(base int64) string {
	return fmt.Sprintf("%s%020d-%s", a.prefix(), base, strings.ToLower(rand.Text()))
}

// add lists an uploaded object.
func (a *Archiver) add(o *object) error {
	for _, deletion := range o.deletions {
		if err := a.Commit(Op{OpDeleteTopic, Segment{Key: deletion.Topic, Base: deletion.At}}); err != nil {
			return err
		}
	}
	if earlier := a.Log.Catalog().Segments; o.MinTimeMs > o.MaxTimeMs { // It has no intact record.
		if len(earlier) > 0 {
			o.MaxTimeMs = earlier[len(earlier)-1].MaxTimeMs
		}
		o.MinTimeMs = o.MaxTimeMs
	}
	return a.Commit(Op{OpAdd, o.Segment})
}

// build scans the segment with the key, range and holes of s. With skipDamage it adds more holes.
func (a *Archiver) build(t *transfer, s *Segment, skipDamage bool) (*object, error) {
	b := newBuilder(s.Key, s.Base, s.End)
	for at := s.Base; at < s.End; {
		var err error
		hole := s.HoleFrom(at)
		next := hole.End
		if at >= hole.Base {
			err = b.addHole(hole)
		} else if next, err = a.Log.Scan(b, at, hole.Base); skipDamage && errors.Is(err, ErrUnreadable) {
			if next, err = a.Log.SkipDamage(t.ctx, at); err == nil {
				err = b.addHole(Hole{at, next})
			}
		}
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
