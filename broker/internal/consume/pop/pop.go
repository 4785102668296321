package pop

import (
	"context"
	"sync"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/delivery"
	"github.com/castor-mq/castor/broker/internal/consume/offset"
	"github.com/castor-mq/castor/broker/internal/consume/pop/lease"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kind/waiting"
	"github.com/castor-mq/castor/broker/internal/metadata/access"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
)

const (
	// clockIntervalMs is how often the lease time is logged while a lease runs.
	clockIntervalMs = 1000
	// pollWorkers is the number of goroutines that resume waiting requests.
	pollWorkers = 4
)

// Deps holds the dependencies of a Service.
type Deps struct {
	*delivery.Env
	// State must be one of the projections of Store.
	State    *State
	Sessions *session.Registry
	Owners   *access.Owners
	Offsets  *offset.Service
	Kept     *waiting.Service
	// MayPop reports whether a queue of a static topic has had its turn. It may be nil, and must not block.
	MayPop func(group, topic string, queueID int32, ordered bool) bool
}

// Service implements brokerapi.Popper and journal.MasterService. It is safe for concurrent use.
type Service struct {
	Deps
	reviveTimes stats.Durations
}

var _ brokerapi.Popper = (*Service)(nil)

// New returns a service that the caller must register with the journal.
func New(d Deps) *Service {
	d.State.mu.Lock()
	defer d.State.mu.Unlock()
	d.State.clock = d.Clock
	return &Service{Deps: d}
}

// master is the service's memory for one term.
type master struct {
	*Service
	leaseTime clock.Steady
	batcher   journal.Batcher
	polls     *delivery.Pops[pollKey, *request]

	watched     watchedTopics     // Invariant: it counts the keys of watchers.
	expired     lifecycle.Signal  // starts the reviver
	joined      lifecycle.Signal  // starts saveMembers
	sealed      batch             // belongs to the goroutine that flushes
	retryOwners meta.DerivedNames // belongs to adoptRetries

	mu      *sync.Mutex // State.mu, which guards the remaining fields
	table   *lease.Table
	planner *lease.Planner
	open    batch
	roster  roster
	renewed map[lease.Key]lease.Lease // See renewedLocked.
	// watchers holds the keys of the parked requests under each topic that they can read. The value
	// is that topic's name, which an arrival has only as borrowed bytes.
	watchers map[string]map[pollKey]string
	moved    map[lease.Key]struct{} // queues whose consumer offset may be out of date
	popped   map[groupTopic]int64   // the lease time of the last pop, for adopt.go
	users    map[string]string      // the user of the last pop, by group
	began    int64                  // the lease time at the start of the term
	// leasesRun is false only if all leases end before the logged lease time, which then need not
	// advance. clockChecked is the lease time at which that was last checked or the time logged.
	leasesRun    bool
	clockChecked int64
	// predicted is the scratch memory of predictOffsetsLocked.
	predicted map[lease.Key]int64
}

// BeginTerm implements journal.Beginner.
func (s *Service) BeginTerm(t *journal.Term) {
	s.State.mu.Lock()
	defer s.State.mu.Unlock()
	table := s.State.table
	m := &master{
		Service: s, leaseTime: clock.NewSteady(t.Clock(), s.State.resumeTimeLocked()),
		watchers: map[string]map[pollKey]string{}, expired: lifecycle.NewSignal(), leasesRun: true,
		mu: &s.State.mu, table: table, planner: lease.NewPlanner(table), moved: map[lease.Key]struct{}{},
	}
	m.joined = lifecycle.NewSignal()
	m.popped = map[groupTopic]int64{}
	m.predicted = map[lease.Key]int64{}
	m.users = map[string]string{}
	m.began = m.now()
	m.batcher = journal.Batcher{Term: t, Subject: "POP state", Buffer: m, Mu: m.mu}
	m.polls = delivery.NewPops[pollKey, *request](s.Env, &m.batcher, delivery.Workers{Wakers: pollWorkers})
	m.polls.OnKey = m.watchLocked
	for _, k := range table.Keys() {
		m.moved[k] = struct{}{}
	}
	s.State.master.Store(m)
}

// RunMaster implements journal.MasterService.
func (s *Service) RunMaster(ctx context.Context, _ *journal.Term) error {
	m := s.State.master.Load()
	m.polls.Run(ctx, m.tick, journal.Job{Step: m.sweepAll, OnFork: true}, journal.Job{
		Step: m.reviveExpired, Delay: journal.Idle, Wake: m.expired, OnFork: true,
		Log: s.Log.Warn, Failure: "unacknowledged messages cannot be copied to their retry topics for now",
	}, journal.Job{
		Step: m.adoptRetries, Delay: adoptInterval,
		Log: s.Log.Warn, Failure: "a consumer group has changed between push and POP, and its retries cannot be " +
			"moved to the retry topic that it now reads; this will be tried again",
	}, journal.Job{Step: m.saveMembers, Wake: m.joined})
	s.State.master.Store(nil)
	return nil
}

// Drain implements journal.Drainer.
func (s *Service) Drain(*journal.Term) { s.Flush() }

// Flush implements brokerapi.Popper.
func (s *Service) Flush() {
	if m := s.State.master.Load(); m != nil {
		m.batcher.Flush()
	}
}

// Close completes the waiting requests of a broker that is stopping, and refuses further waits.
func (s *Service) Close() {
	if m := s.State.master.Load(); m != nil {
		m.polls.Close()
	}
}

// accepting returns the memory of the term that admits requests.
func (s *Service) accepting() (*master, error) {
	if m := s.State.master.Load(); m != nil && m.polls.Accepting() {
		return m, nil
	}
	return nil, brokerapi.ErrNotMaster
}

// now returns the lease time.
func (m *master) now() int64 { return m.leaseTime.Ms() }

// tick does the work that is due, and reports whether more can become due by itself.
func (m *master) tick() (pending bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.now()
	if m.polls.Accepting() { // A planned switch waits for the log to stand still.
		m.publishOffsetsLocked()
		if m.leasesRun && now-m.clockChecked >= clockIntervalMs {
			m.leasesRun = m.table.Running()
			m.clockChecked = now
			if m.leasesRun {
				m.batchLocked().logClock = true
			}
		}
		if m.table.NextDeadline() <= now && m.Store.Writeable() == nil {
			m.expired.Send()
		}
	}
	clockIsNeeded := m.table.Len() > 0 && m.leasesRun
	return clockIsNeeded || m.table.NextDeadline() != lease.Never || len(m.moved) > 0
}
