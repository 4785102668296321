package repair

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/internal/tracked"
)

// Repairer tracks the damage of one log. It is safe for concurrent use.
type Repairer struct {
	// Archive is coldtier.Tier.UploadedRecords, or nil.
	Archive func(offset int64, limit int) []byte
	*layout.Dir
	Log *tracked.Log
	// Mark is what the checkpoint keeps of the damage. After a restart the scrubber finds the rest.
	//
	// Invariant: after Recheck, Mark is one above the highest offset in segments, or 0.
	Mark *atomic.Int64

	// Completed counts the repaired segments.
	Completed atomic.Int64
	// Found is sent when a log that counted as intact turns out to be damaged. It may be nil.
	Found lifecycle.Signal
	// Resume continues the replay of a suspended log. Repair calls it.
	Resume func() error

	scrubSeconds atomic.Int64
	bookmarks    bookmarks

	peers  atomic.Pointer[Fetch] // It is nil in a store without replicas.
	giveUp atomic.Pointer[func(at int64, cause error) bool]

	mu       sync.Mutex
	segments map[int64]int64 // A damaged offset, by the base of its segment.
}

// Damaged tells whether a part of the log, as far as it has not expired, was found to be damaged.
func (r *Repairer) Damaged() bool { return r.Mark.Load() > r.Log.Min() }

// Unreadable notes damage at a record's offset, unless it has expired. It reports whether the log
// counted as intact until now.
func (r *Repairer) Unreadable(at int64, err error) bool {
	if at < r.Log.Min() {
		return false
	}
	known := r.Damaged()
	r.noteDamage(at)
	if !known {
		r.reportDamage(at, err)
		r.Found.Send()
	}
	return !known
}

func (r *Repairer) reportDamage(at int64, err error) {
	r.Logger.Error("the commit log is damaged, and the damaged records are not replicated; "+
		"a broker group repairs them from another replica, and a single broker needs the file restored",
		zap.String("store", r.Root), zap.Int64("offset", at), zap.Error(err))
}

func (r *Repairer) noteDamage(at int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.segments == nil {
		r.segments = map[int64]int64{}
	}
	r.segments[r.Log.SegmentBase(at)] = at
	r.Mark.Store(max(r.Mark.Load(), at+1))
}

// Forget forgets the damage at the offsets for which gone is true.
func (r *Repairer) Forget(gone func(offset int64) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.segments, func(_, at int64) bool { return gone(at) })
	highest := int64(-1)
	for _, at := range r.segments {
		highest = max(highest, at)
	}
	r.Mark.Store(highest + 1)
}

// damagedOffsets returns one offset for each damaged segment that has not expired.
func (r *Repairer) damagedOffsets() []int64 {
	r.Forget(func(at int64) bool { return at < r.Log.Min() })
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Sorted(maps.Values(r.segments))
}

// Recheck reads once more what was found to be damaged before this start: the file may have been
// restored.
func (r *Repairer) Recheck() {
	at := r.Mark.Load() - 1
	var err error
	if r.Damaged() && at < r.Log.End() {
		_, _, err = r.findDamage(context.Background(), at, min(r.Log.End(), r.Log.SegmentBase(at)+r.Log.SegmentSize()))
	}
	if err == nil {
		r.Mark.Store(0)
		return
	}
	r.noteDamage(at)
	r.reportDamage(at, err)
}

// Verify reads the confirmed log from the segment that holds from up to the record boundary to. It
// notes the first damage, and returns its cause.
func (r *Repairer) Verify(ctx context.Context, from, to int64) error {
	resets := r.Log.Resets.Load()
	_, at, err := r.findDamage(ctx, max(r.Log.Min(), r.Log.SegmentBase(from)), min(to, r.Log.Confirmed.Load()))
	if err == nil || ctx.Err() != nil || resets != r.Log.Resets.Load() || at < r.Log.Min() {
		return nil
	}
	r.Unreadable(at, err)
	return err
}

// findDamage returns the offset of the first damaged record in [from, to), the start of the intact
// piece before it, and the reason. The reason is nil if there is no damage.
func (r *Repairer) findDamage(ctx context.Context, from, to int64) (before, at int64, err error) {
	var buf []byte
	for before, at = from, from; at < to && ctx.Err() == nil; before, at = at, at+int64(len(buf)) {
		if buf, err = r.ReadBelow(buf, at, repairBytes, to); err != nil {
			break
		}
	}
	return before, at, err
}

// ReadIntact returns confirmed records with valid checksums from a record boundary on: about limit
// bytes, or fewer if damage follows.
func (r *Repairer) ReadIntact(buf []byte, offset int64, limit int) ([]byte, error) {
	return r.ReadBelow(buf, offset, limit, r.Log.Confirmed.Load())
}

// stableEnd returns the offset below which no truncation can change the log.
func (r *Repairer) stableEnd() int64 {
	if r.Log.Suspended.Load() {
		return r.Log.End()
	}
	return r.Log.Confirmed.Load()
}

// ReadBelow is ReadIntact for the log up to end, whether or not that is confirmed.
func (r *Repairer) ReadBelow(buf []byte, offset int64, limit int, end int64) ([]byte, error) {
	if offset < r.Log.Min() || offset >= end {
		return nil, fmt.Errorf("offset %d is outside the commit log, which reaches from %d to %d",
			offset, r.Log.Min(), end)
	}
	for limit = int(min(int64(limit), end-offset)); ; limit /= 8 {
		out, _, err := r.verified(buf, offset, limit)
		if err == nil && len(out) == 0 {
			return nil, fmt.Errorf("cannot read offset %d: the commit log has been truncated meanwhile", offset)
		}
		if err == nil {
			return out, nil
		}
		if limit <= 0 {
			return nil, err
		}
	}
}

// verified reads records as AppendRecords of the log does, and looks at their checksums. It writes
// over buf.
func (r *Repairer) verified(buf []byte, from int64, limit int) (out []byte, to int64, err error) {
	out, to, err = r.Log.AppendRecords(buf[:0], from, limit)
	if err == nil {
		err = r.Log.VerifyRecords(out, from)
	}
	return out, to, err
}

// BlameRecord marks an error of the replay as damage if the record at that offset is invalid.
func (r *Repairer) BlameRecord(offset int64, err error) error {
	if _, _, damage := r.verified(nil, offset, 0); damage != nil {
		return &commitlog.RecordError{Offset: offset, Err: err}
	}
	return err
}

// DamagedFrom reports whether a log that is known to be damaged has a bad record from a boundary on.
func (r *Repairer) DamagedFrom(offset int64) bool {
	if !r.Damaged() {
		return false
	}
	_, at, err := r.findDamage(context.Background(), offset, r.Log.End())
	if err != nil {
		r.Unreadable(at, err)
	}
	return err != nil
}
