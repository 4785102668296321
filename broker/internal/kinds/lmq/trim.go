package lmq

import (
	"cmp"
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
)

const trimInterval = time.Second

// Retention says which part of the log is gone. A store.Store is one.
type Retention interface {
	MinPhyOffset() int64
	Deleted(phy int64) bool
}

// RunTrim follows the start of the log until ctx ends. Every replica runs it.
func (t *Table) RunTrim(ctx context.Context, clk clock.Clock, log *zap.Logger, r Retention) error {
	done := int64(0)
	failing := false
	for range lifecycle.Ticks(ctx, clk, trimInterval, nil) {
		to := r.MinPhyOffset()
		if to == done {
			continue
		}
		err := t.trim(ctx, to, r.Deleted)
		if err != nil && !failing && ctx.Err() == nil {
			log.Warn("cannot remove expired messages from the index of the light message queues; will retry",
				zap.Error(err))
		}
		failing = err != nil
		if !failing {
			done = to
		}
	}
	return nil
}

// trim drops the units of the messages below a log offset. Until then a read finds those units, and
// skips their messages.
func (t *Table) trim(ctx context.Context, floor int64, deleted func(phy int64) bool) error {
	t.mu.Lock()
	t.logStart = floor
	t.mu.Unlock()
	for from := slot(1); from != none; {
		var err error
		from, err = t.trimSome(from, floor, deleted)
		if err != nil || ctx.Err() != nil {
			return cmp.Or(err, ctx.Err())
		}
	}
	return nil
}

// trimSome trims the queues of one transaction, and returns the slot at which to go on, or none.
func (t *Table) trimSome(from slot, floor int64, deleted func(phy int64) bool) (slot, error) {
	t.writing.Lock()
	defer t.writing.Unlock()
	if !deleted(floor - 1) { // A snapshot brings the units before it brings the catalog of cold storage.
		return none, nil
	}
	var queues []trimmed
	t.mu.Lock()
	for ; from <= t.entries.end && len(queues) < rowsPerCommit; from++ {
		if e := t.entries.at(from); e.min < e.next && int64(e.firstMiB)<<20 < floor {
			queues = append(queues, trimmed{id: from, created: e.created})
		}
	}
	t.mu.Unlock()
	if len(queues) == 0 || !t.file.IsOpen() {
		return none, nil
	}
	if err := trimUnits(&t.file, queues, floor); err != nil {
		return none, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, q := range queues {
		e := t.entries.at(q.id)
		if e.created != q.created {
			continue
		}
		if !q.found {
			q.min = t.tail.start(e)
			q.phy = floor
		}
		if q.min > e.min || mebibytes(q.phy) > e.firstMiB {
			e.min = max(e.min, q.min)
			e.firstMiB = mebibytes(q.phy)
			t.changed.add(q.id)
		}
	}
	return from, nil
}
