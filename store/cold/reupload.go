package cold

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/castor-mq/castor/store/cold/objstore"
)

// maxFailedMends is the number of failed uploads after which an Unreadable object gets a new key.
const maxFailedMends = 3

var (
	errInherited = errors.New("the cold object belongs to the broker group from whose backup this one was restored")
	errDiffers   = fmt.Errorf("%w: the local segment differs from the one that was uploaded", ErrUnreadable)
)

// Reupload replaces a listed object with one that is built from the local log. Any replica may call
// it, also several at once, because all of them write the same bytes (C1). It commits nothing.
// A segment that is damaged itself is left to Step.
func (a *Archiver) Reupload(ctx context.Context, s *Segment, bytesPerSecond int64) error {
	if !a.owns(s) {
		return errInherited
	}
	if err := a.prepareChange(ctx); err != nil {
		return err
	}
	t := a.Reader.newTransfer(ctx, bytesPerSecond)
	defer t.close()
	o, err := a.rebuild(t, s)
	if err != nil {
		return err
	}
	if now := a.Log.Catalog().Find(s.Base); now == nil || now.Key != s.Key {
		return errors.New("the object has expired meanwhile, so it is not uploaded again")
	}
	shared := Archiver{Objects: sharedUploads{a.Objects}}
	if err = interruptible(ctx, func() error { return shared.putAndVerify(t, o) }); err != nil {
		a.Reader.health.noteFailedMend(s.Key)
	}
	return err
}

// owns reports whether the group may write the object of a listed segment (C5).
func (a *Archiver) owns(s *Segment) bool {
	return a.Names(s.Key) && s.End > a.Log.Catalog().InheritedTo
}

// rebuild builds a listed object from the local log, and notes whether damage prevents that.
func (a *Archiver) rebuild(t *transfer, s *Segment) (*object, error) {
	o, err := a.build(t, s, false)
	if err == nil && !sameContent(&o.Segment, s) {
		err = errDiffers
	}
	if err == nil || errors.Is(err, ErrUnreadable) {
		a.Reader.health.noteLocalDamage(s.Key, err != nil)
	}
	return o, err
}

// sameContent compares what the catalog knows of two objects of one segment.
func sameContent(a, b *Segment) bool {
	return a.RecordBytes == b.RecordBytes && a.SummaryBytes == b.SummaryBytes && a.LastKeyed == b.LastKeyed
}

// replaceNext handles the oldest segment that is damaged both locally and in its object. After the
// wait for a repair, it uploads the rest of the segment under a new key, as other logs may be intact.
// It also finds a new key for an object that stays Unreadable under its own.
func (a *Archiver) replaceNext(ctx context.Context, p Policy) error {
	local := a.Log.Catalog().From(a.Log.Oldest())
	i := slices.IndexFunc(local, func(s Segment) bool {
		f := a.Reader.health.get(s.Key)
		return f.localDamage || f.failedMends >= maxFailedMends
	})
	var err error
	if i >= 0 {
		err = a.replace(ctx, p, &local[i])
	}
	if err != nil {
		return fmt.Errorf("replace the object %s: %w", local[i].Key, err)
	}
	a.replacing = damage{}
	return nil
}

// replace returns nil once the object is replaced, or either copy of the segment is intact again.
func (a *Archiver) replace(ctx context.Context, p Policy, old *Segment) error {
	// Another replica may have uploaded it meanwhile.
	if err := a.Reader.Probe(ctx, old); FaultOf(err) == "" {
		return err
	}
	if d := &a.replacing; d.base != old.Base || !d.isPlanned(a.Log.Catalog()) {
		t := a.Reader.newTransfer(ctx, p.BytesPerSecond)
		_, err := a.rebuild(t, old)
		t.close()
		if err == nil && a.Reader.health.get(old.Key).failedMends >= maxFailedMends {
			*d = damage{base: old.Base}
		} else if !errors.Is(err, ErrUnreadable) || !a.givesUp(d, old.Base, err, p) {
			return err
		}
		if err := a.planPartial(d); err != nil {
			return err
		}
	}
	next := Segment{Key: a.replacing.key, Base: old.Base, End: old.End}
	if !a.replacing.seen { // The local segment is as it was uploaded.
		next.Holes = old.Holes
	}
	o, err := a.upload(ctx, p, &next, a.replacing.seen)
	if errors.Is(err, ErrUnreadable) && !a.replacing.seen { // New damage waits for its repair too.
		a.replacing = damage{}
	}
	if err != nil {
		return err
	}
	// The new object may have no intact record to take the times from.
	o.MinTimeMs = old.MinTimeMs
	o.MaxTimeMs = old.MaxTimeMs
	return a.Commit(Op{OpReplace, o.Segment})
}

// sharedUploads leaves unfinished uploads alone, because they may be those of another replica.
type sharedUploads struct{ objstore.Store }

func (sharedUploads) AbortUploads(context.Context, string, time.Time) error { return nil }

// locationSamples is the number of objects that CheckLocation tries after the newest.
const locationSamples = 8

// CheckLocation fails unless the location has one of the group's objects, or may be filled anew.
// Uploads to an empty mount point or a wrong bucket would split the log between two places.
func (a *Archiver) CheckLocation(ctx context.Context) error {
	segments := a.Log.Catalog().Segments
	if len(segments) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, stallTimeout)
	defer cancel()
	samples := []int{len(segments) - 1}
	for i := 0; i < len(segments)-1; i += 1 + len(segments)/locationSamples {
		samples = append(samples, i)
	}
	var failure error
	for _, i := range samples {
		body, err := a.Objects.Get(ctx, segments[i].Key, 0, 1)
		switch {
		case err == nil:
			return body.Close()
		case FaultOf(err) == Archived:
			return nil
		case FaultOf(err) == Missing:
		case failure != nil && a.Reader.Fault(&segments[i]) != Unreadable:
			return failure
		default:
			failure = fmt.Errorf("read %s: %w", segments[i].Key, err)
		}
	}
	if failure != nil {
		return failure
	}
	if a.MayRefill && a.Log.Oldest() <= segments[0].Base {
		return nil
	}
	return fmt.Errorf("%s lacks the group's earlier objects, such as %s: mount it or correct coldStorePath; "+
		"if they are lost, run mqadmin giveUpColdObject", a.Objects, segments[0].Key)
}
