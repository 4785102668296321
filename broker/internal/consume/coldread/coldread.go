// Package coldread limits the rate at which consumer groups pull old messages.
//
// Each replica counts its own reads (budget.go). The limits of single groups are replicated state
// (admin.go). Package pull decides how a group that is over its limit is slowed down.
//
// Java: ColdDataCgCtrService, ColdDataCheckService.
package coldread

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// scanTick is how often Run checks whether a sample of the page cache is due.
const scanTick = time.Second

// Deps holds the dependencies of a Service.
type Deps struct {
	Config    func() *conf.Broker
	Clock     clock.Clock
	Tables    *state.Tables
	CommitLog *commitlog.Log
	Journal   *journal.Journal
}

// Service is the flow control of one replica. It is safe for concurrent use.
type Service struct {
	Deps
	resident         atomic.Pointer[commitlog.Residency]
	bytes, throttled atomic.Int64

	mu     sync.Mutex
	budget budget
}

// New returns a service that has counted no reads.
func New(d Deps) *Service {
	return &Service{Deps: d, budget: budget{ownLimit: d.Tables.ColdReadLimit, groups: map[string]*usage{}}}
}

// Run samples the page cache, while that is enabled, until ctx is cancelled.
func (s *Service) Run(ctx context.Context) error {
	var last time.Time
	for range lifecycle.Ticks(ctx, s.Clock, scanTick, nil) {
		switch c, now := s.Config(), s.Clock.Now(); {
		case !c.ColdDataFlowControlEnable || !c.ColdDataScanEnable:
			s.resident.Store(nil)
			last = time.Time{}
		case now.Sub(last).Milliseconds() >= int64(c.TimerColdDataCheckIntervalMs):
			s.resident.Store(s.CommitLog.SampleResidency(ctx, int(c.SampleSteps)))
			last = now
		}
	}
	return nil
}

// Throttled reports whether a pull starts at a cold message while its group is over a limit. It
// does not allocate. Unless mayBlock is set, it returns brokerapi.ErrColdRead if it needs the disk.
func (s *Service) Throttled(group string, q *queue.Queue, offset int64, mayBlock bool) (bool, error) {
	c := &s.Config().ColdReads
	if !c.ColdDataFlowControlEnable || q == nil || offset >= q.Max() || !s.exceeded(c, group) ||
		rocketmq.IsSystemGroup(group) {
		return false, nil
	}
	var units [1]queue.Unit
	var n int
	var err error
	if mayBlock {
		n, err = q.Read(offset, units[:])
	} else {
		n, err = q.ReadCached(offset, units[:])
	}
	if errors.Is(err, vfs.ErrWouldBlock) { // The pull's own read reports any other error.
		return false, brokerapi.ErrColdRead
	}
	return n == 1 && !units[0].Filler() && s.isCold(c, units[0].Phy), nil
}

// RecordThrottled counts a pull that was refused or delayed.
func (s *Service) RecordThrottled() { s.throttled.Add(1) }

// Record counts a read if it ended at a cold message. It allocates only for a group's first one.
func (s *Service) Record(group string, plan *store.Plan) {
	c := &s.Config().ColdReads
	if !c.ColdDataFlowControlEnable || plan.Count == 0 || !s.isCold(c, plan.LastPhy) || rocketmq.IsSystemGroup(group) {
		return
	}
	s.bytes.Add(int64(plan.Len()))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.budget.add(c, s.Clock.Now(), group, int64(plan.Len()))
}

// Bytes returns the total size of the counted reads.
func (s *Service) Bytes() int64 { return s.bytes.Load() }

// ThrottledPulls returns the number of pulls that were refused or delayed.
func (s *Service) ThrottledPulls() int64 { return s.throttled.Load() }

func (s *Service) exceeded(c *conf.ColdReads, group string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.budget.exceeded(c, s.Clock.Now(), group)
}

func (s *Service) isCold(c *conf.ColdReads, phy int64) bool {
	log := s.CommitLog
	hotBytes := limits.TotalMemory() / 100 * int64(c.AccessMessageInMemoryHotRatio)
	if phy < log.Min() {
		return true
	}
	return log.End()-phy > hotBytes && !s.resident.Load().Contains(phy)
}
