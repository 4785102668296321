package ha

import (
	"errors"
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/commitlog"
)

// After a loss, a master must note where its queues end before it stores a message, because consumers may be beyond
// those ends. It is not enough for the first master after the loss to do so. That one may lack the replicas for a
// term, write some records of its own, and restart. So each master does, until a message follows the loss.

// maxLossScan bounds the search for that message. Only a master with a term writes as much.
const maxLossScan = 64 << 20

var errMessageFound = errors.New("a message follows the loss")

// LossOffset returns where the log goes on after the last accepted loss or revival.
func (s Status) LossOffset() (offset int64, found bool) {
	return s.firstOffsetAfter(s.Role.FollowsLoss)
}

// firstOffsetAfter returns the start of the first epoch that does not precede some event, if that has happened.
func (s Status) firstOffsetAfter(precedes func(epoch int32) bool) (offset int64, found bool) {
	if !precedes(0) {
		return 0, false
	}
	for _, e := range s.Epochs {
		if !precedes(e.Epoch) {
			return e.Start, true
		}
	}
	return 0, false
}

// FollowsLoss reports whether a master's log has no message since an unclean election, an accepted loss or a revival.
func (s Status) FollowsLoss(log *commitlog.Log) bool {
	from, found := s.firstOffsetAfter(func(epoch int32) bool {
		return s.Role.FollowsLoss(epoch) || epoch < s.Role.UncleanEpoch
	})
	if !found || from < log.Min() || log.End()-from > maxLossScan {
		return false
	}
	_, err := log.Scan(from, log.End(), func(_ int64, v *message.View) error {
		if !strings.HasPrefix(string(v.Topic()), rocketmq.InternalPrefix) {
			return errMessageFound
		}
		return nil
	})
	return !errors.Is(err, errMessageFound) // A doubt too many only repeats messages.
}
