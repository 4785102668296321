package coldtier

import (
	"context"
	"errors"
	"math"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/store/cold"
	"github.com/castor-mq/castor/store/index"
	"github.com/castor-mq/castor/store/internal/units"
	"github.com/castor-mq/castor/store/queue"
)

const (
	// restoreSlice is how long a restore runs before it saves its progress and lets checks run.
	restoreSlice = 10 * time.Second
	// restoreFlushKeys is the number of restored keys after which the index is written.
	restoreFlushKeys = 1 << 18
)

// Run follows the catalog on every replica until ctx ends, and scrubs objects once in a period.
func (t *Tier) Run(ctx context.Context, period time.Duration) error {
	var scrubErr error
	scrubber := t.NewScrubber()
	scrubbedAt := t.Clock.Now()
	for range lifecycle.Ticks(ctx, t.Clock, min(max(period, 10*time.Millisecond), time.Second), nil) {
		err := t.FollowCatalog(ctx)
		if t.Clock.Now().Sub(scrubbedAt) >= period {
			bytes := min(float64(t.Live.Load().ScrubBytesPerSecond)*period.Seconds(), float64(t.Log.SegmentSize()))
			scrubErr = scrubber.Step(ctx, int64(math.Ceil(bytes)))
			scrubbedAt = t.Clock.Now()
		}
		err = errors.Join(err, scrubErr)
		if ctx.Err() != nil || errors.Is(err, errStartedOver) {
			continue
		}
		former := t.failure.Swap(&err)
		if wasFailing := former != nil && *former != nil; err != nil && !wasFailing {
			t.Logger.Error("this replica cannot use cold storage; it keeps its local segments and retries",
				zap.Error(err))
		} else if err == nil && wasFailing {
			t.Logger.Info("this replica can use cold storage again")
		}
	}
	return nil
}

// FollowCatalog drops expired units, checks new uploads, and restores missing units and keys.
func (t *Tier) FollowCatalog(ctx context.Context) (err error) {
	if !t.everUsed() {
		return nil
	}
	if t.MinPhyOffset() > t.queuesFrom.Load() {
		err = t.DropExpired()
	}
	err = errors.Join(err, t.probeUnchecked(ctx))
	c, resets := t.Current()
	if !t.Log.Replayed() {
		return err
	}
	return errors.Join(err, t.RestoreQueues(ctx, c, resets), t.restoreKeys(ctx, c, resets))
}

// queuesIncomplete reports whether the Min of a queue may still move down.
func (t *Tier) queuesIncomplete() bool {
	replacing := t.replacing.Load()
	c := t.Catalog()
	lacksColdUnits := c.Active && c.Start < t.queuesFrom.Load()
	return replacing || lacksColdUnits || t.LacksUnits()
}

// RestoreQueues prepends the units of cold segments to the queues, newest first.
func (t *Tier) RestoreQueues(ctx context.Context, c *cold.Catalog, resets int64) (err error) {
	if err := t.reviewSkippedQueues(ctx, c, resets); err != nil {
		return err
	}
	from := t.queuesFrom.Load()
	start := t.Clock.Now()
	deletedAt := map[string]int64{}
	if from > c.End { // The master is still uploading segments that this replica no longer has.
		return nil
	}
	missing := c.Before(from)
	for i := 0; i < len(c.Deletions) && len(missing) > 0; i++ {
		deletedAt[c.Deletions[i].Topic] = c.Deletions[i].At
	}
	for i := len(missing) - 1; i >= 0 && err == nil && t.Clock.Now().Sub(start) < restoreSlice; i-- {
		var runs map[cold.QueueName]*queue.Run
		runs, err = t.loadRuns(ctx, &missing[i], deletedAt)
		if err == nil {
			err = t.update(resets, func() error { return t.prependLocked(&missing[i], runs) })
		} else if t.isBadObject(&missing[i], err) {
			err = t.update(resets, func() error { return t.skipQueuesLocked(&missing[i]) })
		}
	}
	return errors.Join(err, t.update(resets, t.saveRestoredLocked))
}

// isBadObject reports whether an error comes from a fault that the scrubber will look at again.
func (t *Tier) isBadObject(segment *cold.Segment, err error) bool {
	return cold.FaultOf(err) != "" && t.Reader.Fault(segment) != ""
}

func (t *Tier) loadRuns(
	ctx context.Context, segment *cold.Segment, deletedAt map[string]int64,
) (map[cold.QueueName]*queue.Run, error) {
	summary, err := t.Reader.Summary(ctx, segment)
	if err != nil {
		return nil, err
	}
	runs := map[cold.QueueName]*queue.Run{}
	return runs, segment.EachEntry(summary, func(e *cold.Entry) error {
		current := e.Phy >= deletedAt[e.Queue.Topic]
		if ranges, restored := t.State.Restored(e.Queue.Topic); restored {
			current = ranges.Contains(e.Phy)
		}
		if current {
			t.addUnits(runs, e)
		}
		return nil
	})
}

