package clustersim

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// This file holds what a run on small disks adds to the workload.

const (
	bulkTopic    = "bulk"
	deletedTopic = "deleted"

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

func (s *sim) startLoad(producing, ctx context.Context, newWorker func(context.Context) *worker) {
	fillTime := time.Duration(slices.Min(s.retention.disks)*filledPercent/100) * time.Second / fillRate
	s.load.due, s.load.pinned = time.Now().Add(fillTime+cruiseTime), make(chan struct{})
	for _, topic := range []string{bulkTopic, deletedTopic} {
		must(s.operator.createTopic(s.master().addr, topic))
	}
	s.workers.Go(newWorker(producing).fill)
	s.workers.Go(newWorker(producing).every(2*time.Second, (*worker).sendDelayed))
	s.helpers.Go(newWorker(ctx).every(500*time.Millisecond, (*worker).follow))
	if s.retention.deleteTopic {
		s.workers.Go(newWorker(ctx).deleteTopic)
	}
}

func (c *client) createTopic(addr, name string) error {
	t := &body.TopicConfig{TopicName: name, ReadQueueNums: 1, WriteQueueNums: 1, Perm: 6}
	return c.admin.PutTopic(context.Background(), addr, t)
}

// fill sends the long timers and transactions, alone or among plain messages, and then plain ones.
func (w *worker) fill() {
	w.sendPinned()
	close(w.load.pinned)
	for hadRoom := time.Now(); w.ctx.Err() == nil; {
		if !w.awaitsRepair() {
			hadRoom = time.Now()
		} else if time.Since(hadRoom) < repairTime || !w.calm(repairTime) {
			w.sleep(retentionInterval)
			continue
		}
		w.sendBulk(w.draft(plain, bulkTopic))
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

func (w *worker) sendPinned() {
	r, mixed := w.retention, w.rng.IntN(2) == 0
	for range w.rng.IntN(8) {
		w.openTransaction(mainTopic)
	}
	if r.deleteTopic {
		w.openTransaction(deletedTopic)
	}
	for left := max(1, slices.Max(r.disks)*r.timerPercent/100); left > 0; {
		m := w.draft(timed, mainTopic)
		if r.deleteTopic && w.rng.IntN(8) > 0 {
			m.topic = deletedTopic
		}
		m.delay = (time.Until(w.load.due) + between(w.rng, 0, r.dueWithin)).Truncate(time.Millisecond)
		answer := w.sendBulk(m)
		if left -= int64(answer.padding); !answer.acknowledged() {
			w.event("a long timer is refused: %v %s", answer.code, answer.remark)
			return
		}
		if mixed && w.rng.IntN(2) == 0 {
			w.sendBulk(w.draft(plain, bulkTopic))
		}
	}
}

// sendBulk sends m with a large body, and takes as long as the rate demands.
func (w *worker) sendBulk(m sent) *sent {
	m.padding = 2<<10 + w.rng.IntN(12<<10)
	w.locked(func() {
		if w.fullestLocked() >= filledPercent {
			w.load.filled.Store(true)
		}
	})
	rate := time.Duration(fillRate)
	if w.load.filled.Load() {
		rate = cruiseRate
	}
	answer := w.send(w.client, w.target(), m)
	w.sleep(time.Until(answer.begin.Add(time.Duration(m.padding) * time.Second / rate)))
	return answer
}

// openTransaction begins a transaction that stays open until the long timers are due.
func (w *worker) openTransaction(topic string) {
	m := w.sendBulk(w.draft(half, topic))
	later := *w
	later.rng = rand.New(rand.NewPCG(w.seed, w.rng.Uint64()))
	w.workers.Go(func() {
		time.Sleep(time.Until(w.load.due))
		later.decide(m)
	})
}

func (w *worker) sendDelayed() {
	m := w.draft(delayed, mainTopic)
	m.level = 1 + w.rng.IntN(2)
	m.delay = []time.Duration{1: time.Second, 2: 5 * time.Second}[m.level]
	w.send(w.client, w.target(), m)
}

// deleteTopic deletes a topic while its timers and a transaction are pending, and creates it again.
// They must be gone, and no longer count against the limit of the other topics' timers.
func (w *worker) deleteTopic() {
	<-w.load.pinned
	time.Sleep(between(w.rng, 0, cruiseTime/2))
	admin := w.operator.admin
	persist := func(what string, attempt func(master string) bool) bool {
		done := w.await(3*recoveryTime, func() bool { return attempt(w.master().addr) })
		if w.event("%s: %t", what, done); !done && !w.isVoid() {
			w.fail(violation(deletionReleases), "this does not succeed: %s", what)
		}
		return done
	}
	deleted := persist("delete the topic", func(master string) bool {
		_, err := w.operator.do(master, code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: deletedTopic}, nil)
		return err == nil
	}) && persist("create it again", func(master string) bool {
		return w.operator.createTopic(master, deletedTopic) == nil
	})
	if !deleted || !time.Now().Before(w.load.due) { // Due timers may have been delivered in between.
		return
	}
	w.locked(func() { w.recreated = true })
	released := persist("find nothing pending in it, and send a timer", func(master string) bool {
		timers, err := admin.PendingTimers(w.ctx, master, deletedTopic)
		if err != nil || timers.Total > 0 {
			return false
		}
		open, err := admin.OpenTransactions(w.ctx, master, deletedTopic)
		if err != nil || open.Total > 0 {
			return false
		}
		m := w.draft(timed, mainTopic)
		m.delay = time.Second
		return w.send(w.operator, master, m).acknowledged()
	})
	w.locked(func() {
		if released && w.calm(recoveryTime) {
			w.expectLocked(deletionReleases, time.Now().Before(w.load.due), "its timers count until they are due")
		}
	})
}

// refusedForSpace reports whether the answer blames a full disk. Every answer with its code says that
// the disk may be full, and ends with the cause.
func (m *sent) refusedForSpace() bool {
	return m.answered && (strings.Contains(m.remark, "disk full") || strings.Contains(m.remark, "no space left"))
}
