package pop

import (
	"slices"

	"github.com/castor-mq/castor/broker/internal/consume/pop/lease"
)

// redeliveriesLocked returns the messages of an ordered batch that the request can deliver again. If the batch
// is due, a pop ends those that are acknowledged and have no attempt left.
func (r *request) redeliveriesLocked(k lease.Key, pos lease.Position) []lease.Lease {
	m := r.master
	again := m.planner.Redeliveries(k)
	if r.mode != popping || pos.BlockedUntil > m.now() {
		return again
	}
	for _, spent := range m.planner.Spent(k, r.AttemptID, r.maxAttempts) {
		m.mergeLocked(spent.OpFor(lease.Ack, 0))
		again = slices.DeleteFunc(again, func(l lease.Lease) bool { return l.Offset == spent.Offset })
	}
	return again
}

// prepareRedeliveryLocked proposes the operations that must precede an ordered take.
func (m *master) prepareRedeliveryLocked(take *lease.Op, repeatsAttempt bool) {
	for _, op := range m.planner.Remember(take.Key) {
		m.proposeLocked(op)
	}
	if !repeatsAttempt {
		for _, op := range m.planner.Spare(take.Key, take.Now) {
			m.proposeLocked(op)
		}
	}
	for _, op := range m.planner.Reopen(take.Key) {
		m.proposeLocked(op)
	}
}
