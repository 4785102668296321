package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/vfs"
)

const (
	// damagedDir holds copies of segments as they were before a repair.
	damagedDir = "damaged"
	// repairBytes is how much is fetched at a time, unless one record is larger.
	repairBytes = 256 << 10
)

// repairs tracks the damage that waits for Repair. The checkpoint keeps only the highest damaged
// offset (Store.damaged); after a restart the scrubber finds the others again.
type repairs struct {
	mu       sync.Mutex
	segments map[int64]int64 // a damaged offset, by the base of its segment

	resets    atomic.Int64 // counts the times that the whole log was replaced
	completed atomic.Int64
}

// FetchFunc returns the result of ReadIntact on a replica that has the same log at that offset.
type FetchFunc func(ctx context.Context, offset int64, limit int) ([]byte, error)

// Repairs returns how many segments were repaired since the store was opened.
func (s *Store) Repairs() int64 { return s.repairs.completed.Load() }

// ReadIntact returns confirmed records with valid checksums from a record boundary on: about limit
// bytes, or fewer if damage follows. It fails if the first record is damaged.
func (s *Store) ReadIntact(buf []byte, offset int64, limit int) ([]byte, error) {
	confirmed := s.Confirmed()
	if offset < s.Log.Min() || offset >= confirmed {
		return nil, fmt.Errorf("offset %d is outside the confirmed log, %d to %d", offset, s.Log.Min(), confirmed)
	}
	for limit = int(min(int64(limit), confirmed-offset)); ; limit /= 8 {
		out, _, err := s.verified(buf, offset, limit)
		if err == nil {
			return out, nil
		}
		if limit <= 0 {
			return nil, err
		}
	}
}

// Verify reads the confirmed log from the segment that holds offset on, and notes the first damage.
func (s *Store) Verify(ctx context.Context, offset int64) {
	resets := s.repairs.resets.Load()
	_, at, err := s.findDamage(ctx, max(s.Log.Min(), s.segmentBase(offset)), s.Confirmed())
	if err != nil && ctx.Err() == nil && resets == s.repairs.resets.Load() {
		s.Unreadable(at, err)
	}
}

// Repair replaces the damaged records of the log by fetched ones. It copies a segment to the folder
// "damaged" before changing it, and removes nothing, so the store keeps serving and replicating.
// After an error or a crash it can be called again. Calls must not overlap.
func (s *Store) Repair(ctx context.Context, fetch FetchFunc) error {
	var errs error
	for _, at := range s.damagedOffsets() {
		if err := s.repairSegment(ctx, at, fetch); err != nil {
			errs = errors.Join(errs, err)
			continue
		}
		s.clearDamage(func(offset int64) bool { return offset == at })
	}
	return errs
}

func (s *Store) repairSegment(ctx context.Context, damaged int64, fetch FetchFunc) error {
	resets, base := s.repairs.resets.Load(), s.segmentBase(damaged)
	end := min(base+s.cfg.SegmentSize, s.Confirmed())
	if damaged >= end {
		return fmt.Errorf("offset %d is not confirmed yet", damaged)
	}
	kept, repaired := "", int64(-1)
	for from := base; ; from = repaired {
		before, at, damage := s.findDamage(ctx, from, end)
		if err := ctx.Err(); err != nil {
			return err
		}
		if damage == nil && repaired < 0 {
			before, at, damage = damaged, damaged, s.differs(ctx, damaged, fetch)
		}
		if damage == nil {
			break
		}
		if at == repaired {
			return fmt.Errorf("offset %d is still damaged after it was rewritten: %w", at, damage)
		}
		start, b, err := fetchAround(ctx, fetch, before, at, end)
		if err != nil {
			return err
		}
		if kept == "" {
			if kept, err = s.keepDamaged(ctx, at, end); err != nil {
				return fmt.Errorf("keep a copy of the damaged segment: %w", err)
			}
		}
		if err := s.overwrite(resets, start, b); err != nil {
			return err
		}
		repaired = at
	}
	if kept != "" {
		s.reportRepair(base, kept)
	}
	return nil
}

// differs returns an error if another replica has other bytes for the record at an offset. That
// finds damage in the properties, which have no checksum, once a service has reported the record.
func (s *Store) differs(ctx context.Context, at int64, fetch FetchFunc) error {
	theirs, fetchErr := fetch(ctx, at, 1)
	ours, err := s.ReadIntact(nil, at, 1)
	if n := min(len(ours), len(theirs)); fetchErr == nil && err == nil && !bytes.Equal(ours[:n], theirs[:n]) {
		return errors.New("the record differs from that of another replica")
	}
	return nil
}

func (s *Store) reportRepair(base int64, kept string) {
	s.repairs.completed.Add(1)
	s.log.Warn("a damaged segment was repaired from another replica; check the disk, then delete the copy",
		zap.Int64("segment", base), zap.String("copy", kept))
}

