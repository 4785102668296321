package cold

import "time"

const (
	// overdueAfter is the time past its retention from which a segment's expiry is suspect.
	overdueAfter = 24 * time.Hour
	// overdueSpeed is how many times faster than they were written overdue segments expire.
	overdueSpeed = 10
	// maxOverdueWait bounds the wait for one segment. A change of master starts the wait over.
	maxOverdueWait = 6 * time.Hour
)

// expiryPacer slows down the expiry of overdue segments. A clock that is far ahead, or a mistyped
// retention, would otherwise delete the only copy of the whole history in one step.
type expiryPacer struct {
	waiting bool
	since   time.Time // The start of the wait for the oldest segment.
}

// due returns the end of the segments that may expire now, or 0.
func (e *expiryPacer) due(segments []Segment, pinned int64, p Policy) (to int64) {
	if !e.waiting {
		e.since = p.Now
	}
	e.waiting = false
	for _, s := range segments {
		if s.MaxTimeMs >= p.ExpiredBeforeMs || s.End > pinned {
			break
		}
		if s.MaxTimeMs < p.ExpiredBeforeMs-overdueAfter.Milliseconds() {
			waitMs := min((s.MaxTimeMs-s.MinTimeMs)/overdueSpeed, maxOverdueWait.Milliseconds())
			next := e.since.Add(time.Duration(waitMs) * time.Millisecond)
			e.waiting = p.Now.Before(next)
			if e.waiting {
				break
			}
			e.since = next
		}
		to = s.End
	}
	return to
}
