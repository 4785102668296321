package txn

import (
	"maps"

	"github.com/castor-mq/castor/internal/base/invariant"
)

// checkInvariantsLocked asserts what the fields of Table state. That holds whatever the records and
// checkpoints contain. It visits every transaction, so it runs with each checkpoint.
func (t *Table) checkInvariantsLocked() {
	orphans := 0
	bytes := int64(0)
	byOwner := map[string]holding{}
	for _, x := range t.byID {
		if x.orphaned {
			orphans++
		}
		if !x.discarded {
			bytes += x.size
			byOwner[x.owner] = byOwner[x.owner].plus(x, 1)
		}
	}
	invariant.Check(t.orphans == orphans && t.bytes == bytes && maps.Equal(t.byOwner, byOwner),
		"the totals of orphans, bytes and owners are %d, %d and %v, want %d, %d and %v",
		t.orphans, t.bytes, t.byOwner, orphans, bytes, byOwner)
	for _, x := range t.open {
		invariant.Check(t.byID[x.id] == x && !x.discarded, "a transaction pins the log after its end: %d", x.id)
	}
	siblings := t.aside
	for _, list := range t.attempts {
		siblings += len(list)
	}
	invariant.Check(siblings == len(t.byID), "the siblings hold %d of %d transactions", siblings, len(t.byID))
	if t.ages != nil {
		var open, discarded int64
		for _, topic := range t.ages.topics {
			open += topic.open()
			discarded += topic.discarded
		}
		invariant.Check(int(open) == len(t.open) && int(open+discarded) == len(t.byID)-t.aside,
			"the ages cover %d open and %d discarded of %d transactions", open, discarded, len(t.byID)-t.aside)
	}
}

// checkClaimsLocked asserts that a check commits x only while no other attempt of its send is being committed.
func (t *Table) checkClaimsLocked(x *transaction) {
	for _, other := range t.attempts[x.fingerprint] {
		invariant.Check(other == x || !other.claim.commits() || x.claim != committingSend,
			"two attempts of one send are committed: %d and %d", other.id, x.id)
	}
}