// fetchAround fetches records from at on and, if possible, those from before to at: the damage may
// begin in the properties of the preceding record, which have no checksum.
func fetchAround(ctx context.Context, fetch FetchFunc, before, at, end int64) (start int64, b []byte, err error) {
	if b, err = fetch(ctx, at, int(min(repairBytes, end-at))); err != nil {
		return 0, nil, fmt.Errorf("fetch offset %d: %w", at, err)
	}
	if before < at {
		if head, err := fetch(ctx, before, int(at-before)); err == nil && int64(len(head)) == at-before {
			return before, append(head, b...), nil
		}
	}
	return at, b, nil
}

// findDamage returns the offset of the first damaged record in [from, to), the start of the intact
// piece before it, and the reason. The reason is nil if there is no damage.
func (s *Store) findDamage(ctx context.Context, from, to int64) (before, at int64, err error) {
	var buf []byte
	for before, at = from, from; at < to && ctx.Err() == nil; before, at = at, at+int64(len(buf)) {
		if buf, err = s.ReadIntact(buf, at, int(min(repairBytes, to-at))); err != nil {
			break
		}
	}
	return before, at, err
}

// overwrite changes the log unless it was replaced since the bytes were fetched.
func (s *Store) overwrite(resets, offset int64, b []byte) error {
	s.role.Lock()
	defer s.role.Unlock()
	if resets != s.repairs.resets.Load() || offset+int64(len(b)) > s.Confirmed() {
		return errors.New("the log has changed during the repair")
	}
	return s.Log.Overwrite(offset, b)
}

// keepDamaged durably copies the segment that is damaged at an offset, up to the log offset end.
// An earlier copy of the segment is kept instead, so that repeated repairs cannot fill the disk.
func (s *Store) keepDamaged(ctx context.Context, at, end int64) (path string, err error) {
	base := s.segmentBase(at)
	path = s.Dir(damagedDir, fmt.Sprintf("%020d", base))
	if _, err := s.fs.Stat(path); err == nil {
		return path, s.fs.SyncDir(filepath.Dir(path))
	}
	if _, free, err := s.fs.Usage(s.cfg.Root); err == nil && free < end-base {
		return "", vfs.ErrNoSpace
	}
	if err := makeDir(s.fs, filepath.Dir(path)); err != nil {
		return "", err
	}
	temp := s.Dir(damagedDir, "segment"+vfs.TempSuffix)
	f, err := s.fs.Create(temp)
	if err != nil {
		return "", err
	}
	if err = errors.Join(s.copyReadable(ctx, f, base, end), f.Close()); err == nil {
		err = s.fs.Rename(temp, path)
	}
	if err != nil {
		return "", errors.Join(err, s.fs.Remove(temp))
	}
	return path, s.fs.SyncDir(filepath.Dir(path))
}

// copyReadable copies [base, end) of the log to f and syncs it. Unreadable pages are left out.
func (s *Store) copyReadable(ctx context.Context, f vfs.File, base, end int64) error {
	const page = 4 << 10
	var buf []byte
	for at := base; at < end; at += max(page, int64(len(buf))) {
		var err error
		if buf, err = s.Log.AppendRange(buf[:0], at, int(min(repairBytes, end-at))); err != nil {
			buf, _ = s.Log.AppendRange(buf[:0], at, int(min(page, end-at)))
		}
		if _, err := f.WriteAt(buf, at-base); err != nil || ctx.Err() != nil {
			return errors.Join(err, ctx.Err())
		}
	}
	return f.SyncData()
}

func (s *Store) segmentBase(offset int64) int64 { return offset - offset%s.cfg.SegmentSize }

func (s *Store) noteDamage(at int64) {
	s.repairs.mu.Lock()
	defer s.repairs.mu.Unlock()
	if s.repairs.segments == nil {
		s.repairs.segments = map[int64]int64{}
	}
	s.repairs.segments[s.segmentBase(at)] = at
	s.damaged.Store(max(s.damaged.Load(), at+1))
}

// clearDamage forgets the damage at the offsets for which gone is true.
func (s *Store) clearDamage(gone func(offset int64) bool) {
	s.repairs.mu.Lock()
	defer s.repairs.mu.Unlock()
	maps.DeleteFunc(s.repairs.segments, func(_, at int64) bool { return gone(at) })
	highest := int64(-1)
	for _, at := range s.repairs.segments {
		highest = max(highest, at)
	}
	s.damaged.Store(highest + 1)
}

// damagedOffsets returns one offset for each damaged segment that has not expired.
func (s *Store) damagedOffsets() []int64 {
	s.clearDamage(func(at int64) bool { return at < s.Log.Min() })
	s.repairs.mu.Lock()
	defer s.repairs.mu.Unlock()
	return slices.Sorted(maps.Values(s.repairs.segments))
}
