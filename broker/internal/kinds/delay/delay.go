// Package delay delivers messages that were sent with a delay level.
//
// Such messages wait in SCHEDULE_TOPIC_XXXX, which has one queue per level, so the messages of a
// queue become due in order. The master copies due messages to their real topics and appends the
// level's cursor with them. The next master continues from that cursor, and skips the messages
// whose copies reached the log without it (progress.go).
//
// A master measures delays on the monotonic clock (timeline.go). A message from an earlier master
// is due by the wall clock, but at the latest one full delay after this one began.
//
// Package waiting keeps the messages from retention. They keep their offsets, and so their order.
//
// Java: ScheduleMessageService.
package delay

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kind/waiting"
	"github.com/castor-mq/castor/broker/internal/metadata/orphan"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/state"
)

const (
	// minSleep and maxSleep bound the time between two scans of an idle queue.
	minSleep = 10 * time.Millisecond
	maxSleep = time.Second
	// retryInterval is the pause after a failed delivery.
	retryInterval = 500 * time.Millisecond
)

// Store is the part of store.Store that this package uses.
type Store interface {
	DelayOf(level int) time.Duration
	MaxDelayLevel() int
	Unit(q *queue.Queue, offset int64) (queue.Unit, error)
}

// Deps holds the dependencies of a Service.
type Deps struct {
	Tables    *state.Tables
	Queues    *queue.Set
	CommitLog *commitlog.Log
	Store     Store
	Journal   *journal.Journal
	Kept      *waiting.Service
	Clock     clock.Clock
	Log       *zap.Logger
	Removals  *removal.Ledger
	Orphans   *orphan.Service
	Config    func() *conf.Broker
	// Progress must be a projection of Store.
	Progress *Progress
	// Topic returns a topic's configuration, or nil.
	Topic func(name string) *body.TopicConfig
	// Delivered counts a delivered message.
	Delivered func(topic string, sizeBytes int)
}

// Service implements journal.MasterService. It is safe for concurrent use.
type Service struct {
	Deps
	retries retryIndex

	mu    sync.Mutex // It guards the fields below, and is held while a step reads the disk.
	term  *journal.Term
	batch *batch

	timeline timeline
	cursors  map[int32]int64 // by level: the next offset to deliver, counting unconfirmed appends
	heads    map[int32]head  // by level
}

// head is the unit of a message that was last read from its copy. A level's first message is looked
// at in every step, for hours.
type head struct {
	offset int64
	unit   queue.Unit
}

// New returns a service that the caller must register with the journal.
func New(d Deps) *Service {
	b := &batch{
		journal: d.Journal, kept: d.Kept, removals: d.Removals, topic: d.Topic, tables: d.Tables, notes: d.Orphans,
	}
	return &Service{Deps: d, batch: b}
}

// BeginTerm implements journal.Beginner.
func (s *Service) BeginTerm(t *journal.Term) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.term = t
	s.cursors = map[int32]int64{}
	s.heads = map[int32]head{}
	if !t.Continues() {
		s.timeline = timeline{}
	}
	s.sampleClocks()
}

// RunMaster implements journal.MasterService. Arrivals need not wake it, because it scans each
// queue again before the queue's delay has passed.
func (s *Service) RunMaster(ctx context.Context, t *journal.Term) error {
	return t.Run(ctx, journal.Job{
		OnFork: true, Log: s.Log.Error, Failure: "delayed messages are due and cannot be delivered; retrying",
		Step: func(context.Context) (time.Duration, error) { return s.step(t) },
	})
}

// step delivers at most one batch per level and returns the time until the next step.
func (s *Service) step(t *journal.Term) (wait time.Duration, err error) {
	defer s.Journal.Flush()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sampleClocks()
	wait = maxSleep
	for _, q := range s.levels() {
		levelWait, levelErr := s.deliver(t, q, nil)
		if levelErr != nil {
			levelWait = retryInterval
			err = errors.Join(err, fmt.Errorf("process the queue of delay level %d: %w", levelOf(q.ID), levelErr))
		}
		wait = min(wait, levelWait)
	}
	return wait, err
}

// sampleClocks extends the timeline. It reads the log, the wall clock and the monotonic clock in
// that order, so that a pause between two reads cannot make a message early.
func (s *Service) sampleClocks() {
	logEnd := s.CommitLog.Appended()
	storeMs := s.CommitLog.LastStoreTime()
	wallMs, at := s.term.Clock().Read()
	var maxDelay time.Duration
	for level := range s.Store.MaxDelayLevel() + 1 {
		maxDelay = max(maxDelay, s.Store.DelayOf(level))
	}
	skew := time.Duration(wallMs)*time.Millisecond - at
	s.timeline.observe(sample{logEnd: logEnd, at: at, skew: skew, ahead: storeMs > wallMs}, maxDelay)
}

