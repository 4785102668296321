package owed

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/kind/waiting"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/projection/pins"
	"github.com/castor-mq/castor/store/queue"
)

// The backlogs are looked at after the first interval, and after the second while a replica waits for them.
const interval, waitingInterval = 10 * time.Second, time.Second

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
	// EachBacklog calls a function for what the consumer groups are owed. A queue can occur once for each.
	EachBacklog func(func(Backlog))
	// ExpiredMs returns the store time before which a message has expired.
	ExpiredMs func() int64
	// OtherPins returns the size of the pinned messages.
	OtherPins func() int64
	// KeptBytes returns the part of Pins.Kept that lies in the queues of a topic.
	KeptBytes func(topic string) int64
}

// Service implements journal.MasterService. It is safe for concurrent use.
type Service struct {
	Deps
	// MaxLight is the number of LMQs and lite topics that can get copies. It bounds the memory of those.
	MaxLight atomic.Int32
	report   atomic.Pointer[Report]
}

// New returns a service that the caller must register with the journal.
func New(d Deps) *Service {
	s := &Service{Deps: d}
	s.MaxLight.Store(100_000)
	s.report.Store(new(Report))
	return s
}

// Report returns the result of the last measurement.
func (s *Service) Report() Report { return *s.report.Load() }

// Admit implements kind.Service.Admit.
func (s *Service) Admit(m *kind.Send) error {
	refused := s.report.Load().refused
	if len(refused) == 0 {
		return nil
	}
	topic := m.Topic.TopicName
	name := firstRefused(refused, m)
	if name == "" {
		return nil
	}
	group := refused[name]
	remedy := cmdline.Build("castor consumer reset %s -topic %s -to latest", group, name)
	if name != topic {
		remedy = cmdline.Build("castor admin resetOffsetByTime -g %s -c %s -t %s -s now", group, topic, name)
	}
	s.Refusals.Add(limits.Kept, m.Owner)
	return code.New(code.ServiceNotAvailable, "%sthe messages of %s that %s has not consumed fill the disk; "+
		"start that consumer group, or give them up with %v", rocketmq.QuotaMarker, name, group, remedy)
}

// firstRefused returns the topic of a message or one of its LMQs if that takes no sends, and otherwise "". Package
// lmq has already named the queue of a lite topic among the LMQs.
func firstRefused(refused map[string]string, m *kind.Send) (name string) {
	topic := m.Topic.TopicName
	if _, isRefused := refused[topic]; isRefused {
		return topic
	}
	rocketmq.EachListed(m.Lookup(message.PropMultiDispatch), func(item []byte) {
		_, isRefused := refused[string(item)]
		if isRefused && name == "" && rocketmq.IsLMQ(string(item)) && rocketmq.FeedsLMQs(topic) {
			name = string(item)
		}
	})
	return name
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
	s.Pins.OnlyOwed.Store(0)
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
	list, rest := m.list()
	limit = min(limit, rest.oldest)
	spare, err := m.grant(list, limit)
	if err != nil {
		return waitingInterval, err
	}
	sizes, err := m.measure(ctx, list)
	if err != nil {
		return waitingInterval, err
	}
	if rest.group != "" { // No copy frees any of the log from there on.
		sizes = append(sizes, size{rest.topic, rest.group, m.CommitLog.End() - rest.oldest})
	}
	m.Pins.OnlyOwed.Store(notKept(sizes, m.KeptBytes))
	pinned := m.OtherPins() + max(m.Pins.KeptOrOwed()-totalOf(sizes), 0)
	segmentSize := m.CommitLog.SegmentSize()
	m.report.Store(new(judge(sizes, pinned, capacity, segmentSize, m.Pins.IsShort())))
	if spare >= limit {
		return interval, nil
	}
	if m.Store.Forked() { // No copy would be confirmed.
		return waitingInterval, nil
	}
	// Only whole segments are granted. Copies from the one that is being written would land in it again, without end.
	whole := limit - limit%segmentSize
	for spare < whole && isWorthCopying(rooms, spare, m.CommitLog.End(), segmentSize, totalOf(sizes)+pinned) {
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
		sizes = append(sizes, size{b.Topic, b.Group, bytes})
	}
	m.meters = meters
	return sizes, nil
}
