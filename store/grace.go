package store

import (
	"github.com/castor-mq/castor/store/internal/retention"
	"github.com/castor-mq/castor/store/projection/pins"
)

// Grace returns the deletion that a changed setting waits with. It may block on the disk.
func (s *Store) Grace() pins.Grace {
	_, grace := s.retention.InForce()
	return grace
}

// SparesOwed reports whether a lack of space deletes only below pins.Board.Spare. It may block on the disk.
func (s *Store) SparesOwed() bool {
	inForce, _ := s.retention.InForce()
	return s.retention.SparesOwed(inForce)
}

// SetGrace names the source of the retention that applies to unread messages until a deadline, which is 0 if
// no change waits. It must be called before Run.
func (s *Store) SetGrace(milder func() (_ Retention, untilMs int64)) {
	s.retention.Milder = func() (retention.Policy, int64) {
		r, untilMs := milder()
		return retention.Policy(r), untilMs
	}
}

// DeletesBelow estimates the log offset below which the retention deletes at a time, where it differs from a
// milder one. It may block on the disk.
func (s *Store) DeletesBelow(milder Retention, atMs int64) int64 {
	return s.retention.DeletesBelow(s.retention.Policy.Load(), new(retention.Policy(milder)), atMs)
}
