package delivery

import (
	"context"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/state"
)

const (
	// TickInterval is the precision of the deadlines of pops and of leases.
	TickInterval = 25 * time.Millisecond
	// quickShare is the number of pops whose leases a goroutine that never blocks appends together.
	quickShare = 64
)

// Store is the part of store.Store that the services which lease messages use.
type Store interface {
	Defer(t store.Task)
	Deleted(phy int64) bool
	Dispatched() int64
	Level() format.Level
	MinOffset(q *queue.Queue) (int64, error)
	Read(p *store.Plan, q *queue.Queue, offset int64, lim store.Limits, f store.Filter, hot bool) error
	TimeAt(q *queue.Queue, offset int64) int64
	Unit(q *queue.Queue, offset int64) (queue.Unit, error)
	Writeable() error
}

// Env holds what the services that lease messages share. A broker has one.
type Env struct {
	Tables    *state.Tables
	Queues    *queue.Set
	CommitLog *commitlog.Log
	Store     Store
	Journal   *journal.Journal
	Clock     clock.Clock
	Log       *zap.Logger
	Removals  *removal.Ledger
	Config    func() *conf.Broker
	Meta      *meta.Catalog
	Stats     *stats.Recorder
	Refusals  *limits.Refusals
	// Waiting has the parked pops of all services, to which maxPopPollingSize applies.
	Waiting limits.Holdings
	// Leases, which may be nil, counts the messages that consumers have popped and not acknowledged.
	Leases *limits.Account
}

// Workers says how many goroutines resume the pops of a service.
type Workers struct {
	// Wakers resume the pops that are woken. They read the disk themselves unless there are Readers,
	// which then take over each pop that has met brokerapi.ErrColdRead.
	Wakers, Readers int
}

// Pops holds the waiting pops of one service for one term. Those under one key compete for the same
// messages. It is safe for concurrent use.
type Pops[K comparable, S Source[S]] struct {
	*Table[K, S]
	env     *Env
	batcher *journal.Batcher
	workers Workers
}

// NewPops returns an empty table that has the term and the lock of the service's batcher.
func NewPops[K comparable, S Source[S]](env *Env, b *journal.Batcher, workers Workers) *Pops[K, S] {
	t := newTable[K, S](b.Mu, b.Term.Clock(), policy{
		weights: &env.Waiting, bytesPerWeight: 1024, refusals: env.Refusals, limit: limits.HeldPops,
		fits: func(total, own, listed int64) bool {
			c := env.Config()
			maxWeight := env.Waiting.Memory.Limit(c.MaxPopPollingSize)
			return limits.Fits(maxWeight, total, own, 1) && listed < int64(c.PopPollingSize)
		},
		tick: TickInterval,
	})
	return &Pops[K, S]{t, env, b, workers}
}

// Accepting reports whether the term admits requests.
func (s *Pops[K, S]) Accepting() bool { return s.env.Journal.Accepting() == s.batcher.Term }

// Run resumes pops and runs the service's jobs until ctx ends. It then closes the table and the
// batcher. step does the service's work of one tick, and reports whether more can become due without
// a signal on Active.
func (s *Pops[K, S]) Run(ctx context.Context, step func() (pending bool), jobs ...journal.Job) {
	flush := func([]*Poll[K, S]) { s.batcher.Flush() }
	var running sync.WaitGroup
	for _, job := range jobs {
		running.Go(func() { _ = s.batcher.Term.Run(ctx, job) }) // It returns nil.
	}
	share := 1
	mayBlock := true
	if s.workers.Readers > 0 {
		share = quickShare
		mayBlock = false
	}
	for range s.workers.Wakers {
		running.Go(func() { s.work(ctx, &s.ready, share, mayBlock, flush) })
	}
	for range s.workers.Readers {
		running.Go(func() { s.work(ctx, &s.cold, 1, true, flush) })
	}
	s.runTicker(ctx, func() bool {
		defer s.batcher.Flush()
		return step()
	})
	s.Close()
	running.Wait()
	step()
	s.batcher.Close()
}
