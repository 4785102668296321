package coldtier

import (
	"context"
	"math"
	"slices"
	"sort"
	"sync"

	"github.com/castor-mq/castor/store/cold"
	"github.com/castor-mq/castor/store/index"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// A restore skips the objects that have a fault, and is repeated when one of them comes back.
//
// The saved progress of the queues stays above the newest skipped object, so a restart drops the
// units below it and no file depends on what follows. The index has an entry under skippedKey for
// each object that it lacks.

const (
	// UnrestoredSize marks the unit of a message in a skipped object. No record is so small.
	UnrestoredSize = 1
	skippedKey     = "skipped"
)

// queueOffsets holds a log offset for each of some queues. It is safe for concurrent use.
type queueOffsets struct {
	mu      sync.Mutex
	offsets map[*queue.Queue]int64
}

func (o *queueOffsets) get(q *queue.Queue) (int64, bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	offset, ok := o.offsets[q]
	return offset, ok
}

func (o *queueOffsets) set(q *queue.Queue, offset int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.offsets == nil {
		o.offsets = map[*queue.Queue]int64{}
	}
	o.offsets[q] = offset
}

func (o *queueOffsets) clear() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.offsets = nil
}

// skippedQueues returns the objects whose units the queues lack, newest first.
func (t *Tier) skippedQueues() []*cold.Segment {
	if skipped := t.skipped.Load(); skipped != nil {
		return *skipped
	}
	return nil
}

func (t *Tier) skipQueuesLocked(segment *cold.Segment) error {
	if len(t.skippedQueues()) == 0 {
		t.reached.clear()
	}
	skipped := append(slices.Clip(t.skippedQueues()), segment)
	t.skipped.Store(&skipped)
	t.queuesFrom.Store(max(segment.Base, t.MinPhyOffset()))
	return nil
}

// SkippedBelow returns the newest skipped object that may hold messages below the Min of q, or nil.
func (t *Tier) SkippedBelow(q *queue.Queue) *cold.Segment {
	skipped := t.skippedQueues()
	if len(skipped) == 0 {
		return nil
	}
	i := 0
	if from, ok := t.reached.get(q); ok {
		i = sort.Search(len(skipped), func(i int) bool { return skipped[i].Base < from })
	}
	if i == len(skipped) {
		return nil
	}
	return skipped[i]
}

// prependRun prepends the units that a queue has in a segment. The offsets between them and the
// queue's Min belong to skipped objects if there are any, and otherwise to messages that are gone.
func (t *Tier) prependRun(q *queue.Queue, run *queue.Run, segment *cold.Segment) error {
	var gap queue.Unit
	if skipped := t.SkippedBelow(q); skipped != nil {
		gap = queue.Unit{Phy: skipped.Base, Size: UnrestoredSize}
	}
	if err := q.PrependGap(run, gap, t.Log.Min()-segment.Base); err != nil {
		return err
	}
	err := q.Prepend(run)
	if err == nil && len(t.skippedQueues()) > 0 {
		t.reached.set(q, segment.Base)
	}
	return err
}

// cameBack reports whether the summary of a skipped object can be read now.
func (t *Tier) cameBack(ctx context.Context, segment *cold.Segment) bool {
	if t.Reader.Fault(segment) != "" {
		return false
	}
	_, err := t.Reader.Summary(ctx, segment)
	return err == nil
}

// reviewSkippedQueues forgets the skipped objects that have expired. If one has come back, or was
// given up or replaced, it takes the restore back to above all of them: an unrestored unit may
// belong to any.
func (t *Tier) reviewSkippedQueues(ctx context.Context, c *cold.Catalog, resets int64) error {
	skipped := t.skippedQueues()
	if len(skipped) == 0 {
		return nil
	}
	live := skipped[:sort.Search(len(skipped), func(i int) bool { return skipped[i].End <= c.Start })]
	changed := slices.ContainsFunc(live, func(segment *cold.Segment) bool {
		now := c.Find(segment.Base)
		return now == nil || now.Key != segment.Key || t.cameBack(ctx, segment)
	})
	return t.update(resets, func() error {
		if !changed {
			t.skipped.Store(&live)
			return nil
		}
		from := max(live[0].End, t.queuesFrom.Load())
		t.queuesFrom.Store(from)
		err := t.Queues.CorrectMin(from)
		if err == nil {
			t.forgetSkippedLocked()
		}
		return err
	})
}

func (t *Tier) forgetSkippedLocked() {
	t.skipped.Store(nil)
	t.reached.clear()
}

// skippedKeys returns the listed objects whose keys the cold index lacks.
func (t *Tier) skippedKeys(c *cold.Catalog) (skipped []*cold.Segment) {
	if marks := t.skipMarks.Load(); marks != nil {
		for _, phy := range *marks {
			segment := c.Find(phy)
			if segment == nil {
				continue
			}
			// The object that replaces a skipped one may lack its last keyed record.
			lostInHole := segment.LastKeyed < phy && len(segment.Holes) > 0
			if segment.LastKeyed == phy || lostInHole {
				skipped = append(skipped, segment)
			}
		}
	}
	return skipped
}

func (t *Tier) loadSkipMarks(x *index.Index) error {
	var marks []int64
	defer t.skipMarks.Store(&marks)
	return x.Query(state.Topic, skippedKey, math.MaxInt, 0, math.MaxInt64, func(phy int64) bool {
		marks = append(marks, phy)
		return true
	})
}

func (t *Tier) skipKeysLocked(segment *cold.Segment) error {
	x, err := t.writableIndexLocked()
	if err != nil {
		return err
	}
	marks := []int64{segment.LastKeyed}
	if old := t.skipMarks.Load(); old != nil {
		marks = append(marks, *old...)
	}
	t.skipMarks.Store(&marks)
	x.PutHash(index.HashTopic(state.Topic).KeyHash([]byte(skippedKey)), segment.LastKeyed, segment.MaxTimeMs)
	x.SetIndexed(segment.End)
	_, err = x.Flush(true)
	return err
}

// reviewSkippedKeys drops the cold index if an object has come back: it only grows at its end.
func (t *Tier) reviewSkippedKeys(ctx context.Context, c *cold.Catalog, resets int64) error {
	if !slices.ContainsFunc(t.skippedKeys(c), func(segment *cold.Segment) bool { return t.cameBack(ctx, segment) }) {
		return nil
	}
	return t.update(resets, t.dropIndex)
}
