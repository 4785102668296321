package replica

import "time"

// When thousands of clients connect at once, a broker serves its link to the other replicas late. That
// passes by itself, and a smaller SyncStateSet would not end it sooner. So a master has more patience
// with a replica while either of the two is crowded. A follower says so in a frame of its own.

const (
	// crowdInterval is how often a crowded follower reports it, and crowdMemory how long a report counts.
	crowdInterval = 500 * time.Millisecond
	crowdMemory   = 5 * time.Second
	// maxCrowd is how long a crowd is an excuse. A follower that stays overloaded must not slow its group for good.
	maxCrowd = 2 * time.Minute
)

// crowd is the latest time in which a replica, or its master, has been crowded without a pause of crowdMemory.
type crowd struct{ first, last time.Time }

func (c *crowd) note(now time.Time) {
	if now.Sub(c.last) > crowdMemory {
		c.first = now
	}
	c.last = now
}

// excuses reports whether the replica may be late now.
func (c *crowd) excuses(now time.Time) bool {
	return now.Sub(c.last) <= crowdMemory && now.Sub(c.first) <= maxCrowd
}

// noteCrowd records that the master itself is crowded.
func (l *Leader) noteCrowd(now time.Time) {
	for _, p := range l.peers {
		p.crowd.note(now)
	}
}

// noteCrowded takes a follower's report.
func (n *Node) noteCrowded(s *source) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if l := n.leader; l != nil && l.Epoch == s.epoch && l.peer(s.id).session == s.session {
		l.peer(s.id).crowd.note(time.Now())
	}
}

// reportCrowd tells the master if clients crowd this follower. The caller holds mu.
func (l *link) reportCrowd(now time.Time) error {
	if l.isCrowded == nil || now.Sub(l.crowdReported) < crowdInterval || !l.isCrowded() {
		return nil
	}
	l.crowdReported = now
	return l.say(kindCrowded)
}
