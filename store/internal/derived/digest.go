package derived

import (
	"github.com/castor-mq/castor/store/projection"
	"github.com/castor-mq/castor/store/projection/digest"
)

// Digest computes the digests for the mark that ends at a log offset, and posts them. Dispatch calls it
// when it has applied that record, and goes on while they are computed from what was captured.
//
// No save may change the files in between, so the computation holds Saving, which Close waits for too.
// Dispatch must not wait for that lock. If it is taken the mark is left out, and the master logs another.
func (d *Files) Digest(end int64) {
	if !d.Saving.TryLock() {
		return
	}
	// After a start or a snapshot, some files are ahead of the record.
	if d.Log.Suspended.Load() || d.State.Applied() != end || d.Projections.Newest() > end {
		d.Saving.Unlock()
		return
	}
	began := d.Clock.Now()
	report := digest.Report{Mark: end, Parts: map[string]uint64{"queues": d.sumQueueEnds()}}
	captured := map[string]func() (uint64, error){"state": d.DB.Digest()}
	for _, p := range d.Projections.All {
		if digester, ok := p.Projection.(projection.Digester); ok {
			captured[p.Name()] = digester.Digest()
		}
	}
	go func() {
		defer d.Saving.Unlock()
		for part, compute := range captured {
			if compute == nil {
				continue
			}
			sum, err := compute()
			if err == nil {
				report.Parts[part] = sum
			}
			d.noteFailure(err)
		}
		d.Digests.Post(report, d.Clock.Now().Sub(began))
	}()
}

// sumQueueEnds leaves out where queues begin, which depends on the retention of each replica. Their
// units are checked against the log.
func (d *Files) sumQueueEnds() (sum uint64) {
	for _, q := range d.Queues.All() {
		if end := q.Max(); end > 0 {
			sum += digest.Of([]byte(q.Topic), int64(q.ID), end)
		}
	}
	return sum
}
