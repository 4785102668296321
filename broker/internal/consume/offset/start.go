package offset

import (
	"math"
	"slices"

	"github.com/castor-mq/castor/broker/internal/consume/account"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/state"
)

// A group that has an offset in one queue of a topic is owed the later messages of all of them, also of
// a queue that is added while it is away. But a new group commits its queues one after the other, and
// may have chosen to leave their old messages out. So a note keeps where the group has begun, or would begin,
// each of the topic's queues at its first offset. A queue that the note lacks is owed from its beginning.
//
// If the topic is extended to this broker group, package added fetches the groups that read it elsewhere.
// Until then, every group counts as one of those.

var startNotes = note.Table[map[int32]int64]{Subject: note.Start}

// reads reports whether a group has an offset in any queue of a topic, or has popped it.
func (s *Service) reads(group, topic string) bool {
	config := s.Meta.Topic(topic)
	for id := int32(0); config != nil && id < max(config.ReadQueueNums, config.WriteQueueNums); id++ {
		if _, ok := s.Tables.Offset(group, topic, id); ok {
			return true
		}
	}
	k := Key{Group: group, Topic: topic}
	return startNotes.Has(s.Tables, k) || note.Added.Has(s.Tables, k)
}

// Followers returns the sorted groups that are owed every queue of a topic, also one that is added later.
func (s *Service) Followers(topic string) []string {
	return slices.DeleteFunc(s.Tables.Readers(topic), func(group string) bool {
		isLite := meta.LiteGroupOf(s.Meta.Group(group)).Parent != ""
		return isLite || rocketmq.IsSystemGroup(group) || s.Members.Broadcasts(group) ||
			s.Members.HasLeft(group, topic) || s.Members.LastSubscription(group, topic).Assigned
	})
}

// StartAtBeginning returns the changes that make a group read a topic from its beginning, unless it has
// a start already. With follows, they also put the topic into the account of a group that exists here.
func (s *Service) StartAtBeginning(group, topic string, follows bool) (changes []state.Change) {
	k := Key{Group: group, Topic: topic}
	if startNotes.Has(s.Tables, k) {
		return nil
	}
	changes = append(changes, startNotes.Put(k, map[int32]int64{}))
	if _, known := s.Tables.Subscription(group, topic); follows && !known && s.Meta.Group(group) != nil {
		changes = append(changes, state.SubscriptionPut(group, topic, state.Subscription{}))
	}
	return changes
}

// startOf returns the offset from which a group is owed a queue in which it has no offset. known is
// false if the group is new to the topic. Retries are always owed.
func (s *Service) startOf(k Key) (offset int64, known bool) {
	if message.IsRetryTopic(k.Topic) {
		return 0, true
	}
	if s.hasKeeper(k) || !s.reads(k.Group, k.Topic) {
		return 0, false
	}
	return s.starts(k.Group, k.Topic)[k.QueueID], true
}

// StartOf is like Committed for a queue in which the group has no offset. It returns the first stored
// message that is owed, and whether that is the first message of the queue.
func (s *Service) StartOf(k Key) (offset int64, whole, known bool) {
	start, known := s.startOf(k)
	low, _ := s.Bounds(k.Topic, k.QueueID)
	return max(start, low), start <= low, known
}

func (s *Service) starts(group, topic string) (ends map[int32]int64) {
	ends, _ = startNotes.Get(s.Tables, Key{Group: group, Topic: topic}) // Without it, all is owed.
	return ends
}

// noteStarts adds the notes for queues that are about to get their groups' first offsets in a topic.
func (s *Service) noteStarts(e *account.Entry, keys ...Key) {
	seen := map[Key]bool{}
	for _, k := range keys {
		k.QueueID = 0
		if seen[k] {
			continue
		}
		seen[k] = true
		var from body.ConsumeFromWhere
		if s.Members != nil {
			from = s.Members.StartsFrom(k.Group)
		}
		s.noteStart(e, k, from)
	}
}

// RecordFirstPop is for a group that is new to a topic. Its offsets follow its pops with a delay.
func (s *Service) RecordFirstPop(group, topic string) {
	from := body.ConsumeFromLastOffset
	if !s.Config().InitPopOffsetByCheckMsgInMem {
		from = fromEnds
	}
	s.writeAccount(func(e *account.Entry) { s.noteStart(e, Key{Group: group, Topic: topic}, from) })
}

