// Package backlog reports the work that each consumer group has left, and how that changes.
//
// Every replica samples the offsets, so the history survives a failover. Only a master sees
// failures. The history is kept in memory, and one goroutine, Run, extends it.
//
//	backlog.go  the samples
//	count.go    what a group has done between two samples
//	history.go  rates and trends
//	failing.go  the groups that fail nearly everything
//	facts.go    the input of package verdict
//	report.go   the response to GET_BACKLOGS
package backlog

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/coldread"
	"github.com/castor-mq/castor/broker/internal/consume/pop"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/kinds/delay"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/metadata/quota"
	"github.com/castor-mq/castor/broker/internal/observe/inspect"
	"github.com/castor-mq/castor/broker/internal/observe/samples"
	"github.com/castor-mq/castor/broker/internal/observe/verdict"
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
)

// idleFactor is how many times the duration of a sample must pass before the next.
const idleFactor = 100

// Sampler keeps the figures of the groups for longer than their rates and trends need them.
type Sampler interface {
	Record(at time.Time, completed int64, groups iter.Seq2[string, samples.Figures])
	Forget(group string)
}

// Replica is what the service asks about its broker.
type Replica interface {
	// IsCurrent reports whether the replica leads, or follows its master closely. It is called before each
	// measurement, and never concurrently.
	IsCurrent() bool
}

// Skips is the part of account.Service that this package uses.
type Skips interface {
	// SkippedBelow counts the messages below an offset that a group has passed without consuming them.
	SkippedBelow(k brokerapi.GroupQueue, offset int64) int64
}

// Resets is the part of offset.Service that this package uses.
type Resets interface {
	// LastResetMs returns the time of a group's last reset in a topic, or 0.
	LastResetMs(group, topic string) int64
	// ResetPending reports whether no consumer has followed the last reset of a queue.
	ResetPending(brokerapi.GroupQueue) bool
	// ResetIgnored reports whether its consumer has gone on elsewhere instead.
	ResetIgnored(brokerapi.GroupQueue) bool
}

// Service is safe for concurrent use. Its methods may block on the disk.
type Service struct {
	Inspect   *inspect.Service
	Pop       *pop.Service
	Delays    *delay.Service
	ColdReads *coldread.Service
	Quotas    *quota.Table
	Resets    Resets
	Skips     Skips
	Replica   Replica
	Samples   Sampler

	mu     sync.Mutex
	epoch  time.Time // Times are measured from here, so that a step of the clock changes no rate.
	groups map[string]*group
	// surveyed is when the last measurement has begun. An older one would move groups backwards.
	surveyed time.Time
	// completed counts the messages that all groups have completed, including the deleted groups.
	completed int64
	// isCurrent is false if the last measurement has found the replica catching up. Such a measurement counts
	// nothing, because its rates would be those of the copy.
	isCurrent bool
	// streaks has the groups whose streak of failures has begun.
	streaks map[string]*group
}

// group is what the service remembers of a consumer group.
type group struct {
	totals
	run      session.Run
	history  history
	activity activity
	outcomes outcomes // The broker's counters at the last measurement.
	// Passing a failed message completes nothing. Passing a rejected one is no success either.
	uncompleted, unsuccessful unpassed
	unsettled                 unsettled
	streak                    streak
	isSystem                  bool
	isLite                    bool // It is bound to a parent of lite topics.
	topics                    []topicEnds
	waiting                   []head // The queues that have lag, by topic and id.
}

// head is the oldest unconsumed message of a queue.
type head struct {
	topic           string
	id              int32
	offset, sinceMs int64
	marks           marks
}

// position is a queue with its head, which is nil without lag.
type position struct {
	adminext.QueueBacklog
	kind.Position
	head *head
}

// pass holds what is read once for all groups.
type pass struct {
	nowMs      int64
	survey     *inspect.Survey
	outcomes   map[string]outcomes
	extendedMs map[[2]string]int64 // By group and topic.
}

// Run samples all groups until ctx ends.
func (s *Service) Run(ctx context.Context) error {
	clk := s.Inspect.Clock
	for pause := sampleMs * time.Millisecond; clock.Sleep(ctx, clk, pause); {
		start := clk.Now()
		s.measure(nil, func(string) bool { return true }, askForTimes)
		s.recordSamples()
		pause = max(sampleMs*time.Millisecond, idleFactor*clk.Now().Sub(start))
	}
	return nil
}

