package unread

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kinds/kind"
	"github.com/castor-mq/castor/broker/internal/retention/waiting"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/internal/rocketmq/usage"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// The kept messages are measured at the first interval, and at most at the second.
const measureInterval, measurePause = time.Second, 100 * time.Millisecond

// account is what a master has charged to one topic.
type account struct {
	// bytes is the measured size, with what was admitted since.
	bytes  atomic.Int64
	report atomic.Pointer[usage.Kept]
	// A queue that is not listed is charged whole.
	queues map[*queue.Queue]*charge
}

// charge divides the backlog of a queue.
type charge struct {
	from               int64 // The messages from here on are charged.
	charged, uncharged waiting.Meter
}

// BeginTerm implements journal.Beginner. What an earlier master has kept counts as charged.
func (s *Service) BeginTerm(*journal.Term) {
	s.reset()
	s.updateShare()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, topic := range s.keptTopics() {
		s.accounts[topic] = newAccount(nil)
	}
}

func (s *Service) reset() {
	s.measuring.Lock()
	defer s.measuring.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.accounts)
	s.total.Store(0)
	s.Pins.Unread.Store(0)
}

// newAccount returns an account to which the present messages of some queues are not charged.
func newAccount(queues []*queue.Queue) *account {
	a := &account{queues: map[*queue.Queue]*charge{}}
	a.report.Store(new(usage.Kept))
	for _, q := range queues {
		a.queues[q] = &charge{from: q.Max()}
	}
	return a
}

