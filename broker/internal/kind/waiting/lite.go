package waiting

import (
	"maps"
	"math"
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/store/copies"
)

// The unread messages of a lite topic are copied under the name of its own queue, and with its offsets. Unlike
// those of other topics, the copies are dropped when the lite topic or its parent is deleted.

// FirstCopy returns the first offset of a lite topic's queue, from a given one on, that has a copy at or after
// logStart, or math.MaxInt64. It takes no lock but that of the table.
func (t *Table) FirstCopy(queue string, offset, logStart int64) int64 {
	if !t.hasUnread.Load() {
		return math.MaxInt64
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	list := t.runs[queueKey{queue, copies.UnreadBit}]
	for _, c := range list[firstAfter(list, offset):] {
		if c.begin >= logStart {
			return max(c.From, offset)
		}
	}
	return math.MaxInt64
}

// dropLite forgets the copies of a deleted lite topic, or of all those of a deleted parent.
func (t *Table) dropLite(deleted string) (changed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if parent, _, isLite := rocketmq.SplitLiteQueue(deleted); isLite && t.toggled != nil {
		t.toggled[strings.Clone(parent)] = true
	}
	before := len(t.runs)
	maps.DeleteFunc(t.runs, func(k queueKey, _ []run) bool {
		parent, _, isLite := rocketmq.SplitLiteQueue(k.topic)
		isDeleted := k.topic == deleted || parent == deleted
		return isLite && isDeleted
	})
	clear(t.spans)
	return len(t.runs) < before
}

// WithoutCopying calls f while no copies are made, and all earlier ones are applied.
func (s *Service) WithoutCopying(f func() error) error {
	s.moving.Lock()
	defer s.moving.Unlock()
	return f()
}