// noteStart adds the note of a group that is new to a topic. It has the offsets at which the group would begin
// the queues now, or the lower ones at which it has begun to pull them.
func (s *Service) noteStart(e *account.Entry, k Key, from body.ConsumeFromWhere) {
	if message.IsRetryTopic(k.Topic) || !s.Meta.IsStored(k.Topic) ||
		s.Meta.IsImpliedGroup(k.Group) || s.reads(k.Group, k.Topic) {
		return
	}
	if s.isNamed(k.Group, k.Topic) {
		from = body.ConsumeFromFirstOffset
	}
	starter := Starter{Store: s.Store, Queues: s.Queues, CommitLog: s.CommitLog, Config: s.Config}
	starts := starter.FirstOffsets(k.Topic, from).Decode()
	for id := range starts {
		reading := s.readingOf(Key{Group: k.Group, Topic: k.Topic, QueueID: id})
		if pulled := reading.Lowest(); pulled.IsSet {
			low, _ := s.Bounds(k.Topic, id) // A client that wants the oldest message asks for offset 0.
			starts[id] = min(starts[id], max(pulled.Offset, low))
		}
	}
	lowerToKept(s.FirstKept, k.Topic, starts)
	e.Add(startNotes.Put(k, starts))
}

// isNamed reports whether a topic's keep.for names a group.
func (s *Service) isNamed(group, topic string) bool {
	config, ok := s.Tables.Topic(topic)
	return ok && schema.NamesReader(config.Attributes, group)
}

// FirstUncommitted returns the offsets from which a group is owed the queues of a topic, or math.MaxInt64.
// Retention and Progress both start from it, and it follows from the replicated state alone. It passes what the
// group's filter has rejected, but nothing that was only pulled.
func (s *Service) FirstUncommitted(group, topic string) func(queueID int32) int64 {
	return s.firstUncommitted(group, topic, s.offsetsIn(group, topic))
}

// offsetFunc returns a group's stored offset in a queue, if it has one.
type offsetFunc func(queueID int32) (offset int64, started bool)

func (s *Service) offsetsIn(group, topic string) offsetFunc {
	return func(queueID int32) (int64, bool) { return s.Tables.Offset(group, topic, queueID) }
}

func (s *Service) firstUncommitted(group, topic string, stored offsetFunc) func(queueID int32) int64 {
	var owedFrom func(queueID int32) int64
	return func(queueID int32) int64 {
		if offset, pending := s.Tables.Reset(group, topic, queueID); pending {
			return offset
		}
		offset, started := stored(queueID)
		if !started {
			if owedFrom == nil {
				owedFrom = s.owedFrom(group, topic)
			}
			offset = owedFrom(queueID)
		}
		if offset == math.MaxInt64 && s.isNamed(group, topic) {
			return 0
		}
		return s.Tables.PastFiltered(group, topic, queueID, offset)
	}
}

// owedFrom returns the offsets from which the account counts the queues in which a group has no offset,
// or math.MaxInt64. A subscription is enough for that, although a pull consumer may start elsewhere.
func (s *Service) owedFrom(group, topic string) func(queueID int32) int64 {
	var known []map[int32]int64
	if message.IsRetryTopic(topic) || s.reads(group, topic) {
		known = append(known, s.starts(group, topic))
	}
	if sub, ok := s.Tables.Subscription(group, topic); ok && !sub.Assigned {
		known = append(known, sub.Starts.Decode())
	}
	return func(queueID int32) int64 {
		offset := int64(math.MaxInt64)
		for _, starts := range known {
			offset = min(offset, starts[queueID])
		}
		return offset
	}
}

// OwedFrom returns the first stored message that a group without an offset is owed, or math.MaxInt64.
func (s *Service) OwedFrom(k Key) int64 {
	low, _ := s.Bounds(k.Topic, k.QueueID)
	starts := map[int32]int64{k.QueueID: s.FirstUncommitted(k.Group, k.Topic)(k.QueueID)}
	if starts[k.QueueID] == math.MaxInt64 { // Its start is not confirmed yet.
		lowerToKept(s.FirstKept, k.Topic, starts)
	}
	return max(starts[k.QueueID], low)
}
