package offset

import (
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/consume/offset/position"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/store/queue"
)

// A loss can take every trace of a consumer group whose members go on running. So one note marks all queues
// with the log offset of the loss, and a group without an offset in a queue inherits its doubt from that. The mark
// ends when those members have had the time to return. It would later send back new groups that choose their own
// offsets.

// markLifetime is far longer than any client takes to connect again.
const markLifetime = 10 * time.Minute

var lossMark = note.Table[int64]{Subject: note.Loss}

// markLoss adds the mark for a log that ends here. An earlier one covers both losses.
func (s *Service) markLoss(records *journal.Records) {
	if !lossMark.Has(s.Tables, Key{}) {
		records.Add(lossMark.Put(Key{}, s.CommitLog.Appended()))
	}
	s.Log.Warn("the log may lack messages that consumers have received; those that are past its end are sent back",
		zap.Int64("offset", s.CommitLog.Appended()))
}

// inheritsDoubt reports whether the mark applies to a group that has no doubt of its own. It does not allocate.
func (s *Service) inheritsDoubt(k Key) bool {
	if !lossMark.Has(s.Tables, Key{}) {
		return false
	}
	if rocketmq.IsSystemGroup(k.Group) || !s.Meta.IsStored(k.Topic) || s.hasKeeper(k) {
		return false
	}
	_, hasOffset := s.Stored(k)
	sharesPosition := s.Members == nil || !s.Members.Broadcasts(k.Group)
	return !hasOffset && sharesPosition && s.isKeptByConsumers(k)
}

// inheritedDoubt returns the doubt that the mark puts on a queue, or the zero value. It may read the queue.
func (s *Service) inheritedDoubt(k Key) position.Doubt {
	if !s.inheritsDoubt(k) {
		return position.Doubt{}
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

// tendMark tells the store once the mark is on its disk, and ends a mark that has lasted long enough.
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
