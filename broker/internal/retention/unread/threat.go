package unread

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/retention/grace"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/queue"
)

// NoGroup stands for the readers of a topic that has none yet. No consumer group can have this name.
const NoGroup = "(none)"

// Threat counts, by consumer group, the unread messages that a changed setting deletes from a time on.
type Threat struct {
	Counts map[string]int64
	From   time.Time
	// IsBound means that some queues count whole, because the store has yet to search them.
	IsBound bool
}

// cutoff returns the offset up to which a deletion takes the messages of a queue from an offset on. That is the
// queue's end while it is not known.
type cutoff func(q *queue.Queue, from int64) (to int64, isKnown bool)

func (s *Service) logBelow(phy int64) cutoff {
	return func(q *queue.Queue, from int64) (int64, bool) { return s.Store.KnownOffsetByPhy(q, from, phy) }
}

func (s *Service) olderThan(hours, atMs int64) cutoff {
	return func(q *queue.Queue, from int64) (int64, bool) {
		return s.Store.KnownOffsetByTime(q, from, atMs-hours*time.Hour.Milliseconds())
	}
}

func (s *Service) usesColdStorage() bool { return s.Store.ColdStatus().Catalog.Active }

// HasUnreadBelow reports whether unread messages go if the log is deleted below an offset.
func (s *Service) HasUnreadBelow(phy int64) bool {
	const topicsAtOnce = 128 // Retention asks for each segment, and the first topics usually decide.
	firstKept := s.firstKeptOffsets()
	for topics := range slices.Chunk(s.Meta.Topics(), topicsAtOnce) {
		if len(s.countUnkept(s.owedIn(topics), s.logBelow(phy), firstKept).Counts) > 0 {
			return true
		}
	}
	return false
}

func (s *Service) owedIn(topics []*body.TopicConfig) (list []backlog) {
	for _, t := range topics {
		if !s.Meta.IsSystemTopic(t.TopicName) && s.Meta.CanHide(t.TopicName) && !rocketmq.IsCompacted(t.Attributes) {
			list = append(list, s.owedToEach(t.TopicName, "")...)
		}
	}
	return list
}

// count counts, by consumer group, the messages of some backlogs that lie below a cutoff, and that the present
// values do not keep.
func (s *Service) count(list []backlog, below cutoff) Threat {
	return s.countUnkept(list, below, s.firstKeptOffsets())
}

// firstKeptOffsets returns the offset from which the present values keep each queue. It walks all kept topics.
func (s *Service) firstKeptOffsets() map[*queue.Queue]int64 {
	firstKept := map[*queue.Queue]int64{}
	for _, b := range s.backlogs() {
		firstKept[b.Queue] = s.keptFrom(b.Queue, b.from)
	}
	return firstKept
}

func (s *Service) countUnkept(list []backlog, below cutoff, firstKept map[*queue.Queue]int64) Threat {
	t := Threat{Counts: map[string]int64{}}
	for _, b := range list {
		low, _ := s.Store.MinOffset(b.Queue) // What is not restored yet is not in this log.
		from := max(b.from, low)
		to, isKept := firstKept[b.Queue]
		if !isKept {
			to = b.Max()
		}
		if from >= to {
			continue
		}
		if end, isKnown := below(b.Queue, from); from < end {
			t.Counts[cmp.Or(b.group, NoGroup)] += min(to, end) - from
			t.IsBound = t.IsBound || !isKnown
		}
	}
	return t
}

