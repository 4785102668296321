package recovery

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/internal/checkpoint"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/internal/logdir"
)

// A replica whose log is damaged starts all the same. If it stopped instead, it could not give its
// peers the records that they lack, and three replicas with one bad record each would all stay down.
//
// Every fault of a segment becomes a range of bad bytes in a log of the former length: a missing or
// cut file is filled up with zeros, and a log that ends before the state's offset is taken to reach
// it. Package repair replaces such ranges. Until it has replaced those that dispatch still needs, the
// log stays suspended. Where records may have followed the lost ones, the store is marked as torn
// first, so that no election relies on its length.

// peersMayRepair reports whether this log is a replica's, so that others may have its records.
func (r *Recovery) peersMayRepair() bool {
	return r.Replicated && r.Checkpoint.Last.Grouped && !r.java && !r.AcceptLoss && !r.HasJavaAbort()
}

// markTorn durably records that the log may lack records which this replica has acknowledged.
func (r *Recovery) markTorn() error {
	return r.Amend(func(c *checkpoint.Record) { c.Torn = true })
}

// checkStart notices that a broker without replicas has lost its oldest segments. Its log would look like
// one from which retention has deleted them. In a group the logged offset of expiry shows what is lacking,
// and with cold storage the catalog does. A joining replica may lose them before its queues are saved.
func (r *Recovery) checkStart() error {
	c := r.Checkpoint.Last
	start := r.Log.Min()
	_, logsExpiry := r.Cold.Expired()
	// The records from Hard to the start of the log are neither in the queues nor in the log. Other
	// replicas show that by their state, but that of a joining one is ahead of its queues anyway.
	if r.peersMayRepair() && c.Joining && c.Hard < start {
		return r.Distrust(r.Path(layout.QueuesDir), layout.Outdated(c.Hard, start))
	}
	isOrWasInGroup := r.Replicated || c.Grouped || logsExpiry
	isFromEarlierRelease := c.SegmentSize == 0 // Its checkpoint has no Start to compare with.
	if isOrWasInGroup || r.Cold.Catalog().Active || isFromEarlierRelease || start <= c.Start {
		return nil
	}
	return r.Distrust(filepath.Dir(r.Log.Segments()[0].Path), fmt.Errorf(
		"the segments from %020d up to %020d are missing, and %s does not say that retention has deleted them",
		c.Start, start, layout.CheckpointFile))
}

// recreateSegments gives its full size to each segment from the first file to the last known record.
// The state's applied offset adds at most one segment, because a joining replica's is far ahead of its log.
func (r *Recovery) recreateSegments(folders *logdir.Set, applied int64) error {
	size := r.Checkpoint.SegmentSize
	list, err := folders.Load()
	if err != nil {
		return err
	}
	known := max(r.Checkpoint.Last.Soft, r.Checkpoint.Last.Durable) // The log has reached this offset.
	if n := len(list.Segments); n > 0 {
		endOfFiles := list.Segments[n-1].Base + size
		if applied <= endOfFiles+size {
			known = max(known, applied)
		}
	}
	mayBeNew := r.Fresh || len(list.Segments) == 0
	if known <= 0 && mayBeNew {
		return nil
	}
	// An empty folder may be the mount point of a missing disk, whose segments are not lost and must
	// not be replaced by zeros. That is possible among several folders, and outside the root.
	if len(folders.Unverified()) > 0 {
		return nil
	}
	dir := filepath.Clean(folders.Writable()[0])
	if len(list.Segments) == 0 && filepath.Dir(dir) != r.Path() {
		return nil
	}
	// The segments from first to last, both given by their bases, must exist.
	last := (known - 1) / size * size
	first := last
	if len(list.Segments) > 0 { // Retention may have passed an outdated checkpoint.
		first = list.Segments[0].Base
		last = max(last, list.Segments[len(list.Segments)-1].Base)
		endsInSegmentBefore := first-size < known && known < first
		if first == last && endsInSegmentBefore && r.isUnused(list.Segments[0].Path) {
			// Only the empty segment that was made ahead of need is left. Retention never deletes
			// the segment in use, so that one was lost.
			first -= size
		}
	} else if err := r.Distrust(dir, errors.New("all segments are missing from the commit log")); err != nil {
		return err
	}
	paths := map[int64]string{}
	for _, f := range list.Segments {
		paths[f.Base] = f.Path
	}
	for base := first; base <= last; base += size {
		path := cmp.Or(paths[base], filepath.Join(dir, fmt.Sprintf("%020d", base)))
		info, err := r.FS.Stat(path)
		if layout.IgnoreMissing(err) != nil {
			return err
		}
		// A whole file without records may be one that an interrupted start has made.
		lacksRecords := func() bool { return base < known && r.isUnused(path) }
		if err == nil && info.Size() >= size && !lacksRecords() {
			continue
		}
		r.damage[base] = fmt.Errorf("commit log segment %s was missing, truncated or empty, "+
			"so its messages are unreadable until repaired", path)
		// The mark is one above the highest damaged offset, which may be in a later segment.
		r.Checkpoint.Damaged.Store(max(r.Checkpoint.Damaged.Load(), base+1))
		if !r.Fresh { // RecoverLog marks a store without a checkpoint as torn.
			if err := r.Amend(func(c *checkpoint.Record) { c.Torn = c.Torn || base+size >= known }); err != nil {
				return err
			}
		}
		if err := r.fillUp(path, size); err != nil {
			return fmt.Errorf("%w; recovery stops, as the segment cannot be created again: %w", r.damage[base], err)
		}
	}
	return nil
}

