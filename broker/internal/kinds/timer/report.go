package timer

import (
	"encoding/binary"
	"strings"
	"sync"

	"github.com/castor-mq/castor/broker/internal/kinds/timer/index"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/longlock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/store/queue"
)

// The buckets of Java's metrics, in seconds.
var (
	// DelayBounds classifies the delays that producers asked for.
	DelayBounds = [...]int64{60, 600, 3600, 43200, 86400, 259200}
	// DueBounds classifies the time that pending timers have left.
	DueBounds = [...]int64{5, 60, 300, 900, 3600, 14400, 28800, 86400}
)

// rateWindowMs is the period over which rates are averaged.
const rateWindowMs = 5000

// Traffic counts a topic's timer messages since the broker started.
type Traffic struct {
	Scheduled, Delivered int64
	DelaySeconds         float64                  // the sum over the scheduled messages
	DelaysUpTo           [len(DelayBounds)]uint64 // cumulative
}

func (t *Traffic) observe(delayMs int64) {
	t.Scheduled++
	t.DelaySeconds += float64(max(delayMs, 0)) / 1000
	for i, bound := range DelayBounds {
		if delayMs <= bound*1000 {
			t.DelaysUpTo[i]++
		}
	}
}

func (s *State) trafficLocked(topic []byte) *Traffic {
	name := countedAs(string(topic))
	t := s.traffic[name]
	if t == nil {
		t = new(Traffic)
		s.traffic[strings.Clone(name)] = t
	}
	return t
}

// Traffic returns the counters by topic.
func (s *State) Traffic() map[string]Traffic {
	all := map[string]Traffic{}
	for topic, t := range longlock.Walk(&s.mu, &s.traffic) {
		all[topic] = *t
	}
	return all
}

// ForgetTopic drops the counters of a deleted topic.
func (s *State) ForgetTopic(topic string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.traffic, topic)
}

// Pending returns the number of pending timers of each topic that has or recently had any.
func (s *State) Pending() map[string]int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make(map[string]int64, len(s.traffic))
	for topic := range s.traffic {
		all[topic] = 0
	}
	for topic, n := range s.summary.Topics {
		all[topic] = *n
	}
	return all
}

// PendingBytes estimates the size of the pending timers by topic, from the average size of all.
func (s *State) PendingBytes() map[string]int64 {
	all := s.Pending()
	f := s.footprint()
	for topic := range all {
		all[topic] *= f.bytes / max(f.count, 1)
	}
	return all
}

// countBetween returns the number of timers that are due from each time until before the next.
func (s *State) countBetween(timesMs ...int64) (counts []int64, _ error) {
	var previous int64
	for _, ms := range timesMs {
		n, err := s.index.CountBefore(ms)
		if err != nil {
			return nil, err
		}
		counts = append(counts, max(n-previous, 0))
		previous = n
	}
	return counts[1:], nil
}

// earliestDueMs returns the due time of the first pending timer, or limitMs if that is earlier.
func (s *State) earliestDueMs(limitMs int64) (int64, error) {
	if n, err := s.index.CountBefore(limitMs); err != nil || n <= 0 {
		return limitMs, err
	}
	err := s.index.Scan(index.Key{}, func(e index.Entry) bool {
		limitMs = min(limitMs, e.DueMs)
		return false
	})
	return limitMs, err
}

// Report holds the figures for metrics and tools.
type Report struct {
	Pending map[string]int64   // by topic
	Traffic map[string]Traffic // by topic

	Overdue   int64                 // timers whose time has passed
	BehindMs  int64                 // how long the first of them has been due
	DueWithin [len(DueBounds)]int64 // not cumulative

	ScheduledPerSecond, DeliveredPerSecond float64
	Recalled, Rolled, Dropped              int64 // by this process as master
}

// Report returns the current figures. After an error, those that need the disk are zero.
func (s *Service) Report() (Report, error) {
	state := s.deps.State
	nowMs := s.deps.Clock.NowMs()
	r := Report{
		Pending: state.pendingAsCounted(), Traffic: state.Traffic(),
		Recalled: s.recalled.Load(), Rolled: s.rolled.Load(), Dropped: s.dropped.Load(),
	}
	r.ScheduledPerSecond, r.DeliveredPerSecond = s.rates.sample(state)
	timesMs := []int64{0, nowMs}
	for _, bound := range DueBounds {
		timesMs = append(timesMs, nowMs+bound*1000)
	}
	counts, err := state.countBetween(timesMs...)
	if err != nil {
		return r, err
	}
	earliestMs, err := state.earliestDueMs(nowMs)
	r.Overdue = counts[0]
	r.BehindMs = nowMs - earliestMs
	copy(r.DueWithin[:], counts[1:])
	return r, err
}

// JavaCheckpoint returns the progress in the form of Java's TimerCheckpoint.
func (s *Service) JavaCheckpoint() ([]byte, error) {
	readMs, err := s.deps.State.earliestDueMs(s.deps.Clock.NowMs())
	return encodeJavaCheckpoint(readMs, queueEnd(s.deps.Queues)), err
}

// encodeJavaCheckpoint says that the slots before that of dueMs are delivered, and that the timer
// queue was read up to an offset.
func encodeJavaCheckpoint(dueMs, queueOffset int64) (b []byte) {
	readMs := (dueMs - 1) / maxJavaSlotMs * maxJavaSlotMs
	for _, n := range []int64{readMs, 0, queueOffset, queueOffset, 0, readMs, 0} {
		b = binary.BigEndian.AppendUint64(b, uint64(n))
	}
	return b
}

func queueEnd(queues *queue.Set) int64 {
	if q := queues.Get(rocketmq.TimerTopic, 0); q != nil {
		return q.Max()
	}
	return 0
}

// rates holds the messages per second of the last complete window.
type rates struct {
	clock                clock.Steady
	mu                   sync.Mutex
	startMs              int64
	atStart              Traffic
	scheduled, delivered float64
}

func (r *rates) sample(state *State) (scheduled, delivered float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	monotonicMs := r.clock.Ms()
	if elapsedMs := monotonicMs - r.startMs; elapsedMs >= rateWindowMs {
		var total Traffic
		for _, t := range state.Traffic() {
			total.Scheduled += t.Scheduled
			total.Delivered += t.Delivered
		}
		r.scheduled = float64(max(total.Scheduled-r.atStart.Scheduled, 0)) * 1000 / float64(elapsedMs)
		r.delivered = float64(max(total.Delivered-r.atStart.Delivered, 0)) * 1000 / float64(elapsedMs)
		r.startMs = monotonicMs
		r.atStart = total
	}
	return r.scheduled, r.delivered
}
