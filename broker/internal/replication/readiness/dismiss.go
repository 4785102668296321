package readiness

import "time"

const (
	// firstRound is the time that a load balancer gets to notice an unready replica before its
	// clients are dismissed. The pause before each further round doubles up to maxRoundPause. Those
	// rounds move the clients that a slower balancer sent back, and seldom disturb the clients that
	// have no better replica.
	firstRound    = time.Second
	maxRoundPause = time.Minute
)

// schedule decides when clients are dismissed. It does no I/O.
type schedule struct {
	last  time.Time // The start of the last round; zero before the first.
	next  time.Time // Zero while the replica is ready.
	pause time.Duration
}

// step returns the argument of Deps.Dismiss, and whether to call it.
func (s *schedule) step(unready bool, now time.Time) (before time.Time, due bool) {
	switch {
	case !unready:
		due = !s.last.IsZero()
		*s = schedule{}
		return time.Time{}, due
	case s.next.IsZero():
		s.pause = firstRound
		s.next = now.Add(firstRound)
	case !now.Before(s.next):
		s.pause = min(2*s.pause, maxRoundPause)
		s.last = now
		s.next = now.Add(s.pause)
	}
	return s.last, !s.last.IsZero()
}
