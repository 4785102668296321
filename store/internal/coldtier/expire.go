package coldtier

import (
	"cmp"
	"context"
	"errors"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/store/internal/lookup"
	"github.com/castor-mq/castor/store/queue"
)

// fewSearches is the number of queues that DropExpired searches itself. More would hold up the next deletion
// and crowd out the log. A reader that needs the Min of a queue before its turn calls Settle.
const fewSearches = 128

// DropExpired removes the queue units and index files of messages that are in neither tier.
func (t *Tier) DropExpired() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	oldest := t.MinPhyOffset()
	if err := t.amendLocked(func(p *progress) { p.QueuesFrom = max(p.QueuesFrom, oldest) }); err != nil {
		return err
	}
	from := max(t.queuesFrom.Load(), oldest)
	t.queuesFrom.Store(from)
	var err error
	// Units that are about to be restored must go at once.
	if wholly, partly := t.Queues.Expiring(from); from == oldest && len(partly) > fewSearches {
		t.leftBelow.Store(from)
		err = t.Queues.RaiseMin(from, wholly...)
		t.Expiring.Send()
	} else {
		err = t.Queues.CorrectMin(from)
	}
	if t.Index != nil {
		err = errors.Join(err, t.Index.RemoveBefore(oldest))
	}
	x := t.index.Load()
	if x == nil {
		return err
	}
	if _, last := x.Range(); last < oldest {
		return errors.Join(err, t.dropIndex())
	}
	return errors.Join(err, x.RemoveBefore(oldest))
}

func (t *Tier) unsettledBelow() int64 {
	return min(t.leftBelow.Load(), t.queuesFrom.Load(), t.MinPhyOffset())
}

// IsUnsettled reports whether DropExpired has left a queue, which may be nil, with the units of deleted messages.
func (t *Tier) IsUnsettled(q *queue.Queue) bool {
	if t.leftBelow.Load() == 0 || q == nil || q.IsView() {
		return false
	}
	first, _ := q.LogBounds()
	return q.Min() < q.Max() && first < t.unsettledBelow()
}

// Settle drops those units.
func (t *Tier) Settle(q *queue.Queue) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.IsUnsettled(q) {
		return nil
	}
	return t.Queues.RaiseMin(t.unsettledBelow(), q)
}

// RunExpiry searches the queues that DropExpired has left, until ctx ends.
func (t *Tier) RunExpiry(ctx context.Context, pacer *lookup.Pacer) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-t.Expiring:
		}
		if err := t.searchExpiring(ctx, pacer); err != nil && !errors.Is(err, errStartedOver) {
			t.Logger.Error("expired entries cannot be removed from the consume queues; the next expiry tries again",
				zap.Error(err))
		}
	}
}

func (t *Tier) searchExpiring(ctx context.Context, pacer *lookup.Pacer) (err error) {
	_, resets := t.Current()
	from := t.unsettledBelow()
	_, partly := t.Queues.Expiring(from)
	for _, q := range partly {
		if !pacer.Do(ctx, func() { err = cmp.Or(err, t.Settle(q)) }) {
			return nil
		}
	}
	return cmp.Or(err, t.update(resets, func() error { return t.Queues.CorrectMin(min(from, t.unsettledBelow())) }))
}
