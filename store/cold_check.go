package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/clock"
	"github.com/castor-mq/castor/internal/cold"
)

const (
	// checkLifetime is how long after its end a check still allows the deletion of its segment.
	checkLifetime = 15 * time.Second
	// probeBatch bounds the objects that one round probes.
	probeBatch = 16
	// catchUpWait is how long a repeated upload waits for the records that are on their way, and
	// catchUpPoll how often it looks.
	catchUpWait, catchUpPoll = time.Second, 10 * time.Millisecond
)

var errStaleCatalog = errors.New("this replica has not caught up with a master, which may have deleted it")

// objectCheck is the full read of an object that precedes the deletion of its local segment.
type objectCheck struct {
	key    string
	cancel context.CancelFunc
	// late is set once retention has stopped waiting.
	late atomic.Bool

	done    chan struct{} // The fields below are valid after it is closed.
	err     error
	endedAt time.Time
}

// checkObjects returns the offset, at most to, below which the objects of the local segments were
// intact just now. Retention also watches the disk, so it waits only for the read timeout. A longer
// check goes on, and asks for another pass when it has succeeded.
func (s *Store) checkObjects(c *cold.Catalog, to int64, force bool) int64 {
	s.cold.checking.Lock()
	defer s.cold.checking.Unlock()
	patience, cancel := context.WithTimeout(context.Background(), s.cfg.Cold.ReadTimeout)
	defer cancel()
	for segments := c.From(s.Log.Min()); len(segments) > 0 && segments[0].Base < to; {
		segment := &segments[0]
		if s.cold.check == nil || s.cold.check.key != segment.Key {
			s.dropCheckLocked()
			s.cold.check = s.startCheck(segment, force)
		}
		check := s.cold.check
		if !check.wait(patience) {
			return segment.Base
		}
		s.dropCheckLocked()
		if s.clk.Now().Sub(check.endedAt) > checkLifetime && check.err == nil {
			continue
		}
		if s.noteCheck(segment, check.err); check.err != nil {
			return segment.Base
		}
		segments = segments[1:]
	}
	return to
}

// wait reports whether the check has ended. It marks the check as late if ctx ends first.
func (c *objectCheck) wait(ctx context.Context) bool {
	select {
	case <-c.done:
		return true
	case <-ctx.Done():
		c.late.Store(true)
	}
	select {
	case <-c.done: // It may have missed the mark.
		return true
	default:
		return false
	}
}

func (s *Store) startCheck(segment *cold.Segment, force bool) *objectCheck {
	ctx, cancel := context.WithCancel(context.Background())
	check := &objectCheck{key: segment.Key, cancel: cancel, done: make(chan struct{})}
	go func() { // closeCold waits for it.
		err := s.cold.reader.Verify(ctx, segment, s.live.Load().cold.BytesPerSecond)
		if cold.FaultOf(err) != "" {
			err = s.reupload(ctx, segment, force)
		}
		check.err, check.endedAt = err, s.clk.Now()
		close(check.done)
		if err == nil && check.late.Load() {
			s.Pins.Retention.Send()
		}
	}()
	return check
}

// awaitsCheck reports whether a pass of retention has left a check running.
func (s *Store) awaitsCheck() bool {
	s.cold.checking.Lock()
	defer s.cold.checking.Unlock()
	return s.cold.check != nil
}

func (s *Store) dropCheckLocked() {
	if check := s.cold.check; check != nil {
		check.cancel()
		<-check.done
		s.cold.check = nil
	}
}

func (s *Store) noteCheck(segment *cold.Segment, err error) {
	if err == nil {
		s.cold.unverified.Store(nil)
	} else if s.cold.unverified.Swap(segment) == nil {
		s.log.Error("a local segment is kept, because its object in cold storage cannot be verified",
			zap.String("object", segment.Key), zap.Error(err))
	}
}

// holdsUnverified reports whether a failed check keeps a local segment.
func (s *Store) holdsUnverified(c *cold.Catalog) bool {
	segment := s.cold.unverified.Load()
	return segment != nil && segment.Base >= s.Log.Min() && c.Find(segment.Base) != nil
}

// catalogIsCurrent reports whether this store is the master, or has applied what its master has.
func (s *Store) catalogIsCurrent(ctx context.Context) bool {
	if s.isMaster() {
		return !s.Forked()
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpWait)
	defer cancel()
	end := s.Pins.MasterEnd.Load()
	for s.Dispatched() < end {
		if !clock.Sleep(ctx, s.clk, catchUpPoll) {
			return false
		}
	}
	return end > 0
}

// reupload replaces a faulty object with the local segment. Nobody would delete an object that the
// group no longer lists, so it needs a current catalog. force waives that for a disk that is nearly
// full, with which the replica could not catch up.
func (s *Store) reupload(ctx context.Context, segment *cold.Segment, force bool) error {
	cfg, fault := s.live.Load().cold, s.cold.reader.Fault(segment)
	a := s.Archiver(cfg.Cluster, cfg.Group, nil)
	// A replica that has never found an object here may have another location than its master.
	a.MayRefill = s.isMaster() || s.checkedTo() > 0
	err := errStaleCatalog
	if force || s.catalogIsCurrent(ctx) {
		err = a.Reupload(ctx, segment, cfg.BytesPerSecond)
	}
	if err == nil {
		err = s.cold.reader.Probe(ctx, segment)
	}
	if err != nil {
		return fmt.Errorf("%s is %s, and cannot be uploaded again: %w", segment.Key, fault, err)
	}
	s.cold.reuploads.Add(1)
	s.log.Warn("an object in cold storage was uploaded again from the local segment; find out what changed it",
		zap.String("object", segment.Key), zap.String("fault", string(fault)))
	return nil
}

