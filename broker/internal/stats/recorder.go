// Package stats counts the messages and requests that pass through a broker, by topic and group.
// Recording updates atomic counters and does not allocate. One goroutine samples them for averages
// over time. Java: BrokerStatsManager, StoreStatsService. The probes of the status are not counted.
package stats

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/rocketmq/probe"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// Recorder holds a broker's counters. It is safe for concurrent use unless a method says otherwise.
type Recorder struct {
	// TopicUpdates and GroupUpdates time the creation and update of topics and groups.
	TopicUpdates, GroupUpdates Durations

	// name returns the name under which a topic or a group is counted.
	name func(string) string

	clock  clock.Clock
	topics table[string, topicStats]
	groups table[groupTopic, groupStats]
	calls  table[CallClass, callTimes]

	in, out  traffic      // of all topics
	found    atomic.Int64 // pulls that found messages
	missed   atomic.Int64 // pulls that found none
	putTimes latencies    // from the append to the answer

	batchMs int64 // the time of the present batch of answers; dispatching goroutine only

	mu    sync.Mutex
	rates rates
	days  midnights
}

type groupTopic struct{ group, topic string }

// Kind is the message_type label of metrics.
type Kind int

// The kinds of message.
const (
	Normal Kind = iota
	FIFO
	Delay
	Transaction
	Priority
	numKinds
)

var kindNames = [numKinds]string{"normal", "fifo", "delay", "transaction", "priority"}

// String returns the label value.
func (k Kind) String() string { return kindNames[k] }

// sizeBounds are the upper bounds of the message size buckets, in bytes.
var sizeBounds = [...]int{1 << 10, 4 << 10, 512 << 10, 1 << 20, 2 << 20, 4 << 20}

// count is a snapshot of a traffic.
type count struct{ messages, bytes, calls int64 }

// traffic counts messages, their bytes, and the requests that carried them.
type traffic struct{ messages, bytes, calls atomic.Int64 }

func (t *traffic) add(messages, bytes int64) {
	t.messages.Add(messages)
	t.bytes.Add(bytes)
	t.calls.Add(1)
}

func (t *traffic) count() count {
	return count{t.messages.Load(), t.bytes.Load(), t.calls.Load()}
}

// topicStats counts the messages stored in one topic.
type topicStats struct {
	calls   atomic.Int64
	kinds   [numKinds]kindStats
	history history
}

type kindStats struct {
	bytes atomic.Int64
	sizes [len(sizeBounds) + 1]atomic.Int64 // messages by size; the last are larger than every bound
}

func (k *kindStats) messages() (n int64) {
	for i := range k.sizes {
		n += k.sizes[i].Load()
	}
	return n
}

func (t *topicStats) count() (c count) {
	for i := range t.kinds {
		c.messages += t.kinds[i].messages()
		c.bytes += t.kinds[i].bytes.Load()
	}
	c.calls = t.calls.Load()
	return c
}

// groupStats counts the consumption of one topic by one group.
type groupStats struct {
	pulled          traffic
	pulledHistory   history
	sentBack        traffic
	sentBackHistory history
	deadLetters     atomic.Int64
	filterFailures  atomic.Int64
	firstFailures   atomic.Int64
	liteAcks        atomic.Int64
	rejected        atomic.Int64
	unmatched       atomic.Int64 // It is the part of rejected since the last delivery.
}

// New returns a recorder with all counters at zero. name returns the name under which a topic or a
// group is counted. If it is nil, each has its own.
func New(clk clock.Clock, name func(string) string) *Recorder {
	if name == nil {
		name = func(own string) string { return own }
	}
	s := &Recorder{clock: clk, name: name}
	s.topics.limit, s.groups.limit, s.calls.limit = maxRows, maxRows, maxRows
	s.calls.clone = func(k CallClass) CallClass { return k }
	s.topics.clone = strings.Clone
	s.groups.clone = func(k groupTopic) groupTopic {
		return groupTopic{strings.Clone(k.group), strings.Clone(k.topic)}
	}
	now := clk.Now()
	s.rates.add(rateSample{at: now.UnixMilli()})
	s.days.roll(now, s.totals())
	return s
}

// Stored counts the confirmed messages of one request. It must be called from a store.Waiter.
func (s *Recorder) Stored(drafts []message.Draft, kind Kind, storedMs int64) {
	if drafts[0].Topic == probe.Topic {
		return
	}
	row := s.topics.row(s.name(drafts[0].Topic))
	row.calls.Add(1)
	k := &row.kinds[kind]
	var bytes int64
	for i := range drafts {
		size := drafts[i].Size()
		bytes += int64(size)
		k.sizes[sizeBucket(size)].Add(1)
	}
	k.bytes.Add(bytes)
	s.in.add(int64(len(drafts)), bytes)
	if s.batchMs == 0 {
		s.batchMs = s.clock.NowMs()
	}
	s.putTimes.add(s.batchMs - storedMs)
}

// BatchEnd marks the end of a batch of Stored calls, which share one reading of the clock.
func (s *Recorder) BatchEnd() { s.batchMs = 0 }

func sizeBucket(size int) int {
	i := 0
	for i < len(sizeBounds) && size > sizeBounds[i] {
		i++
	}
	return i
}

// Delivered counts a message that the broker itself moved to its destination topic.
func (s *Recorder) Delivered(topic string, kind Kind, size int) {
	row := s.topics.row(s.name(topic))
	row.calls.Add(1)
	row.kinds[kind].bytes.Add(int64(size))
	row.kinds[kind].sizes[sizeBucket(size)].Add(1)
	s.in.add(1, int64(size))
}

