package offset

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/castor-mq/castor/broker/internal/consume/account"
	"github.com/castor-mq/castor/broker/internal/consume/offset/position"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

// A reset writes a note with the offsets from which it has moved a group, in the same batch as the new
// ones. The note goes with its topic and with the group's offsets, so it never describes other messages.

var resetNotes = note.Table[resetNote]{Subject: note.Reset}

// resetNote describes the last reset of a group in a topic.
type resetNote struct {
	// LeftOut must be the first field, because Service.LeftOut looks for it there.
	LeftOut LeftOut `json:"leftOut,omitempty"`
	// LeftOutBefore is what the undoing of the reset returns to.
	LeftOutBefore LeftOut `json:"leftOutBefore,omitempty"`

	ID     string              `json:"id"`
	TimeMs int64               `json:"timeMs"`
	Undone bool                `json:"undone,omitempty"`
	Queues map[int32]queueMove `json:"queues"`
	// Series is the same for a reset and its repetitions. It is the ID in the notes of the retry topics.
	Series string `json:"series,omitempty"`
	// Earlier describes the resets before this one, in the queues where the group was still at their target.
	Earlier map[int32]position.Trail `json:"earlier,omitempty"`
	// Fence is that of the reset, or of its undoing.
	position.Fence
}

// trail returns false if the note knows of no reset of the queue.
func (n resetNote) trail(queueID int32) (position.Trail, bool) {
	t, hasEarlier := n.Earlier[queueID]
	m, isMoved := n.Queues[queueID]
	if !isMoved {
		return t, hasEarlier
	}
	if n.Undone {
		m.Old, m.New = m.New, m.Old
	}
	last := position.NewTrail(m.Old, m.New, cmp.Or(m.TimeMs, n.TimeMs))
	if hasEarlier {
		return t.Then(last), true
	}
	return last, true
}

// queueMove is the part of a reset in one queue.
type queueMove struct {
	// Old is -1 if the group was new to the topic.
	Old int64 `json:"old"`
	New int64 `json:"new"`
	// TimeMs is the time of the move, or of its undoing. It is 0 in the notes of earlier releases.
	TimeMs int64 `json:"timeMs,omitempty"`
	// Served is the offset up to which the group had been served messages, as far as the master knew.
	Served int64 `json:"served,omitempty"`
	// Skips are those that a move backwards has taken out of the account.
	Skips []account.Skip `json:"skips,omitempty"`
}

// id returns the same text on every broker group that gets the request.
func (r *ResetRequest) id() string {
	if r.ID != "" {
		return r.ID
	}
	return fmt.Sprintf("%d/%d/%d", r.TimestampMs, r.QueueID, r.Offset)
}

// namedEnd returns the offset after the message at which the operator says that the group is stuck.
func (r *ResetRequest) namedEnd(target int64) (end int64, isNamed bool) {
	if r.leftOut != nil {
		return *r.leftOut + 1, true
	}
	return target, r.DeadLettered
}

// after returns the note that replaces n. A further request of the same reset adds to it. A reset that
// only repeats n keeps its old offsets, because tools and operators repeat a request that has failed elsewhere.
func (n resetNote) after(r *ResetRequest, moves map[int32]queueMove, nowMs int64) resetNote {
	next := resetNote{ID: r.id(), TimeMs: nowMs, Queues: moves, Series: fmt.Sprint(r.id(), "@", nowMs)}
	repeats := r.leftOut == nil // That keeps the offset, and yet is a reset of its own.
	for id, m := range moves {
		earlier, ok := n.Queues[id]
		// A repeated reset to the end of a queue finds a later end, so only its id is the same.
		sameTarget := m.Old == m.New || next.ID == n.ID
		repeats = repeats && ok && m.Old == earlier.New && sameTarget
	}
	isSameReset := repeats || r.ID == n.ID
	if n.ID == "" || n.Undone || !isSameReset {
		return next
	}
	next.Series = cmp.Or(n.Series, next.Series)
	next.Queues = maps.Clone(n.Queues)
	for id, m := range moves {
		if earlier, ok := n.Queues[id]; ok {
			m.Old = earlier.Old
			m.Skips = earlier.Skips
		}
		next.Queues[id] = m
	}
	return next
}

