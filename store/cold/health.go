package cold

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/castor-mq/castor/store/cold/objstore"
)

// Fault is a lasting defect of one object, as opposed to an outage of the store.
type Fault string

// The faults. Operators see these names.
const (
	Missing  Fault = "missing"
	Damaged  Fault = "damaged"
	Archived Fault = "archived"
	// Unreadable is any other error that one object keeps returning while others can be read.
	Unreadable Fault = "unreadable"
)

// Faults lists all faults.
var Faults = []Fault{Missing, Damaged, Archived, Unreadable}

// FaultOf returns the fault that caused an error, or "".
func FaultOf(err error) Fault {
	switch {
	case errors.Is(err, objstore.ErrNotFound):
		return Missing
	case errors.Is(err, ErrCorrupt) || errors.Is(err, objstore.ErrShort):
		return Damaged
	case errors.Is(err, objstore.ErrArchived):
		return Archived
	case errors.Is(err, errUnreadableObject):
		return Unreadable
	}
	return ""
}

// BadObject is a listed object with a fault.
type BadObject struct {
	*Segment
	Fault Fault
}

// Survey is what a replica has learned about a catalog's objects since it started.
type Survey struct {
	// Bad and Unchecked are in log order. Unchecked includes the objects of failed reads.
	Bad       []BadObject
	Unchecked []*Segment
}

// finding is the state of an object at its last read. The read has failed at block.
type finding struct {
	fault Fault
	block int64
	since time.Time // When the fault was found.
	// localDamage is set if the local segment is damaged too, so that the fault cannot be mended.
	localDamage bool
	// suspect is set on an object without a fault after a client's read has failed.
	suspect bool
	// failedMends counts the repeated uploads after which an Unreadable object was no better.
	failedMends int
}

// inBlock reports whether only a read of the block shows that the object is intact.
func (f finding) inBlock() bool { return f.fault == Damaged || f.fault == Unreadable || f.suspect }

// health remembers the outcomes of reads, by key.
type health struct {
	mu       sync.Mutex
	findings map[string]finding
}

// note records that the blocks in [from, to) were intact, and that the next one ended with err.
func (h *health) note(key string, from, to int64, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	old := h.findings[key]
	rereadFailedBlock := from <= old.block && old.block < to
	refutesFinding := !old.inBlock() || rereadFailedBlock
	switch {
	case FaultOf(err) != "":
		if old.fault != FaultOf(err) {
			old.since = time.Now()
		}
		old.fault = FaultOf(err)
		old.block = to
		old.suspect = false
		h.findings[key] = old
	case err == nil && refutesFinding:
		h.findings[key] = finding{}
	}
}

func (h *health) noteLocalDamage(key string, damaged bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if f := h.findings[key]; f.fault != "" {
		f.localDamage = damaged
		h.findings[key] = f
	}
}

// suspect has the next Probe read a block that has failed for an unknown reason.
func (h *health) suspect(key string, block int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.findings[key].fault == "" {
		h.findings[key] = finding{block: block, suspect: true}
	}
}

func (h *health) noteFailedMend(key string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if f := h.findings[key]; f.fault == Unreadable {
		f.failedMends++
		h.findings[key] = f
	}
}

func (h *health) get(key string) finding {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.findings[key]
}

// Fault returns the known fault of a segment's object, or "".
func (r *Reader) Fault(s *Segment) Fault { return r.health.get(s.Key).fault }

// Survey sorts a catalog's objects without any I/O. It forgets the objects that have left it.
func (r *Reader) Survey(c *Catalog) (survey Survey) {
	h := &r.health
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := range c.Segments {
		s := &c.Segments[i]
		if f, known := h.findings[s.Key]; !known || f.suspect {
			survey.Unchecked = append(survey.Unchecked, s)
		} else if f.fault != "" {
			survey.Bad = append(survey.Bad, BadObject{s, f.fault})
		}
	}
	if len(h.findings) > 2*len(c.Segments) {
		listed := map[string]finding{}
		for i := range c.Segments {
			if f, known := h.findings[c.Segments[i].Key]; known {
				listed[c.Segments[i].Key] = f
			}
		}
		h.findings = listed
	}
	return survey
}

// Probe checks that an object can be read up to its last byte. Of an object that has failed at
// a certain block, it checks that block.
func (r *Reader) Probe(ctx context.Context, s *Segment) error {
	if f := r.health.get(s.Key); f.inBlock() {
		return r.verify(ctx, s, f.block, f.block+1, 0)
	}
	return r.inspect(ctx, func() error {
		limited, cancel := context.WithTimeout(ctx, stallTimeout)
		defer cancel()
		body, err := r.Objects.Get(limited, s.Key, max(s.ObjectBytes()-1, 0), min(s.ObjectBytes(), 1))
		if err == nil {
			_, err = io.Copy(io.Discard, body)
			err = errors.Join(err, body.Close())
		}
		r.health.note(s.Key, s.blocks()-1, s.blocks()-1, err)
		if err != nil {
			return r.diagnose(ctx, s, s.blocks()-1, fmt.Errorf("read %s: %w", s.Key, err))
		}
		return nil
	})
}

// Verify checks all checksums of an object, at a rate in bytes per second. 0 is unlimited.
func (r *Reader) Verify(ctx context.Context, s *Segment, bytesPerSecond int64) error {
	return r.verify(ctx, s, 0, s.blocks(), bytesPerSecond)
}

// VerifyPart checks the blocks that hold n bytes at an offset of the object. It returns the offset
// after them.
func (r *Reader) VerifyPart(ctx context.Context, s *Segment, offset, n int64) (int64, error) {
	to := min((offset+n+frameSize-1)/frameSize, s.blocks())
	return to * frameSize, r.verify(ctx, s, offset/frameSize, to, 0)
}

func (r *Reader) verify(ctx context.Context, s *Segment, from, to, bytesPerSecond int64) error {
	return r.inspectBlocks(ctx, s, from, to, bytesPerSecond, func([]byte) {})
}

// inspectBlocks is stream for the background, which has the time to diagnose an error.
func (r *Reader) inspectBlocks(ctx context.Context, s *Segment, from, to, bytesPerSecond int64, f func([]byte)) error {
	return r.inspect(ctx, func() error {
		next, err := r.stream(ctx, s, from, to, bytesPerSecond, f)
		return r.diagnose(ctx, s, next, err)
	})
}

// inspect runs a read of the background.
func (r *Reader) inspect(ctx context.Context, read func() error) error {
	if r.Objects == nil {
		return errNotConfigured
	}
	return interruptible(ctx, read)
}
