package timer

import (
	"slices"

	"github.com/castor-mq/castor/broker/internal/kinds/timer/index"
	"github.com/castor-mq/castor/internal/base/invariant"
)

// checkUnclaimed asserts that no unapplied record settles the timer already. It compares whole keys,
// because a damaged index could give two timers the same log offset.
func (s *scheduler) checkUnclaimed(e index.Entry) {
	twice := s.claimed[e.Phy] && slices.ContainsFunc(s.claims, func(c claim) bool { return c.Key == e.Key })
	invariant.Check(!twice, "a timer is settled twice: %+v", e)
	invariant.Check(len(s.claimed) <= len(s.claims),
		"timers stay claimed without a record: %d timers, %d records", len(s.claimed), len(s.claims))
}

// checkDue asserts that a timer is due on the clock of its own era.
func checkDue(e index.Entry, now instant) {
	nowMs := now.msIn(now.position(e.Era))
	invariant.Check(e.DueMs <= nowMs, "a timer is delivered early: %+v at %d", e, nowMs)
}

// checkTotals asserts the sums on which the limits for timers rest.
func (s *summary) checkTotals() {
	var bytes, owned int64
	for _, r := range s.Regions {
		bytes += r.pendingBytes()
	}
	for key := range s.Owners {
		owned += s.owned(key).Bytes
	}
	invariant.Check(s.bytes == bytes && s.ownedBytes == owned,
		"the timers count %d bytes (%d owned) and have %d (%d owned)", s.bytes, s.ownedBytes, bytes, owned)
}