// keepsResets returns the reason why no reset of a group in a topic can be undone, or nil.
func (s *Service) keepsResets(group, topic string) error {
	switch {
	case s.Meta.Topic(topic) == nil:
		return meta.UnknownTopic(topic)
	case !s.Meta.IsStored(topic) || s.Meta.IsImpliedGroup(group): // No deletion would end their notes.
		return code.New(code.InvalidParameter, adminext.NoUndoRemark)
	}
	return nil
}

func (s *Service) resetNote(group, topic string) (n resetNote) {
	n, _ = resetNotes.Get(s.Tables, Key{Group: group, Topic: topic})
	return n
}

// LastResetMs returns the time of a group's last reset in a topic, or 0.
func (s *Service) LastResetMs(group, topic string) int64 { return s.resetNote(group, topic).TimeMs }

func (n resetNote) put(group, topic string) state.Change {
	return resetNotes.Put(Key{Group: group, Topic: topic}, n)
}

// resumeAt returns the offset below which a group has finished with every message of a queue, or -1
// if the group is new to the topic. A popped message that is not acknowledged lies above it.
func (s *Service) resumeAt(k Key) int64 {
	offset, known := s.Committed(k)
	if !known {
		if offset, known = s.startOf(k); !known {
			offset = -1
		}
	}
	if s.Leased != nil && !s.hasKeeper(k) {
		leased, cursor := s.Leased(k)
		offset = slices.Min(append(leased, max(offset, cursor)))
	}
	return offset
}

// noteReset adds the note of a reset, and returns its series. It must precede move, which changes
// the account.
func (s *Service) noteReset(e *account.Entry, r *ResetRequest, targets map[int32]int64) (series string) {
	if len(targets) == 0 || s.Meta.Group(r.Group) == nil || s.keepsResets(r.Group, r.Topic) != nil {
		return ""
	}
	nowMs := s.Clock.NowMs()
	moves := map[int32]queueMove{}
	for id, target := range targets {
		k := Key{Group: r.Group, Topic: r.Topic, QueueID: id}
		served := s.readingOf(k)
		m := queueMove{Old: s.resumeAt(k), New: target, TimeMs: nowMs, Served: served.Delivered()}
		if end, isNamed := r.namedEnd(target); isNamed && !s.hasSeenPulls(k) {
			m.Served = max(m.Served, end) // A stuck consumer never pulls, so only the operator's word is left.
		}
		if m.Old < 0 && s.FirstKept != nil && s.FirstKept(r.Topic) != nil { // It would have started at those.
			m.Old = min(s.OwedFrom(k), target)
		}
		if low, _ := s.Bounds(r.Topic, id); m.Old >= 0 {
			m.Old = max(m.Old, low) // What has expired by now is not lost by the reset.
			m.Skips = e.Between(k, target, m.Old)
		}
		moves[id] = m
	}
	last := s.resetNote(r.Group, r.Topic)
	note := last.after(r, moves, nowMs)
	leftOut := s.leftOutAhead(r.Group, r.Topic)
	note.LeftOut = leftOut.after(r, moves)
	note.LeftOutBefore = leftOut
	if note.Series == last.Series { // They are undone together.
		note.LeftOutBefore = last.LeftOutBefore
	}
	note.Fence = s.fenceNow(r.Group)
	note.Earlier = map[int32]position.Trail{}
	for _, id := range slices.AppendSeq(slices.Collect(maps.Keys(last.Queues)), maps.Keys(last.Earlier)) {
		if t, _ := last.trail(id); t.New == s.resumeAt(Key{Group: r.Group, Topic: r.Topic, QueueID: id}) {
			note.Earlier[id] = t
		}
	}
	e.Add(note.put(r.Group, r.Topic))
	return note.Series
}

