// Package deadletter remembers which dead letters an operator has resent or dismissed.
//
// The letters stay in their topic until they expire. The marks are ranges of queue offsets, which the
// replicated state keeps as a note. No delivery depends on them. A letter that expires while it is open
// counts as missed (expiry.go).
package deadletter

import (
	"fmt"
	"slices"
	"strings"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/account"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// MaxRanges bounds the separate ranges of one group.
const MaxRanges = 1000

// A group without a readable note has only open letters.
var markNotes = note.Table[marks]{Subject: note.DeadLetters}

// marks is the stored form of a group's marks.
type marks struct {
	// Below is a log offset that all marked letters precede. A later letter at a marked queue offset
	// belongs to a new topic, whose predecessor a replica of an earlier release has deleted.
	Below  int64  `json:"below"`
	Ranges ranges `json:"ranges"`
	// Accounted has, by queue id, the offset below which no letter can still be missed.
	Accounted map[int32]int64 `json:"accounted,omitempty"`
}

// Store is the part of store.Store that this package uses.
type Store interface {
	Confirmed() int64
	MinOffset(q *queue.Queue) (int64, error)
	KnownTimeAt(q *queue.Queue, offset int64) int64
}

// Service reads and writes marks. It is safe for concurrent use, and its methods may block.
type Service struct {
	Tables  *state.Tables
	Queues  *queue.Set
	Store   Store
	Journal *journal.Journal
	Meta    *meta.Catalog
	Account *account.Service
	Clock   clock.Clock
	// FirstKept returns the offset of the first letter in a queue that no retirement has handed over.
	FirstKept func(*queue.Queue) (int64, error)
	// KeptFrom is unread.Service.FirstKept.
	KeptFrom func(topic string) map[int32]int64

	marking journal.Claims[string] // It has groups. A change reads the note and writes all of it.
}

func (s *Service) queues(group string) []*queue.Queue {
	if t := s.Queues.Topic(message.DLQPrefix + group); t != nil {
		return t.Queues()
	}
	return nil
}

// bounds returns the offsets of the letters in a queue.
func (s *Service) bounds(q *queue.Queue) (low, end int64) {
	low, _ = s.Store.MinOffset(q) // Letters below it cannot be read now.
	return low, max(low, q.Max())
}

// Count describes the dead letters of a group. Those that a retirement has handed over are open on the
// other broker group, and count as moved here.
func (s *Service) Count(group string) adminext.DeadLetterCount {
	c := s.Marked(group)
	for _, q := range s.queues(group) {
		low, _ := s.bounds(q)
		first, err := s.FirstKept(q)
		if err != nil || first <= low {
			continue
		}
		moved := ranges{{QueueID: q.ID, Begin: low, End: first, State: adminext.Moved}}
		for _, r := range c.Handled {
			moved = moved.without(r)
		}
		for _, r := range moved {
			c.Handled = ranges(c.Handled).with(r)
			c.Open -= r.End - r.Begin
		}
	}
	return c
}

// Marked is Count by the marks of operators alone.
func (s *Service) Marked(group string) (c adminext.DeadLetterCount) {
	n, _ := markNotes.Get(s.Tables, note.Key{Group: group, Topic: message.DLQPrefix + group})
	for _, q := range s.queues(group) {
		low, end := s.bounds(q)
		c.Total += end - low
		marked := n.Ranges.within(q.ID, low, end)
		if _, last := q.LogBounds(); len(marked) > 0 && last >= n.Below {
			if first, err := q.At(marked[0].Begin); err == nil && first.Phy >= n.Below {
				continue
			}
		}
		c.Handled = append(c.Handled, marked...)
	}
	c.Open = c.Total
	for _, r := range c.Handled {
		c.Open -= r.End - r.Begin
	}
	return c
}

// FirstOpen returns the offset of the first letter in a queue that is still owed. All workers are done below an
// offset, but they may have skipped letters.
func (s *Service) FirstOpen(group string, q *queue.Queue, workedBelow int64) int64 {
	first, end := s.bounds(q)
	handled := ranges(s.Marked(group).Handled)
	if open := s.unattended(q, first, end, handled); len(open) > 0 && open[0].Begin < workedBelow {
		return open[0].Begin
	}
	first = max(first, workedBelow)
	for _, r := range handled.within(q.ID, first, end) {
		if r.Begin <= first {
			first = r.End
		}
	}
	return first
}

// Counts describes the wanted groups that have dead letters, without their ranges. Letters that a worker has
// consumed need no operator, so they are not open here.
func (s *Service) Counts(want func(group string) bool) map[string]adminext.DeadLetterCount {
	counts := map[string]adminext.DeadLetterCount{}
	for _, t := range s.Meta.Topics() {
		if group, ok := strings.CutPrefix(t.TopicName, message.DLQPrefix); ok && want(group) {
			if c := s.Count(group); c.Total > 0 {
				c.Open = 0
				for _, q := range s.queues(group) {
					low, end := s.bounds(q)
					for _, r := range s.unattended(q, low, end, c.Handled) {
						c.Open += r.End - r.Begin
					}
				}
				c.Handled = nil
				c.GroupGone = s.Meta.Group(group) == nil
				counts[group] = c
			}
		}
	}
	return counts
}

// Leaves implements kind.Service.Leaves. Like consumed messages, handled letters are not handed over.
func (s *Service) Leaves() (lines []string) {
	for group := range s.Counts(func(string) bool { return true }) {
		if c := s.Marked(group); c.Open < c.Total {
			lines = append(lines, fmt.Sprintf("dead letters that were resent or dismissed: %d of %q",
				c.Total-c.Open, group))
		}
	}
	slices.Sort(lines)
	return lines
}

// State returns Dead, Resent or Dismissed for one of a group's dead letters.
func (s *Service) State(group string, queueID int32, offset int64) adminext.State {
	if marked := ranges(s.Marked(group).Handled).within(queueID, offset, offset+1); len(marked) > 0 {
		return marked[0].State
	}
	return adminext.Dead
}

// Mark records that dead letters were resent or dismissed, and waits until that is confirmed.
func (s *Service) Mark(m *adminext.DeadLetterMarks) error {
	defer s.marking.Take(m.Group)()
	term := s.Journal.Active()
	topic := s.Meta.Topic(message.DLQPrefix + m.Group)
	switch {
	case term == nil:
		return brokerapi.ErrNotMaster
	case topic == nil:
		return meta.UnknownTopic(message.DLQPrefix + m.Group)
	case len(m.Ranges) > MaxRanges:
		return code.New(code.InvalidParameter, "a request may mark at most %d ranges of dead letters", MaxRanges)
	}
	if err := term.Confirm(); err != nil { // An earlier change that has timed out may be in the log.
		return err
	}
	n, _ := markNotes.Get(s.Tables, note.Key{Group: m.Group, Topic: topic.TopicName})
	if n.Accounted == nil { // Otherwise accountFor drops the marks of expired letters, once it has read them.
		n.Ranges = s.Marked(m.Group).Handled
	}
	for _, r := range m.Ranges {
		if err := s.check(topic.TopicName, r); err != nil {
			return err
		}
		n.Ranges = n.Ranges.with(r)
	}
	if len(n.Ranges) > MaxRanges {
		return code.New(code.InvalidParameter, "handled dead letters of %s need more than %d separate ranges; "+
			"resend or dismiss those between them", m.Group, MaxRanges)
	}
	n.Below = s.Store.Confirmed()
	put := markNotes.Put(note.Key{Group: m.Group, Topic: topic.TopicName}, n)
	skipped, err := s.Meta.CommitWhileCurrent(term, map[*body.TopicConfig][]state.Change{topic: {put}})
	if skipped > 0 {
		return code.New(code.SystemBusy, "the topic %s has changed meanwhile; try again", topic.TopicName)
	}
	return err
}

// check refuses a range that would also mark future letters.
func (s *Service) check(topic string, r Range) error {
	switch q := s.Queues.Get(topic, r.QueueID); {
	case r.State != adminext.Resent && r.State != adminext.Dismissed:
		return code.New(code.InvalidParameter, "dead letters can be marked resent or dismissed, not %.40q", r.State)
	case q == nil || r.Begin < 0 || r.Begin >= r.End || r.End > q.Max():
		return code.New(code.InvalidParameter, "queue %d of %s has no dead letters from offset %d until before %d",
			r.QueueID, topic, r.Begin, r.End)
	}
	return nil
}
