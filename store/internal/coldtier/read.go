package coldtier

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/cold"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/internal/units"
	"github.com/castor-mq/castor/store/keywalk"
	"github.com/castor-mq/castor/store/queue"
)

var errRestoring = fmt.Errorf("%w: this replica is still restoring its queues and index", cold.ErrUnavailable)

// restoring returns the error for a reader that must wait for units or keys, which names their source.
func (t *Tier) restoring() error {
	if t.everUsed() {
		return errRestoring
	}
	return cold.ErrLacking
}

// Deleted reports whether the record at a log offset is in neither the local log nor cold storage,
// and cannot be expected from another replica.
func (t *Tier) Deleted(phy int64) bool {
	return phy < t.Log.Min() && !t.replacing.Load() && phy < t.OwedFrom() && t.Archived(phy) == nil
}

// FirstStored returns the offset of the first message of q in either tier. With an error, earlier
// messages may still be restored.
func (t *Tier) FirstStored(q *queue.Queue) (int64, error) {
	// The restore is marked before Min moves up, and the mark is cleared after Min has moved down.
	incomplete := t.queuesIncomplete()
	low := q.Min()
	switch {
	case low == 0:
	case incomplete || t.queuesIncomplete():
		return low, t.restoring()
	case t.SkippedBelow(q) != nil:
		return low, cold.ErrBadObject
	}
	return low, nil
}

// RestoreAgain drops the units of all messages below the local log, because some of them are damaged.
// They are then restored as on a new replica. It always returns an error, which asks the reader to wait.
func (t *Tier) RestoreAgain() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	local := t.Log.Min()
	if err := t.amendLocked(func(p *progress) { p.QueuesFrom = local }); err != nil {
		return errors.Join(t.restoring(), err)
	}
	t.queuesFrom.Store(local)
	return errors.Join(t.restoring(), t.Queues.CorrectMin(local))
}

// Archived returns the cold segment of a log offset that is no longer local, or nil.
func (t *Tier) Archived(phy int64) *cold.Segment {
	if phy >= t.Log.Min() {
		return nil
	}
	if segment := t.Catalog().Find(phy); segment != nil && phy < segment.HoleFrom(phy).Base {
		return segment
	}
	return nil
}

// UploadedRecords returns about limit bytes of records from a boundary on, as far as cold storage has them.
// The log may still have them.
func (t *Tier) UploadedRecords(phy int64, limit int) (records []byte) {
	segment := t.Catalog().Find(phy)
	var buf []byte
	for segment != nil && len(records) < max(limit, 1) && phy < segment.HoleFrom(phy).Base {
		var v message.View
		var err error
		if buf, err = t.Record(segment, phy, buf, &v); err != nil {
			break
		}
		records = append(records, v.Bytes()...)
		phy += int64(v.Size())
	}
	return records
}

// Record is commitlog.Log.Record for a cold segment.
func (t *Tier) Record(segment *cold.Segment, phy int64, buf []byte, v *message.View) ([]byte, error) {
	const ownOffsetAt = 28
	buf, err := t.Reader.AppendRange(buf[:0], segment, phy, ownOffsetAt+8)
	if err != nil {
		return buf, err
	}
	if int64(binary.BigEndian.Uint64(buf[ownOffsetAt:])) != phy {
		return buf, fmt.Errorf("%w: no record starts at %d", commitlog.ErrRange, phy)
	}
	size := int(int32(binary.BigEndian.Uint32(buf)))
	if buf, err = t.Reader.AppendRange(buf[:0], segment, phy, size); err != nil {
		return buf, err
	}
	return buf, v.Parse(buf)
}

// StoreTime returns when the message of a unit was stored.
func (t *Tier) StoreTime(u queue.Unit) (int64, error) {
	if t.Lacks(u.Phy) {
		return t.PeerTime(context.Background(), u.Phy)
	}
	var head [96]byte
	b, err := t.Log.AppendRange(head[:0], u.Phy, min(int(u.Size), len(head)))
	if segment := t.Archived(u.Phy); segment != nil { // Even after success: that was from a dropped file.
		b, err = t.Reader.AppendRange(head[:0], segment, u.Phy, min(int(u.Size), len(head)))
	}
	if err != nil {
		return 0, err
	}
	return message.StoreTimeAt(b), nil
}