// LastReset describes the last reset of a group in a topic.
func (s *Service) LastReset(group, topic string) (last adminext.LastReset, _ error) {
	if err := s.keepsResets(group, topic); err != nil {
		return last, err
	}
	n := s.resetNote(group, topic)
	_, deleted := s.Tables.DeletedBefore(topic)
	last = adminext.LastReset{ID: n.ID, TimeMs: n.TimeMs, Undone: n.Undone, Recreated: n.ID == "" && deleted}
	last.CanLeaveOut = true
	last.LeftOut = s.leftOutAhead(group, topic).byQueue()
	for _, id := range slices.Sorted(maps.Keys(n.Queues)) {
		m := n.Queues[id]
		if m.Old < 0 {
			continue
		}
		low, err := s.SettledMin(topic, id)
		if err != nil && m.Old < low {
			return last, err
		}
		current := s.resumeAt(Key{Group: group, Topic: topic, QueueID: id})
		last.Queues = append(last.Queues,
			adminext.QueueReset{QueueID: id, Old: m.Old, New: m.New, Current: current, Min: low})
	}
	return last, nil
}

// UndoReset moves a group back to where its last reset has found it, and returns that reset as it was
// before. It blocks until the offsets are confirmed. A reset that is undone already stays so.
func (s *Service) UndoReset(u adminext.Undo) (adminext.LastReset, error) {
	term := s.Journal.Active()
	last, err := s.LastReset(u.Group, u.Topic)
	switch {
	case err != nil:
		return last, err
	case s.Meta.Group(u.Group) == nil:
		return last, errUnknownGroup(u.Group)
	case last.ID == "" || last.ID != u.ID:
		return last, code.New(code.InvalidParameter,
			"%.255q is not the last reset of consumer group %s in topic %s, so it cannot be undone",
			u.ID, u.Group, u.Topic)
	case last.Undone:
		return last, nil
	case last.Expired() > 0 && !u.AllowExpired:
		return last, code.New(code.InvalidParameter,
			"the reset is not undone: %d messages from the old offsets on have expired", last.Expired())
	}
	n := s.resetNote(u.Group, u.Topic)
	for _, topic := range s.PopRetryTopics(u.Group, u.Topic) { // They come first, so that a failure can be repeated.
		if n.Series != "" && s.resetNote(u.Group, topic).ID == n.Series {
			retries := adminext.Undo{Group: u.Group, Topic: topic, ID: n.Series, AllowExpired: true}
			if _, err := s.UndoReset(retries); err != nil {
				return last, err
			}
		}
	}
	n.Undone = true
	n.LeftOut = n.LeftOutBefore
	n.Fence = s.fenceNow(u.Group)
	for id, m := range n.Queues {
		m.TimeMs = s.Clock.NowMs()
		n.Queues[id] = m
	}
	err = s.commitMoves(term, u.Group, u.Topic, func(e *account.Entry) {
		for _, q := range last.Queues {
			k := Key{Group: u.Group, Topic: u.Topic, QueueID: q.QueueID}
			progress := s.progressOf(k)
			undo := func(m *position.Machine) position.Effects { return m.Undo(q.Old, q.Current, progress) }
			effects := s.step(k, undo)
			if effects.Restore.IsSet {
				e.Restore(k, effects.Restore.Offset, n.Queues[q.QueueID].Skips)
			}
			s.accountForMove(e, k, &effects)
			e.Add(s.rowsOf(k, &effects)...)
		}
		e.Add(n.put(u.Group, u.Topic))
	})
	if err == nil {
		s.recordReset("a reset of offsets is undone", u.Group, u.Topic)
	}
	return last, err
}

// WatchReset is called before a reset or its undoing. Afterwards, its result returns the offsets by queue id
// before and after. The latter are the targets, also if consumers have moved on or have yet to commit them.
func (s *Service) WatchReset(group, topic string) func() (before, after map[int32]int64) {
	read := func() map[int32]int64 {
		offsets := map[int32]int64{}
		t := s.Meta.Topic(topic)
		for id := int32(0); t != nil && id < max(t.ReadQueueNums, t.WriteQueueNums); id++ {
			if offset := s.resumeAt(Key{Group: group, Topic: topic, QueueID: id}); offset >= 0 {
				offsets[id] = offset
			}
		}
		return offsets
	}
	before := read()
	earlier := s.resetNote(group, topic)
	return func() (_, after map[int32]int64) {
		n := s.resetNote(group, topic)
		if n.ID == "" {
			return before, read()
		}
		after = maps.Clone(before)
		for id, m := range n.Queues {
			if low, _ := s.Bounds(topic, id); !n.Undone {
				after[id] = m.New
			} else if !earlier.Undone && m.Old >= 0 {
				after[id] = max(m.Old, low)
			}
		}
		return before, after
	}
}