// probeUnchecked looks for some objects that this process has not seen yet, newest first.
func (s *Store) probeUnchecked(ctx context.Context) (failure error) {
	c, resets := s.coldSnapshot()
	unchecked := s.cold.reader.Survey(c).Unchecked
	for _, segment := range slices.Backward(unchecked[max(len(unchecked)-probeBatch, 0):]) {
		if err := s.cold.reader.Probe(ctx, segment); err != nil && cold.FaultOf(err) == "" {
			if failure != nil { // One failure may be the object's own.
				return failure
			}
			failure = err
		}
	}
	for _, segment := range c.From(s.Log.Min()) {
		if s.cold.reader.Fault(&segment) != "" {
			return failure
		}
	}
	if n := len(c.Segments); failure != nil || n == 0 || s.cold.reader.Fault(&c.Segments[n-1]) != "" {
		return failure
	}
	return s.updateCold(resets, func() error {
		return s.amendColdLocked(func(p *coldProgress) { p.CheckedTo = c.End })
	})
}

func (s *Store) checkedTo() int64 {
	s.cold.mu.Lock()
	defer s.cold.mu.Unlock()
	return s.cold.progress.CheckedTo
}

// objectScrubber revisits the objects in a circle, to find losses that no reader has met.
type objectScrubber struct {
	s *Store
	// These are the log offsets at which the circles go on.
	probed, probedLocal, retried, read int64
	readBytes                          int64 // The offset in the object at read.
	reported                           map[string]cold.Fault
}

// newObjectScrubber starts at a place that differs between starts, so that a broker that is
// restarted often does not always read the same objects.
func (s *Store) newObjectScrubber() *objectScrubber {
	o := &objectScrubber{s: s}
	if c := s.cold.catalog.load(); len(c.Segments) > 0 {
		o.read = c.Segments[int(s.bootTime.Unix()&(1<<31-1))%len(c.Segments)].Base
	}
	return o
}

// step probes an object and one with a local segment, verifies so many bytes, and tends to the
// known faults. The master verifies all objects, and other replicas those that they can mend.
func (o *objectScrubber) step(ctx context.Context, bytes int64) error {
	c, reader := o.s.cold.catalog.load(), o.s.cold.reader
	if len(c.Segments) == 0 {
		return nil
	}
	segment := nextInCircle(c, o.probed)
	o.probed = segment.End
	err := unlessFault(reader.Probe(ctx, segment))
	local := &cold.Catalog{Segments: c.From(o.s.Log.Min())} // These can be mended.
	if n := len(local.Segments); n > 0 && n < len(c.Segments) {
		segment = nextInCircle(local, o.probedLocal)
		o.probedLocal = segment.End
		err = errors.Join(err, unlessFault(reader.Probe(ctx, segment)))
	}
	verified := local
	if o.s.isMaster() {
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

func (o *objectScrubber) verify(ctx context.Context, segment *cold.Segment, bytes int64) (err error) {
	if segment.Base != o.read {
		o.read, o.readBytes = segment.Base, 0
	}
	o.readBytes, err = o.s.cold.reader.VerifyPart(ctx, segment, o.readBytes, bytes)
	if err != nil || o.readBytes >= segment.ObjectBytes() {
		o.read, o.readBytes = segment.End, 0
	}
	return unlessFault(err)
}

func (o *objectScrubber) report(bad []cold.BadObject) {
	now := map[string]cold.Fault{}
	for _, b := range bad {
		if now[b.Key] = b.Fault; o.reported[b.Key] != b.Fault {
			o.s.log.Error("an object in cold storage cannot be read; put it back or give it up, unless a replica "+
				"still has the segment", zap.String("object", b.Key), zap.String("fault", string(b.Fault)))
		}
	}
	o.reported = now
}

// retry probes the faulty objects in turn, until it meets one that has not come back.
func (o *objectScrubber) retry(ctx context.Context, bad []cold.BadObject) error {
	first := max(slices.IndexFunc(bad, func(b cold.BadObject) bool { return b.Base >= o.retried }), 0)
	for _, b := range slices.Concat(bad[first:], bad[:first]) {
		o.retried = b.End
		if err := o.s.cold.reader.Probe(ctx, b.Segment); err != nil {
			return unlessFault(err)
		}
	}
	return nil
}

// mend uploads the faulty objects whose segments are local. An archived one waits for
// the deletion of its segment, because the bucket's rule would only move it again.
func (o *objectScrubber) mend(ctx context.Context, bad []cold.BadObject) (failure error) {
	for _, b := range bad {
		if fault := o.s.cold.reader.Fault(b.Segment); b.Base < o.s.Log.Min() || fault == "" || fault == cold.Archived {
			continue
		}
		if err := o.s.reupload(ctx, b.Segment, false); err != nil {
			if failure != nil { // One failure may be the segment's own.
				break
			}
			failure = err
		}
	}
	return failure
}