// deliver appends one batch of a level's due messages, and of those that divert accepts unless it is nil.
func (s *Service) deliver(t *journal.Term, q *queue.Queue, divert journal.Divert) (time.Duration, error) {
	from, err := s.cursor(q)
	if err != nil {
		return 0, err
	}
	next, wait, err := s.collect(q, from, divert)
	if err != nil || next == from {
		return wait, err
	}
	write := func(entries []commitlog.Entry) error { return t.Append(entries, nil) }
	if s.Kept.Stuck(q, from) {
		write = t.AppendCopies
	} else if !s.Journal.MayDeliver() {
		return journal.RoomPollInterval, nil
	}
	if err := s.batch.Append(write, state.DelayOffsetPut(levelOf(q.ID), next)); err != nil {
		return 0, err
	}
	s.cursors[levelOf(q.ID)] = next
	drafts := s.batch.Drafts()
	for i := range drafts {
		if drafts[i].Topic != rocketmq.OutboxTopic && drafts[i].Topic != orphan.Topic {
			s.Delivered(drafts[i].Topic, drafts[i].Size())
		}
	}
	return wait, nil
}

// cursor returns the offset of the first undelivered message in q.
func (s *Service) cursor(q *queue.Queue) (int64, error) {
	level := levelOf(q.ID)
	next, ok := s.cursors[level]
	if !ok {
		next, _ = s.Tables.DelayOffset(level)
	}
	if first, err := s.Kept.First(q, next); next < first {
		if err != nil {
			return 0, err
		}
		s.Removals.Record("delayed messages", removal.Space, "delayed messages were deleted before they were "+
			"delivered: they were damaged, or retention passed them below format level 4",
			zap.Int32("level", level), zap.Int64("from", next), zap.Int64("to", first))
		s.cursors[level] = first
		return first, nil
	}
	return min(next, q.Max()), nil
}

// collect fills the batch with due messages. It returns the offset after them and the time until
// the next message can be due.
func (s *Service) collect(
	q *queue.Queue, from int64, divert journal.Divert,
) (next int64, wait time.Duration, err error) {
	s.batch.Reset()
	delay := s.Store.DelayOf(int(levelOf(q.ID)))
	deliveredBelow := s.Progress.deliveredBelow(levelOf(q.ID))
	var units [maxBatchMessages]queue.Unit
	for next = from; next < q.Max(); {
		n, err := s.readUnits(q, next, units[:])
		if err != nil {
			return 0, 0, err
		}
		for _, u := range units[:n] {
			if !u.Filler() && u.Phy >= deliveredBelow { // waiting.Gone is below it too.
				// In this topic, a unit's tag code is the message's due time.
				left := s.timeline.remaining(u.Phy, u.Tags, delay)
				mustWait := left > 0 && divert == nil
				if mustWait || s.batch.Full() {
					return next, left, nil
				}
				if err := s.batch.Add(q, next, u.Phy, s.early(left, divert)); errors.Is(err, errStays) {
					return next, max(left, minSleep), nil
				} else if err != nil {
					return 0, 0, err
				}
			}
			next++
		}
	}
	// An unconfirmed message is not in the queue yet, and is due in less than a full delay.
	return next, max(delay/2, minSleep), nil
}

// readUnits is q.Read for messages that may be left only as copies. The Phy of a lost one is
// waiting.Gone.
func (s *Service) readUnits(q *queue.Queue, offset int64, units []queue.Unit) (int, error) {
	if h, ok := s.heads[levelOf(q.ID)]; ok && h.offset == offset {
		units[0] = h.unit
		return 1, nil
	}
	n, err := q.Read(offset, units)
	// A unit that is too small for a record is a placeholder. It has neither log offset nor due time.
	placeholder := slices.IndexFunc(units[:n], func(u queue.Unit) bool { return u.Size < message.FixedSize })
	switch {
	case placeholder > 0:
		return placeholder, nil
	case placeholder < 0 && !errors.Is(err, queue.ErrRange):
		return n, err
	}
	units[0], err = s.Kept.Unit(q, offset)
	if placeholder == 0 && errors.Is(err, journal.ErrLost) {
		// Without a copy, the level waits while the store can restore the unit.
		if _, failure := s.Store.Unit(q, offset); failure != nil {
			return 0, failure
		}
	}
	if errors.Is(err, journal.ErrLost) {
		units[0].Phy = waiting.Gone
	} else if err != nil {
		return 0, err
	}
	s.heads[levelOf(q.ID)] = head{offset, units[0]}
	return 1, nil
}

// Waiting implements kind.Service.Waiting.
func (s *Service) Waiting() (list []waiting.Queue) {
	for _, q := range s.levels() {
		delivered, _ := s.Tables.DelayOffset(levelOf(q.ID))
		list = waiting.From(list, q, delivered)
	}
	return list
}

func levelOf(queueID int32) int32 { return queueID + 1 }
