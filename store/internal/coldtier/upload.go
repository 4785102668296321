package coldtier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/cold"
	"github.com/castor-mq/castor/store/index"
	"github.com/castor-mq/castor/store/internal/units"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// scanBytes is how much of a segment is checked at a time, unless one record is larger.
const scanBytes = 1 << 20

// Archiver returns an archiver for a master's log.
func (t *Tier) Archiver(cluster, group string, commit func(cold.Op) error) *cold.Archiver {
	return &cold.Archiver{
		Log: &archivedLog{Tier: t}, Objects: t.Reader.Objects, Cluster: cluster, Group: group, Commit: commit,
		Reader: t.Reader, MayRefill: true,
	}
}

// archivedLog implements cold.Log.
type archivedLog struct {
	*Tier
	buf    []byte
	topics map[string]*hashedTopic // The topics of the segment that is being scanned.
	entry  cold.Entry
	starts []int64 // The log offsets of its messages, once SkipDamage has needed them.
}

type hashedTopic struct {
	name string
	hash index.TopicHash
}

func (l *archivedLog) FillsDisk(base int64) bool { return l.Deps.FillsDisk(base) }
func (l *archivedLog) Oldest() int64             { return l.Log.Min() }
func (l *archivedLog) Pinned() int64             { return l.Projections.PinnedSegment() }
func (l *archivedLog) Flush() error              { return l.Log.Flush() }

func (l *archivedLog) Sealed(base int64) (int64, bool) {
	end := base + l.Log.SegmentSize()
	return end, end <= l.Log.Dispatched.Load()
}

func (l *archivedLog) Holder(base int64) string {
	if base >= l.Log.Min() {
		return "the master"
	}
	if id, found := l.Pins.Holder(base); found {
		return fmt.Sprint("replica ", id)
	}
	return ""
}

func (l *archivedLog) ReadAt(p []byte, offset int64) (int, error) {
	read, err := l.Log.AppendRangeOnce(p[:0], offset, len(p))
	if errors.Is(err, syscall.EIO) {
		l.Repairs.Unreadable(l.Log.SegmentBase(offset), err)
	}
	return len(read), err
}

func (l *archivedLog) Scan(b *cold.Builder, from, to int64) (int64, error) {
	if from == l.Log.SegmentBase(from) || l.topics == nil {
		l.topics = map[string]*hashedTopic{}
		l.starts = nil
	}
	records, err := l.Repairs.ReadIntact(l.buf, from, int(min(to-from, scanBytes)))
	if err != nil && from >= l.Log.Min() && from < l.Log.Confirmed.Load() {
		l.Repairs.Unreadable(from, err)
		return from, fmt.Errorf("the upload of a CommitLog segment to cold storage is held up: %w at "+
			"offset %d: %w", cold.ErrUnreadable, from, err)
	} else if err != nil {
		return from, err
	}
	l.buf = records
	var v message.View
	for rest := records; len(rest) > 0 && !message.IsBlank(rest); rest = rest[v.Size():] {
		if err := v.Parse(rest); err != nil {
			return from, err
		}
		b.AddRecord(v.Bytes(), v.StoreTimestamp())
		switch {
		case string(v.Topic()) == state.Topic:
			_ = state.Each(v.Body(), func(c state.Change) error { // Dispatch has decoded it already.
				if c.Kind == state.KindTopicDelete {
					b.AddDeletion(strings.Clone(c.Topic), v.PhyOffset())
				}
				return nil
			})
		case units.IsQueued(&v):
			b.AddEntry(l.describe(&v))
		}
	}
	return from + int64(len(records)), nil
}

// SkipDamage asks the queues, because a body can be crafted to look like a record. It first
// tries to keep a copy of the segment, whose deletion would take the last trace of the records.
func (l *archivedLog) SkipDamage(ctx context.Context, at int64) (int64, error) {
	end := l.Log.SegmentBase(at) + l.Log.SegmentSize()
	if l.starts == nil {
		starts, err := l.messagesBetween(at, end)
		if err != nil {
			return at, err
		}
		l.starts = append(starts, end)
		err = l.Writeable()
		if err == nil {
			_, err = l.Repairs.KeepCopy(ctx, at, end)
		}
		if err != nil {
			l.Logger.Warn("no local copy of the damaged segment could be kept; "+
				"it is uploaded to cold storage without its damaged records", zap.Int64("offset", at), zap.Error(err))
		}
	}
	i, _ := slices.BinarySearch(l.starts, at+1)
	return l.starts[i], nil
}

// messagesBetween returns the log offsets in (from, to) that the queues point at, in order.
func (t *Tier) messagesBetween(from, to int64) (starts []int64, _ error) {
	for _, q := range t.Queues.All() {
		offset, err := q.Search(func(u queue.Unit) (bool, error) { return u.Phy > from, nil })
		for ; err == nil && offset < q.Max(); offset++ {
			var u queue.Unit
			u, err = q.At(offset)
			if u.Phy >= to {
				break
			} else if u.Phy > from {
				starts = append(starts, u.Phy)
			}
		}
		if err != nil {
			return nil, err
		}
	}
	slices.Sort(starts)
	return starts, nil
}

// describe returns the units and keys that dispatch derives from a record.
func (l *archivedLog) describe(v *message.View) *cold.Entry {
	t := l.topics[string(v.Topic())]
	if t == nil {
		name := string(v.Topic())
		t = &hashedTopic{name: name, hash: index.HashTopic(name)}
		l.topics[name] = t
	}
	props := units.PropsOf(v.Properties())
	e := &l.entry
	*e = cold.Entry{
		Queue: cold.QueueName{Topic: t.name, ID: v.QueueID()}, QueueOffset: v.QueueOffset(),
		Messages: units.Count(v, &props), Phy: v.PhyOffset(), Size: int64(v.Size()), StoreTimeMs: v.StoreTimestamp(),
		TagsHash: units.HashTags(props.Tags), DelayLevel: -1, KeyHashes: e.KeyHashes[:0],
	}
	if t.name == rocketmq.ScheduleTopic && props.Delay != nil {
		e.DelayLevel = int64(max(units.ParseLevel(props.Delay), 0))
	}
	// Tags are left out, so a query by tag covers only the local log.
	addKey := func(key []byte) { e.KeyHashes = append(e.KeyHashes, t.hash.KeyHash(key)) }
	if props.Unique != nil {
		addKey(props.Unique)
	}
	message.EachKey(props.Keys, addKey)
	return e
}
