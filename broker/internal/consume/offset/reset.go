package offset

import (
	"maps"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/consume/account"
	"github.com/castor-mq/castor/broker/internal/consume/offset/position"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/state"
)

// ResetRequest moves a group's offsets in a topic.
type ResetRequest struct {
	// Owner, unless it is nil, is charged for the offsets that the reset creates.
	Owner        *limits.Owner
	Group, Topic string
	// QueueID is negative for all queues.
	QueueID int32
	// Offset is the target in a single queue, or -1 to use TimestampMs.
	Offset int64
	// TimestampMs selects the first message stored at or after it, or the queue's end if negative.
	TimestampMs int64
	// Targets, unless it is nil, replaces QueueID, Offset and TimestampMs.
	Targets adminext.ResetTargets
	// ID, unless it is empty, is shared by the requests that make up one reset.
	ID string
	// DeadLettered means that the group must be at the message before Offset, which has become a dead letter.
	DeadLettered bool

	leftOut *int64 // See Service.LeaveOut.
}

var errPassed = code.New(code.InvalidParameter, "the consumer group has passed that message by itself")

// Reset sets offsets and returns them by queue id. It blocks until they are confirmed. A queue's
// reset stays pending until a consumer has followed it, and commits are ignored in the meantime. A reset
// of all queues to the present also skips the retries of popped messages.
func (s *Service) Reset(req ResetRequest) (map[int32]int64, error) {
	term := s.Journal.Active()
	if s.Meta.Group(req.Group) == nil && s.Meta.Topic(req.Topic) != nil {
		return nil, errUnknownGroup(req.Group)
	}
	if t := s.Queues.Topic(req.Topic); t != nil {
		for _, q := range t.Queues() {
			s.Store.SettleMin(q)
		}
	}
	targets, err := s.resetTargets(req)
	if err != nil {
		return nil, err
	}
	k := Key{Group: req.Group, Topic: req.Topic, QueueID: req.QueueID}
	if req.DeadLettered && s.resumeAt(k) >= req.Offset {
		return nil, errPassed
	}
	retries, err := s.retryTargets(req)
	if err != nil {
		return nil, err
	}
	for id := range targets {
		if err := s.admitCommand(req.Owner, Key{Group: req.Group, Topic: req.Topic, QueueID: id}); err != nil {
			return nil, err
		}
	}
	err = s.commitMoves(term, req.Group, req.Topic, func(e *account.Entry) {
		// The operator chooses where a new group begins, perhaps queue by queue, so young queues are not owed.
		s.noteStart(e, Key{Group: req.Group, Topic: req.Topic}, fromEnds)
		req.ID = s.addReset(e, req, req.Topic, targets)
		for topic, targets := range retries {
			s.addReset(e, req, topic, targets)
		}
	})
	if err == nil && len(targets) > 0 {
		s.recordReset("offsets reset", req.Group, req.Topic)
	}
	return targets, err
}

// addReset adds the changes by which a reset moves the offsets of one topic, and returns its series.
func (s *Service) addReset(e *account.Entry, req ResetRequest, topic string, targets map[int32]int64) string {
	req.Topic = topic
	series := s.noteReset(e, &req, targets)
	for id, offset := range targets {
		reportedEnd := offset
		if req.DeadLettered { // A dead letter is not missed as well.
			reportedEnd--
		}
		s.move(e, Key{Group: req.Group, Topic: topic, QueueID: id}, offset, reportedEnd)
	}
	return series
}

// PopRetryTopics returns the topics that hold the retries of a group's pops from a topic.
func (s *Service) PopRetryTopics(group, topic string) []string {
	names := []string{receipt.RetryV1.Topic(group, topic), receipt.RetryV2.Topic(group, topic)}
	return slices.DeleteFunc(names, func(name string) bool {
		isOfAnotherGroup := s.Meta.Group(strings.TrimPrefix(name, message.RetryPrefix)) != nil
		return s.Meta.Topic(name) == nil || isOfAnotherGroup
	})
}

