package coldtier

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"time"

	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/cold"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/internal/units"
	"github.com/castor-mq/castor/store/queue"
)

// A replica lacks the segments before its log that have not expired in its group and are not in cold
// storage. Other replicas have them, so their messages must not count as gone. They are treated as
// cold ones are: their queue units and keys stay, and a reader below the first unit is told to wait
// while units are missing.
//
// A start assumes that the queues are complete for the whole log. So the units of a fetched segment
// are synced before the segment joins the log.

const (
	// unitsFile holds progress.QueuesFrom in a store without cold storage, while that is below the
	// start of the log. Its loss only makes the units be restored again.
	unitsFile = "castor.units"
	// fetchedFile holds FetchedBelow, in the form of unitsFile. Its loss only leaves keys out of the index.
	fetchedFile = "castor.fetched"
	// fetchBytes is how much of a segment is asked for at a time.
	fetchBytes = 4 << 20
	// peerTimeout bounds the read of one record from another replica.
	peerTimeout = 2 * time.Second
)

var errOutdated = errors.New("copying an old CommitLog segment from another replica is abandoned: this replica no " +
	"longer needs it")

// Expired returns the offset below which the log has expired, if the group decides that.
func (t *Tier) Expired() (offset int64, grouped bool) {
	offset, found := t.State.LogExpired()
	return offset, found && !t.Pins.FollowsJava.Load()
}

// OwedFrom returns the offset from which the group expects this replica to have the log, or
// MaxInt64. The replica lacks what lies between there and the start of its log.
func (t *Tier) OwedFrom() int64 {
	from, grouped := t.Expired()
	if !grouped {
		return math.MaxInt64
	}
	if c := t.Catalog(); c.Active {
		from = max(from, c.End)
	}
	return max(from, t.Pins.Skipped.Load())
}

// Lacks reports whether only other replicas have the record at a log offset.
func (t *Tier) Lacks(phy int64) bool { return phy < t.Log.Min() && phy >= t.OwedFrom() }

// LacksUnits reports whether the queues are incomplete for the lacking segments.
func (t *Tier) LacksUnits() bool {
	from := t.queuesFrom.Load()
	return from > 0 && t.OwedFrom() < from
}

// PeerRecord appends a lacking record to dst, and points v at it.
func (t *Tier) PeerRecord(ctx context.Context, dst []byte, phy int64, v *message.View) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	records, err := t.Repairs.FromPeer(ctx, phy, 1)
	if err == nil {
		err = v.Parse(records)
	}
	if err != nil {
		return dst, fmt.Errorf("%w: the read of the message fails, as no replica supplies the record at CommitLog "+
			"offset %d: %w", cold.ErrLacking, phy, err)
	}
	all := append(dst, v.Bytes()...)
	return all, v.Parse(all[len(dst):])
}

// PeerTime returns the store time of a lacking record.
func (t *Tier) PeerTime(ctx context.Context, phy int64) (int64, error) {
	var v message.View
	if _, err := t.PeerRecord(ctx, nil, phy, &v); err != nil {
		return 0, err
	}
	return v.StoreTimestamp(), nil
}

// FetchSegment prepends the newest lacking segment to the log, and restores its units if they are
// missing. It must not overlap with another fetch.
func (t *Tier) FetchSegment(ctx context.Context) error {
	base := t.Log.Min() - t.Log.SegmentSize()
	// Without this read, each attempt would allocate a segment while no replica answers.
	if _, err := t.Repairs.FromPeer(ctx, base, 1); err != nil {
		return err
	}
	if end := base + t.Log.SegmentSize(); end > t.FetchedBelow() {
		if err := t.FS.WriteFileAtomic(t.Path(fetchedFile), encodeOffset(end)); err != nil {
			return fmt.Errorf("note that the commit log gets a segment from another replica: %w", err)
		}
	}
	return t.Log.Prepend(base, func(w io.Writer) error { return t.fetch(ctx, base, w) })
}

// FetchedBelow returns the log offset below which segments may have been fetched, or 0. Dispatch has
// not seen those, so the key index may lack them.
func (t *Tier) FetchedBelow() int64 {
	text, _ := t.ReadFile(fetchedFile) // An error leaves no offset to decode.
	below, _ := decodeOffset(text)
	return below
}

