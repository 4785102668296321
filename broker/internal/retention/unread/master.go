package unread

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/kind/waiting"
	"github.com/castor-mq/castor/broker/internal/retention/grace"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/internal/rocketmq/usage"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

// The kept messages are measured at the first interval, and at most at the second.
const measureInterval, measurePause = time.Second, 100 * time.Millisecond

// account is what a master has charged to one topic.
type account struct {
	// bytes is the measured size, with that of pending timers and with what was admitted since.
	bytes  atomic.Int64
	report atomic.Pointer[usage.Kept]
}

// charge divides the backlog of a queue.
type charge struct {
	from                         int64 // The messages from here on are charged.
	end                          int64 // That of the queue at the last measurement.
	isCut                        bool  // This master has logged that the older messages do not fit.
	charged, released, uncharged waiting.Meter
	sample                       sample
}

// BeginTerm implements journal.Beginner. What an earlier master has kept counts as charged.
func (s *Service) BeginTerm(*journal.Term) {
	s.reset()
	s.updateShare()
}

func (s *Service) reset() {
	s.measuring.Lock()
	defer s.measuring.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.accounts)
	s.total.Store(0)
	s.Pins.Unread.Store(0)
	s.Pins.Released.Store(0)
	s.charges = nil
	s.measuredAt = 0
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
		s.accounts[topic] = new(account)
		s.accounts[topic].report.Store(new(usage.Kept))
	}
	return s.accounts[topic]
}

// fullnessOf returns the fullness of a topic that keeps own of total bytes. It is 0 on a disk that other files fill,
// where the store refuses the sends.
func (s *Service) fullnessOf(total, own int64) float64 {
	if s.lacksCapacity.Load() {
		return 0
	}
	return fullness(s.share.Load(), s.equalPart.Load(), total, own)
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
	full := s.fullnessOf(s.total.Load()+size, a.bytes.Load()+size)
	if full > 0.5 { // The estimate still counts the messages that were consumed.
		s.stale.Send()
	}
	if full > 1 {
		s.Refusals.Add(limits.Kept, m.Owner)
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

// publish replaces what the accounts had before a measurement by its result.
func (s *Service) publish(all []*measured, before map[string]int64) {
	var timers map[string]int64
	if len(before) > 0 {
		timers = s.TimerBytes()
	}
	total, released := sumBytes(all)
	reports := s.summarize(all, total > s.share.Load()/4)
	for _, d := range s.Deleted() {
		if !d.Exists {
			released += d.Bytes
		}
	}
	s.Pins.Released.Store(released)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sizes = map[string]int64{}
	for _, m := range all {
		s.sizes[m.Topic] += m.bytes + m.released
	}
	var pending int64
	for topic, a := range s.accounts {
		if _, kept := slices.BinarySearch(s.keptTopics(), topic); !kept {
			delete(s.accounts, topic)
			continue
		}
		report := reports[topic]
		keeping := grace.Keeping(s.Meta.Topic(topic))
		if t := s.Meta.Topic(topic); t != nil {
			report.Others = schema.KeptForOthers(t.Attributes, report.Behind)
		}
		report.Alone = len(keepersIn(s.Tables, topic, keeping)) == 1
		a.report.Store(&report)
		total += a.bytes.Add(report.Bytes+timers[topic]-before[topic]) - report.Bytes
		pending += timers[topic]
	}
	s.total.Store(total)
	s.Pins.Unread.Store(total - pending)
}

// KeptBytes returns the size of the kept messages in the queues of a topic, as of the last measurement.
func (s *Service) KeptBytes(topic string) int64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.sizes[topic]
}

// summarize describes the backlogs by the topics that their messages come from.
func (s *Service) summarize(all []*measured, isCrowded bool) map[string]usage.Kept {
	reports := map[string]usage.Kept{}
	largest := map[string]int64{}
	for _, m := range all {
		for topic, parts := range s.origins(m, isCrowded) {
			keeping := grace.Keeping(s.Meta.Topic(topic))
			if topic != m.owner && !slices.Contains(keepersIn(s.Tables, topic, keeping), m.group) {
				continue
			}
			report := reports[topic]
			bytes := m.bytes * parts / sampleSize
			report.Messages += (m.end - m.owedFrom()) * parts / sampleSize
			report.Bytes += bytes
			if bytes > largest[topic] {
				largest[topic] = bytes
				report.Behind = m.group
				report.DeadLetters = strings.HasPrefix(m.Topic, message.DLQPrefix)
			}
			reports[topic] = report
		}
		report := reports[m.owner]
		report.Unprotected += m.owedFrom() - m.from
		reports[m.owner] = report
	}
	return reports
}

// Reports describes the kept topics of a master, as of the last measurement.
func (s *Service) Reports() map[string]usage.Kept {
	s.mu.RLock()
	defer s.mu.RUnlock()
	reports := map[string]usage.Kept{}
	for _, topic := range s.keptTopics() {
		a := s.accounts[topic]
		if a == nil {
			continue
		}
		report := *a.report.Load()
		report.Fullness = s.fullnessOf(s.total.Load(), a.bytes.Load())
		reports[topic] = report
	}
	return reports
}

// reportTimeout bounds the wait of FreshReports for a cold disk, or for a group that confirms nothing.
const reportTimeout = time.Second

// FreshReports is Reports after a measurement, so that a command sees its own change. It may block.
func (s *Service) FreshReports() map[string]usage.Kept {
	if term := s.Journal.Active(); term != nil && len(s.keptTopics()) > 0 {
		ctx, cancel := context.WithTimeout(context.Background(), reportTimeout)
		go func() { // It may have to wait for the periodic measurement, which also reports a failure.
			defer cancel()
			_ = s.measure(ctx, term)
		}()
		<-ctx.Done()
	}
	return s.Reports()
}
