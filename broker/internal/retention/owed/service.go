package owed

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/kind/waiting"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/projection/pins"
	"github.com/castor-mq/castor/store/queue"
)

// The backlogs are looked at after the first interval, and after the second while a replica waits for them.
const interval, waitingInterval = 10 * time.Second, time.Second

// Backlog says from which offset a queue is owed to a consumer group.
type Backlog struct {
	Queue *queue.Queue
	From  int64
	Group string
	// InPlace means that consumers of this kind of topic cannot read copies.
	InPlace bool
}

func (b Backlog) waiting() waiting.Queue {
	return waiting.Queue{Queue: b.Queue, Ranges: []waiting.Range{{From: b.From, To: b.Queue.Max()}}, Unread: true}
}

// Store is the part of store.Store that this package uses.
type Store interface {
	Dispatched() int64
	Forked() bool
	OffsetByTime(q *queue.Queue, ms int64, b store.Boundary) (int64, error)
}

// Deps holds the dependencies of a Service.
type Deps struct {
	Store     Store
	CommitLog *commitlog.Log
	Pins      *pins.Board
	Copies    *waiting.Service
	Refusals  *limits.Refusals
	Log       *zap.Logger
	// Applies reports whether the broker's settings spare what is owed.
	Applies func() bool
	// Backlogs lists what the consumer groups are owed. A queue can occur once for each.
	Backlogs func() []Backlog
	// ExpiredMs returns the store time before which a message has expired.
	ExpiredMs func() int64
	// OtherPins returns the size of the pinned messages.
	OtherPins func() int64
}

// Service implements journal.MasterService. It is safe for concurrent use.
type Service struct {
	Deps
	report atomic.Pointer[Report]
}

// New returns a service that the caller must register with the journal.
func New(d Deps) *Service {
	s := &Service{Deps: d}
	s.report.Store(new(Report))
	return s
}

// Report returns the result of the last measurement.
func (s *Service) Report() Report { return *s.report.Load() }

// Admit implements kind.Service.Admit.
func (s *Service) Admit(m *kind.Send) error {
	topic := m.Topic.TopicName
	group, isRefused := s.report.Load().refused[topic]
	if !isRefused {
		return nil
	}
	s.Refusals.Add(limits.Kept, limits.Owner{})
	return code.New(code.ServiceNotAvailable, "%sthe messages of %s that %s has not consumed fill the disk; "+
		"start that consumer group, or give them up with %v", rocketmq.QuotaMarker, topic, group,
		cmdline.Build("castor consumer reset %s -topic %s -to latest", group, topic))
}

// RunMaster implements journal.MasterService.
func (s *Service) RunMaster(ctx context.Context, t *journal.Term) error {
	defer s.rest()
	m := master{Service: s, term: t}
	// A master with too few replicas goes on granting, because a follower may need room to catch up.
	return t.Run(ctx, journal.Job{
		Step: m.step, Wake: s.Pins.Shortage, OnFork: true, Log: s.Log.Warn,
		Failure: "the master cannot free CommitLog segments that have unread messages; retrying",
	})
}

func (s *Service) rest() {
	s.report.Store(new(Report))
	s.Pins.Spare.Store(0)
}

// Waiting lists the messages that are owed and can have copies. It may block.
func (s *Service) Waiting() (list []waiting.Queue) {
	if !s.Applies() {
		return nil
	}
	return copyable(s.list())
}

func copyable(backlogs []Backlog) (list []waiting.Queue) {
	for _, b := range backlogs {
		if !b.InPlace {
			list = append(list, b.waiting())
		}
	}
	return list
}

// list returns the longest backlog of each queue, without the copies of expired messages.
func (s *Service) list() []Backlog {
	list := s.Backlogs()
	slices.SortStableFunc(list, func(a, b Backlog) int {
		return cmp.Or(cmp.Compare(a.Queue.Topic, b.Queue.Topic), cmp.Compare(a.Queue.ID, b.Queue.ID),
			cmp.Compare(a.From, b.From))
	})
	list = slices.CompactFunc(list, func(a, b Backlog) bool { return a.Queue == b.Queue })
	expiredMs := s.ExpiredMs()
	for i, b := range list {
		if from, to := s.Copies.Span(b.Queue.Topic, b.Queue.ID, b.From); from < to {
			unexpired, _ := s.Store.OffsetByTime(b.Queue, expiredMs, store.Lower) // After a failure all count.
			list[i].From = max(b.From, unexpired)
		}
	}
	return slices.DeleteFunc(list, func(b Backlog) bool { return b.From >= b.Queue.Max() })
}

// master is one term of a Service.
type master struct {
	*Service
	term   *journal.Term
	meters map[*queue.Queue]*waiting.Meter
}

func (m *master) step(ctx context.Context) (time.Duration, error) {
	rooms := m.Pins.Rooms()
	capacity := m.Pins.Capacity()
	isRoomy := wanted(rooms) == 0 && m.CommitLog.End()-m.CommitLog.Min() < capacity/2
	if isRoomy || !m.Applies() {
		m.rest()
		m.meters = nil
		return interval, nil
	}
	limit := min(wanted(rooms), m.Store.Dispatched()) // The list covers all messages below this.
	list := m.list()
	spare, err := m.grant(list, limit)
	if err != nil {
		return waitingInterval, err
	}
	sizes, err := m.measure(ctx, list)
	if err != nil {
		return waitingInterval, err
	}
	pinned := m.OtherPins()
	m.report.Store(new(judge(sizes, pinned, capacity, m.Pins.IsShort())))
	if spare >= limit {
		return interval, nil
	}
	if m.Store.Forked() { // No copy would be confirmed.
		return waitingInterval, nil
	}
	segmentSize := m.CommitLog.SegmentSize()
	for spare < limit && isWorthCopying(rooms, spare, m.CommitLog.End(), segmentSize, totalOf(sizes)+pinned) {
		before := spare
		if err := m.Copies.CopyUnread(ctx, m.term, copyable(list), spare+segmentSize); err != nil {
			return waitingInterval, fmt.Errorf("copy the unread messages at offset %d: %w", spare, err)
		}
		if spare, err = m.grant(list, limit); err != nil || spare <= before {
			break
		}
	}
	return waitingInterval, err
}

// grant sets Spare to the start of the first segment that a backlog needs, and at most to limit.
func (m *master) grant(list []Backlog, limit int64) (spare int64, _ error) {
	spare = limit
	for _, b := range list {
		spare = min(spare, m.Copies.Oldest(b.waiting()))
	}
	spare -= spare % m.CommitLog.SegmentSize()
	if spare <= m.Pins.Spare.Load() {
		m.Pins.Spare.Store(spare)
		return spare, nil
	}
	if err := m.CommitLog.Flush(); err != nil {
		return 0, err
	}
	m.Pins.Spare.Store(spare)
	m.Pins.Retention.Send()
	return spare, nil
}

func (m *master) measure(ctx context.Context, list []Backlog) (sizes []size, _ error) {
	meters := map[*queue.Queue]*waiting.Meter{}
	for _, b := range list {
		meters[b.Queue] = cmp.Or(m.meters[b.Queue], new(waiting.Meter))
		bytes, err := m.Copies.Measure(ctx, b.waiting(), meters[b.Queue])
		if err != nil {
			return nil, fmt.Errorf("measure the backlog of %s: %w", b.Queue.Topic, err)
		}
		topic := b.Queue.Topic
		if parent, _, isLite := rocketmq.SplitLiteQueue(topic); isLite {
			topic = parent
		}
		sizes = append(sizes, size{topic, b.Group, bytes})
	}
	m.meters = meters
	return sizes, nil
}
