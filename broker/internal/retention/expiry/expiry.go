package expiry

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/longlock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/state"
)

// intervals is the pause between passes, in multiples of cleanResourceInterval.
const intervals = 6

// Replication is the part of ha.Mode that the service needs.
type Replication interface {
	CheckAck() error
}

// Store is the part of store.Store that this package uses.
type Store interface {
	MinOffset(q *queue.Queue) (int64, error)
	OffsetByTime(q *queue.Queue, ms int64, b store.Boundary) (int64, error)
}

// Unread is the part of unread.Service that this package uses.
type Unread interface {
	// Retentions gives the hours after which the messages of a topic are hidden, with the grace of any change.
	Retentions() func(*body.TopicConfig) int64
	// FirstKeptOfAll returns the offsets from which keep.unread keeps queues.
	FirstKeptOfAll() map[*queue.Queue]int64
}

// Service hides the messages of single topics before their segments are deleted. It implements
// journal.MasterService, and is safe for concurrent use.
type Service struct {
	Config      func() *conf.Broker
	Clock       clock.Clock
	Log         *zap.Logger
	Tables      *state.Tables
	Queues      *queue.Set
	Store       Store
	Journal     *journal.Journal
	Meta        *meta.Catalog
	Replication Replication
	Removals    *removal.Ledger
	// KeepEmptied keeps aside what brings back topics that are about to be emptied. It may be nil.
	KeepEmptied func(term *journal.Term, name string, topics []string) error
	// Unread may be nil.
	Unread Unread

	emptying longlock.Mutex // Keeps an earlier call of Empty from lowering the offsets of a later one.
}

// Admit returns the reason why a topic cannot have a retention of this many hours, if there is one.
func Admit(c *conf.Broker, hours int64) error {
	switch {
	case c.ColdStorePath == "" && hours > int64(c.FileReservedTime):
		return fmt.Errorf("without cold storage a topic's retention cannot exceed fileReservedTime, which is %d hours",
			c.FileReservedTime)
	case c.ColdStorePath != "" && hours > int64(c.ColdStoreMaxReserveTime):
		return fmt.Errorf("a topic's retention cannot exceed coldStoreMaxReserveTime, which is %d hours",
			c.ColdStoreMaxReserveTime)
	}
	return nil
}

// RunMaster implements journal.MasterService.
func (s *Service) RunMaster(ctx context.Context, t *journal.Term) error {
	interval := intervals * max(time.Duration(s.Config().CleanResourceInterval), 10) * time.Millisecond
	return t.Run(ctx, journal.Job{
		Delay: interval, Log: s.Log.Warn, Failure: "messages stay visible beyond the reserve.time of their topic",
		Step: func(ctx context.Context) (time.Duration, error) { return interval, s.pass(ctx, t) },
	})
}

// pass logs the offset below which messages are hidden, for each queue of a topic that has a
// reserve.time or had one. That offset may also fall.
func (s *Service) pass(ctx context.Context, term *journal.Term) (failure error) {
	hidden := s.Tables.HiddenTopics()
	nowMs := clock.ExpiryMs(s.Clock)
	if len(hidden) == 0 && s.Meta.LongestReserveHours() == 0 {
		return nil
	}
	changes := map[*body.TopicConfig][]state.Change{}
	var firstKept map[*queue.Queue]int64
	if s.Unread != nil {
		firstKept = s.Unread.FirstKeptOfAll()
	}
	var count int64 // The visible messages that the changes hide.
	topics := s.Meta.Topics()
	hoursOf := meta.ReserveHours
	if s.Unread != nil {
		hoursOf = s.Unread.Retentions()
	}
	for _, t := range topics {
		hours := hoursOf(t)
		_, hasHidden := slices.BinarySearch(hidden, t.TopicName)
		needsPass := hours != 0 || hasHidden
		if !needsPass || !s.Meta.CanHide(t.TopicName) {
			continue
		}
		for _, q := range s.queues(t.TopicName) {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			below, err := s.expiredBelow(q, nowMs, hours)
			if first, kept := firstKept[q]; kept {
				below = min(below, first)
			}
			if old, _ := s.Tables.Hidden(q.Topic, q.ID); err != nil {
				failure = fmt.Errorf("find the expired messages in queue %d of %s: %w", q.ID, q.Topic, err)
			} else if below != old {
				changes[t] = append(changes[t], state.ExpiredPut(q.Topic, q.ID, below))
				low, _ := s.Store.MinOffset(q) // Only the count depends on it.
				count += max(below-low, 0)
			}
		}
	}
	if len(changes) == 0 {
		return failure
	}
	skipped, err := s.Meta.CommitWhileCurrent(term, changes) // The next pass deals with the skipped topics.
	if err == nil && skipped < len(changes) && count > 0 {
		s.Removals.Record("messages", removal.Expiry, "messages are hidden after the reserve.time of their topic",
			zap.Int("topics", len(changes)-skipped), zap.Int64("messages", count))
	}
	return errors.Join(err, failure)
}

