package compact

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/state"
)

// maxPause lets a shorter interval take effect, and a failed pass be repeated.
const maxPause = 10 * time.Second

// agesIntervalMs is the least time between two records of the ages.
const agesIntervalMs = 60_000

// Store is the part of store.Store that this package uses.
type Store interface {
	Deleted(phy int64) bool
	Dispatched() int64
	Record(phy int64, buf []byte, v *message.View) ([]byte, error)
	OffsetByTime(q *queue.Queue, ms int64, b store.Boundary) (int64, error)
	Sync() error
}

// Service implements journal.MasterService.
type Service struct {
	Config    func() *conf.Broker
	Clock     clock.Clock
	Log       *zap.Logger
	Removals  *removal.Ledger
	Store     Store
	Tables    *state.Tables
	Queues    *queue.Set
	CommitLog *commitlog.Log
	Meta      *meta.Catalog
	State     *State
}

// RunMaster implements journal.MasterService.
func (s *Service) RunMaster(ctx context.Context, t *journal.Term) error {
	var passed time.Time
	var compacted meta.DerivedNames
	loggedMs := t.Clock().Ms()
	seen := loadAges(s.Tables, loggedMs)
	step := func(ctx context.Context) (time.Duration, error) {
		now := t.Clock().Now()
		interval := time.Duration(s.Config().CompactionScheduleInternal) * time.Millisecond
		dispatched := s.Store.Dispatched() // It is read first, so that no record seems older than it is.
		nowMs := t.Clock().Ms()
		keepMs := s.Config().CompactionDeleteRetentionMs
		seen = seen.with(sighting{Below: dispatched, Ms: nowMs}, keepMs)
		err := s.settle(t, compacted.Update(s.Meta.TopicsVersion(), s.Meta.Topics, nameIfCompacted))
		if now.Sub(passed) >= interval {
			failure := s.pass(ctx, t, seen.olderThan(keepMs, nowMs))
			if failure == nil && nowMs-loggedMs >= agesIntervalMs && s.State.hasMarkers() {
				loggedMs = nowMs
				failure = t.Commit(seen.change(nowMs))
			}
			if failure == nil {
				passed = now
			}
			err = errors.Join(err, failure)
		}
		return min(interval, maxPause), err
	}
	return t.Run(ctx, journal.Job{
		Step: step, Log: s.Log.Warn, Failure: "a topic cannot be compacted now; will retry",
	})
}

// nameIfCompacted returns the name of a topic that has the attribute.
func nameIfCompacted(config *body.TopicConfig) []string {
	if !rocketmq.IsCompacted(config.Attributes) {
		return nil
	}
	return []string{config.TopicName}
}

// settle makes every topic with the attribute ready. An earlier release has taken over such topics
// as ordinary ones, and an export or an adoption may have been the last thing to happen to one.
func (s *Service) settle(term *journal.Term, names []string) (failure error) {
	for _, name := range names {
		config := s.Meta.Topic(name)
		if config == nil || !rocketmq.IsCompacted(config.Attributes) {
			continue
		}
		var err error
		switch t, known := s.State.lookup(config.TopicName); {
		case known && t.status == exported:
			err = term.Commit(decision{verb: verbStatus, topicID: t.id, status: ready}.change(t.name))
		case !known || t.status == adopting:
			err = s.adopt(term, config)
		case !t.complete:
			err = s.Store.Sync()
		}
		if err != nil {
			failure = fmt.Errorf("prepare the compaction of topic %s: %w", config.TopicName, err)
		}
	}
	return failure
}

func (s *Service) adopt(term *journal.Term, config *body.TopicConfig) error {
	if err := term.Confirm(); err != nil { // The record that creates the topic may be half applied.
		return err
	}
	t, known := s.State.lookup(config.TopicName)
	if known && t.status != adopting {
		return nil
	}
	a := adoption{state: s.State, store: s.Store, tables: s.Tables, log: s.CommitLog, name: config.TopicName}
	a.commit = func(changes ...state.Change) error {
		skipped, err := s.Meta.CommitWhileCurrent(term, map[*body.TopicConfig][]state.Change{config: changes})
		if err == nil && skipped > 0 {
			err = errors.New("the topic's configuration has changed meanwhile")
		}
		return err
	}
	if err := a.begin(!known); err != nil {
		return err
	}
	for _, q := range queuesOf(s.Queues, a.name) {
		if err := a.addQueue(q); err != nil {
			return err
		}
	}
	if err := a.finish(); err != nil {
		return err
	}
	return s.Store.Sync()
}

// pass moves the horizons, and drops the markers that lie below a log offset.
func (s *Service) pass(ctx context.Context, term *journal.Term, expired int64) (failure error) {
	queues := 0
	for _, name := range s.State.Topics() {
		t, _ := s.State.lookup(name) // It precedes the queues, so that a decision never names a later topic.
		if !t.complete || ctx.Err() != nil {
			continue
		}
		var changes []state.Change
		stats := s.State.Queues(name)
		for _, q := range queuesOf(s.Queues, name) {
			d, err := s.decide(t.id, q, stats[q.ID], expired)
			if err != nil {
				failure = fmt.Errorf("find the obsolete messages in queue %d of %s: %w", q.ID, name, err)
			} else if d.horizon > stats[q.ID].Horizon || d.dropBelow > 0 {
				changes = append(changes, d.change(name))
			}
		}
		if err := term.Commit(changes...); err != nil {
			return err
		}
		queues += len(changes)
	}
	if queues > 0 {
		s.Removals.Record("compacted messages", removal.Expiry,
			"compaction drops the replaced messages and the old markers of deleted keys", zap.Int("queues", queues))
		// Readers and the next pass see a decision once it is in a checkpoint.
		failure = errors.Join(failure, s.Store.Sync())
	}
	return failure
}

func (s *Service) decide(topicID int64, q *queue.Queue, stats QueueStats, expired int64) (d decision, err error) {
	c := s.Config()
	d = decision{verb: verbCompact, topicID: topicID, queueID: q.ID, horizon: stats.Horizon}
	if d.horizon < q.Max() {
		beforeMs := clock.ExpiryMs(s.Clock) - int64(c.CompactionScheduleInternal)
		old, err := s.Store.OffsetByTime(q, beforeMs, store.Lower)
		d.horizon = max(d.horizon, old)
		if err != nil {
			return d, err
		}
	}
	// The last message of a queue stays. Readers such as RocketMQ Connect wait until they have seen it.
	below := min(d.horizon, stats.End-1)
	d.dropBelow, err = s.State.markersBefore(topicID, q.ID, below, expired)
	return d, err
}
