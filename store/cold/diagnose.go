package cold

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
)

// diagnosisRounds is the number of turns between a failing object and a readable one. Each round
// has one read more of both than the last, so that no regular throttling looks like a fault.
const diagnosisRounds = 3

var errUnreadableObject = errors.New("reading the object in cold storage keeps failing while others can be read")

// diagnose returns the error of a read at a block, as Unreadable if it is the object's own.
func (r *Reader) diagnose(ctx context.Context, s *Segment, block int64, err error) error {
	if err == nil || FaultOf(err) != "" || block >= s.blocks() {
		return err
	}
	readable := r.findReadable(ctx, s)
	if readable == nil {
		return err
	}
	for round := 1; round <= diagnosisRounds; round++ {
		for range round {
			if r.tryBlock(ctx, readable, 0) != nil {
				return err
			}
		}
		for range round {
			if r.tryBlock(ctx, s, block) == nil {
				r.health.note(s.Key, block, block+1, nil)
				return err
			}
		}
	}
	if r.tryBlock(ctx, readable, 0) != nil { // An outage may have begun in the last round.
		return err
	}
	err = fmt.Errorf("%w: %w", errUnreadableObject, err)
	r.health.note(s.Key, block, block, err)
	return err
}

// findReadable returns another listed object that can be read, or nil. It tries only a few, because
// each may take the read timeout during an outage.
func (r *Reader) findReadable(ctx context.Context, s *Segment) *Segment {
	var others []*Segment
	segments := r.catalog().Segments
	for i := range segments {
		if other := &segments[i]; other.Key != s.Key && r.Fault(other) == "" {
			others = append(others, other)
		}
	}
	if len(others) == 0 {
		return nil
	}
	for _, i := range slices.Compact([]int{len(others) - 1, rand.IntN(len(others)), 0}) {
		if ctx.Err() == nil && r.tryBlock(ctx, others[i], 0) == nil {
			return others[i]
		}
	}
	return nil
}

func (r *Reader) tryBlock(ctx context.Context, s *Segment, block int64) error {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.ReadTimeout)
	defer cancel()
	return s.readBlocks(ctx, r.Objects, block, block+1, func([]byte) error { return nil })
}

// explain returns the error of a client's read with the known fault of the object. Without one, it
// leaves the diagnosis to the background.
func (r *Reader) explain(s *Segment, block int64, err error) error {
	switch {
	case err == nil || FaultOf(err) != "" || errors.Is(err, context.DeadlineExceeded):
	case r.Fault(s) == Unreadable:
		return fmt.Errorf("%w: %w", errUnreadableObject, err)
	default:
		r.health.suspect(s.Key, block)
	}
	return err
}
