package pop

import (
	"context"
	"slices"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/pop/lease"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// sweepInterval is how often the master looks for the state of deleted messages.
const sweepInterval = 5 * time.Minute

// sweepAll does for groups that no longer pop what their next pop would do about deleted messages.
func (m *master) sweepAll(context.Context) (time.Duration, error) {
	m.mu.Lock()
	keys := m.table.Lingering()
	m.mu.Unlock()
	for _, k := range keys {
		if m.polls.Accepting() {
			m.sweep(k)
		}
	}
	m.batcher.Flush()
	return sweepInterval, nil
}

// sweep ends the ordered leases of deleted messages. In a retry queue it moves the cursor past the
// deleted copies, which drops the links to them and their cancellations.
func (m *master) sweep(k lease.Key) {
	basis := m.Store.Dispatched()
	low, err := m.Store.MinOffset(m.Queues.Get(k.Topic, k.QueueID))
	if err != nil || low == 0 {
		return
	}
	committed, _ := m.Tables.Offset(k.Group, k.Topic, k.QueueID)
	m.mu.Lock()
	unread := max(committed, m.planner.Position(k, false, "").Next)
	m.mu.Unlock()
	key := brokerapi.GroupQueue(k)
	if isRetry(k) && m.Offsets.Account.Pass(m.batcher.Term, key, unread, low, adminext.Retention) != nil {
		return
	}
	m.mu.Lock()
	now := m.now()
	lost := slices.DeleteFunc(m.planner.Redeliveries(k), func(l lease.Lease) bool {
		return l.Offset >= low || l.Deadline > now
	})
	if pos := m.planner.Position(k, false, ""); isRetry(k) && !pos.Held && pos.Next < low {
		op := lease.Op{Kind: lease.Take, Key: k, From: pos.Next, To: low, Basis: basis}
		if pos.Next == lease.NotStarted {
			op.From = max(low, committed)
			op.To = max(low, committed)
		}
		m.planner.Claim(&op)
		m.proposeLocked(op)
	}
	m.mu.Unlock()
	for _, l := range lost {
		m.drop(l, journal.ErrExpired)
	}
}