// isUnused reports whether a segment does not begin with a record.
func (r *Recovery) isUnused(path string) bool {
	f, err := r.FS.Open(path)
	if err != nil {
		return false
	}
	var head, zeros [message.BlankSize]byte
	_, err = f.ReadAt(head[:], 0)
	return errors.Join(err, f.Close()) == nil && head == zeros
}

// fillUp durably extends a file, which need not exist, with zeros.
func (r *Recovery) fillUp(path string, size int64) error {
	if err := vfs.FillReserve(r.FS, path, size); err != nil {
		return err
	}
	f, err := r.FS.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.SyncData(), f.Close(), r.FS.SyncDir(filepath.Dir(path)))
}

// checkEnd notices the loss of a segment that began after the checkpoint cp. A master creates the next
// segment before it fills one, so its log never ends where its files do. A replica's log rarely does.
func (r *Recovery) checkEnd(cp checkpoint.Record, end int64) error {
	mayBeWrittenByOther := cp.Grouped || r.HandedOver || r.java // Not by a single Castor broker.
	switch {
	case cp.Clean || end < r.Log.Allocated():
		return nil
	case r.peersMayRepair():
		r.Logger.Warn("the last commit log segment is full, so a later one may be lost; "+
			"this replica counts as possibly lacking acknowledged records", zap.String("file", r.segmentPath(end-1)))
		return r.markTorn()
	case mayBeWrittenByOther: // Such a log can end where its files do.
		return nil
	case end <= cp.Soft: // The log has not grown since the checkpoint.
		return nil
	}
	return r.Distrust(filepath.Join(filepath.Dir(r.segmentPath(end-1)), fmt.Sprintf("%020d", end)),
		errors.New("the newest CommitLog segment is missing: the one before it is full"))
}

// segmentPath returns the file that holds an offset of the log, or the nearest file.
func (r *Recovery) segmentPath(offset int64) string {
	segments := r.Log.Segments()
	return segments[min(max(0, int((offset-r.Log.Min())/r.Log.SegmentSize())), len(segments)-1)].Path
}

// findEnd is Recover of the log. It goes on behind the damage at which that stops, if peers can repair
// it, if the operator accepts its loss, or if it costs only the body of one message.
func (r *Recovery) findEnd(scan commitlog.Recovery) (end, cut int64, err error) {
	for {
		end, cut, err = r.Log.Recover(scan)
		damage, damaged := errors.AsType[*commitlog.DamageError](err)
		lost, endsEarly := errors.AsType[*commitlog.RecordError](err)
		goesOn := r.peersMayRepair() || r.AcceptLoss
		if damaged && !goesOn && !r.java {
			goesOn = r.costsOneBody(damage)
		}
		var from int64
		switch {
		case damaged && goesOn:
			from = damage.Offset
			scan.From = damage.Next
		case endsEarly && goesOn && scan.From < scan.Need:
			from = lost.Offset
			scan.From = scan.Need
			if err := r.markTorn(); err != nil {
				return 0, 0, err
			}
		case damaged:
			return 0, 0, fmt.Errorf("%w: %s", err, layout.Remedy)
		case endsEarly:
			return 0, 0, fmt.Errorf("%s: %w: %s", r.segmentPath(lost.Offset), err, layout.Remedy)
		case err == nil && r.peersMayRepair() && end < scan.Synced:
			return end, cut, r.markTorn()
		default:
			return end, cut, err
		}
		for at := from; at < scan.From; at = r.Log.SegmentBase(at) + r.Log.SegmentSize() {
			r.damage[at] = err
		}
		scan.Expect = nil // It must see every record.
	}
}

// costsOneBody reports whether the damage is one record, of which only the body is damaged.
func (r *Recovery) costsOneBody(damage *commitlog.DamageError) bool {
	var v message.View
	_, err := r.Log.Record(damage.Offset, nil, &v)
	end := damage.Offset + int64(v.Size())
	if blank, _ := r.Log.AppendRange(nil, end, message.BlankSize); message.IsBlank(blank) {
		end = r.Log.SegmentBase(end) + r.Log.SegmentSize()
	}
	return err == nil && end == damage.Next && onlyBodyIsDamaged(&v, damage.Offset)
}

// verifying returns a Dispatch that keeps a damaged record out of the derived files.
func (r *Recovery) verifying(dispatch Dispatch) Dispatch {
	return func(at int64, v *message.View) error {
		if err := v.Verify(at); err != nil {
			if !onlyBodyIsDamaged(v, at) {
				return err
			}
			r.Repairs.Unreadable(at, err)
		}
		return dispatch(at, v)
	}
}

// onlyBodyIsDamaged reports whether a record's only fault is a bit in the body of an application's
// message. Nothing is derived from that body, and its readers check it. The bodies of the broker's
// own topics are its data.
func onlyBodyIsDamaged(v *message.View, at int64) bool {
	topic := string(v.Topic())
	own := rocketmq.TopicIs(topic, rocketmq.NoSends) && !rocketmq.TopicIs(topic, rocketmq.Staging)
	return !own && v.FlippedInBody(at)
}

// Resume continues a replay that has waited for a repair. Nothing may be dispatched or saved meanwhile.
func (r *Recovery) Resume(dispatch Dispatch) error {
	if !r.Log.Suspended.Load() || r.Log.Dead() != nil {
		return nil
	}
	err := r.replayRest(dispatch, func(int64) error { return nil })
	if err == nil {
		err = r.continueCompactedQueues()
	}
	if err != nil {
		r.Log.Fail(err)
		r.Log.Poison(err) // The broker stops, as it would have at its start.
	}
	return err
}