func (s *Service) accountOf(topic string) *account {
	s.mu.RLock()
	a := s.accounts[topic]
	s.mu.RUnlock()
	if a != nil {
		return a
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.accounts[topic] == nil {
		s.accounts[topic] = newAccount(queuesOf(s.Queues, topic))
	}
	return s.accounts[topic]
}

// Admit implements kind.Service.Admit.
func (s *Service) Admit(m *kind.Send) error {
	if !schema.KeepsUnread(m.Topic.Attributes) {
		return nil
	}
	size, err := s.Copies.SizeOfCopy(len(m.Body) + len(m.Props))
	if err != nil {
		return err
	}
	a := s.accountOf(m.Topic.TopicName)
	full := fullness(s.share.Load(), s.total.Load()+size, a.bytes.Load()+size)
	if full > 0.5 { // The estimate still counts the messages that were consumed.
		s.stale.Send()
	}
	if full > 1 {
		s.Refusals.Add(limits.Kept, limits.Owner{})
		return code.New(code.ServiceNotAvailable, "%sunread messages fill their share of the disk: %s",
			rocketmq.QuotaMarker, a.report.Load().Cause(m.Topic.TopicName))
	}
	a.bytes.Add(size)
	s.total.Add(size)
	return nil
}

// RunMaster implements journal.MasterService.
func (s *Service) RunMaster(ctx context.Context, t *journal.Term) error {
	defer s.reset()
	step := func(ctx context.Context) (time.Duration, error) {
		err := s.measure(ctx, t)
		clock.Pause(ctx, measurePause)
		return measureInterval, err
	}
	return t.Run(ctx, journal.Job{
		Step: step, Wake: s.stale, Log: s.Log.Warn, Failure: "the kept messages cannot be measured; retrying",
	})
}

// measured is a backlog with its sizes.
type measured struct {
	backlog
	charge    *charge
	uncharged stretch
	end       int64
	bytes     int64 // Of the charged messages.
}

// measure brings the accounts up to date.
func (s *Service) measure(ctx context.Context, t *journal.Term) error {
	s.measuring.Lock()
	defer s.measuring.Unlock()
	s.updateShare()
	before := map[string]int64{}
	for _, topic := range s.keptTopics() {
		before[topic] = s.accountOf(topic).bytes.Load()
	}
	if s.total.Load() > 0 { // The admitted messages must be in their queues.
		s.Journal.AwaitApplied(ctx, s.Copies.CommitLog.Appended())
	}
	backlogs := s.backlogs()
	byTopic := map[string][]*measured{}
	var all []*measured
	for _, topic := range slices.Sorted(maps.Keys(backlogs)) {
		a := s.accountOf(topic)
		queues := map[*queue.Queue]*charge{}
		for _, b := range backlogs[topic] {
			queues[b.Queue] = cmp.Or(a.queues[b.Queue], &charge{from: s.Tables.KeepFrom(b.Topic, b.ID)})
			m, err := s.measureQueue(ctx, b, queues[b.Queue])
			if err != nil {
				return err
			}
			byTopic[topic] = append(byTopic[topic], m)
		}
		a.queues = queues
		all = append(all, byTopic[topic]...)
	}
	err := s.chargeBacklogs(t, all)
	s.publish(byTopic, before)
	return err
}

func (s *Service) updateShare() { s.share.Store(share(s.Pins.Capacity(), s.OtherPins())) }

func (s *Service) measureQueue(ctx context.Context, b backlog, c *charge) (*measured, error) {
	low, _ := s.Store.MinOffset(b.Queue) // What is not restored yet cannot be kept.
	m := &measured{backlog: b, charge: c, end: b.Max()}
	m.from = min(max(b.from, low), m.end)
	c.from = min(max(c.from, m.from), m.end)
	first := m.from
	var err error
	if first < c.from {
		first, err = s.Copies.FirstKeepable(b.Queue, first)
		first = min(first, c.from)
	}
	size := func(from, to int64, meter *waiting.Meter) int64 {
		w := waiting.Queue{Queue: b.Queue, Ranges: []waiting.Range{{From: from, To: to}}, Unread: true}
		bytes, failure := s.Copies.Measure(ctx, w, meter)
		err = cmp.Or(err, failure, ctx.Err())
		return bytes
	}
	m.uncharged = stretch{first, c.from, size(first, c.from, &c.uncharged)}
	m.bytes = size(c.from, m.end, &c.charged)
	return m, err
}

// chargeBacklogs charges as much as fits of what has become owed without a send, and logs where that begins.
func (s *Service) chargeBacklogs(t *journal.Term, all []*measured) error {
	var stretches []stretch
	var charged, left int64
	for _, m := range all {
		stretches = append(stretches, m.uncharged)
		charged += m.bytes
	}
	offsets := cut(stretches, s.share.Load(), charged)
	changes := map[*body.TopicConfig][]state.Change{}
	for i, m := range all {
		old, next := s.Tables.KeepFrom(m.Topic, m.ID), offsets[i]
		switch {
		case next == m.from:
			next = 0
		case old > 0 && old == m.uncharged.to: // It moves again only when all fits, so that few records are needed.
			next, offsets[i] = old, old
		default:
			left += next - m.from
		}
		if config := s.Meta.Topic(m.Topic); next != old && config != nil {
			changes[config] = append(changes[config], state.KeepFromPut(m.Topic, m.ID, next))
		}
	}
	if len(changes) > 0 {
		if skipped, err := s.Meta.CommitWhileCurrent(t, changes); err != nil || skipped > 0 {
			return err
		}
	}
	if left > 0 {
		s.Log.Warn("keep.unread cannot hold all of a backlog, so its oldest messages expire as usual",
			zap.Int64("messages", left))
	}
	for i, m := range all {
		if u := m.uncharged; offsets[i] < u.to {
			m.bytes += u.bytes / (u.to - u.from) * (u.to - offsets[i])
			m.charge.from = offsets[i]
		}
	}
	return nil
}

// publish replaces what the accounts had before a measurement by its result.
func (s *Service) publish(byTopic map[string][]*measured, before map[string]int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var total int64
	for topic, a := range s.accounts {
		if _, kept := slices.BinarySearch(s.keptTopics(), topic); !kept {
			delete(s.accounts, topic)
			continue
		}
		report := summarize(byTopic[topic])
		a.report.Store(&report)
		total += a.bytes.Add(report.Bytes - before[topic])
	}
	s.total.Store(total)
	s.Pins.Unread.Store(total)
}

func summarize(list []*measured) (report usage.Kept) {
	var largest int64
	for _, m := range list {
		report.Messages += m.end - m.charge.from
		report.Unprotected += m.charge.from - m.from
		report.Bytes += m.bytes
		if m.bytes > largest {
			largest = m.bytes
			report.Behind = m.group
			report.DeadLetters = strings.HasPrefix(m.Topic, message.DLQPrefix)
		}
	}
	return report
}

// Reports describes the kept topics of a master, as of the last measurement.
func (s *Service) Reports() map[string]usage.Kept {
	s.mu.RLock()
	defer s.mu.RUnlock()
	reports := map[string]usage.Kept{}
	for topic, a := range s.accounts {
		report := *a.report.Load()
		report.Fullness = fullness(s.share.Load(), s.Pins.Unread.Load(), report.Bytes)
		reports[topic] = report
	}
	return reports
}

// reportTimeout bounds the wait of FreshReports for a group that confirms nothing.
const reportTimeout = time.Second

// FreshReports is Reports after a measurement, so that a command sees its own change. It may block.
func (s *Service) FreshReports() map[string]usage.Kept {
	if term := s.Journal.Active(); term != nil && len(s.keptTopics()) > 0 {
		ctx, cancel := context.WithTimeout(context.Background(), reportTimeout)
		defer cancel()
		_ = s.measure(ctx, term) // The periodic measurement reports a failure.
	}
	return s.Reports()
}
