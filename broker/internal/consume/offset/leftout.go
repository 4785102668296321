package offset

import (
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/code"
)

// A consumer that takes batches fails a whole batch for one bad message. No offset passes that message and keeps
// the good ones before it. So a reset can leave it out: the consumer drops its batch and reads it again, without
// that message. The note of the reset names it until another reset replays or skips in its queue.

// leftOutPrefix begins the stored form of a resetNote that leaves messages out.
const leftOutPrefix = `{"leftOut":"`

// LeftOut names the messages of a topic that a group does not get, as words of the form QUEUE@OFFSET.
type LeftOut string

// LeftOut returns the messages that the reads of a group leave out in a topic. Every pull asks for them, so it
// does not decode the note, and does not allocate.
func (s *Service) LeftOut(k Key) LeftOut {
	rest, found := strings.CutPrefix(resetNotes.Text(s.Tables, k), leftOutPrefix)
	if !found {
		return ""
	}
	words, _, _ := strings.Cut(rest, `"`)
	return LeftOut(words)
}

// all yields the queue id and the offset of each message. A malformed word names none.
func (l LeftOut) all() iter.Seq2[int32, int64] {
	return func(yield func(int32, int64) bool) {
		for word := range strings.FieldsSeq(string(l)) {
			queueText, offsetText, _ := strings.Cut(word, "@")
			id, queueErr := strconv.ParseInt(queueText, 10, 32)
			offset, offsetErr := strconv.ParseInt(offsetText, 10, 64)
			if queueErr == nil && offsetErr == nil && !yield(int32(id), offset) {
				return
			}
		}
	}
}

// end returns the offset after the last message of a queue that is left out, or 0.
func (l LeftOut) end(queueID int32) (end int64) {
	for id, offset := range l.all() {
		if id == queueID {
			end = max(end, offset+1)
		}
	}
	return end
}

// HasAny reports whether a message of a queue from begin to before end is left out.
func (l LeftOut) HasAny(queueID int32, begin, end int64) bool {
	for id, offset := range l.all() {
		if id == queueID && begin <= offset && offset < end {
			return true
		}
	}
	return false
}

// Has reports whether a message is left out.
func (l LeftOut) Has(queueID int32, offset int64) bool { return l.HasAny(queueID, offset, offset+1) }

func (l LeftOut) with(queueID int32, offset int64) LeftOut {
	if l.Has(queueID, offset) {
		return l
	}
	return LeftOut(strings.TrimSpace(fmt.Sprintf("%s %d@%d", l, queueID, offset)))
}

// without returns the messages for which drop is false.
func (l LeftOut) without(drop func(queueID int32, offset int64) bool) (rest LeftOut) {
	for id, offset := range l.all() {
		if !drop(id, offset) {
			rest = rest.with(id, offset)
		}
	}
	return rest
}

// outside returns the messages of the queues that are not among some moves.
func (l LeftOut) outside(moves map[int32]queueMove) LeftOut {
	return l.without(func(id int32, _ int64) bool {
		_, isMoved := moves[id]
		return isMoved
	})
}

// after returns what is left out after a reset. Only the skip of one message keeps the others of its queue.
func (l LeftOut) after(r *ResetRequest, moves map[int32]queueMove) LeftOut {
	switch {
	case r.leftOut != nil:
		return l.with(r.QueueID, *r.leftOut)
	case r.DeadLettered:
		return l
	}
	return l.outside(moves)
}

func (l LeftOut) len() int { return len(strings.Fields(string(l))) }

// byQueue returns adminext.LastReset.LeftOut.
func (l LeftOut) byQueue() map[int32][]int64 {
	offsets := map[int32][]int64{}
	for id, offset := range l.all() {
		offsets[id] = append(offsets[id], offset)
		slices.Sort(offsets[id])
	}
	return offsets
}

// leftOutAhead returns the messages that are left out, and that a group has yet to pass.
func (s *Service) leftOutAhead(group, topic string) LeftOut {
	return s.LeftOut(Key{Group: group, Topic: topic}).without(func(id int32, offset int64) bool {
		return offset < s.resumeAt(Key{Group: group, Topic: topic, QueueID: id})
	})
}

// LeaveOut is a Reset of one queue to the group's present offset, after which the group does not get the message
// at an offset. It ignores the target of the request.
func (s *Service) LeaveOut(req ResetRequest, offset int64) (map[int32]int64, error) {
	if err := s.keepsResets(req.Group, req.Topic); err != nil {
		return nil, err
	}
	low, end := s.Bounds(req.Topic, req.QueueID)
	at := s.resumeAt(Key{Group: req.Group, Topic: req.Topic, QueueID: req.QueueID})
	switch {
	case offset < low || offset >= end:
		return nil, code.New(code.InvalidParameter, "that queue has no message at offset %d", offset)
	case at < 0:
		return nil, code.New(code.InvalidParameter, "the consumer group has not read that topic")
	case at > offset:
		return nil, errPassed
	case s.leftOutAhead(req.Group, req.Topic).with(req.QueueID, offset).len() > adminext.MaxLeftOut:
		return nil, code.New(code.InvalidParameter,
			"at most %d messages of a topic can be skipped ahead of a consumer group", adminext.MaxLeftOut)
	}
	req.Offset = max(at, low)
	req.leftOut = &offset
	return s.Reset(req)
}
