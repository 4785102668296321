package store

import (
	"context"
	"errors"
	"math"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/cold"
	"github.com/castor-mq/castor/internal/lifecycle"
	"github.com/castor-mq/castor/store/index"
	"github.com/castor-mq/castor/store/queue"
)

const (
	// restoreSlice is how long a restore runs before it saves its progress and lets checks run.
	restoreSlice = 10 * time.Second
	// restoreFlushKeys is the number of restored keys after which the index is written.
	restoreFlushKeys = 1 << 18
)

// runCold follows the catalog on every replica.
func (s *Store) runCold(ctx context.Context) error {
	var scrubErr error
	scrubber, scrubbedAt, period := s.newObjectScrubber(), s.clk.Now(), s.cfg.Retention.Interval
	for range lifecycle.Ticks(ctx, s.clk, min(max(s.cfg.Retention.Interval, 10*time.Millisecond), time.Second), nil) {
		err := s.followCatalog(ctx)
		if s.clk.Now().Sub(scrubbedAt) >= period {
			bytes := min(float64(s.live.Load().cold.ScrubBytesPerSecond)*period.Seconds(), float64(s.cfg.SegmentSize))
			scrubErr, scrubbedAt = scrubber.step(ctx, int64(math.Ceil(bytes))), s.clk.Now()
		}
		err = errors.Join(err, scrubErr)
		if ctx.Err() != nil || errors.Is(err, errStartedOver) || s.cold.failing.Swap(err != nil) == (err != nil) {
			continue
		}
		if err != nil {
			s.log.Error("this replica cannot use cold storage; it keeps its local segments and retries", zap.Error(err))
		} else {
			s.log.Info("this replica can use cold storage again")
		}
	}
	return nil
}

// followCatalog drops expired units, checks new uploads, and restores missing units and keys.
func (s *Store) followCatalog(ctx context.Context) (err error) {
	if s.cold.catalog.load().Version == 0 {
		return nil
	}
	if s.MinPhyOffset() > s.cold.queuesFrom.Load() {
		err = s.dropExpired()
	}
	err = errors.Join(err, s.probeUnchecked(ctx))
	c, resets := s.coldSnapshot()
	if s.Dispatched() < s.JoinsAt() { // Some queues do not exist yet.
		return err
	}
	return errors.Join(err, s.restoreQueues(ctx, c, resets), s.restoreKeys(ctx, c, resets))
}

// queuesIncomplete reports whether the Min of a queue may still move down.
func (s *Store) queuesIncomplete() bool {
	replacing, c := s.cold.replacing.Load(), s.cold.catalog.load()
	return replacing || c.Active && c.Start < s.cold.queuesFrom.Load()
}

// restoreQueues prepends the units of cold segments to the queues, newest first.
func (s *Store) restoreQueues(ctx context.Context, c *cold.Catalog, resets int64) (err error) {
	if err := s.reviewSkippedQueues(ctx, c, resets); err != nil {
		return err
	}
	from, start, deletedAt := s.cold.queuesFrom.Load(), s.clk.Now(), map[string]int64{}
	if from > c.End { // The master is still uploading segments that this replica no longer has.
		return nil
	}
	missing := c.Segments[:len(c.Segments)-len(c.From(from))]
	for i := 0; i < len(c.Deletions) && len(missing) > 0; i++ {
		deletedAt[c.Deletions[i].Topic] = c.Deletions[i].At
	}
	for i := len(missing) - 1; i >= 0 && err == nil && s.clk.Now().Sub(start) < restoreSlice; i-- {
		var runs map[cold.QueueName]*queue.Run
		if runs, err = s.loadRuns(ctx, &missing[i], deletedAt); err == nil {
			err = s.updateCold(resets, func() error { return s.prependLocked(&missing[i], runs) })
		} else if s.isBadObject(&missing[i], err) {
			err = s.updateCold(resets, func() error { return s.skipQueuesLocked(&missing[i]) })
		}
	}
	return errors.Join(err, s.updateCold(resets, s.saveRestoredLocked))
}

// isBadObject reports whether an error comes from a fault that the scrubber will look at again.
func (s *Store) isBadObject(segment *cold.Segment, err error) bool {
	return cold.FaultOf(err) != "" && s.cold.reader.Fault(segment) != ""
}

