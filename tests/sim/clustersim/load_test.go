package clustersim

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/app/chaos/workload"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// This file holds what a run on small disks adds to the workload.

const (
	bulk             = "bulk"
	longTimers       = "timer-long"
	longTransactions = "transaction-long"
	longDelays       = "delay-level-long"
	// deletedTopic is also the name of the flow of its timers.
	deletedTopic        = "deleted"
	deletedTransactions = "deleted-transaction"

	// The producers fill the fullest disk to filledPercent at fillRate, and then go on at cruiseRate.
	// At that rate the room between the ratios for deleting and for refusing lasts about two seconds.
	filledPercent = 70
	fillRate      = 10 * segmentSize // bytes per second
	cruiseRate    = 2 * segmentSize
	// cruiseTime is long enough for retention to pass the first third of the log.
	cruiseTime = 24 * time.Second

	// A repair by another replica takes seconds however large the disks are, and the room of a real
	// disk lasts longer than that. The producer therefore waits at tightPercent, for up to repairTime
	// after the other faults have ended.
	tightPercent = 87
	repairTime   = 20 * time.Second
)

// load is the state of the producers that fill the disks.
type load struct {
	due    time.Time     // The long timers and transactions end from this time on.
	pinned chan struct{} // It is closed when they have been sent.
	filled atomic.Bool
}

func (s *sim) retentionFlows() []workload.Flow {
	both := []workload.Consumer{workload.Prompt, workload.Lagging}
	delays := workload.Flow{
		Name: longDelays, Kind: workload.DelayLevel, Consumers: both, Delay: 30 * time.Second, Pause: 2 * time.Second,
		For: 10 * time.Second,
	}
	return []workload.Flow{
		delays,
		{Name: bulk, Consumers: both, Manual: true},
		{Name: longTimers, Kind: workload.Timer, Consumers: both, Manual: true},
		{Name: longTransactions, Kind: workload.Transaction, Consumers: both, Manual: true},
		{Name: deletedTopic, Kind: workload.Timer, Manual: true},
		{Name: deletedTransactions, Topic: deletedTopic, Kind: workload.Transaction, Manual: true},
	}
}

func (s *sim) startLoad(ctx context.Context) {
	fillTime := time.Duration(slices.Min(s.retention.disks)*filledPercent/100) * time.Second / fillRate
	s.load.due, s.load.pinned = time.Now().Add(fillTime+cruiseTime), make(chan struct{})
	rng, wait := s.forkRand(), between(s.rng, 0, cruiseTime/2)
	s.workers.Go(func() { s.fill(ctx, rng) })
	if s.retention.deleteTopic {
		s.workers.Go(func() { s.deleteTopic(wait) })
	}
}

// fill sends the long timers and transactions, alone or among plain messages, and then plain ones.
func (s *sim) fill(ctx context.Context, rng *rand.Rand) {
	s.sendPinned(rng)
	close(s.load.pinned)
	for hadRoom := time.Now(); ctx.Err() == nil; {
		if !s.awaitsRepair() {
			hadRoom = time.Now()
		} else if time.Since(hadRoom) < repairTime || !s.calm(repairTime) {
			time.Sleep(retentionInterval)
			continue
		}
		s.sendBulk(rng, bulk, time.Now())
	}
}

// awaitsRepair reports whether a disk is nearly full in a group with a damaged record or object.
func (s *sim) awaitsRepair() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.replicas > 1 && len(s.flips)+len(s.bucket.lost) > 0 && s.fullestLocked() >= tightPercent
}

func (s *sim) fullestLocked() (percent int64) {
	for _, b := range s.brokers {
		percent = max(percent, b.disk.percentUsed())
	}
	return percent
}

func (s *sim) sendPinned(rng *rand.Rand) {
	r, mixed := s.retention, rng.IntN(2) == 0
	for range rng.IntN(8) {
		s.sendBulk(rng, longTransactions, s.load.due)
	}
	if r.deleteTopic {
		s.sendBulk(rng, deletedTransactions, s.load.due)
	}
	for left := max(1, slices.Max(r.disks)*r.timerPercent/100); left > 0; {
		flow := longTimers
		if r.deleteTopic && rng.IntN(survivingShare) > 0 {
			flow = deletedTopic
		}
		size, answer := s.sendBulk(rng, flow, s.load.due.Add(between(rng, 0, r.dueWithin)))
		if !answer.Succeeded() {
			s.event("a long timer is refused: %v", answer.Err)
			return
		}
		left -= int64(size)
		if mixed && rng.IntN(2) == 0 {
			s.sendBulk(rng, bulk, time.Now())
		}
	}
}

// sendBulk sends a large message, and takes as long as the rate demands.
func (s *sim) sendBulk(rng *rand.Rand, flow string, due time.Time) (size int, _ workload.Send) {
	s.locked(func() {
		if s.fullestLocked() >= filledPercent {
			s.load.filled.Store(true)
		}
	})
	size, rate := 2<<10+rng.IntN(12<<10), time.Duration(fillRate)
	if s.load.filled.Load() {
		rate = cruiseRate
	}
	answer := s.work.Produce(flow, size, time.Until(due).Truncate(time.Millisecond))
	time.Sleep(time.Until(answer.Begin.Add(time.Duration(size) * time.Second / rate)))
	return size, answer
}

// deleteTopic deletes a topic while its timers and a transaction are pending, and creates it again.
// They must be gone, and no longer count against the limit of the other topics' timers.
func (s *sim) deleteTopic(wait time.Duration) {
	<-s.load.pinned
	time.Sleep(wait)
	ctx, admin := context.Background(), s.operator.admin
	persist := func(what string, attempt func(master string) bool) bool {
		done := s.await(3*recoveryTime, func() bool { return attempt(s.master().addr) })
		if s.event("%s: %t", what, done); !done && !s.isVoid() {
			s.fail(violation(deletionReleases), "this does not succeed: %s", what)
		}
		return done
	}
	deleted := persist("delete the topic", func(master string) bool {
		err := s.operator.do(master, code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: deletedTopic}, nil)
		return err == nil
	}) && persist("create it again", func(master string) bool {
		topic := &body.TopicConfig{TopicName: deletedTopic, ReadQueueNums: 1, WriteQueueNums: 1, Perm: 6}
		return admin.PutTopic(ctx, master, topic) == nil
	})
	if !deleted || !time.Now().Before(s.load.due) { // Due timers may have been delivered in between.
		return
	}
	s.locked(func() { s.recreated = true })
	released := persist("find nothing pending in it, and send a timer", func(master string) bool {
		timers, err := admin.PendingTimers(ctx, master, deletedTopic)
		if err != nil || timers.Total > 0 {
			return false
		}
		open, err := admin.OpenTransactions(ctx, master, deletedTopic)
		if err != nil || open.Total > 0 {
			return false
		}
		return s.work.Produce(longTimers, 16, time.Second).Succeeded()
	})
	s.locked(func() {
		if released && s.calm(recoveryTime) {
			s.expectLocked(deletionReleases, time.Now().Before(s.load.due), "its timers count until they are due")
		}
	})
}
