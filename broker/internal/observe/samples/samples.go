// Package samples keeps the last hour of a broker's lag and rates in memory, in total and for each consumer group.
//
// It has no goroutine, and measures no consumer group itself: package backlog hands over each of its rounds. The lag
// and the rates follow from the replicated log, so every replica has them, and they survive a failover.
//
// Invariant: the ledger is charged limits.SampleKind once for each consumer group that has samples.
//
//	samples.go  the service
//	track.go    the samples of one subject
package samples

import (
	"iter"
	"maps"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// maxGroups keeps the samples below 16 MiB, however large the ledger is.
const maxGroups = 20_000

// longAgoMs is a time before the reach of all samples.
const longAgoMs = -2 * adminext.CoarseSpanMs

// Figures holds a lag, and two counts of messages that only grow while their subject exists.
type Figures struct{ Lag, In, Out int64 }

// Clock is the part of clock.Clock that this package uses.
type Clock interface{ Now() time.Time }

// Replica is what the service reads of its broker.
type Replica interface {
	// FoundedMs returns the Unix time of the broker group's first record, or 0 if that has expired.
	FoundedMs() int64
	// Produced counts the messages that the topics of applications have received.
	Produced() int64
	// LatencyMs returns adminext.Sample.LatencyMs, or adminext.UnknownFigure.
	LatencyMs() int64
}

// Service is safe for concurrent use.
type Service struct {
	clock   Clock
	replica Replica
	memory  *limits.Account
	epoch   time.Time // Times are measured from here, so that a step of the clock changes no rate.

	mu      sync.Mutex
	total   track
	latency track // Its Lag holds the latency.
	groups  map[string]*track
	leftOut int // The consumer groups of the last round that are not in groups.
	// absentMs is the last time at which a consumer group that is not in groups is known not to have existed.
	absentMs int64
}

// New returns a service without samples. memory is an account of limits.SampleKind.
func New(clk Clock, replica Replica, memory *limits.Account) *Service {
	return &Service{clock: clk, replica: replica, memory: memory, epoch: clk.Now(), groups: map[string]*track{}}
}

// Record takes a round that has measured all consumer groups at a time. completed counts the messages of all of them,
// including the deleted ones.
func (s *Service) Record(at time.Time, completed int64, groups iter.Seq2[string, Figures]) {
	total := Figures{In: s.replica.Produced(), Out: completed}
	latencyMs := s.replica.LatencyMs()
	nowMs := at.Sub(s.epoch).Milliseconds()
	limit := int(s.memory.Limit(maxGroups))

	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.total.fine.begun {
		s.total.absentMs = s.foundingMs()
		s.absentMs = s.total.absentMs
	}
	s.leftOut = 0
	recorded := 0
	for name, figures := range groups {
		total.Lag += figures.Lag
		t := s.groups[name]
		if t == nil && len(s.groups) >= limit {
			s.leftOut++
			continue
		}
		if t == nil {
			t = &track{absentMs: s.absentMs}
			s.groups[name] = t
		}
		t.add(nowMs, figures)
		recorded++
	}
	if recorded < len(s.groups) {
		maps.DeleteFunc(s.groups, func(_ string, t *track) bool { return t.seenMs != nowMs })
	}
	s.memory.Set(int64(len(s.groups)))
	s.total.add(nowMs, total)
	s.latency.add(nowMs, Figures{Lag: latencyMs})
	if s.leftOut == 0 {
		s.absentMs = nowMs
	}
}

// foundingMs returns when the broker group began, as the service measures times.
func (s *Service) foundingMs() int64 {
	foundedMs := s.replica.FoundedMs()
	if foundedMs == 0 {
		return longAgoMs
	}
	return s.nowMs() - max(s.clock.Now().UnixMilli()-foundedMs, 0)
}

// Forget drops the samples of a deleted consumer group, so that a new one of its name does not inherit them.
func (s *Service) Forget(group string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.groups, group)
	s.memory.Set(int64(len(s.groups)))
}

// OfGroup returns the samples of a consumer group.
func (s *Service) OfGroup(name string) adminext.Samples {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.groups[name]
	if t == nil {
		return adminext.Samples{LeftOut: s.leftOut > 0}
	}
	return t.samples(s.nowMs())
}

// OfBroker returns the samples of all topics and consumer groups together.
func (s *Service) OfBroker() adminext.Samples {
	s.mu.Lock()
	defer s.mu.Unlock()
	nowMs := s.nowMs()
	all := s.total.samples(nowMs)
	for i, latencies := range s.latency.samples(nowMs).Series { // Both tracks have had the same rounds.
		for k, sample := range latencies.Samples {
			all.Series[i].Samples[k].LatencyMs = sample.Lag
		}
	}
	return all
}

// Groups counts the consumer groups that have samples, and those for which the memory is lacking.
func (s *Service) Groups() (kept, leftOut int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.groups), s.leftOut
}

func (s *Service) nowMs() int64 { return s.clock.Now().Sub(s.epoch).Milliseconds() }
