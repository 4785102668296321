package undelete

import (
	"context"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/consume/offset"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/metadata/orphan"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/state"
)

// Store is the part of store.Store that this package uses.
type Store interface {
	Dispatched() int64
	EstimateTimeAt(q *queue.Queue, offset int64) int64
	MinOffset(q *queue.Queue) (int64, error)
	SettleMin(q *queue.Queue)
	MinPhyOffset() int64
	SearchLog(ctx context.Context, topic string, in state.LogRanges, found func(phy int64) error) error
	Requeue(ctx context.Context, topic string, ranges state.LogRanges, queues []store.DeletedQueue,
		propose func(record []byte, reached int64) error) (messages int64, _ error)
}

// Deps holds the dependencies of a Service.
type Deps struct {
	Store     Store
	Tables    *state.Tables
	Queues    *queue.Set
	CommitLog *commitlog.Log
	Config    func() *conf.Broker
	Clock     clock.Clock
	Log       *zap.Logger
	Journal   *journal.Journal
	Meta      *meta.Catalog
	Offsets   *offset.Service
	Removals  *removal.Ledger
	// CompactAnew returns the change that has a compacted topic take its survivors from its queues again.
	CompactAnew func(topic string) state.Change
	Orphans     *orphan.Service
	// AwaitDeliveries is kind.Table.AwaitDeliveries.
	AwaitDeliveries func()
	// Pending counts the timers and open transactions of a topic.
	Pending func(topic string) int64
	// SaveLeases is pop.State.SaveLeases.
	SaveLeases func(offset state.Change) (state.Change, bool)
	// BeforeRemoval is that of unread.Service. It may be nil.
	BeforeRemoval func(topics map[string]bool) []state.Change
	// MayRead is session.Registry.MayRead.
	MayRead  func(group, topic string) bool
	Progress kind.ProgressFunc
	// Retiring reports whether this broker group is leaving its cluster.
	Retiring func() bool
}

// Service implements journal.MasterService. It is safe for concurrent use.
type Service struct {
	Deps
	changed atomic.Bool  // Entries have been written since the last sweep.
	kept    atomic.Int64 // The entries that are not restored, at the last sweep of this master.

	mu sync.Mutex
	// jobs has the restorations of the present term by subject, while they run and until their failure
	// has been returned.
	jobs  map[string]*job
	queue chan *job // It is nil between terms.
}

// New returns a service that the caller must register with the journal.
func New(d Deps) *Service { return &Service{Deps: d} }

// Kept returns the number of deletions that this master can undo.
func (s *Service) Kept() int64 { return s.kept.Load() }

// BeginTerm implements journal.Beginner.
func (s *Service) BeginTerm(*journal.Term) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.jobs = map[string]*job{}
	s.queue = make(chan *job, maxJobs)
}

// RunMaster implements journal.MasterService. It restores one deletion at a time, because each may read
// the whole log.
func (s *Service) RunMaster(ctx context.Context, t *journal.Term) error {
	s.mu.Lock()
	jobs := s.queue
	s.mu.Unlock()
	g := lifecycle.New(ctx)
	g.Go("sweep", func(ctx context.Context) error { return s.runSweep(ctx, t) })
	g.Go("resume", func(ctx context.Context) error { return s.resume(ctx, t) })
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case j := <-jobs:
			s.run(ctx, t, j)
		}
	}
	err := g.Stop()
	s.kept.Store(0)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.jobs = nil
	s.queue = nil
	return err
}
