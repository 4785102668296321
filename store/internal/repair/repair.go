package repair

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/vfs"
)

const (
	// damagedDir holds copies of segments as they were before a repair.
	damagedDir = "damaged"
	// repairBytes is how much is fetched at a time, unless one record is larger.
	repairBytes = 256 << 10
)

// Fetch returns the result of ReadIntact on a replica that has the same log at that offset.
type Fetch = func(ctx context.Context, offset int64, limit int) ([]byte, error)

// Repair replaces the damaged records of the log by fetched ones. It copies a segment to the folder
// "damaged" before changing it, and removes nothing, so the store keeps serving and replicating.
// After an error or a crash it can be called again. Calls must not overlap.
func (r *Repairer) Repair(ctx context.Context, fetch Fetch) error {
	var errs error
	for _, at := range r.damagedOffsets() {
		if err := r.repairSegment(ctx, at, fetch); err != nil {
			errs = errors.Join(errs, err)
			continue
		}
		r.Forget(func(offset int64) bool { return offset == at })
	}
	if r.Log.Suspended.Load() {
		return errors.Join(errs, r.Resume())
	}
	return errs
}

func (r *Repairer) repairSegment(ctx context.Context, damaged int64, fetch Fetch) error {
	job := r.newJob(damaged, fetch)
	if damaged >= job.end {
		return fmt.Errorf("the damaged record at offset %d is not confirmed yet", damaged)
	}
	repaired := int64(-1)
	for from := job.base; ; from = repaired {
		before, at, damage := r.findDamage(ctx, from, job.end)
		if err := ctx.Err(); err != nil {
			return err
		}
		if damage == nil && repaired < 0 {
			before = damaged
			at = damaged
			damage = r.differs(ctx, damaged, fetch)
		}
		if damage == nil {
			break
		}
		if at == repaired {
			return fmt.Errorf("offset %d is still damaged after it was rewritten: %w", at, damage)
		}
		if err := r.replace(ctx, job, before, at); err != nil {
			return err
		}
		repaired = at
	}
	r.reportRepair(job)
	return nil
}

// segmentJob is the repair of the confirmed part [base, end) of one segment.
type segmentJob struct {
	fetch     Fetch
	resets    int64 // The log's Resets when the job began.
	base, end int64
	copyPath  string // It is set before the first byte is overwritten.
}

func (r *Repairer) newJob(at int64, fetch Fetch) *segmentJob {
	job := &segmentJob{fetch: fetch, resets: r.Log.Resets.Load(), base: r.Log.SegmentBase(at)}
	job.end = min(job.base+r.Log.SegmentSize(), r.stableEnd())
	return job
}

// replace overwrites the records from at on and, if possible, those from before to at: the damage
// may begin in the properties of the preceding record, which have no checksum.
func (r *Repairer) replace(ctx context.Context, job *segmentJob, before, at int64) error {
	b, err := job.fetch(ctx, at, int(min(repairBytes, job.end-at)))
	if err != nil {
		return fmt.Errorf("fetch offset %d of the commit log from another replica: %w", at, err)
	}
	if before < at {
		if head, err := job.fetch(ctx, before, int(at-before)); err == nil && int64(len(head)) == at-before {
			at = before
			b = append(head, b...)
		}
	}
	if job.copyPath == "" {
		job.copyPath, err = r.KeepCopy(ctx, job.base, job.end)
		if vfs.NoSpace(err) && r.Log.Suspended.Load() { // Retention frees nothing before the replay is complete.
			job.copyPath = "none, for lack of room"
		} else if err != nil {
			return fmt.Errorf("keep a copy of the damaged segment: %w", err)
		}
	}
	r.Log.Role.Lock()
	defer r.Log.Role.Unlock()
	if job.resets != r.Log.Resets.Load() || at+int64(len(b)) > r.stableEnd() {
		return errors.New("the commit log was truncated or replaced during the repair")
	}
	return r.Log.Overwrite(at, b)
}

// differs returns an error if another replica has other bytes for the record at an offset. That
// finds damage in the properties, which have no checksum, once a service has reported the record.
func (r *Repairer) differs(ctx context.Context, at int64, fetch Fetch) error {
	theirs, fetchErr := fetch(ctx, at, 1)
	ours, err := r.ReadIntact(nil, at, 1)
	if n := min(len(ours), len(theirs)); fetchErr == nil && err == nil && !bytes.Equal(ours[:n], theirs[:n]) {
		return errors.New("the record differs from that of another replica, so it counts as damaged")
	}
	return nil
}

func (r *Repairer) reportRepair(job *segmentJob) {
	if job.copyPath == "" {
		return
	}
	r.Completed.Add(1)
	r.Logger.Warn("a damaged segment was repaired from another replica; check the disk, then delete the copy",
		zap.Int64("segment", job.base), zap.String("copy", job.copyPath))
}

// KeepCopy durably copies the segment that is damaged at an offset, up to the log offset end.
// An earlier copy of the segment is kept instead, so that repeated repairs cannot fill the disk.
func (r *Repairer) KeepCopy(ctx context.Context, at, end int64) (path string, err error) {
	base := r.Log.SegmentBase(at)
	path = r.Path(damagedDir, fmt.Sprintf("%020d", base))
	if _, err := r.FS.Stat(path); err == nil {
		return path, r.FS.SyncDir(filepath.Dir(path))
	}
	if _, free, err := r.FS.Usage(r.Root); err == nil && free < end-base {
		return "", vfs.ErrNoSpace
	}
	if err := vfs.MakeDir(r.FS, filepath.Dir(path)); err != nil {
		return "", err
	}
	temp := r.Path(damagedDir, "segment"+vfs.TempSuffix)
	f, err := r.FS.Create(temp)
	if err != nil {
		return "", err
	}
	err = errors.Join(r.copyReadable(ctx, f, base, end), f.Close())
	if err == nil {
		err = r.FS.Rename(temp, path)
	}
	if err != nil {
		return "", errors.Join(err, r.FS.Remove(temp))
	}
	return path, r.FS.SyncDir(filepath.Dir(path))
}

// copyReadable copies [base, end) of the log to f and syncs it. Unreadable pages are left out.
func (r *Repairer) copyReadable(ctx context.Context, f vfs.File, base, end int64) error {
	const page = 4 << 10
	var buf []byte
	for at := base; at < end; at += max(page, int64(len(buf))) {
		var err error
		if buf, err = r.Log.AppendRange(buf[:0], at, int(min(repairBytes, end-at))); err != nil {
			buf, _ = r.Log.AppendRange(buf[:0], at, int(min(page, end-at)))
		}
		if _, err := f.WriteAt(buf, at-base); err != nil || ctx.Err() != nil {
			return errors.Join(err, ctx.Err())
		}
	}
	return f.SyncData()
}
