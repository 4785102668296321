package timer

import (
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/timer/index"
	"github.com/castor-mq/castor/message"
)

// Settlement returns the record that ends a timer whose delivered copy, v, goes to another broker.
// It returns nil if v is no such copy.
func Settlement(v *message.View) *message.Draft {
	origin, ok := journal.Origin(v, journal.OriginTimer)
	if !ok {
		return nil
	}
	d, f := new(message.Draft), parseFields(v.Properties())
	draftCancellation(d, index.Key{DueMs: f.dueMs, Phy: origin}, string(f.topic), weightOf(v, &f))
	return d
}

// Awaits reports whether the timer that a record settles is pending. It may block on the disk.
func (s *State) Awaits(v *message.View) (pending bool, err error) {
	origin, ok := journal.Origin(v, journal.OriginTimer)
	if !ok {
		return false, nil
	}
	k := index.Key{DueMs: parseFields(v.Properties()).dueMs, Phy: origin}
	err = s.index.Scan(k, func(e index.Entry) bool {
		pending = e.Key == k
		return false
	})
	return pending, err
}
