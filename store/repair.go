package store

import (
	"context"
	"math"
)

// FetchFunc returns the result of ReadIntact on a replica that has the same log at that offset.
type FetchFunc func(ctx context.Context, offset int64, limit int) ([]byte, error)

// Unreadable notes that the confirmed part of the log at a record's offset cannot be read, or is
// not what was written. It tells whether that is news; it is none of what has just expired.
// Restarts do not forget it.
func (s *Store) Unreadable(at int64, err error) bool { return s.repairs.Unreadable(at, err) }

// Damaged tells whether a part of the log, as far as it has not expired, was found to be damaged.
func (s *Store) Damaged() bool { return s.repairs.Damaged() }

// Verify reads the confirmed log from the segment that holds offset on, and notes the first damage.
func (s *Store) Verify(ctx context.Context, offset int64) {
	_ = s.repairs.Verify(ctx, offset, math.MaxInt64) // Damaged tells the result.
}

// ReadIntact returns confirmed records with valid checksums from a record boundary on: about limit
// bytes, or fewer if damage follows. It fails if the first record is damaged.
func (s *Store) ReadIntact(buf []byte, offset int64, limit int) ([]byte, error) {
	return s.repairs.ReadIntact(buf, offset, limit)
}

// Repair replaces the damaged records of the log by fetched ones. It copies a segment to the folder
// "damaged" before changing it, and removes nothing, so the store keeps serving and replicating.
// After an error or a crash it can be called again. Calls must not overlap.
func (s *Store) Repair(ctx context.Context, fetch FetchFunc) error {
	return s.repairs.Repair(ctx, fetch)
}

// Repairs returns how many segments were repaired since the store was opened.
func (s *Store) Repairs() int64 { return s.repairs.Completed.Load() }