func (t *Tier) addUnits(runs map[cold.QueueName]*queue.Run, e *cold.Entry) {
	run := runs[e.Queue]
	if run == nil {
		run = new(queue.Run)
		runs[e.Queue] = run
	}
	u := queue.Unit{Phy: e.Phy, Size: int32(e.Size), Tags: e.TagsHash}
	if e.DelayLevel >= 0 {
		u.Tags = e.StoreTimeMs + units.Delay(t.DelayLevels, int(e.DelayLevel)).Milliseconds()
	}
	for i := range e.Messages {
		run.Add(e.QueueOffset+i, u)
	}
}

func (t *Tier) prependLocked(segment *cold.Segment, runs map[cold.QueueName]*queue.Run) error {
	if segment.Base < t.MinPhyOffset() { // It expired during the download.
		return nil
	}
	if err := t.Log.Sync(t.Log.Dispatched.Load()); err != nil {
		return err
	}
	if _, err := t.Queues.Flush(false, t.Log.Flushed()); err != nil {
		return err
	}
	for name, run := range runs {
		if q := t.Queues.Get(name.Topic, name.ID); q != nil {
			if err := t.prependRun(q, run, segment); err != nil {
				return err
			}
		}
	}
	t.queuesFrom.Store(segment.Base)
	return nil
}

func (t *Tier) saveRestoredLocked() error {
	from := t.queuesFrom.Load()
	if skipped := t.skippedQueues(); len(skipped) > 0 {
		from = max(from, skipped[0].End)
	}
	if from >= t.progress.QueuesFrom {
		return nil
	}
	if _, err := t.Queues.Flush(true, t.Log.Flushed()); err != nil {
		return err
	}
	t.Logger.Info("consume queue entries restored for messages that are in cold storage or on other replicas",
		zap.Int64("from", from),
		zap.Int64("logBytesLeft", max(from-t.MinPhyOffset(), 0)))
	return t.amendLocked(func(p *progress) { p.QueuesFrom = from })
}

// unindexed returns the cold segments with keys that are in neither index, oldest first.
func (t *Tier) unindexed(c *cold.Catalog) (missing []*cold.Segment) {
	if t.Index == nil || !t.Indexing {
		return nil
	}
	indexedFrom, _ := t.Index.Range()
	restoredTo := int64(-1)
	if x := t.index.Load(); x != nil {
		_, restoredTo = x.Range()
	}
	segments := c.From(restoredTo)
	for i := 0; i < len(segments) && segments[i].FirstKeyed < indexedFrom; i++ {
		if segments[i].LastKeyed > restoredTo {
			missing = append(missing, &segments[i])
		}
	}
	return missing
}

// restoreKeys appends missing keys to the cold index. The main index takes only newer records.
func (t *Tier) restoreKeys(ctx context.Context, c *cold.Catalog, resets int64) error {
	if err := t.reviewSkippedKeys(ctx, c, resets); err != nil {
		return err
	}
	start := t.Clock.Now()
	for _, segment := range t.unindexed(c) {
		summary, err := t.Reader.Summary(ctx, segment)
		if err == nil {
			err = t.update(resets, func() error { return t.indexLocked(segment, summary) })
		} else if t.isBadObject(segment, err) {
			err = t.update(resets, func() error { return t.skipKeysLocked(segment) })
		}
		if err != nil || t.Clock.Now().Sub(start) >= restoreSlice {
			return err
		}
	}
	return nil
}

func (t *Tier) writableIndexLocked() (*index.Index, error) {
	if t.index.Load() == nil {
		if err := t.openIndex(); err != nil {
			return nil, err
		}
	}
	// Keys left by a failed attempt are written first, so that the index never has to drop any.
	x := t.index.Load()
	_, err := x.Flush(false)
	return x, err
}

func (t *Tier) indexLocked(segment *cold.Segment, summary []byte) error {
	x, err := t.writableIndexLocked()
	if err != nil {
		return err
	}
	pending := 0
	err = segment.EachEntry(summary, func(e *cold.Entry) (err error) {
		for _, hash := range e.KeyHashes {
			x.PutHash(hash, e.Phy, e.StoreTimeMs)
		}
		pending += len(e.KeyHashes)
		if pending >= restoreFlushKeys {
			x.SetIndexed(e.Phy + e.Size)
			pending = 0
			_, err = x.Flush(false)
		}
		return err
	})
	if err == nil {
		x.SetIndexed(segment.End)
		_, err = x.Flush(true)
	}
	return err
}
