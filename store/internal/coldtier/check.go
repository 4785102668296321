package coldtier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/store/cold"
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

// ErrStaleCatalog is why a replica that is behind does not upload a faulty object again.
var ErrStaleCatalog = errors.New("this replica has not caught up with a master, which may have deleted the cold object")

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
func (t *Tier) checkObjects(c *cold.Catalog, to int64, force bool) int64 {
	t.checking.Lock()
	defer t.checking.Unlock()
	timeout, cancel := context.WithTimeout(context.Background(), t.cfg.ReadTimeout)
	defer cancel()
	for segments := c.From(t.Log.Min()); len(segments) > 0 && segments[0].Base < to; {
		segment := &segments[0]
		if t.check == nil || t.check.key != segment.Key {
			t.dropCheckLocked()
			t.check = t.startCheck(segment, force)
		}
		check := t.check
		if !check.wait(timeout) {
			return segment.Base
		}
		t.dropCheckLocked()
		if t.Clock.Now().Sub(check.endedAt) > checkLifetime && check.err == nil {
			continue
		}
		t.noteCheck(segment, check.err)
		if check.err != nil {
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

func (t *Tier) startCheck(segment *cold.Segment, force bool) *objectCheck {
	ctx, cancel := context.WithCancel(context.Background())
	check := &objectCheck{key: segment.Key, cancel: cancel, done: make(chan struct{})}
	go func() { // Close waits for it.
		err := t.Reader.Verify(ctx, segment, t.Live.Load().BytesPerSecond)
		if cold.FaultOf(err) != "" {
			err = nil
			// Below the master's start, the group has deleted the object.
			if start, answered := t.masterStart(ctx); segment.End > start {
				err = t.reupload(ctx, segment, force && answered)
			}
		}
		check.err = err
		check.endedAt = t.Clock.Now()
		close(check.done)
		if err == nil && check.late.Load() {
			t.Pins.Retention.Send()
		}
	}()
	return check
}

// AwaitsCheck reports whether a pass of retention has left a check running.
func (t *Tier) AwaitsCheck() bool {
	t.checking.Lock()
	defer t.checking.Unlock()
	return t.check != nil
}

func (t *Tier) dropCheckLocked() {
	if check := t.check; check != nil {
		check.cancel()
		<-check.done
		t.check = nil
	}
}

func (t *Tier) noteCheck(segment *cold.Segment, err error) {
	if err == nil {
		t.unverified.Store(nil)
	} else if t.unverified.Swap(segment) == nil {
		t.Logger.Error("a local segment is kept, because its object in cold storage cannot be verified",
			zap.String("object", segment.Key), zap.Error(err))
	}
}

// catalogIsCurrent reports whether this store is the master, or has applied what its master has.
func (t *Tier) catalogIsCurrent(ctx context.Context) bool {
	if t.Log.IsMaster() {
		return !t.Log.Forked()
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpWait)
	defer cancel()
	end := t.Pins.MasterEnd.Load()
	for t.Log.Dispatched.Load() < end {
		if !clock.Sleep(ctx, t.Clock, catchUpPoll) {
			return false
		}
	}
	return end > 0
}

// reupload replaces a faulty object with the local segment. An object that the group no longer
// lists would never be deleted, so the upload needs a current catalog. A replica with a nearly full
// disk cannot catch up, and passes listed instead: a master has just said that the segment has not
// expired.
func (t *Tier) reupload(ctx context.Context, segment *cold.Segment, listed bool) error {
	cfg := t.Live.Load()
	fault := t.Reader.Fault(segment)
	a := t.Archiver(cfg.Cluster, cfg.Group, nil)
	// A replica that has never found an object here may have another location than its master.
	a.MayRefill = t.Log.IsMaster() || t.checkedTo() > 0
	err := ErrStaleCatalog
	if listed || t.catalogIsCurrent(ctx) {
		err = a.Reupload(ctx, segment, cfg.BytesPerSecond)
	}
	if err == nil {
		err = t.Reader.Probe(ctx, segment)
	}
	if err != nil {
		return fmt.Errorf("%s is %s, and cannot be uploaded again: %w", segment.Key, fault, err)
	}
	t.reuploads.Add(1)
	t.Logger.Warn("an object in cold storage was uploaded again from the local segment; find out what changed it",
		zap.String("object", segment.Key), zap.String("fault", string(fault)))
	return nil
}

// probeUnchecked looks for some objects that this process has not seen yet, newest first.
func (t *Tier) probeUnchecked(ctx context.Context) (failure error) {
	c, resets := t.Current()
	unchecked := t.Reader.Survey(c).Unchecked
	for _, segment := range slices.Backward(unchecked[max(len(unchecked)-probeBatch, 0):]) {
		if err := t.Reader.Probe(ctx, segment); err != nil && cold.FaultOf(err) == "" {
			if failure != nil { // One failure may be the object's own.
				return failure
			}
			failure = err
		}
	}
	for _, segment := range c.From(t.Log.Min()) {
		if t.Reader.Fault(&segment) != "" {
			return failure
		}
	}
	if n := len(c.Segments); failure != nil || n == 0 || t.Reader.Fault(&c.Segments[n-1]) != "" {
		return failure
	}
	return t.update(resets, func() error {
		return t.amendLocked(func(p *progress) { p.CheckedTo = c.End })
	})
}

func (t *Tier) checkedTo() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.progress.CheckedTo
}
