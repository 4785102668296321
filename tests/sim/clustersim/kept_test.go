package clustersim

import (
	"math"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/chaos/workload"
)

// This file holds the slips of an operator, which a kept topic must survive.

// slip makes a slip, and takes it back when meanwhile has returned.
func (s *sim) slip(slip workload.Slip, meanwhile func()) {
	if slip.AgesLog {
		s.locked(func() { s.agedBelow = math.MaxInt64 })
		defer s.locked(func() {
			s.agedBelow = 0
			for _, b := range s.brokers {
				s.agedBelow = slices.Max(append(b.disk.segments(), s.agedBelow))
			}
		})
	}
	s.order("make the slip "+slip.Name, slip.Make)
	meanwhile()
	s.order("take back the slip "+slip.Name, slip.TakeBack)
}

func (s *sim) order(what string, order workload.Command) {
	var err error
	s.await(3*recoveryTime, func() bool {
		err = order(s.work, s.master().addr)
		return err == nil
	})
	s.event("%s: %v", what, err)
	s.require(err == nil || s.isVoid(), "%s: %v", what, err)
}

// startSlips makes random slips one after the other, beside the other faults.
func (s *sim) startSlips() {
	rng := s.forkRand()
	pause := func() { time.Sleep(between(rng, 0, cruiseTime/time.Duration(s.retention.slips+1))) }
	s.workers.Go(func() {
		for range s.retention.slips {
			pause()
			s.slip(pick(rng, workload.Slips()...), pause)
		}
	})
}

// awaitDeletion returns when eight more segments are gone from all replicas. That many hold a
// message of each kept queue, even if they were written at fillRate.
func (s *sim) awaitDeletion() {
	lowestStart := func() (start int64) {
		s.locked(func() {
			start = s.brokers[0].disk.start()
			for _, b := range s.brokers {
				start = min(start, b.disk.start())
			}
		})
		return start
	}
	goal := lowestStart() + 8*segmentSize
	s.require(s.await(recoveryTime, func() bool { return lowestStart() >= goal }), "retention deletes segments")
}

// slipInTurn lets retention delete segments during each slip. A new master then copies the copies.
func (s *sim) slipInTurn() {
	s.awaitFilled()
	s.awaitDeletion()
	for _, slip := range workload.Slips() {
		s.slip(slip, s.awaitDeletion)
	}
	s.disturb(0)
	s.replaceMaster()
	time.Sleep(spreadTime)
	s.slip(workload.Slips("purge")[0], func() { time.Sleep(time.Second) })
	s.require(s.countOutlived() > 0, "kept messages have outlived their segments")
}

// countOutlived counts the kept messages that were still unread when their segment was deleted.
func (s *sim) countOutlived() (n int) {
	s.work.Inspect(func(h *workload.History) {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, m := range h.FlowLog(workload.KeptTopic).Messages {
			ack, ok := m.Acknowledgement()
			before := func(d workload.Delivery) bool {
				return d.Consumer == workload.Owed && !s.deletedBy(ack.Position, d.Begin)
			}
			if ok && s.deletedBy(ack.Position, time.Now()) && !slices.ContainsFunc(m.Deliveries, before) {
				n++
			}
		}
	})
	return n
}

// shortRetention is a slip on large disks, where the grace protects the backlog of every topic.
// A replica restarts before it is taken back.
func shortRetention(r role) mistake {
	return mistake{single: r == asMaster, script: func(s *sim) {
		s.changeHours()
		s.slip(workload.Slips("short-retention")[0], func() {
			time.Sleep(spreadTime)
			s.restartWith(s.replicaIn(r), func() {})
			s.await(recoveryTime, s.allServing)
			time.Sleep(spreadTime)
		})
	}}
}
