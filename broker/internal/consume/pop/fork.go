package pop

import (
	"errors"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/pop/lease"
)

// A forked store knows the progress in the unconfirmed end of its log, but its queues end before
// the messages there. A position beyond the end of a queue is then valid, and its messages are not
// lost. The queues do not grow during a fork, and the term ends with it.

// errUnconfirmed means that a forked store knows a lease, but does not serve its message yet.
var errUnconfirmed = errors.New("the message is not confirmed yet by the replicas, so POP cannot deliver it again")

// aheadLocked returns the number of messages that a group has passed and a forked store hides.
func (m *master) aheadLocked(k lease.Key) int64 {
	if !m.Journal.Forked() {
		return 0
	}
	next := m.table.Progress(k).Cursor
	if next == lease.NotStarted {
		next, _ = m.Offsets.Committed(brokerapi.GroupQueue(k))
	}
	_, end := m.Offsets.Bounds(k.Topic, k.QueueID)
	return max(0, next-end)
}