// TimeNear returns a time that compares with ms as the store time of u does. It reads cold storage
// only if ms lies within the times of the unit's segment.
func (t *Tier) TimeNear(u queue.Unit, ms int64) (int64, error) {
	within := func(c *cold.Segment) bool { return c.Base <= u.Phy && spansTime(c, ms) }
	if u.Size == UnrestoredSize && slices.ContainsFunc(t.skippedQueues(), within) {
		return 0, cold.ErrBadObject
	}
	if u.Size == units.ForgottenSize && !t.Deleted(u.Phy) {
		return 0, t.RestoreAgain()
	}
	if segment := t.Archived(u.Phy); segment != nil && !spansTime(segment, ms) {
		return segment.MinTimeMs, nil
	}
	if t.Lacks(u.Phy) {
		first := t.Log.FirstStoreTime(t.Log.Min())
		if 0 < first && first < ms {
			return first, nil
		}
	}
	if stored, ok := t.verifiedTime(u); ok {
		return stored, nil
	}
	stored, err := t.StoreTime(u)
	if !t.Deleted(u.Phy) {
		return stored, err
	}
	c := t.Catalog()
	if segment := c.Find(u.Phy); segment != nil { // A message in a hole counts as stored with the next record.
		if next := segment.HoleFrom(u.Phy).End; next < segment.Base+segment.RecordBytes {
			return t.TimeNear(queue.Unit{Phy: next, Size: message.FixedSize}, ms)
		}
		return segment.MaxTimeMs, nil
	}
	// A deleted message counts as stored with the last cold segment before it.
	if before := len(c.Before(u.Phy)); before > 0 {
		return c.Segments[before-1].MaxTimeMs, nil
	}
	return math.MinInt64, nil
}

func spansTime(s *cold.Segment, ms int64) bool { return s.MinTimeMs <= ms && ms <= s.MaxTimeMs }

// verifiedTime returns the store time of a local record, from another replica if it is damaged here.
// A wrong time would send a search to the wrong half of the queue.
func (t *Tier) verifiedTime(u queue.Unit) (ms int64, ok bool) {
	if u.Phy < t.Log.Min() {
		return 0, false
	}
	var v message.View
	_, err := t.Log.Record(u.Phy, nil, &v)
	if err == nil {
		err = v.Verify(u.Phy)
	}
	if err != nil {
		_, err = t.Repairs.Supply(u.Phy, &v, err)
	}
	if err != nil {
		return 0, false
	}
	return v.StoreTimestamp(), true
}

// WalkKeys is like Index.Walk, but includes the keys that were restored from cold storage.
func (t *Tier) WalkKeys(q keywalk.Query, f func(keywalk.Step) bool) error {
	c := t.Catalog()
	x := t.index.Load()
	inRange := func(s *cold.Segment) bool { return s.MinTimeMs <= q.EndMs && s.MaxTimeMs >= q.BeginMs }
	incomplete := slices.ContainsFunc(t.unindexed(c), inRange)
	skipped := slices.ContainsFunc(t.skippedKeys(c), inRange)
	more := true
	previous := int64(math.MaxInt64)
	visit := func(s keywalk.Step) bool {
		s.Hit = s.Hit && s.Phy < previous
		if s.Hit { // The two indexes can overlap.
			previous = s.Phy
		}
		more = f(s)
		return more
	}
	err := t.Index.Walk(q, visit)
	if more && !incomplete && x != nil {
		err = errors.Join(err, x.Walk(q, visit))
	}
	mayLackKeys := incomplete || x != t.index.Load()
	switch {
	case more && mayLackKeys:
		return t.restoring()
	case more && skipped && err == nil:
		return cold.ErrBadObject
	}
	return err
}