func (s *Store) loadRuns(
	ctx context.Context, segment *cold.Segment, deletedAt map[string]int64,
) (map[cold.QueueName]*queue.Run, error) {
	summary, err := s.cold.reader.Summary(ctx, segment)
	if err != nil {
		return nil, err
	}
	runs := map[cold.QueueName]*queue.Run{}
	return runs, segment.EachEntry(summary, func(e *cold.Entry) error {
		if e.Phy < deletedAt[e.Queue.Topic] {
			return nil
		}
		run := runs[e.Queue]
		if run == nil {
			run = new(queue.Run)
			runs[e.Queue] = run
		}
		u := queue.Unit{Phy: e.Phy, Size: int32(e.Size), Tags: e.TagsHash}
		if e.DelayLevel >= 0 {
			u.Tags = e.StoreTimeMs + s.DelayOf(int(e.DelayLevel)).Milliseconds()
		}
		for i := range e.Messages {
			run.Add(e.QueueOffset+i, u)
		}
		return nil
	})
}

func (s *Store) prependLocked(segment *cold.Segment, runs map[cold.QueueName]*queue.Run) error {
	if segment.Base < s.MinPhyOffset() { // It expired during the download.
		return nil
	}
	if err := s.syncLogTo(s.Dispatched()); err != nil {
		return err
	}
	if _, err := s.Queues.Flush(false, s.Log.Flushed()); err != nil {
		return err
	}
	for name, run := range runs {
		if q := s.Queues.Get(name.Topic, name.ID); q != nil {
			if err := s.prependRun(q, run, segment); err != nil {
				return err
			}
		}
	}
	s.cold.queuesFrom.Store(segment.Base)
	return nil
}

func (s *Store) saveRestoredLocked() error {
	from := s.cold.queuesFrom.Load()
	if skipped := s.skippedQueues(); len(skipped) > 0 {
		from = max(from, skipped[0].End)
	}
	if from >= s.cold.progress.QueuesFrom {
		return nil
	}
	if _, err := s.Queues.Flush(true, s.Log.Flushed()); err != nil {
		return err
	}
	s.log.Info("consume queues restored from cold storage", zap.Int64("from", from),
		zap.Int64("logBytesLeft", max(from-s.MinPhyOffset(), 0)))
	return s.amendColdLocked(func(p *coldProgress) { p.QueuesFrom = from })
}

// unindexed returns the cold segments with keys that are in neither index, oldest first.
func (s *Store) unindexed(c *cold.Catalog) (missing []*cold.Segment) {
	if s.Index == nil || !s.cfg.Index {
		return nil
	}
	indexedFrom, _ := s.Index.Range()
	restoredTo := int64(-1)
	if x := s.cold.index.Load(); x != nil {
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
func (s *Store) restoreKeys(ctx context.Context, c *cold.Catalog, resets int64) error {
	if err := s.reviewSkippedKeys(ctx, c, resets); err != nil {
		return err
	}
	start := s.clk.Now()
	for _, segment := range s.unindexed(c) {
		summary, err := s.cold.reader.Summary(ctx, segment)
		if err == nil {
			err = s.updateCold(resets, func() error { return s.indexLocked(segment, summary) })
		} else if s.isBadObject(segment, err) {
			err = s.updateCold(resets, func() error { return s.skipKeysLocked(segment) })
		}
		if err != nil || s.clk.Now().Sub(start) >= restoreSlice {
			return err
		}
	}
	return nil
}

func (s *Store) writableColdIndexLocked() (*index.Index, error) {
	if s.cold.index.Load() == nil {
		if err := s.openColdIndex(); err != nil {
			return nil, err
		}
	}
	// Keys left by a failed attempt are written first, so that the index never has to drop any.
	x := s.cold.index.Load()
	_, err := x.Flush(false)
	return x, err
}

func (s *Store) indexLocked(segment *cold.Segment, summary []byte) error {
	x, err := s.writableColdIndexLocked()
	if err != nil {
		return err
	}
	pending := 0
	err = segment.EachEntry(summary, func(e *cold.Entry) (err error) {
		for _, hash := range e.KeyHashes {
			x.PutHash(hash, e.Phy, e.StoreTimeMs)
		}
		if pending += len(e.KeyHashes); pending >= restoreFlushKeys {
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
