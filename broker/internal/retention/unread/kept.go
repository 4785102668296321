package unread

import (
	"math"
	"slices"
	"strings"

	"github.com/castor-mq/castor/broker/internal/kind/waiting"
	"github.com/castor-mq/castor/broker/internal/retention/grace"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/queue"
)

// backlogs returns all queues that are kept, by the present values or for a grace. A queue that
// several topics share belongs to the first.
func (s *Service) backlogs() (list []*backlog) {
	index := map[*queue.Queue]*backlog{}
	// keep makes sure that a queue is in the list, and is kept from an offset on at the latest.
	keep := func(owner string, q *queue.Queue, from int64) *backlog {
		if index[q] == nil {
			index[q] = &backlog{Queue: q, from: math.MaxInt64, kept: from, byAttributes: math.MaxInt64, owner: owner}
			list = append(list, index[q])
		}
		index[q].kept = min(index[q].kept, from)
		return index[q]
	}

	// First comes what the present attributes keep. Only that is owed.
	seen := map[string]bool{}
	for _, topic := range s.keptTopics() {
		for _, owed := range s.family(topic, grace.Keeping(s.Meta.Topic(topic)), seen) {
			b := keep(topic, owed.Queue, owed.from)
			b.from = owed.from
			b.group = owed.group
		}
	}

	// Former attributes go on keeping messages during their grace.
	changes := s.Grace.Waiting()
	for _, c := range changes {
		if c.Name == schema.KeepUnread {
			for _, owed := range s.family(c.Topic, c.Former, seen) {
				keep(c.Topic, owed.Queue, owed.from)
			}
		}
	}
	for _, b := range list {
		b.byAttributes = b.kept
	}

	// So do the offsets that a command has moved or removed.
	for _, h := range grace.KeptOffsetsIn(changes) {
		if s.isCurrent(h) {
			for _, q := range queuesOf(s.Queues, h.Topic) {
				keep(h.Owner, q, h.From[q.ID]).hasKeptOffsets = true
			}
		}
	}
	return list
}

// keptFrom returns where keeping really begins for a queue that should be kept from an offset on.
// The master gives up the oldest messages of a backlog that exceeds its share of the disk, and
// stores the new beginning as Tables.KeepFrom.
func (s *Service) keptFrom(q *queue.Queue, from int64) int64 {
	return min(max(from, s.Tables.KeepFrom(q.Topic, q.ID)), q.Max())
}

// Waiting implements kind.Service.Waiting.
func (s *Service) Waiting() (list []waiting.Queue) {
	for _, b := range s.backlogs() {
		list = waiting.From(list, b.Queue, s.keptFrom(b.Queue, b.kept))
	}
	for i := range list {
		list[i].Unread = true
	}
	return list
}

// FirstKeptOfAll returns the first offset that each queue keeps, be it only for a grace.
func (s *Service) FirstKeptOfAll() map[*queue.Queue]int64 {
	offsets := map[*queue.Queue]int64{}
	for _, b := range s.backlogs() {
		offsets[b.Queue] = s.keptFrom(b.Queue, b.kept)
	}
	return offsets
}

// recentKeepings returns the present result of grace.Keeping, and the former ones that have their grace.
func (s *Service) recentKeepings(topic string) (list []string) {
	if _, isKept := slices.BinarySearch(s.keptTopics(), topic); isKept {
		list = append(list, grace.Keeping(s.Meta.Topic(topic)))
	}
	for _, c := range s.Grace.Waiting() {
		if c.Topic == topic && c.Name == schema.KeepUnread {
			list = append(list, c.Former)
		}
	}
	return list
}

// FirstKept returns, by queue id, the first offset that a topic keeps, or nil if it keeps nothing.
func (s *Service) FirstKept(topic string) map[int32]int64 {
	var list []backlog
	group, isDeadLetterTopic := strings.CutPrefix(topic, message.DLQPrefix)
	keepsForGroup := func(kept string) bool {
		return slices.Contains(keepersIn(s.Tables, kept, grace.Keeping(s.Meta.Topic(kept))), group)
	}
	if keepings := s.recentKeepings(topic); keepings != nil {
		for _, keeping := range keepings {
			list = append(list, s.owed(topic, keepersIn(s.Tables, topic, keeping), keeping != grace.AnyReader)...)
		}
	} else if isDeadLetterTopic && slices.ContainsFunc(s.keptTopics(), keepsForGroup) {
		// Dead letters need no attribute. They are kept if any topic keeps messages for their group.
		list = s.owedOfGroup(topic, group)
	} else {
		return nil
	}
	for i, b := range list {
		low, _ := s.Store.MinOffset(b.Queue) // What is not restored yet is not kept.
		list[i].from = s.keptFrom(b.Queue, max(b.from, low))
	}
	return lowestByQueue(list)
}
