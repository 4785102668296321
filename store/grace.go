package store

import "github.com/castor-mq/castor/internal/storage/projection/pins"

// Grace returns the deletion that a changed setting waits with. It may block on the disk.
func (s *Store) Grace() pins.Grace {
	_, grace := s.retention.InForce()
	return grace
}
