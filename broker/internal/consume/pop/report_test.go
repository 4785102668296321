package pop_test

import "github.com/castor-mq/castor/broker/internal/kind"

func (f *fixture) progress() kind.ProgressFunc {
	return f.Offsets.Progress(&kind.Table{{Progress: f.service.Progress}})
}

// leases returns the number of G's leases in queue 0, the oldest of them, and the offset of the next pop.
func (f *fixture) leases(topic string) (count, oldest, next int64) {
	p := f.service.Progress("G", topic, make([]kind.Position, 1))[0]
	return p.Leased, p.OldestLease, p.Popped
}
