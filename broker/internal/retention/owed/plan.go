package owed

import (
	"cmp"
	"slices"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/store/projection/pins"
)

// Report describes the backlogs. It is zero while they are not measured, or the log has no capacity.
type Report struct {
	// Fullness is their size, as a part of that at which a lack of space gets sends refused.
	Fullness float64
	// Topic has the largest backlog, and Group is furthest behind in it.
	Topic, Group string
	// refused has the topics that take no sends, each with the consumer group that is furthest behind.
	refused map[string]string
}

// size is what a topic owes, or one of its queues.
type size struct {
	topic, group string
	bytes        int64
}

func totalOf(sizes []size) (bytes int64) {
	for _, s := range sizes {
		bytes += s.bytes
	}
	return bytes
}

// byTopic sums up the sizes of queues, and returns the largest first. The largest queue names the group.
func byTopic(queues []size) (topics []size) {
	larger := func(a, b size) int { return cmp.Or(cmp.Compare(b.bytes, a.bytes), cmp.Compare(a.topic, b.topic)) }
	index := map[string]int{}
	for _, q := range slices.SortedStableFunc(slices.Values(queues), larger) {
		if i, isListed := index[q.topic]; isListed {
			topics[i].bytes += q.bytes
			continue
		}
		index[q.topic] = len(topics)
		topics = append(topics, q)
	}
	slices.SortFunc(topics, larger)
	return topics
}

// notKept returns the size of the backlogs without what is also kept. Both lie at the end of their queues.
func notKept(queues []size, keptBytes func(topic string) int64) (bytes int64) {
	for _, t := range byTopic(queues) {
		bytes += max(t.bytes-keptBytes(t.topic), 0)
	}
	return bytes
}

// leastSegments is the smallest limit of the backlogs. Retention deletes whole segments and never the newest, so
// giving up a smaller backlog may free nothing.
const leastSegments = 2

// judge decides which topics take no sends. The limit lies below the size at which copies stop, so the
// other topics go on. pinned is the size of all else that needs copies. A disk without capacity is full
// even without the log, so no backlog is to blame for that.
func judge(queues []size, pinned, capacity, segmentSize int64, isShort bool) Report {
	topics := byTopic(queues)
	if len(topics) == 0 || capacity == 0 {
		return Report{}
	}
	total := totalOf(topics)
	limit := max(min(capacity/3*2, capacity/4*3-pinned), capacity/12, leastSegments*segmentSize)
	r := Report{Fullness: float64(total) / float64(limit), Topic: topics[0].topic, Group: topics[0].group}
	if !isShort || total <= limit {
		return r
	}
	r.refused = map[string]string{}
	for _, t := range topics {
		isLarge := t.bytes >= total/int64(max(len(topics), 10))
		if isLarge && !rocketmq.IsGroupTopic(t.topic) { // A refused retry would come back at once.
			r.refused[t.topic] = t.group
		}
	}
	return r
}

// wanted returns the offset below which some replica would delete.
func wanted(rooms []pins.Room) (below int64) {
	for _, r := range rooms {
		below = max(below, r.Short)
	}
	return below
}

// isWorthCopying reports whether a replica gains by copies of the segment that holds the offset spare. They
// are made ahead of need only if they are few, because they take room until that replica deletes.
func isWorthCopying(rooms []pins.Room, spare, end, segmentSize, bytes int64) bool {
	return slices.ContainsFunc(rooms, func(r pins.Room) bool {
		isStarved := spare < r.Start+segmentSize
		isTime := isStarved || bytes < segmentSize
		return spare < r.Short && !r.IsMostlyPinned(end, bytes) && isTime
	})
}