// retryTargets returns the offsets that a reset moves in PopRetryTopics, by topic and queue id.
func (s *Service) retryTargets(req ResetRequest) (map[string]map[int32]int64, error) {
	all := map[string]map[int32]int64{}
	// The retries of all queues lie together.
	skipsAll := req.QueueID < 0 && adminext.SkipsRetries(req.TimestampMs, s.Clock.NowMs())
	if !skipsAll && req.Targets == nil {
		return all, nil
	}
	for _, topic := range s.PopRetryTopics(req.Group, req.Topic) {
		req.Topic = topic
		targets, err := s.resetTargets(req)
		if err != nil {
			return nil, err
		}
		maps.DeleteFunc(targets, func(id int32, offset int64) bool {
			return offset <= max(0, s.resumeAt(Key{Group: req.Group, Topic: topic, QueueID: id}))
		})
		all[topic] = targets
	}
	return all, nil
}

// recordReset records that a command has replaced the offsets of a group in a topic.
func (s *Service) recordReset(text, group, topic string) {
	s.Removals.Record("offsets", removal.Command, text, zap.String("group", group), zap.String("topic", topic))
}

// commitMoves commits an entry that moves positions, and then wakes the pulls that wait in a topic.
func (s *Service) commitMoves(term *journal.Term, group, topic string, fill func(*account.Entry)) error {
	s.countMove(group, 1)
	err := s.Account.Commit(term, fill)
	s.countMove(group, -1)
	if t := s.Queues.Topic(topic); t != nil && s.Wake != nil {
		for _, q := range t.Queues() {
			s.Wake(q)
		}
	}
	return err
}

func (s *Service) countMove(group string, n int) {
	s.memoriesMu.Lock()
	defer s.memoriesMu.Unlock()
	s.moving[group] += n
	if s.moving[group] == 0 {
		delete(s.moving, group)
	}
}

// move adds the changes of position.Machine.Reset.
func (s *Service) move(e *account.Entry, k Key, target, reportedEnd int64) {
	progress := s.progressOf(k)
	effects := s.step(k, func(m *position.Machine) position.Effects { return m.Reset(target, reportedEnd, progress) })
	s.accountForMove(e, k, &effects)
	e.Add(s.rowsOf(k, &effects)...)
}

// NoteClientReset makes a reset to the targets of PlanClientReset one that can be undone.
func (s *Service) NoteClientReset(req ResetRequest, targets map[int32]int64) error {
	if s.keepsResets(req.Group, req.Topic) == nil {
		err := s.Account.Commit(s.Journal.Active(), func(e *account.Entry) { s.noteReset(e, &req, targets) })
		if err != nil {
			return err
		}
	}
	s.recordReset("the consumers of a group are told to reset their offsets", req.Group, req.Topic)
	return nil
}

// PlanClientReset returns, by queue id, the offsets for a reset that the consumers carry out
// themselves. Unless force is set, no offset moves forward. It may block on the disk.
func (s *Service) PlanClientReset(group, topic string, timestampMs int64, force bool) (map[int32]int64, error) {
	targets, err := s.resetTargets(ResetRequest{Topic: topic, QueueID: -1, Offset: -1, TimestampMs: timestampMs})
	if err != nil {
		return nil, err
	}
	for id, offset := range targets {
		current, ok := s.Tables.Offset(group, topic, id)
		if !ok {
			return nil, code.New(code.SystemError, "THe consumer group <%.255s> not exist", group)
		}
		if !force {
			targets[id] = min(offset, current)
		}
	}
	return targets, nil
}