// recordSamples hands over the figures of the last measurement.
func (s *Service) recordSamples() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.isCurrent {
		return
	}
	s.Samples.Record(s.surveyed, s.completed, func(yield func(string, samples.Figures) bool) {
		for name, g := range s.groups {
			// Only a query that names a group of the system measures it.
			if !g.isSystem && !yield(name, samples.Figures{Lag: g.lag, In: g.produced, Out: g.completed}) {
				return
			}
		}
	})
}

// askForTimes has the store keep the times of the oldest messages, so that a report finds them in memory.
func askForTimes(_ *pass, _ *body.SubscriptionGroupConfig, _ *group, positions []position) {
	for i := range positions {
		if p := &positions[i]; p.head != nil && p.Queue != nil && !p.Queue.IsView() {
			p.StoredMs(p.Queue, p.Offset)
		}
	}
}

// visitor is called for each measured group. It must not keep the positions.
type visitor func(*pass, *body.SubscriptionGroupConfig, *group, []position)

// measure updates the allowed groups, or only those of them that are named.
func (s *Service) measure(only []string, allowed func(group string) bool, visit visitor) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.groups == nil {
		s.groups = map[string]*group{}
		s.streaks = map[string]*group{}
		s.epoch = s.Inspect.Clock.Now()
		s.surveyed = s.epoch
	}
	state := s.Inspect.Tables
	maps.DeleteFunc(s.groups, func(name string, _ *group) bool {
		_, exists := state.Group(name)
		if !exists {
			s.Samples.Forget(name)
			delete(s.streaks, name)
		}
		return !exists
	})
	s.isCurrent = s.Replica.IsCurrent()
	p := s.newPass(only)
	var configs []*body.SubscriptionGroupConfig
	if len(only) == 0 {
		configs = state.Groups()
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(only))) {
		if config := s.Inspect.Meta.Group(name); config != nil {
			configs = append(configs, config)
		}
	}
	var positions []position
	for _, config := range configs {
		name := config.GroupName
		isUnnamedSystemGroup := len(only) == 0 && rocketmq.IsSystemGroup(name)
		if isUnnamedSystemGroup || !allowed(name) {
			continue
		}
		g := s.groups[name]
		if g == nil {
			failed := unpassed(p.outcomes[name].failed)
			g = &group{outcomes: p.outcomes[name], uncompleted: failed, unsuccessful: failed}
			g.isSystem = rocketmq.IsSystemGroup(name)
			s.groups[name] = g
		}
		topics := s.topicsOf(config, p.survey.Of(name))
		count := 0
		for _, consumed := range topics {
			count += len(consumed.Positions)
		}
		positions = slices.Grow(positions[:0], count)
		for _, consumed := range topics {
			positions = appendPositions(positions, name, consumed)
		}
		g.run = s.Inspect.Sessions.LastRun(name)
		g.isLite = meta.LiteGroupOf(config).Parent != ""
		s.markResets(name, g.run, positions)
		g.locate(p.nowMs, positions)
		if s.isCurrent {
			s.count(p, name, g, positions)
		}
		visit(p, config, g, positions)
	}
}

// count updates the totals of a group and of the service.
func (s *Service) count(p *pass, name string, g *group, positions []position) {
	completedBefore := g.completed
	g.update(p.nowMs, positions, p.outcomes[name], func(at *position, offset int64) int64 {
		return s.Skips.SkippedBelow(brokerapi.GroupQueue{Group: name, Topic: at.Topic, QueueID: at.ID}, offset)
	})
	s.completed += g.completed - completedBefore
	if g.streak.began {
		s.streaks[name] = g
	} else {
		delete(s.streaks, name)
	}
}

// markResets sets AwaitsReset. A group that pops has no offsets of its own, and so follows at once.
func (s *Service) markResets(group string, run session.Run, positions []position) {
	for i := range positions {
		p := &positions[i]
		k := brokerapi.GroupQueue{Group: group, Topic: p.Topic, QueueID: p.ID}
		p.AwaitsReset = !run.Pops && !p.Unsubscribed && s.Resets.ResetPending(k)
		p.IgnoresReset = s.Resets.ResetIgnored(k)
	}
}

