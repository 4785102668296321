package store

import (
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/store/internal/groupcommit"
)

// writeDelay carries out a groupcommit.Policy. It is guarded by Store.advancing.
type writeDelay struct {
	policy   groupcommit.Policy
	timer    *clock.Timer  // Nil before the first delay.
	deadline time.Duration // Since the store was opened; 0 if no write is delayed.
}

// delaysWrite reports whether the appended records should wait for more, so that they share a sync.
// A worker resumes a delayed write at its deadline, so a store without workers never delays.
func (s *Store) delaysWrite() bool {
	d := &s.delay
	var now, deadline time.Duration
	if s.live.Load().syncFlush && s.workers.running.Load() > 0 {
		if bytes := s.Log.Appended() - s.Log.End(); bytes > 0 {
			now = s.clk.Now().Sub(s.bootTime)
			deadline = d.policy.Delay(now, groupcommit.Backlog{
				Bytes: bytes, Waiters: s.Waiting(), SyncTook: s.Log.SyncTook(),
			})
		}
	}
	switch {
	case deadline == d.deadline:
	case deadline == 0:
		d.timer.Stop()
		s.stats.DelayedWrites.Add(1)
	case d.timer == nil:
		d.timer = s.clk.AfterFunc(deadline-now, func() { s.workers.requestAdvance() })
	default:
		d.timer.Reset(deadline - now)
	}
	d.deadline = deadline
	return deadline != 0
}

// reportConfirmed tells the policy if all written records are confirmed.
func (s *Store) reportConfirmed() {
	if s.live.Load().syncFlush && s.tracked.Dispatched.Load() == s.Log.End() &&
		s.delay.policy.Confirmed(s.clk.Now().Sub(s.bootTime)) {
		s.wanted.Add(1)
	}
}