func (s *Recorder) consumption(group, topic string) *groupStats {
	return s.groups.row(groupTopic{s.name(group), s.name(topic)})
}

// Pulled counts the result of a pull.
func (s *Recorder) Pulled(group, topic string, messages, bytes int) {
	if topic == probe.Topic {
		return
	}
	if messages == 0 {
		s.missed.Add(1)
		return
	}
	s.found.Add(1)
	s.out.add(int64(messages), int64(bytes))
	row := s.consumption(group, topic)
	row.pulled.add(int64(messages), int64(bytes))
	if row.unmatched.Load() != 0 {
		row.unmatched.Store(0)
	}
}

// Rejected counts the messages that a read has passed without delivering them. It precedes the read's Pulled.
func (s *Recorder) Rejected(group, topic string, messages int64) {
	if messages > 0 && topic != probe.Topic {
		row := s.consumption(group, topic)
		row.rejected.Add(messages)
		row.unmatched.Add(messages)
	}
}

// RejectedElsewhere counts such messages of another replica, whose deliveries are unknown here.
func (s *Recorder) RejectedElsewhere(group, topic string, messages int64) {
	s.consumption(group, topic).rejected.Add(messages)
}

// Unmatched returns the number of messages that were Rejected since the last delivery.
func (s *Recorder) Unmatched(group, topic string) int64 {
	if row := s.groups.get(groupTopic{group, topic}); row != nil {
		return row.unmatched.Load()
	}
	return 0
}

// FailedFirst counts a message of whose failure the broker hears for the first time.
func (s *Recorder) FailedFirst(group, topic string) { s.consumption(group, topic).firstFailures.Add(1) }

// AckedLite counts an acknowledged message of a lite topic, under its parent.
func (s *Recorder) AckedLite(group, parent string) { s.consumption(group, parent).liteAcks.Add(1) }

// SentBack counts a message that a consumer returned for a retry, under its original topic.
func (s *Recorder) SentBack(group, topic string, size int) {
	s.consumption(group, topic).sentBack.add(1, int64(size))
}

// DeadLettered counts a message moved to a group's dead-letter topic, under its original topic.
func (s *Recorder) DeadLettered(group, topic string) {
	s.consumption(group, topic).deadLetters.Add(1)
}

// FilterFailed counts messages that a group has passed because its filter could not be evaluated for them.
func (s *Recorder) FilterFailed(group, topic string, messages int) {
	if messages > 0 {
		s.consumption(group, topic).filterFailures.Add(int64(messages))
	}
}

// IsTopicIdle reports whether a topic has stored messages, but none for about an hour.
func (s *Recorder) IsTopicIdle(topic string) bool {
	row := s.topics.get(topic)
	return row != nil && row.history.isIdle(row.count())
}

// IsGroupIdle is IsTopicIdle for the deliveries of a topic to a group.
func (s *Recorder) IsGroupIdle(group, topic string) bool {
	row := s.groups.get(groupTopic{group, topic})
	return row != nil && row.pulledHistory.isIdle(row.pulled.count())
}

// ForgetTopic drops the counters of a deleted topic.
func (s *Recorder) ForgetTopic(topic string) {
	s.topics.forget(func(t string) bool { return t == topic })
	s.groups.forget(func(k groupTopic) bool { return k.topic == topic })
}

// ForgetGroup drops the counters of a deleted group.
func (s *Recorder) ForgetGroup(group string) {
	s.groups.forget(func(k groupTopic) bool { return k.group == group })
}

// CallClass holds the labels of rocketmq_rpc_latency.
type CallClass struct {
	Code    code.Request
	Result  code.Response
	Held    bool
	Outcome remoting.Outcome
}

// callBounds are the upper bounds of the request latency buckets, in ms.
var callBounds = [...]int64{1, 3, 5, 7, 10, 100, 1000, 2000, 3000}

// callTimes counts the times from the arrival of requests to their replies.
type callTimes struct {
	buckets [len(callBounds) + 1]atomic.Int64
	sum     atomic.Int64 // ms
}

// Answered counts a reply.
func (s *Recorder) Answered(a remoting.Answer) {
	row := s.calls.row(CallClass{a.Code, a.Result, a.Held, a.Outcome})
	i := 0
	for i < len(callBounds) && a.TookMs > callBounds[i] {
		i++
	}
	row.buckets[i].Add(1)
	if a.TookMs > 0 {
		row.sum.Add(a.TookMs)
	}
}

// Run samples the counters until ctx ends.
func (s *Recorder) Run(ctx context.Context) error {
	n := 0
	for range lifecycle.Ticks(ctx, s.clock, time.Second, nil) {
		n++
		s.sampleRates()
		if n%10 == 0 {
			s.sampleHistory(s.clock.NowMs())
		}
		if n%60 == 0 {
			s.putTimes.mark()
		}
	}
	return nil
}

func (s *Recorder) sampleRates() {
	now := s.clock.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rates.add(rateSample{
		at: now.UnixMilli(), put: s.in.messages.Load(),
		found: s.found.Load(), missed: s.missed.Load(), messagesSent: s.out.messages.Load(),
	})
	s.days.roll(now, s.totals())
}

func (s *Recorder) sampleHistory(nowMs int64) {
	for _, t := range s.topics.snapshot() {
		t.history.add(nowMs, t.count())
	}
	for _, g := range s.groups.snapshot() {
		g.pulledHistory.add(nowMs, g.pulled.count())
		g.sentBackHistory.add(nowMs, g.sentBack.count())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rates.in.add(nowMs, s.in.count())
	s.rates.out.add(nowMs, s.out.count())
}

func (s *Recorder) totals() Totals { return Totals{s.in.messages.Load(), s.out.messages.Load()} }
