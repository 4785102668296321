package pop

import (
	"github.com/castor-mq/castor/broker/internal/consume/pop/lease"
	"github.com/castor-mq/castor/message"
)

// A consumer asks for time when it pops a message or changes its invisible time. A proxy also extends
// the leases of a push consumer by itself, even if the listener is stuck. That is no such request.

// renewedLocked returns the oldest lease of a queue whose deadline a proxy has set by itself.
func (m *master) renewedLocked(k lease.Key) (_ lease.Lease, ok bool) {
	renewed, ok := m.renewed[k]
	if !ok {
		return renewed, false
	}
	if l, open := m.table.Find(k, renewed.Offset, renewed.PopTime); !open || l.Deadline > renewed.Deadline {
		delete(m.renewed, k)
		return renewed, false
	}
	return renewed, true
}

// noteRenewalLocked records that a proxy extends a lease by itself. The key must not be borrowed.
func (m *master) noteRenewalLocked(l lease.Lease, deadline int64) {
	if oldest, ok := m.renewedLocked(l.Key); ok && oldest.Offset < l.Offset {
		return
	}
	if m.renewed == nil {
		m.renewed = map[lease.Key]lease.Lease{}
	}
	l.Deadline = deadline
	m.renewed[l.Key] = l
}

// askedBelowLocked returns kind.Position.AskedBelow. No consumer has asked for time for a message that
// waits behind its key, or that has failed before. m may be nil.
func (m *master) askedBelowLocked(k lease.Key, p lease.Progress, oldest int64) int64 {
	if m == nil {
		return 0
	}
	renewed, isRenewed := m.renewedLocked(k)
	if p.InFlight == 0 || p.Waiting > 0 {
		return 0
	}
	l, leased, _ := m.table.At(k, oldest)
	if !leased || l.Deadline < m.now() || l.Redeliveries > 0 {
		return 0
	}
	// A retry must be put off anew. Otherwise a worker that never acknowledges would never be late.
	c := m.State.counts[groupTopic{k.Group, k.Topic}]
	if message.IsRetryTopic(k.Topic) && c != nil && c.ExtendedMs < l.PopTime {
		return 0
	}
	if isRenewed {
		return renewed.Offset
	}
	return p.Cursor
}
