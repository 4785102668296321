package waiting

import (
	"cmp"
	"slices"
	"sort"
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/store/copies"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// deletedBit is set, beside copies.UnreadBit, in the keys of a deleted topic.
const deletedBit = 1 << 29

func unreadKey(q *queue.Queue) queueKey { return queueKey{q.Topic, q.ID | copies.UnreadBit} }

func (k queueKey) isUnread() bool { return k.id&copies.UnreadBit != 0 }

// spans holds the joined ranges of those runs of a queue that lie at or after a log offset.
type spans struct {
	floor  int64
	ranges []Range // It is never changed.
}

// spansOf returns the sorted rows of copies whose records exist. logStart returns where the log begins.
func (t *Table) spansOf(k queueKey, logStart func() int64) []Range {
	if !t.hasUnread.Load() {
		return nil
	}
	floor := logStart()
	t.mu.Lock()
	defer t.mu.Unlock()
	list := t.runs[k]
	if len(list) == 0 {
		return nil
	}
	if known, ok := t.spans[k]; ok && known.floor == floor {
		return known.ranges
	}
	var ranges []Range
	for _, c := range list {
		switch n := len(ranges); {
		case c.begin < floor: // Copies that nobody waits for are deleted without a mark.
		case n > 0 && ranges[n-1].To == c.From:
			ranges[n-1].To = c.To
		default:
			ranges = append(ranges, c.Range)
		}
	}
	if t.spans == nil {
		t.spans = map[queueKey]spans{}
	}
	t.spans[k] = spans{floor, ranges}
	return ranges
}

// spanAt returns the range that has an offset, or an empty one.
func spanAt(ranges []Range, offset int64) Range {
	i := sort.Search(len(ranges), func(i int) bool { return ranges[i].To > offset })
	if i == len(ranges) || ranges[i].From > offset {
		return Range{}
	}
	return ranges[i]
}

// without returns what is left of r beside some sorted ranges.
func (r Range) without(ranges []Range) (rest []Range) {
	for _, other := range append(slices.Clip(ranges), Range{r.To, r.To}) {
		if to := min(other.From, r.To); r.From < to {
			rest = append(rest, Range{r.From, to})
		}
		r.From = max(r.From, other.To)
	}
	return rest
}

// candidate is a run that may hold a message.
type candidate struct {
	queueKey
	Range
}

// candidates returns the runs at or after floor whose messages were first stored around a log offset.
func (t *Table) candidates(phy, floor int64) (found []candidate) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for k, list := range t.runs {
		for i := 0; i < len(list) && k.isUnread() && k.id&deletedBit == 0; i++ {
			if c := &list[i]; c.originals.From <= phy && phy < c.originals.To && c.begin >= floor {
				found = append(found, candidate{k, c.Range})
			}
		}
	}
	slices.SortFunc(found, func(a, b candidate) int {
		return cmp.Or(a.compare(b.queueKey), cmp.Compare(a.From, b.From))
	})
	return found
}

// applyChanges sets the copies of a deleted topic aside, and brings them back with its restoration.
func (t *Table) applyChanges(record []byte) (changed bool, err error) {
	err = state.Each(record, func(c state.Change) error {
		switch c.Kind {
		case state.KindTopicDelete:
			changed = t.dropLite(c.Topic) || changed
			changed = t.toggleDeleted(c.Topic, 0, func(int64) bool { return true }) || changed
		case state.KindRestoredPut:
			changed = t.toggleDeleted(c.Topic, deletedBit, state.DecodeRanges(c.Data).Contains) || changed
		default:
		}
		return nil
	})
	return changed, err
}

// toggleDeleted inverts deletedBit in the keys of a topic in which it has a value, if their copies belong to it.
func (t *Table) toggleDeleted(topic string, value int32, belongs func(logOffset int64) bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	moved := map[int32][]run{}
	if t.toggled != nil {
		t.toggled[strings.Clone(topic)] = true
	}
	isOwn := func(c run) bool { // A copy can be younger than the deletion.
		return belongs(cmp.Or(c.originals.To, c.end) - 1)
	}
	for k, list := range t.runs {
		if k.topic == topic && k.isUnread() && k.id&deletedBit == value && slices.ContainsFunc(list, isOwn) {
			moved[k.id^deletedBit] = slices.DeleteFunc(list, func(c run) bool { return !isOwn(c) })
			delete(t.runs, k)
		}
	}
	for id, list := range moved {
		t.runs[queueKey{strings.Clone(topic), id}] = list
	}
	clear(t.spans)
	return len(moved) > 0
}

// setToggled begins to note the topics that are deleted or restored, or ends that with nil.
func (t *Table) setToggled(toggled map[string]bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.toggled = toggled
	t.isMoving.Store(toggled != nil)
}

// wasToggled reports whether one of some topics was deleted or restored. There can be as many as LMQs.
func (t *Table) wasToggled(topics map[string]bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for topic := range t.toggled {
		if topics[topic] {
			return true
		}
	}
	return false
}

// unreadTopics returns the topics that have copies of unread messages.
func (t *Table) unreadTopics() map[string]bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	topics := map[string]bool{}
	for k := range t.runs {
		if k.isUnread() {
			topics[rocketmq.GoverningTopic(k.topic)] = true
		}
	}
	return topics
}