func (s *Service) resetTargets(req ResetRequest) (map[int32]int64, error) {
	topic := s.Meta.Topic(req.Topic)
	switch {
	case topic == nil:
		return nil, code.New(code.TopicNotExist, "Topic %.255s does not exist", req.Topic)
	case req.Targets != nil:
		return s.checkTargets(topic, req.Targets[req.Topic])
	case req.QueueID >= max(topic.ReadQueueNums, topic.WriteQueueNums):
		return nil, errIllegalQueue(topic, req.QueueID)
	case req.QueueID >= 0 && req.Offset != -1:
		if low, err := s.MinOffset(req.Topic, req.QueueID); err != nil && req.Offset < low {
			return nil, err
		}
		low, high := s.Bounds(req.Topic, req.QueueID)
		if req.Offset < low || req.Offset > high+1 {
			return nil, code.New(code.SystemError, "Target offset %d not in consume queue range [%d-%d]",
				req.Offset, low, high)
		}
		// Apache RocketMQ accepts the offset after the end. Stored as it is, it would skip the next message.
		return map[int32]int64{req.QueueID: min(req.Offset, high)}, nil
	}
	first := int32(0)
	last := topic.ReadQueueNums - 1
	if req.QueueID >= 0 {
		first = req.QueueID
		last = req.QueueID
	}
	targets := map[int32]int64{}
	for id := first; id <= last; id++ {
		offset, err := s.offsetAt(req.Topic, id, req.TimestampMs)
		if err != nil {
			return nil, err
		}
		targets[id] = offset
	}
	return targets, nil
}

// checkTargets returns the offsets that a tool has named. One that has expired since gives way to
// the oldest. One beyond the end is refused, because the queue is no longer the one that the tool
// has shown.
func (s *Service) checkTargets(topic *body.TopicConfig, named map[int32]int64) (map[int32]int64, error) {
	targets := map[int32]int64{}
	for id, offset := range named {
		if id < 0 || id >= max(topic.ReadQueueNums, topic.WriteQueueNums) {
			return nil, errIllegalQueue(topic, id)
		}
		if low, err := s.MinOffset(topic.TopicName, id); err != nil && offset < low {
			return nil, err
		}
		low, high := s.Bounds(topic.TopicName, id)
		if offset < 0 || offset > high {
			return nil, code.New(code.InvalidParameter, "queue %d of %s ends at %d, and has no offset %d",
				id, topic.TopicName, high, offset)
		}
		targets[id] = max(offset, low)
	}
	return targets, nil
}

func (s *Service) offsetAt(topic string, queueID int32, timestampMs int64) (int64, error) {
	q := s.Queues.Get(topic, queueID)
	switch {
	case q == nil:
		return 0, nil
	case timestampMs < 0:
		return q.Max(), nil
	}
	return s.visibleByTime(q, timestampMs, store.Lower)
}

// Clone copies a group's offsets in the selected topics to another group. It blocks until the
// copies are applied. Unless owner is nil, it is charged for the new ones.
//
// As on Apache RocketMQ, a pending reset prevails. A copy in its queue would move a consumer that pops, and be
// reported as a skip, although the reset still decides where any other consumer goes on.
func (s *Service) Clone(fromGroup, toGroup string, owner *limits.Owner, selected func(topic string) bool) error {
	term := s.Journal.Active()
	if err := meta.ValidateGroup(toGroup); err != nil {
		return err
	}
	copies := func() []state.QueueOffset {
		return slices.DeleteFunc(s.Tables.OffsetsOfGroup(fromGroup), func(o state.QueueOffset) bool {
			return s.Meta.Topic(o.Topic) == nil || !selected(o.Topic)
		})
	}
	for _, o := range copies() {
		if err := s.admitCommand(owner, Key{Group: toGroup, Topic: o.Topic, QueueID: o.QueueID}); err != nil {
			return err
		}
	}
	return s.Account.Commit(term, func(e *account.Entry) {
		var keys []Key
		for _, o := range copies() {
			k := Key{Group: toGroup, Topic: o.Topic, QueueID: o.QueueID}
			if s.ResetPending(k) {
				s.Log.Warn("an offset is not cloned, because its queue has a pending reset",
					zap.String("group", toGroup), zap.String("topic", o.Topic), zap.Int32("queueId", o.QueueID))
				continue
			}
			e.Add(state.OffsetPut(toGroup, o.Topic, o.QueueID, o.Offset))
			s.leave(e, k, o.Offset)
			keys = append(keys, k)
		}
		s.noteStarts(e, keys...)
	})
}

// admitCommand is Admit for the command of a tool. The owner is nil for an administrator.
func (s *Service) admitCommand(o *limits.Owner, k Key) error {
	if o == nil {
		return nil
	}
	return s.Admit(*o, k)
}
