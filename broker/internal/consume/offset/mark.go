package offset

import (
	"cmp"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/consume/offset/position"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// A loss can take every trace of a consumer group whose members go on running, and at a deletion the master may have
// none yet. So both mark the queues, and a group without an offset in a queue inherits its doubt from the mark. One
// note marks all queues with the log offset of a loss. A deletion gives each queue the doubt of anyGroup. A mark ends
// when those members have had the time to return. It would later send back new groups that choose their own
// offsets. That of a deletion spares the groups that did not run then (suspects.go).

// markLifetime is far longer than any client takes to connect again.
const markLifetime = 10 * time.Minute

var lossMark = note.Table[int64]{Subject: note.Loss}

// markOf returns the key under which a queue has the mark of a deletion.
func markOf(k Key) Key { return Key{Group: note.AnyGroup, Topic: k.Topic, QueueID: k.QueueID} }

// markDeletion returns the marks for the queues of a topic that is about to be deleted.
func (s *Service) markDeletion(topic string) (marks []state.Change) {
	queues := s.Queues.Topic(topic)
	if queues == nil || !s.Meta.IsStored(topic) || rocketmq.IsGroupTopic(topic) || s.Meta.IsSystemTopic(topic) {
		return nil
	}
	for _, q := range queues.Queues() {
		k := markOf(Key{Topic: topic, QueueID: q.ID})
		m := s.snapshot(k)
		m.Offset = 0 // Its consumers can be anywhere in the queue.
		effects := m.Delete()
		marks = append(marks, s.rowsOf(k, &effects)...)
	}
	return marks
}

// markLoss adds the mark for a log that ends here. An earlier one covers both losses.
func (s *Service) markLoss(records *journal.Records) {
	if !lossMark.Has(s.Tables, Key{}) {
		records.Add(lossMark.Put(Key{}, s.CommitLog.Appended()))
	}
	if s.ReportLoss != nil {
		for _, change := range s.ReportLoss() {
			records.Add(change)
		}
	}
	s.Log.Warn("the log may lack messages that consumers have received; those that are past its end are sent back",
		zap.Int64("offset", s.CommitLog.Appended()))
}

// hasDeletionMark reports whether a queue has the mark of a deletion, and that concerns a group.
func (s *Service) hasDeletionMark(k Key) bool {
	return formerRanges.Has(s.Tables, markOf(k)) && s.isSuspect(k)
}

// inheritsDoubt reports whether a mark applies to a group that has no doubt of its own. It does not allocate.
func (s *Service) inheritsDoubt(k Key) bool {
	if !lossMark.Has(s.Tables, Key{}) && !s.hasDeletionMark(k) {
		return false
	}
	if rocketmq.IsSystemGroup(k.Group) || !s.Meta.IsStored(k.Topic) || s.hasKeeper(k) {
		return false
	}
	_, hasOffset := s.Stored(k)
	sharesPosition := s.Members == nil || !s.Members.Broadcasts(k.Group)
	return !hasOffset && sharesPosition && s.isKeptByConsumers(k)
}

// inheritedDoubt returns the doubt that a mark puts on a queue, or the zero value. It may read the queue.
func (s *Service) inheritedDoubt(k Key) position.Doubt {
	if !s.inheritsDoubt(k) {
		return position.Doubt{}
	}
	if doubt, isMarked := formerRanges.Get(s.Tables, markOf(k)); isMarked && s.isSuspect(k) { // A loss widens it.
		return position.Doubt(doubt)
	}
	q := s.Queues.Get(k.Topic, k.QueueID)
	if q == nil {
		return position.DoubtAfter(0)
	}
	lossAt, _ := lossMark.Get(s.Tables, Key{})
	end, err := q.Search(func(u queue.Unit) (bool, error) { return u.Phy >= lossAt, nil })
	if err != nil {
		return position.AnyOffset
	}
	return position.DoubtAfter(end)
}

// tendMark tells the store once the mark of a loss is on its disk, and ends a mark that has lasted long enough.
func (s *Service) tendMark(t *journal.Term, termAge time.Duration) {
	if !lossMark.Has(s.Tables, Key{}) || s.Journal.Forked() {
		return
	}
	err := s.CommitLog.Flush()
	if err == nil && s.LossIsMarked != nil {
		err = s.LossIsMarked()
	}
	if err != nil {
		return // The store reports its disk, and the next call tries again.
	}
	if termAge >= markLifetime && !s.awaitsLostHosts() {
		_ = t.Propose(nil, lossMark.Clear(Key{})) // The next call repeats it.
	}
}

// markedQueue is a queue that has the mark of one deletion.
type markedQueue struct {
	Key
	deletedBefore int64
}

// tendDeletions ends the marks of the queues that have existed again for markLifetime. It takes and returns the times
// since which this master has seen them.
func (s *Service) tendDeletions(t *journal.Term, seen map[markedQueue]time.Time) map[markedQueue]time.Time {
	next := map[markedQueue]time.Time{}
	now := s.Clock.Now()
	var ended journal.Records
	hasEnded := false
	for _, deletion := range s.Tables.Deletions() {
		topic := s.Meta.Topic(deletion.Topic)
		if topic == nil {
			continue
		}
		for id := range topic.ReadQueueNums {
			q := markedQueue{markOf(Key{Topic: deletion.Topic, QueueID: id}), deletion.Offset}
			if !formerRanges.Has(s.Tables, q.Key) {
				continue
			}
			next[q] = cmp.Or(seen[q], now)
			if now.Sub(next[q]) >= markLifetime {
				ended.Add(formerRanges.Clear(q.Key))
				hasEnded = true
			}
		}
	}
	if hasEnded {
		_ = ended.Propose(t.ProposeBody, nil) // The next call repeats it.
	}
	return next
}
