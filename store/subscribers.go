package store

import (
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/queue"
)

// AddArrivals subscribes a to arriving messages, after the earlier subscribers. A client counts as
// alone if any subscriber's BatchEnd says so. Call it before Run.
func (s *Store) AddArrivals(a Arrivals) {
	if s.arrivals != nil {
		a = &arrivalsPair{s.arrivals, a}
	}
	s.arrivals = a
}

// AddApplied subscribes f to changes of the state, under the rules of SetApplied.
func (s *Store) AddApplied(f func()) {
	earlier := s.onApply
	s.onApply = func() {
		if earlier != nil {
			earlier()
		}
		f()
	}
}

// AddHeld adds a hold on the log, under the rules of SetHeld. The lowest hold counts.
func (s *Store) AddHeld(f func() int64) {
	earlier := s.retention.Held
	s.retention.Held = f
	if earlier != nil {
		s.retention.Held = func() int64 { return min(earlier(), f()) }
	}
}

type arrivalsPair struct{ first, second Arrivals }

func (p *arrivalsPair) Arrived(q *queue.Queue, offset, tags int64, v *message.View) {
	p.first.Arrived(q, offset, tags, v)
	p.second.Arrived(q, offset, tags, v)
}

func (p *arrivalsPair) BatchEnd() bool {
	first := p.first.BatchEnd()
	second := p.second.BatchEnd()
	return first || second
}
