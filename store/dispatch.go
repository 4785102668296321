package store

import (
	"errors"
	"fmt"
	"math"
	"net/netip"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/copies"
	"github.com/castor-mq/castor/store/index"
	"github.com/castor-mq/castor/store/internal/units"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// ScheduleTopic holds delayed messages, one queue per delay level (TopicValidator.RMQ_SYS_SCHEDULE_TOPIC).
const ScheduleTopic = rocketmq.ScheduleTopic

// staleMarkBytes is how far behind its master a replica no longer computes the digests for a mark.
const staleMarkBytes = 64 << 20

var noHost = netip.AddrPortFrom(netip.AddrFrom4([4]byte{}), 0)

// dispatcher carries records to the projections. Only the goroutine that advances uses it.
type dispatcher struct {
	each   func(at int64, v *message.View) error // Store.dispatch, made once
	last   *topicEntry
	topics map[string]*topicEntry

	// Of a start: records below these are in the queues and in the index.
	queuesFrom, indexFrom int64

	odd     int   // records that are in no queue
	records int64 // Stats.Dispatched is a copy, made once for each pass.
}

// topicEntry is what dispatch needs of a topic.
type topicEntry struct {
	name    string
	hash    index.TopicHash
	tags    index.TopicHash // of the keys under which tags are indexed (T#tags)
	light   bool            // The topic is a light message queue, which a projection keeps.
	system  bool            // Its messages are never plain; see projection.Selective.
	deleted int64           // records below this log offset belong to a topic that was deleted by a Java broker
	// queues spares dispatch the locks of the set, which appenders take. It is indexed by queue id.
	// The entry of a topic must be dropped when the topic is removed from the set.
	queues []*queue.Queue
}

// queue returns what set.GetOrCreate does.
func (t *topicEntry) queue(set *queue.Set, id int32) *queue.Queue {
	if id >= 0 && int(id) < len(t.queues) && t.queues[id] != nil {
		return t.queues[id]
	}
	q := set.GetOrCreate(t.name, id)
	if q != nil {
		t.queues = append(t.queues, make([]*queue.Queue, max(0, int(id)+1-len(t.queues)))...)
		t.queues[id] = q
	}
	return q
}

// dispatchTo brings every projection up to the log offset to.
func (s *Store) dispatchTo(to int64) error {
	from := s.tracked.Dispatched.Load()
	end, err := s.Log.Scan(from, to, s.dispatcher.each)
	if err != nil {
		return fmt.Errorf("dispatch records to the consume queues: %w", err)
	}
	if end != to {
		return fmt.Errorf("dispatch: the record at %d is incomplete at the confirm offset %d", end, to)
	}
	if s.Index != nil {
		s.Index.SetIndexed(to)
	}
	s.stats.Dispatched.Store(s.dispatcher.records)
	s.tracked.Dispatched.Store(to)
	if from < to-to%s.cfg.SegmentSize { // The disk's use grows by segments.
		s.Pins.Retention.Send()
	}
	return nil
}

// dispatch hands one record to the built-in projections, and reports whether it is a plain message.
func (s *Store) dispatch(at int64, v *message.View) (plain bool, _ error) {
	s.dispatcher.records++
	if topic := v.Topic(); string(topic) == state.Topic {
		return false, s.applyState(at, v)
	}
	t := s.queued(v)
	if t == nil {
		return false, nil
	}
	props := units.PropsOf(v.Properties())
	if at >= max(s.dispatcher.queuesFrom, t.deleted) && !t.light {
		if err := s.enqueue(at, v, t, &props); err != nil {
			return false, err
		}
	}
	if s.Index != nil && at >= s.dispatcher.indexFrom {
		t.putKeys(s.Index, at, v, &props)
	}
	unmarked := rocketmq.MarkOf(v) == rocketmq.Mark{}
	return !t.system && unmarked && v.SysFlag()&message.FlagTransactionMask == 0, nil
}

// putKeys adds the keys of a record to the index.
func (t *topicEntry) putKeys(keys *index.Index, at int64, v *message.View, props *units.Props) {
	if t.name == copies.Topic {
		putCopyKeys(keys, at, v)
	}
	stored := v.StoreTimestamp()
	if props.Unique != nil {
		keys.Put(t.hash, props.Unique, at, stored)
	}
	if props.Keys != nil {
		message.EachKey(props.Keys, func(key []byte) { keys.Put(t.hash, key, at, stored) })
	}
	if props.Tags != nil {
		keys.Put(t.tags, props.Tags, at, stored)
	}
}

// hasKeys reports whether putKeys adds any key of a record.
func (t *topicEntry) hasKeys(v *message.View) bool {
	var original message.View
	if t.name == copies.Topic && copies.Original(v.Body(), &original) && hasOwnKeys(&original) {
		return true
	}
	return hasOwnKeys(v)
}

func hasOwnKeys(v *message.View) bool {
	props := units.PropsOf(v.Properties())
	found := props.Unique != nil || props.Tags != nil
	message.EachKey(props.Keys, func([]byte) { found = true })
	return found
}

// queued returns the topic of a message that has a queue offset, and otherwise nil. The topic may
// have been deleted since. The index takes its keys all the same, because it may be restored.
func (s *Store) queued(v *message.View) *topicEntry {
	if !units.IsQueued(v) {
		return nil
	}
	if t := s.topicEntry(v.Topic()); t.deleted != math.MaxInt64 {
		return t
	}
	return nil
}

// enqueue puts the unit of a record into its queue and tells who watches that.
func (s *Store) enqueue(at int64, v *message.View, t *topicEntry, props *units.Props) error {
	q := t.queue(s.Queues, v.QueueID())
	if q == nil {
		s.oddRecord("a record with an invalid topic or queue id", at, v, nil)
		return nil
	}
	u := units.Of(at, v, props, s.cfg.DelayLevels)
	offset := v.QueueOffset()
	for i := range units.Count(v, props) {
		if err := s.place(q, offset+i, u, v); err != nil {
			return err
		}
	}
	if s.arrivals != nil && q.Watched.Load() {
		s.arrivals.Arrived(q, offset, u.Tags, v)
	}
	return nil
}

// place puts one unit. In a log that Java has written, a topic that was deleted and made again starts over at 0; after a power loss
// a queue may hold units that never were. Otherwise an offset that is taken, or that no queue can have reached, is a damaged number.
func (s *Store) place(q *queue.Queue, offset int64, u queue.Unit, v *message.View) error {
	err := q.PutStored(offset, u, v.StoreTimestamp())
	if errors.Is(err, queue.ErrTaken) && (offset == 0 || !s.holds(q, offset)) {
		q.Cut(offset)
		err = q.PutStored(offset, u, v.StoreTimestamp())
	}
	if errors.Is(err, queue.ErrTaken) || errors.Is(err, queue.ErrOffset) {
		s.oddRecord("a record with an impossible queue offset", u.Phy, v, err)
		return nil
	}
	return err
}

// holds tells whether the unit at an offset of a queue leads to a record of that queue and offset.
func (s *Store) holds(q *queue.Queue, offset int64) bool {
	u, err := q.At(offset)
	if err != nil {
		return false
	}
	var v message.View
	_, err = s.Log.Record(u.Phy, nil, &v)
	return err == nil && units.Holds(&v, q, offset)
}

// oddRecord notes a record that is in no queue: the first, and then each time their number has doubled.
func (s *Store) oddRecord(what string, at int64, v *message.View, err error) {
	if s.dispatcher.odd++; s.dispatcher.odd&(s.dispatcher.odd-1) == 0 {
		s.log.Warn(what+" is in no consume queue, so consumers will not get it",
			zap.Int64("phyOffset", at), zap.ByteString("topic", v.Topic()), zap.Int32("queue", v.QueueID()),
			zap.Int64("queueOffset", v.QueueOffset()), zap.Int("suchRecords", s.dispatcher.odd), zap.Error(err))
	}
}

// topicEntry finds the entry of a topic; the name in the record is borrowed.
func (s *Store) topicEntry(name []byte) *topicEntry {
	d := &s.dispatcher
	if d.last != nil && d.last.name == string(name) {
		return d.last
	}
	t := d.topics[string(name)]
	if t == nil {
		own := string(name)
		t = &topicEntry{name: own, hash: index.HashTopic(own), tags: index.HashTopic(own + rocketmq.TagIndexSuffix)}
		t.system = rocketmq.TopicIs(own, rocketmq.System)
		t.deleted, _ = s.State.DeletedBefore(own)
		if t.light = s.java.IsLight(own); t.light { // There may be millions, so the entry is not kept.
			return t
		}
		if !s.java.Keeps(own) {
			t.deleted = math.MaxInt64
		}
		d.topics[own] = t
	}
	d.last = t
	return t
}

// applyState applies a record of state changes, and drops the queues of topics that it deletes. The tables pass over a record
// that they have seen; queues must still be dropped, since the projections are not equally far.
func (s *Store) applyState(at int64, v *message.View) error {
	end := at + int64(v.Size())
	if err := state.EachDeletion(v.Body(), func(topic string) {
		delete(s.dispatcher.topics, topic)
		s.dispatcher.last = nil
		if at >= s.dispatcher.queuesFrom {
			s.Queues.Remove(topic, end)
		}
	}); err != nil {
		return fmt.Errorf("dispatch cannot get past the metadata change at commit log offset %d: %w", at, err)
	}
	if at >= s.dispatcher.queuesFrom {
		if err := s.eachUnitList(v.Body(), at, s.putUnits); err != nil {
			return fmt.Errorf("dispatch cannot get past the metadata change at commit log offset %d: %w", at, err)
		}
	}
	if err := s.State.Apply(v.Body(), end, v.StoreTimestamp()); err != nil {
		return fmt.Errorf("dispatch cannot get past the metadata change at commit log offset %d: %w", at, err)
	}
	if state.StartsWith(v.Body(), state.KindLogExpiredPut) {
		s.Pins.Retention.Send()
	}
	if s.onApply != nil {
		s.onApply()
	}
	return nil
}

// reset is called when the queues or the topics are replaced.
func (d *dispatcher) reset() {
	clear(d.topics)
	d.queuesFrom, d.indexFrom = 0, 0
	d.last = nil
}

// dispatchAll hands a record to the built-in projections and then to the configured ones.
func (s *Store) dispatchAll(at int64, v *message.View) error {
	plain, err := s.dispatch(at, v)
	if err != nil {
		return err
	}
	for i := range s.projections.All {
		p := &s.projections.All[i] // A save may be changing other fields.
		if plain && p.IgnoresPlain || at < p.From {
			continue
		}
		if err := p.Apply(at, v); err != nil {
			return fmt.Errorf("update the %s state with the record at %d: %w", p.Name(), at, err)
		}
	}
	if string(v.Topic()) == state.Topic && state.StartsWith(v.Body(), state.KindMark) &&
		s.Pins.MasterEnd.Load()-at < staleMarkBytes {
		s.derived.Digest(at + int64(v.Size()))
	}
	return nil
}

// DelayOf returns the delay of a level; a level beyond the table counts as the last
// (ScheduleMessageService).
func (s *Store) DelayOf(level int) time.Duration { return units.Delay(s.cfg.DelayLevels, level) }

// MaxDelayLevel is the highest delay level.
func (s *Store) MaxDelayLevel() int { return len(s.cfg.DelayLevels) }
