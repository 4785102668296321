package orderlock

import (
	"time"
)

// These durations follow Java's RebalanceLockManager and ProcessQueue. Clients renew every 20 s.
const (
	leaseTime  = 60 * time.Second // The default lifetime of a lock.
	trustTime  = 30 * time.Second // How long a client relies on a grant.
	rewriteAge = 20 * time.Second // The age of a lock's record after which a renewal rewrites it.
	// absentTime is how long after its last grant a lock outlasts the connection of its owner. A client
	// counts trustTime from the arrival of the grant, for which it waits a second.
	absentTime = trustTime + time.Second
)

// lease is the state of one queue's lock.
type lease struct {
	owner   string // Empty if the queue is free or being released.
	pending bool   // A record that sets owner is not confirmed yet.
	// left is the remaining time by the monotonic clock. It alone decides expiry.
	left time.Duration
	// recorded is the remaining time by the wall clock, as this broker would compute it after a
	// restart. It can only bring the next record forward.
	recorded time.Duration
}

// verdict is the outcome of a request for one queue.
type verdict int

const (
	refused verdict = iota // Another client holds the queue.
	held                   // Granted at once.
	renewed                // Granted at once, and a record is written.
	claimed                // Granted when its record is confirmed.
)

// decide answers a client's request for the queue. A lock lasts for lifetime.
func (l lease) decide(client string, lifetime time.Duration) verdict {
	left := min(l.left, l.recorded)
	unexpired := l.owner != "" && l.left > 0
	taken := l.pending || unexpired
	switch {
	case l.owner != client && taken:
		return refused
	case l.owner != client || l.pending || left < trustTime:
		return claimed
	case left < lifetime-rewriteAge:
		return renewed
	}
	return held
}
