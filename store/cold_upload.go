package store

import (
	"errors"
	"syscall"

	"github.com/castor-mq/castor/internal/cold"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/index"
	"github.com/castor-mq/castor/store/state"
)

// Archiver returns an archiver for a master's log. The store must have Config.Cold.
func (s *Store) Archiver(cluster, group string, commit func(cold.Op) error) *cold.Archiver {
	return &cold.Archiver{
		Log: &archivedLog{store: s}, Objects: s.cold.reader.Objects, Cluster: cluster, Group: group, Commit: commit,
		MayRefill: true,
	}
}

// archivedLog implements cold.Log.
type archivedLog struct {
	store  *Store
	buf    []byte
	topics map[string]*topicEntry // The topics of the segment that is being scanned.
	entry  cold.Entry
}

func (l *archivedLog) Catalog() *cold.Catalog { return l.store.cold.catalog.load() }
func (l *archivedLog) Oldest() int64          { return l.store.Log.Min() }
func (l *archivedLog) Pinned() int64          { return l.store.pinnedSegment() }
func (l *archivedLog) Flush() error           { return l.store.Log.Flush() }

func (l *archivedLog) Sealed(base int64) (int64, bool) {
	end := base + l.store.cfg.SegmentSize
	return end, end <= l.store.Dispatched()
}

func (l *archivedLog) ReadAt(p []byte, offset int64) (int, error) {
	read, err := l.store.Log.AppendRangeOnce(p[:0], offset, len(p))
	if errors.Is(err, syscall.EIO) {
		l.store.Unreadable(l.store.segmentBase(offset), err)
	}
	return len(read), err
}

func (l *archivedLog) Scan(b *cold.Builder, from int64) (to int64, err error) {
	if from == l.store.segmentBase(from) {
		l.topics = map[string]*topicEntry{}
	}
	if l.buf, to, err = l.store.verified(l.buf, from, scrubPiece); err != nil {
		if from < l.store.Confirmed() {
			l.store.Unreadable(from, err)
		}
		return from, err
	}
	var v message.View
	for rest := l.buf; len(rest) > 0 && !message.IsBlank(rest); rest = rest[v.Size():] {
		if err := v.Parse(rest); err != nil {
			return from, err
		}
		b.AddRecord(v.Bytes(), v.StoreTimestamp())
		flag := v.SysFlag() & message.FlagTransactionMask
		if string(v.Topic()) != state.Topic && flag != message.FlagPrepared && flag != message.FlagRollback {
			b.AddEntry(l.describe(&v))
		}
	}
	return to, nil
}

// describe returns the units and keys that dispatch derives from a record.
func (l *archivedLog) describe(v *message.View) *cold.Entry {
	t := l.topics[string(v.Topic())]
	if t == nil {
		name := string(v.Topic())
		t = &topicEntry{name: name, hash: index.HashTopic(name)}
		l.topics[name] = t
	}
	props, e := keyProps(v.Properties()), &l.entry
	*e = cold.Entry{
		Queue: cold.QueueName{Topic: t.name, ID: v.QueueID()}, QueueOffset: v.QueueOffset(),
		Messages: batchSize(v, &props), Phy: v.PhyOffset(), Size: int64(v.Size()), StoreTimeMs: v.StoreTimestamp(),
		TagsHash: int64(hashTags(props.tags)), DelayLevel: -1, KeyHashes: e.KeyHashes[:0],
	}
	if t.name == ScheduleTopic && props.delay != nil {
		e.DelayLevel = int64(max(parseLevel(props.delay), 0))
	}
	// Tags are left out, because only a Java broker queries the index for them.
	addKey := func(key []byte) { e.KeyHashes = append(e.KeyHashes, t.hash.KeyHash(key)) }
	if props.unique != nil {
		addKey(props.unique)
	}
	message.EachKey(props.keys, addKey)
	return e
}
