package unread

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/queue"
)

// NoGroup stands for the readers of a topic that has none yet. No consumer group can have this name.
const NoGroup = "(none)"

// Threat counts, by consumer group, the unread messages that a changed setting deletes from a time on.
type Threat struct {
	Counts map[string]int64
	From   time.Time
}

// UnreadBelow counts, by consumer group, the unread messages that go if the log is deleted below an offset.
func (s *Service) UnreadBelow(below int64) map[string]int64 {
	return s.countUnread("", func(q *queue.Queue) (int64, error) {
		return q.Search(func(u queue.Unit) (bool, error) { return u.Phy >= below, nil })
	})
}

// countUnread counts those of a topic, or of all, that are not kept and lie below an offset of their queue.
// If that offset cannot be found, the whole backlog counts.
func (s *Service) countUnread(topic string, below func(*queue.Queue) (int64, error)) map[string]int64 {
	firstKept := s.FirstKeptOfAll()
	counts := map[string]int64{}
	count := func(b backlog) {
		low, _ := s.Store.MinOffset(b.Queue) // What is not restored yet is not in this log.
		from := max(b.from, low)
		to := b.Max()
		if first, kept := firstKept[b.Queue]; kept {
			to = first
		}
		if from >= to {
			return
		}
		if end, err := below(b.Queue); err == nil {
			to = min(to, end)
		}
		if from < to {
			counts[cmp.Or(b.group, NoGroup)] += to - from
		}
	}
	if topic != "" {
		for _, b := range s.owedToEach(topic) {
			count(b)
		}
		return counts
	}
	for _, t := range s.Meta.Topics() {
		if !s.Meta.IsSystemTopic(t.TopicName) && s.Meta.CanHide(t.TopicName) && !rocketmq.IsCompacted(t.Attributes) {
			for _, b := range s.owedToEach(t.TopicName) {
				count(b)
			}
		}
	}
	return counts
}

// owedToEach returns the backlogs of a topic for each of its consumer groups.
func (s *Service) owedToEach(topic string) (list []backlog) {
	if group, ok := strings.CutPrefix(topic, message.DLQPrefix); ok {
		return s.owedOfGroup(topic, group)
	}
	groups := s.readers(topic)
	if len(groups) == 0 {
		return s.owed(topic, nil)
	}
	for _, group := range groups {
		list = append(list, s.owed(topic, []string{group})...)
	}
	return list
}

// FirstKeptOfAll returns the first kept offset of each queue that has kept messages.
func (s *Service) FirstKeptOfAll() map[*queue.Queue]int64 {
	offsets := map[*queue.Queue]int64{}
	for _, w := range s.Waiting() {
		offsets[w.Queue] = w.Ranges[0].From
	}
	return offsets
}

// String returns the warning, or "" if nothing is threatened.
func (t Threat) String() string {
	counts := t.Counts
	const named = 5
	groups := slices.SortedFunc(maps.Keys(counts), func(a, b string) int {
		return cmp.Or(cmp.Compare(counts[b], counts[a]), cmp.Compare(a, b))
	})
	var parts []string
	for _, group := range groups[:min(len(groups), named)] {
		if group == NoGroup {
			parts = append(parts, fmt.Sprintf("%d in topics without a consumer group", counts[group]))
		} else {
			parts = append(parts, fmt.Sprintf("%d of %s", counts[group], group))
		}
	}
	if len(groups) == 0 {
		return ""
	} else if len(groups) > named {
		parts = append(parts, fmt.Sprintf("and those of %d more consumer groups", len(groups)-named))
	}
	return fmt.Sprintf("unread messages are deleted from %s on, unless the former value is set again: %s",
		t.From.Format(time.RFC3339), strings.Join(parts, ", "))
}
