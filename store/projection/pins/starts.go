package pins

import "time"

// AbsenceLimit is how long a replica that does not report keeps its group from giving up the
// segments that it may have. It covers the restart of a machine.
const AbsenceLimit = 5 * time.Minute

// LowestStart returns the lowest start of the logs of the followers, or Unlimited without any. The
// caller has been master since the given time, of a group with this many replicas, or 0 if that is
// unknown. complete is false while a follower that has not reported may still do so.
func (b *Board) LowestStart(since time.Time, replicas int) (start int64, complete bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	start = Unlimited
	now := b.clock.Now()
	b.expireLocked()
	members := 0
	for _, r := range b.followers {
		if r.member && !r.at.Before(since) {
			members++
		}
	}
	for id, r := range b.lastHeard {
		// If all replicas are in sync, a silent id is that of one which was wiped or removed.
		_, reports := b.followers[id]
		replaced := replicas > 0 && members >= replicas-1 && !reports
		if r.at.Before(since) || now.Sub(r.at) > AbsenceLimit || replaced {
			delete(b.lastHeard, id)
		} else {
			start = min(start, r.Start)
		}
	}
	allHeard := replicas > 0 && len(b.lastHeard) >= replicas-1
	return start, allHeard || now.Sub(since) > AbsenceLimit
}

// Away returns the number of followers without a current report, in a group of this many replicas.
// If that number is 0 for unknown, the followers are those that have reported within AbsenceLimit.
func (b *Board) Away(replicas int) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.expireLocked()
	followers := replicas - 1
	if replicas == 0 {
		followers = 0
		for _, r := range b.lastHeard {
			if b.clock.Now().Sub(r.at) <= AbsenceLimit {
				followers++
			}
		}
	}
	return max(followers-len(b.followers), 0)
}