// threatOf counts the unread messages that a change deletes at its deadline, or has yet to delete since. Kept
// offsets have none, because their command has given those messages up by name.
func (s *Service) threatOf(c grace.Change) Threat {
	present := s.Grace.Settings()
	milder, _ := grace.Milder(present, c)
	t := s.Meta.Topic(c.Topic)
	switch {
	case milder.ColdStoreReservedTime != present.ColdStoreReservedTime && s.usesColdStorage():
		hours := max(int64(present.ColdStoreReservedTime), s.Meta.LongestReserveHours())
		if former := int64(milder.ColdStoreReservedTime); former < 0 || hours < former {
			return s.count(s.owedIn(s.Meta.Topics()), s.olderThan(hours, c.UntilMs))
		}
	case c.Topic == "":
		if below := s.DeletesBelow(milder, c.UntilMs); below > 0 {
			return s.count(s.owedIn(s.Meta.Topics()), s.logBelow(below))
		}
	case t == nil || !c.Harms(t):
	case c.Name == schema.Reserve:
		return s.count(s.owedToEach(c.Topic, ""), s.olderThan(meta.ReserveHours(t), c.UntilMs))
	case c.Name == schema.KeepUnread:
		milder.FileReservedTime++ // Any longer retention makes the store tell what has expired.
		expired := s.logBelow(0)
		if !s.usesColdStorage() {
			expired = s.logBelow(max(s.DeletesBelow(milder, c.UntilMs), s.Copies.CommitLog.Min()))
		}
		isOwn := func(b backlog) bool { return b.Topic == c.Topic }
		list := slices.DeleteFunc(s.family(c.Topic, c.Former, map[string]bool{}), isOwn)
		list = append(list, s.owedToEach(c.Topic, c.Former)...)
		return s.count(list, func(q *queue.Queue, from int64) (int64, bool) {
			to, isKnown := expired(q, from)
			if hours := meta.ReserveHours(t); hours > 0 && q.Topic == c.Topic && to < q.Max() {
				return s.olderThan(hours, c.UntilMs)(q, to)
			}
			return to, isKnown
		})
	}
	return Threat{}
}

// Run removes the changes whose grace has ended, on every replica, until ctx ends.
func (s *Service) Run(ctx context.Context) error { return s.Grace.Run(ctx, s.threatens) }

// threatens reports whether a change has yet to delete unread messages. It may block.
func (s *Service) threatens(c grace.Change) bool { return len(s.threatOf(c).Counts) > 0 }

// Retentions returns a function that gives the hours after which the messages of a topic are hidden, or 0. A
// shorter time that hides no unread message does not wait. It must be called after the topics were read.
func (s *Service) Retentions() func(*body.TopicConfig) int64 {
	changes := slices.DeleteFunc(s.Grace.Waiting(), func(c grace.Change) bool {
		return c.Name != schema.Reserve || !s.threatens(c)
	})
	return func(t *body.TopicConfig) int64 { return grace.Lifetime(t, schema.Reserve, changes) }
}

// TopicWarning describes what the changes of a topic are about to delete, if anything.
func (s *Service) TopicWarning(topic string) string {
	return s.sum(slices.DeleteFunc(s.Grace.Changes(), func(c grace.Change) bool { return c.Topic != topic })).String()
}

// Threat returns what all changes delete, with the earliest of their deadlines.
func (s *Service) Threat() Threat { return s.sum(s.Grace.Changes()) }

// sum adds up the threats to different topics. Of changes whose messages overlap, the highest count stands.
func (s *Service) sum(changes []grace.Change) Threat {
	all := Threat{Counts: map[string]int64{}}
	highest := map[[2]string]int64{}
	ofTopics := map[string]int64{}
	for _, c := range changes {
		one := s.threatOf(c)
		all.IsBound = all.IsBound || one.IsBound
		for group, n := range one.Counts {
			if k := [2]string{c.Topic, group}; c.Topic != "" && n > highest[k] {
				ofTopics[group] += n - highest[k]
				highest[k] = n
			}
			all.Counts[group] = max(all.Counts[group], ofTopics[group], n)
			if deadline := s.Grace.Deadline(c); all.From.IsZero() || deadline.Before(all.From) {
				all.From = deadline
			}
		}
	}
	return all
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
	if t.IsBound {
		parts[0] = "at most " + parts[0]
	}
	return fmt.Sprintf("unread messages are deleted from %s on, unless the former value is set again: %s",
		t.From.Format(time.RFC3339), strings.Join(parts, ", "))
}