// FetchUnits restores the units of the newest lacking segment that has none, and does not keep the
// segment. It must not overlap with another fetch.
func (t *Tier) FetchUnits(ctx context.Context) error {
	return t.fetch(ctx, t.queuesFrom.Load()-t.Log.SegmentSize(), io.Discard)
}

// fetch copies a segment from other replicas to w, and durably restores its missing units.
func (t *Tier) fetch(ctx context.Context, base int64, w io.Writer) error {
	_, resets := t.Current()
	end := base + t.Log.SegmentSize()
	hasUnits := t.queuesFrom.Load() <= base
	runs := map[cold.QueueName]*queue.Run{}
	describer := &archivedLog{Tier: t, topics: map[string]*hashedTopic{}}
	for at := base; at < end; {
		if !t.Lacks(base) {
			return errOutdated
		}
		records, err := t.Repairs.FromPeer(ctx, at, int(min(fetchBytes, end-at)))
		if err == nil && !hasUnits {
			err = describer.collectUnits(runs, records)
		}
		if err == nil {
			_, err = w.Write(records)
		}
		if err != nil {
			return fmt.Errorf("fetch offset %d of the commit log from another replica: %w", at, err)
		}
		at += int64(len(records))
	}
	return t.update(resets, func() error {
		if !hasUnits && t.queuesFrom.Load() == end {
			if err := t.prependLocked(&cold.Segment{Base: base, End: end}, runs); err != nil {
				return err
			}
		}
		if t.queuesFrom.Load() > base {
			return errOutdated
		}
		return t.saveRestoredLocked()
	})
}

// collectUnits adds the units of whole records to runs.
func (l *archivedLog) collectUnits(runs map[cold.QueueName]*queue.Run, records []byte) error {
	var v message.View
	for rest := records; len(rest) > 0 && !message.IsBlank(rest); rest = rest[v.Size():] {
		if err := v.Parse(rest); err != nil {
			return err
		}
		if !units.IsQueued(&v) {
			continue
		}
		if e := l.describe(&v); !l.State.Displaced(e.Queue.Topic, e.Phy) {
			l.addUnits(runs, e)
		}
	}
	return nil
}

// FollowExpiry drops the units of lacking segments that have expired, and repeats a write of
// unitsFile for which the disk had no room. With cold storage, FollowCatalog drops the units.
func (t *Tier) FollowExpiry() error {
	if t.everUsed() {
		return nil
	}
	if t.MinPhyOffset() > t.queuesFrom.Load() {
		return t.DropExpired()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.saveUnitsFileLocked(t.progress.QueuesFrom)
}

func encodeOffset(offset int64) []byte {
	text := fmt.Append(nil, offset)
	return fmt.Appendf(text, " %08x\n", crc32.ChecksumIEEE(text))
}

// decodeOffset returns 0 and false for a damaged text.
func decodeOffset(text []byte) (offset int64, intact bool) {
	_, _ = fmt.Sscan(string(text), &offset) // The comparison fails after an error.
	if !bytes.Equal(text, encodeOffset(offset)) {
		return 0, false
	}
	return offset, true
}

// loadUnitsFile returns the offset from which the queues are complete.
func (t *Tier) loadUnitsFile() int64 {
	if !t.HasFile(unitsFile) {
		return t.Log.Min()
	}
	text, _ := t.ReadFile(unitsFile) // An error leaves no offset to decode.
	from, intact := decodeOffset(text)
	if !intact {
		t.Logger.Warn(t.Path(unitsFile) +
			" is damaged; the oldest consume queue entries are restored from other replicas")
		from = t.Log.Min()
	}
	t.unitsSaved = encodeOffset(from)
	return min(from, t.Log.Min())
}

// saveUnitsFileLocked writes or removes unitsFile. A full disk may leave an older offset there, which
// claims too few units, or further ones that have expired.
func (t *Tier) saveUnitsFileLocked(from int64) (err error) {
	var text []byte
	if from < t.Log.Min() && !t.everUsed() {
		text = encodeOffset(from)
	}
	switch {
	case bytes.Equal(text, t.unitsSaved):
		return nil
	case text == nil:
		err = errors.Join(t.RemoveAll(unitsFile), t.SyncRoot())
	default:
		err = t.FS.WriteFileAtomic(t.Path(unitsFile), text)
	}
	t.unitsSaved = text
	if err != nil {
		t.unitsSaved = []byte("unknown")
	}
	if text == nil {
		return err
	}
	return layout.IgnoreNoSpace(err)
}
