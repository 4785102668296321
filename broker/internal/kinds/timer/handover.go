package timer

import (
	"cmp"
	"fmt"
	"math"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/kinds/timer/index"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// HandOver implements kind.Service.HandOver.
func (s *Service) HandOver(t *journal.Term, divert journal.Divert) (more bool, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t != s.term {
		return false, brokerapi.ErrNotMaster
	}
	return s.scheduler.handOver(s.now(), divert)
}

// Owes implements kind.Service.Owes.
func (s *Service) Owes(c kind.Census) error {
	for topic, n := range s.deps.State.Pending() {
		c.Add(adminext.Debt{Kind: adminext.DebtTimers, Topic: topic}, n)
	}
	return nil
}

// HasRoom reports whether the pending timers are within their share of the disk.
func (s *Service) HasRoom() bool {
	return s.deps.Pins.Fits(s.deps.State.bytes.Load() * diskShare)
}

// handOver offers the next batch of timers. It reports false at the end of a pass over all of them.
func (s *scheduler) handOver(now instant, divert journal.Divert) (more bool, err error) {
	s.releaseClaims()
	leftMs := func(e index.Entry) int64 { return e.DueMs - now.msIn(now.position(e.Era)) }
	next, err := s.collect(s.offered, math.MaxInt64,
		func(e index.Entry) bool { return leftMs(e) >= journal.HandoverLeadMs })
	if err != nil {
		return false, err
	}
	for _, e := range s.batch {
		if s.backlogged() {
			next = e.Key
			break
		}
		v, f, failure := s.load(e)
		if v != nil {
			draftDelivery(&s.draft, v, string(f.topic), f.queueID, now.wallMs)
			if divert(&s.draft, now.wallMs+leftMs(e)) {
				failure = s.settle(e)
			}
		}
		if failure != nil {
			err = cmp.Or(err, fmt.Errorf("cannot move the timer message at log offset %d to another broker group: %w",
				e.Phy, failure))
		}
	}
	s.offered = next
	if next == index.End {
		s.offered = index.Key{}
	}
	return next != index.End, err
}