func (s *Service) newPass(only []string) *pass {
	p := &pass{outcomes: map[string]outcomes{}, extendedMs: map[[2]string]int64{}}
	if len(only) == 0 {
		p.survey = s.Inspect.Surveys.Recent(s.surveyed)
	} else {
		p.survey = s.Inspect.Surveys.Exact(only)
	}
	s.surveyed = p.survey.Began
	p.nowMs = s.surveyed.Sub(s.epoch).Milliseconds()
	s.Inspect.Stats.EachGroup(func(c stats.Consumption) {
		o := p.outcomes[c.Group]
		o.failed += max(c.SentBack, c.DeadLetters) // Most dead letters are sent back.
		o.first += c.FirstFailures
		o.rejected += c.Rejected
		o.liteAcks += c.LiteAcks
		p.outcomes[c.Group] = o
	})
	for _, c := range s.Pop.Counts() {
		o := p.outcomes[c.Group]
		o.failed += c.Retries
		o.first += c.FirstFailures
		p.outcomes[c.Group] = o
		p.extendedMs[[2]string{c.Group, c.Topic}] = c.ExtendedMs
	}
	return p
}

// topicsOf returns the sorted topics of a group's lag, and those to which it has only subscribed.
func (s *Service) topicsOf(config *body.SubscriptionGroupConfig, consumed []inspect.Consumed) []inspect.Consumed {
	online := s.Inspect.Sessions.Group(config.GroupName)
	if online == nil || online.Broadcasting() || meta.LiteGroupOf(config).Parent != "" {
		return consumed
	}
	topics := slices.DeleteFunc(slices.Clone(consumed), func(c inspect.Consumed) bool {
		return !s.Inspect.IsLag(config.GroupName, c)
	})
	for topic := range online.Settings().Subscriptions {
		if !slices.ContainsFunc(consumed, func(c inspect.Consumed) bool { return c.Topic == topic }) {
			positions := s.Inspect.Positions(config.GroupName, topic)
			topics = append(topics, inspect.Consumed{Topic: topic, Positions: positions})
		}
	}
	slices.SortFunc(topics, func(a, b inspect.Consumed) int { return cmp.Compare(a.Topic, b.Topic) })
	return topics
}

func appendPositions(list []position, group string, consumed inspect.Consumed) []position {
	topic := consumed.Topic
	source, _ := receipt.SplitTopic(group, topic)
	retry := source != receipt.Original || topic == message.RetryPrefix+group
	for _, p := range consumed.Positions {
		if !p.Unlisted {
			oldest, next, inFlight := p.Unconsumed()
			list = append(list, position{Position: p, QueueBacklog: adminext.QueueBacklog{
				Topic: topic, ID: p.QueueID, Retry: retry, MaxOffset: p.End,
				Offset: oldest, InFlight: inFlight, Lag: inFlight + p.End - next,
			}})
		}
	}
	return list
}

// locate sets the lag, and the heads of the positions, which are sorted by topic and queue.
func (g *group) locate(nowMs int64, positions []position) {
	g.moveHeads(nowMs, positions)
	g.lag = 0
	for i := range positions {
		if p := &positions[i]; !p.Retry {
			g.lag += p.Lag
		}
	}
}

// usualHeads is the number of heads that moveHeads copies without an allocation.
const usualHeads = 64

// moveHeads gives a head to each position that has lag. A head that has not moved keeps its times.
func (g *group) moveHeads(nowMs int64, positions []position) {
	count := 0
	for i := range positions {
		if positions[i].Lag != 0 {
			count++
		}
	}
	earlier := append(make([]head, 0, usualHeads), g.waiting...)
	g.waiting = g.waiting[:0]
	if room := cap(g.waiting); room < count || room > 2*count { // The positions point into it, so it must not grow.
		g.waiting = make([]head, 0, count)
	}
	for i := range positions {
		p := &positions[i]
		if p.Lag == 0 {
			continue
		}
		h := head{topic: p.Topic, id: p.ID, offset: p.Offset, sinceMs: nowMs}
		for len(earlier) > 0 && earlier[0].compareQueue(&h) < 0 {
			earlier = earlier[1:]
		}
		if len(earlier) > 0 && earlier[0].compareQueue(&h) == 0 {
			if earlier[0].offset == h.offset && !p.AwaitsReset { // No consumer is stuck at a message that it lacks.
				h = earlier[0]
			}
			h.marks = earlier[0].marks
		}
		due := verdict.Due(g.run, &p.Position)
		h.marks.add(mark{due: due, behind: p.End - due, atMs: nowMs})
		g.waiting = append(g.waiting, h)
		p.head = &g.waiting[len(g.waiting)-1]
		p.StillMs = nowMs - h.sinceMs
	}
}

func (h *head) compareQueue(other *head) int {
	return cmp.Or(cmp.Compare(h.topic, other.topic), cmp.Compare(h.id, other.id))
}
