// Package groupcommit decides when appended records are written under SYNC_FLUSH.
//
// Producers that wait for a reply before they send again tend to split into two batches. Each batch
// arrives during the sync of the other, so every send waits for two syncs. If the write is delayed
// until all of these producers have sent, one sync serves them all.
//
// Producers that send at their own pace gain nothing from a delay. A delay that reaches its
// deadline therefore suspends further delays, for twice as long each time.
//
// Each batch of a group also costs frames, writes and syncs at all replicas. When that keeps the
// processors busy, a crowd of producers takes longer to return than a sync lasts, and some are
// always late. A group therefore gives most of a crowd a second, later deadline. Its trials
// delay a few in a hundred sends of a crowd that has its own pace, by up to two rounds.
package groupcommit

import "time"

const (
	// maxSync caps the sync time from which deadlines are derived.
	maxSync = 10 * time.Millisecond
	// maxBytes is the batch size at which a delay is given up, because a larger batch gains little.
	maxBytes = 256 << 10
	// crowd is the number of waiters from which a group grants the second deadline.
	crowd = 16
	// maxPause is the longest suspension.
	maxPause = 2 * time.Second
)

// Policy is the state of one log. Its times are durations since any fixed instant. It reads no
// clock and is not safe for concurrent use.
type Policy struct {
	// Replicated says that a confirmation also waits for replicas, and takes about two sync times.
	Replicated bool

	syncTime time.Duration // A moving average.
	target   int           // The most waiters seen since the last missed deadline.
	deadline time.Duration // Of the present or next delay.
	extended time.Duration // The second deadline. It has no effect unless it is after the first.
	inFlight bool          // The last batch is not confirmed yet.
	delayed  bool          // The next batch has been delayed.

	pause, pausedUntil time.Duration

	wroteAt   time.Duration // The time of the last write.
	lastRound time.Duration // How long the last timed confirmation took, or 0.
}

// Backlog describes a log that has unwritten records.
type Backlog struct {
	Bytes    int64         // The size of the unwritten records.
	Waiters  int           // The appends that wait for a confirmation, written or not.
	SyncTook time.Duration // The duration of the last sync.
}

// Delay returns 0 if the caller must write the records now. Otherwise it returns a deadline, and
// the caller asks again then, and after each append before it.
func (p *Policy) Delay(now time.Duration, b Backlog) (deadline time.Duration) {
	p.target = max(p.target, b.Waiters)
	hasMost := p.extended > p.deadline && now >= p.deadline && 4*b.Waiters >= 3*p.target
	isComplete := b.Waiters == p.target || hasMost
	switch {
	case b.Waiters == 0 || now < p.pausedUntil:
	case !p.inFlight && isComplete:
		p.target = max(b.Waiters, p.target-1) // The missing producers may have left.
		if p.delayed {
			p.pause -= p.pause / 8
		}
	case now < p.deadline && b.Bytes < maxBytes:
		p.delayed = true
		return p.deadline
	case now < p.extended && b.Bytes < maxBytes:
		p.delayed = true
		return p.extended
	default:
		p.target = b.Waiters
		p.pause = min(2*p.pause+p.syncTime, maxPause)
		p.pausedUntil = now + p.pause
	}
	took := min(b.SyncTook, maxSync)
	if p.Replicated && p.lastRound > 0 { // The disks of the replicas may confirm before a slow one here.
		took = min(took, p.lastRound)
	}
	p.syncTime += (took - p.syncTime) / 8
	p.wroteAt = now
	// This batch may have to wait for the round of an earlier one. The third round is a margin.
	p.deadline = now + 3*p.roundTime()
	p.extended = now + 3*p.crowdTime()
	p.inFlight = b.Waiters > 0
	p.delayed = false
	return 0
}

// Confirmed reports that all written records are confirmed. It returns true if the caller must ask
// Delay again.
func (p *Policy) Confirmed(now time.Duration) bool {
	if !p.inFlight {
		return false
	}
	// A delay saves each producer one round, so it may not take longer than that.
	p.deadline = now + p.roundTime()
	p.inFlight = false
	p.lastRound = now - p.wroteAt
	p.extended = now + p.crowdTime()
	return p.delayed
}

// roundTime estimates the time from a write to its confirmation, without the network's part.
func (p *Policy) roundTime() time.Duration {
	if p.Replicated {
		return 2 * p.syncTime
	}
	return p.syncTime
}

// crowdTime is how long most of a crowd is awaited, or 0. It follows the measured round, which grows
// with the load, but not the round of a far replica.
func (p *Policy) crowdTime() time.Duration {
	if !p.Replicated || p.target < crowd {
		return 0
	}
	return min(2*p.lastRound, 8*p.syncTime, 2*maxSync)
}