// expiredBelow returns the offset below which the messages of q are older than hours. It returns 0
// for a topic without a reserve.time, which hides nothing.
func (s *Service) expiredBelow(q *queue.Queue, nowMs, hours int64) (int64, error) {
	if hours == 0 {
		return 0, nil
	}
	return s.Store.OffsetByTime(q, nowMs-hours*time.Hour.Milliseconds(), store.Lower)
}

// queues returns the queues that consumers read. The outboxes of a static topic are not among them.
func (s *Service) queues(topic string) []*queue.Queue {
	t := s.Queues.Topic(topic)
	if t == nil {
		return nil
	}
	return slices.DeleteFunc(t.Queues(), func(q *queue.Queue) bool {
		return q.ID >= rocketmq.MaxStaticQueues && s.Meta.QueueMapping(topic) != nil
	})
}

// Empty hides the confirmed messages of a topic and the retries of its POP consumers. It blocks,
// and returns the number of the topic's messages that were visible.
func (s *Service) Empty(topic string) (count int64, _ error) {
	s.emptying.Lock()
	defer s.emptying.Unlock()
	term := s.Journal.Active()
	switch {
	case term == nil || s.Journal.Forked():
		return 0, brokerapi.ErrNotMaster
	case s.Meta.Topic(topic) == nil:
		return 0, meta.UnknownTopic(topic)
	case s.Meta.IsImplied(topic):
		return 0, code.New(code.InvalidParameter, "an LMQ cannot be emptied; delete it, or empty its parent topic")
	case !s.Meta.CanHide(topic):
		return 0, code.New(code.InvalidParameter, "the topic %s holds the broker's own records, and cannot be emptied",
			topic)
	}
	if err := s.Meta.CheckUnprotected(s.Meta.WithPopRetries(topic)...); err != nil {
		return 0, err
	}
	if s.KeepEmptied != nil {
		if err := s.KeepEmptied(term, topic, s.Meta.WithPopRetries(topic)); err != nil {
			return 0, err
		}
	}
	changes := map[*body.TopicConfig][]state.Change{}
	for _, name := range s.Meta.WithPopRetries(topic) {
		t := s.Meta.Topic(name)
		for _, q := range s.queues(name) {
			low, _ := s.Store.MinOffset(q) // Only the count depends on it.
			end := q.Max()
			if t != nil {
				changes[t] = append(changes[t], state.EmptiedPut(q.Topic, q.ID, end))
			}
			if name == topic {
				count += end - low
			}
		}
	}
	if skipped, err := s.Meta.CommitWhileCurrent(term, changes); err != nil {
		return 0, err
	} else if skipped > 0 {
		return 0, code.New(code.SystemBusy, "the topic %s has changed meanwhile; try again", topic)
	}
	s.Removals.Record("messages", removal.Command, "topic emptied",
		zap.String("topic", topic), zap.Int64("messages", count))
	return count, s.Replication.CheckAck()
}

// Hidden returns the number of a topic's messages that are stored and hidden.
func (s *Service) Hidden(topic string) (count int64) {
	for _, q := range s.queues(topic) {
		low, _ := s.Store.MinOffset(q)
		count += max(low-q.Min(), 0)
	}
	return count
}
