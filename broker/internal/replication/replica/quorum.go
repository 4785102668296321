package replica

import (
	"math"
	"slices"
	"sync/atomic"
	"time"
)

// Quorum says how many copies a master with fixed roles waits for. Counts include the master.
type Quorum struct {
	// Copies is the number of copies to wait for while that many replicas are in sync.
	Copies int
	// MinCopies is the number to which Copies may degrade.
	MinCopies int
	// A slave is in sync while it is less than MaxGap bytes and at most MaxLag behind.
	MaxGap int64
	MaxLag time.Duration
}

// Required returns the number of copies that a send needs while inSync replicas are in sync.
func (q Quorum) Required(inSync int) int { return max(min(q.Copies, inSync), q.MinCopies) }

// quorum takes the place of the SyncStateSet in a Leader whose roles are fixed. It does no I/O.
//
// No election depends on the confirm offset here. While too few slaves are in sync, records are
// therefore confirmed at once, so that consumers continue, and sends get a weaker status.
type quorum struct {
	Quorum
	lagging []int64 // The slaves that were too far behind at the last tick.
	acks    []int64 // Scratch.

	// These results of watermark may be read without a lock.
	replicated atomic.Int64 // The end of the prefix that has MinCopies copies.
	short      atomic.Bool  // Fewer than MinCopies replicas are in sync.
}

// tick finds the slaves that are too far behind.
func (q *quorum) tick(peers map[int64]*peer, end int64, now time.Time) {
	q.lagging = q.lagging[:0]
	for id, p := range peers {
		isBehind := end-p.acked >= q.MaxGap || now.Sub(p.caught) > q.MaxLag
		if p.session != 0 && isBehind {
			q.lagging = append(q.lagging, id)
		}
	}
}

func (q *quorum) inSync(id int64, p *peer) bool {
	return p.session != 0 && !p.learner && !slices.Contains(q.lagging, id)
}

// watermark returns the offset up to which records may be confirmed.
func (q *quorum) watermark(peers map[int64]*peer) int64 {
	q.acks = append(q.acks[:0], math.MaxInt64) // The gate accounts for the master's own copy.
	for id, p := range peers {
		if q.inSync(id, p) {
			q.acks = append(q.acks, p.acked)
		}
	}
	inSync := len(q.acks)
	q.short.Store(inSync < q.MinCopies)
	if inSync < q.MinCopies {
		q.replicated.Store(Unknown)
		return math.MaxInt64
	}
	slices.Sort(q.acks)
	q.replicated.Store(q.acks[inSync-max(q.MinCopies, 1)])
	return q.acks[inSync-max(q.Required(inSync), 1)]
}
