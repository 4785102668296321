package coldtier

import (
	"context"
	"errors"
	"slices"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/store/cold"
)

// Scrubber revisits the objects in a circle, to find losses that no reader has met.
type Scrubber struct {
	*Tier
	// These are the log offsets at which the circles go on.
	probed, probedLocal, retried, read int64
	readBytes                          int64 // The offset in the object at read.
	reported                           map[string]cold.Fault
}

// NewScrubber starts at a place that differs between starts, so that a broker that is
// restarted often does not always read the same objects.
func (t *Tier) NewScrubber() *Scrubber {
	o := &Scrubber{Tier: t}
	if c := t.Catalog(); len(c.Segments) > 0 {
		o.read = c.Segments[int(t.Clock.Now().Unix()&(1<<31-1))%len(c.Segments)].Base
	}
	return o
}

// Step probes an object and one with a local segment, verifies so many bytes, and tends to the
// known faults. The master verifies all objects, and other replicas those that they can mend.
func (o *Scrubber) Step(ctx context.Context, bytes int64) error {
	c := o.Catalog()
	reader := o.Reader
	if len(c.Segments) == 0 {
		return nil
	}
	segment := nextInCircle(c, o.probed)
	o.probed = segment.End
	err := unlessFault(reader.Probe(ctx, segment))
	local := &cold.Catalog{Segments: c.From(o.Log.Min())} // These can be mended.
	if n := len(local.Segments); n > 0 && n < len(c.Segments) {
		segment = nextInCircle(local, o.probedLocal)
		o.probedLocal = segment.End
		err = errors.Join(err, unlessFault(reader.Probe(ctx, segment)))
	}
	verified := local
	if o.Log.IsMaster() {
		verified = c
	}
	if bytes > 0 && len(verified.Segments) > 0 {
		err = errors.Join(err, o.verify(ctx, nextInCircle(verified, o.read), bytes))
	}
	bad := reader.Survey(c).Bad
	o.report(bad)
	return errors.Join(err, o.retry(ctx, bad), o.mend(ctx, bad))
}

func nextInCircle(c *cold.Catalog, offset int64) *cold.Segment {
	if rest := c.From(offset); len(rest) > 0 {
		return &rest[0]
	}
	return &c.Segments[0]
}

func unlessFault(err error) error {
	if cold.FaultOf(err) != "" {
		return nil
	}
	return err
}

func (o *Scrubber) verify(ctx context.Context, segment *cold.Segment, bytes int64) (err error) {
	if segment.Base != o.read {
		o.read = segment.Base
		o.readBytes = 0
	}
	o.readBytes, err = o.Reader.VerifyPart(ctx, segment, o.readBytes, bytes)
	if err != nil || o.readBytes >= segment.ObjectBytes() {
		o.read = segment.End
		o.readBytes = 0
	}
	return unlessFault(err)
}

func (o *Scrubber) report(bad []cold.BadObject) {
	now := map[string]cold.Fault{}
	for _, b := range bad {
		now[b.Key] = b.Fault
		if o.reported[b.Key] != b.Fault {
			o.Logger.Error("an object in cold storage cannot be read; put it back or give it up, "+
				"unless a replica still has the segment",
				zap.String("object", b.Key), zap.String("fault", string(b.Fault)))
		}
	}
	o.reported = now
}

// retry probes the faulty objects in turn, until it meets one that has not come back.
func (o *Scrubber) retry(ctx context.Context, bad []cold.BadObject) error {
	first := max(slices.IndexFunc(bad, func(b cold.BadObject) bool { return b.Base >= o.retried }), 0)
	for _, b := range slices.Concat(bad[first:], bad[:first]) {
		o.retried = b.End
		if err := o.Reader.Probe(ctx, b.Segment); err != nil {
			return unlessFault(err)
		}
	}
	return nil
}

// mend uploads the faulty objects whose segments are local. An archived one waits for
// the deletion of its segment, because the bucket's rule would only move it again.
func (o *Scrubber) mend(ctx context.Context, bad []cold.BadObject) (failure error) {
	for _, b := range bad {
		fault := o.Reader.Fault(b.Segment)
		if b.Base < o.Log.Min() || fault == "" || fault == cold.Archived {
			continue
		}
		if err := o.reupload(ctx, b.Segment, false); err != nil {
			if failure != nil { // One failure may be the segment's own.
				break
			}
			failure = err
		}
	}
	return failure
}
