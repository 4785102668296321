package timer

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/access"
	"github.com/castor-mq/castor/broker/internal/metadata/orphan"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/keywalk"
	"github.com/castor-mq/castor/store/projection/pins"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/removal"
)

const (
	// maxSleepMs bounds the time in which a clock step or a changed key is noticed while timers are
	// pending. idleSleepMs applies while there are none.
	maxSleepMs  = 100
	idleSleepMs = 1000
	// logInterval is the least time between two log lines with the same text.
	logInterval = 10 * time.Second
)

// Replication is the part of ha.Mode that the service needs.
type Replication interface {
	CheckSend() error
	CheckAck() error
}

// Store is the part of store.Store that this package uses.
type Store interface {
	Dispatched() int64
	WalkKeys(q keywalk.Query, visit func(keywalk.Step) bool) error
}

// Deps holds the dependencies of a Service.
type Deps struct {
	Refusals    *limits.Refusals
	State       *State
	CommitLog   *commitlog.Log
	Queues      *queue.Set
	Pins        *pins.Board
	Store       Store
	Journal     *journal.Journal
	Replication Replication
	Clock       clock.Clock
	Log         *zap.Logger
	Removals    *removal.Ledger
	Orphans     *orphan.Service
	Owners      *access.Owners
	Config      func() *conf.Broker
	// Topic returns a topic's configuration, or nil.
	Topic func(name string) *body.TopicConfig
	// ForeignUntilMs returns the latest due time of a timer that a retired group of the same name may
	// have handed to another. It may block, and may be nil.
	ForeignUntilMs func() (int64, error)
	// Delivered counts a delivered message.
	Delivered func(topic string, sizeBytes int)
}

// Service implements journal.MasterService and brokerapi.Recaller. It is safe for concurrent use.
type Service struct {
	deps     Deps
	rates    rates
	removals journal.SampledRemovals

	recalled, rolled, dropped atomic.Int64

	clockMu sync.Mutex
	clock   clock.Steady
	last    instant

	// mu orders deliveries, rolls and recalls. It is held while they read the disk, so sends and
	// dispatch never take it.
	mu        sync.Mutex
	term      *journal.Term
	scheduler *scheduler
}

// New returns a service that the caller must register with the journal.
func New(d Deps) *Service {
	d.Log = d.Log.WithOptions(zap.WrapCore(func(c zapcore.Core) zapcore.Core {
		return zapcore.NewSamplerWithOptions(c, logInterval, 1, 0)
	}))
	s := &Service{deps: d, rates: rates{clock: clock.NewSteady(d.Clock, 0)}}
	s.removals = journal.SampledRemovals{Ledger: d.Removals, Burst: 1, Period: logInterval}
	s.useClock(s.rates.clock)
	return s
}

// BeginTerm implements journal.Beginner.
func (s *Service) BeginTerm(t *journal.Term) {
	if !t.Continues() {
		s.useClock(t.Clock())
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	env := &termEnvironment{storeAccess{log: s.deps.CommitLog, queues: s.deps.Queues}, s, t}
	s.term = t
	s.scheduler = newScheduler(s.deps.State, env)
	s.scheduler.noteOrphan = func(n orphan.Reference) error { return s.deps.Orphans.Add(t, n) }
}

// Delivering returns the lock for kind.Service.Delivering.
func (s *Service) Delivering() sync.Locker { return &s.mu }

// RunMaster implements journal.MasterService.
func (s *Service) RunMaster(ctx context.Context, t *journal.Term) error {
	step := func(context.Context) (time.Duration, error) {
		waitMs, err := s.step()
		if err != nil {
			waitMs = max(waitMs, backlogWaitMs)
		}
		return time.Duration(waitMs) * time.Millisecond, err
	}
	return t.Run(ctx, journal.Job{
		Step: step, Wake: s.deps.State.wake, OnFork: true,
		Log: s.deps.Log.Error, Failure: "timer messages cannot be delivered or cancelled; retrying",
	})
}

// step delivers one batch, and cancels one of a deleted topic. It returns the time until the next step.
func (s *Service) step() (waitMs int64, err error) {
	defer s.deps.Journal.Flush()
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.now()
	s.rates.sample(s.deps.State)
	waitMs = maxSleepMs
	if !s.deps.Config().TimerStopDequeue {
		var p pause
		p, err = s.scheduler.deliver(now)
		s.deps.State.wakeBefore(p.wakeBeforeMs)
		if p.wakeBeforeMs == math.MaxInt64 {
			waitMs = idleSleepMs
		}
		waitMs = min(waitMs, p.ms)
	}
	more, sweepErr := s.scheduler.cancelOrphans(now)
	if more {
		waitMs = min(waitMs, backlogWaitMs)
	}
	return waitMs, errors.Join(err, sweepErr)
}

// useClock forgets the steps of the wall clock so far, and begins the first era on c.
func (s *Service) useClock(c clock.Steady) {
	s.clockMu.Lock()
	defer s.clockMu.Unlock()
	wallMs, elapsed := c.Read()
	s.clock = c
	s.last = firstInstant(wallMs, elapsed.Milliseconds(), uint16(rand.Uint32()))
}

// now reads the clocks.
func (s *Service) now() instant {
	s.clockMu.Lock()
	defer s.clockMu.Unlock()
	wallMs, elapsed := s.clock.Read()
	s.last = s.last.advance(wallMs, elapsed.Milliseconds())
	return s.last
}
