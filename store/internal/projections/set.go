// Package projections opens, feeds and checkpoints the projections that a store is configured with.
//
// A checkpoint has two halves, so that dispatch never waits for the disk. Capture copies the state
// while dispatch is paused. The function that it returns syncs the log, then writes each
// projection, and then the manifest. In that order no projection reflects a record that a power
// loss can take, and the manifest never lets a replay skip a record that a projection has not
// saved.
package projections

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/internal/tracked"
	"github.com/castor-mq/castor/store/projection"
	"github.com/castor-mq/castor/store/projection/pins"
)

// Set holds the open projections. Only Pins, PinnedSegment, Missing and the Compactor may be used
// concurrently with Apply.
type Set struct {
	*layout.Dir
	Log *tracked.Log

	// All keeps its length after Open. An element changes only while nothing is dispatched or
	// saved.
	All []Member
	// Compactor is one of All, or nil.
	Compactor projection.Compactor
}

// Member is an open projection.
type Member struct {
	projection.Projection
	// IgnoresPlain is the answer of projection.Selective.
	IgnoresPlain bool
	// From is the offset of the checkpoint or snapshot that was loaded. Earlier records are
	// skipped.
	From int64

	// written is the offset that the projection's own files state. It is below From if the records
	// between them have changed nothing. Only those who save or replace the projection use it.
	written int64
	// suspect is the path to report if From is too low, and saved the offset that it should have.
	suspect string
	saved   int64
}

// Replace installs a snapshot of the log below applied. A nil reader stands for the empty state.
func (p *Member) Replace(r io.Reader, applied int64) error {
	p.From = applied
	p.written = applied
	if r == nil { // The empty state needs no file.
		p.written = 0
	}
	return p.Install(r, applied)
}

// Find returns the projection of a name, or nil.
func (s *Set) Find(name string) *Member {
	for i := range s.All {
		if s.All[i].Name() == name {
			return &s.All[i]
		}
	}
	return nil
}

// ReplayFrom returns the offset from which recovery must replay the log for the projections.
func (s *Set) ReplayFrom() int64 {
	from := int64(math.MaxInt64)
	for _, p := range s.All {
		from = min(from, p.From)
	}
	return max(from, s.Log.Min())
}

// Newest returns the highest offset of a checkpoint or snapshot that was loaded.
func (s *Set) Newest() (offset int64) {
	for _, p := range s.All {
		offset = max(offset, p.From)
	}
	return offset
}

// Capture returns a function that makes the projections' present state durable. Dispatch
// must be paused during the capture.
func (s *Set) Capture() func() error {
	if err := s.Log.Broken.Load(); err != nil { // A failed dispatch leaves projections ahead of Dispatched.
		return func() error { return *err }
	}
	at := s.Log.Dispatched.Load()
	writes := make([]func() error, len(s.All))
	for i, p := range s.All {
		writes[i] = p.Checkpoint(max(at, p.From))
	}
	return func() error {
		if len(writes) == 0 {
			return nil
		}
		if err := s.Log.Sync(at); err != nil {
			return err
		}
		saved := manifest{}
		for i, write := range writes {
			p := &s.All[i]
			if write != nil {
				if err := write(); err != nil {
					return fmt.Errorf("save the state of timers, LMQs or compacted topics: %w", err)
				}
				p.written = max(at, p.From)
			}
			saved.set(p.Name(), max(at, p.From), p.written)
		}
		return layout.WriteJSON(s.FS, s.manifestPath(), saved)
	}
}

// Reset empties the projections for a log that starts over at base.
func (s *Set) Reset(base int64) error {
	for i, p := range s.All {
		if err := s.All[i].Replace(nil, base); err != nil {
			return fmt.Errorf("clear the store's %s state: %w", p.Name(), err)
		}
	}
	return nil
}

// Reload returns every projection to its last checkpoint.
func (s *Set) Reload() error {
	err := s.Close()
	for _, p := range s.All {
		_, openErr := s.load(p.Projection)
		err = errors.Join(err, openErr)
	}
	return err
}

// Close closes the projections without a checkpoint.
func (s *Set) Close() (err error) {
	for _, p := range s.All {
		err = errors.Join(err, p.Close())
	}
	return err
}

// Missing returns the path of an open file that another program has removed or replaced, or "".
func (s *Set) Missing() string {
	for i := range s.All {
		if w, ok := s.All[i].Projection.(projection.Watcher); ok {
			if path := w.Missing(); path != "" {
				return path
			}
		}
	}
	return ""
}

// Pins returns the pins of the projections that have one, lowest first.
func (s *Set) Pins() (list []pins.Pin) {
	for i := range s.All {
		p := s.All[i].Projection // From may be changing.
		if pinner, ok := p.(projection.Pinner); ok {
			if offset := pinner.Pinned(); offset < math.MaxInt64 {
				list = append(list, pins.Pin{Service: p.Name(), Offset: offset})
			}
		}
	}
	slices.SortFunc(list, func(a, b pins.Pin) int { return cmp.Compare(a.Offset, b.Offset) })
	return list
}

// PinnedSegment returns the start of the oldest segment that a projection still refers to.
func (s *Set) PinnedSegment() int64 {
	if list := s.Pins(); len(list) > 0 {
		return s.Log.SegmentBase(list[0].Offset)
	}
	return s.Log.SegmentBase(math.MaxInt64)
}
