package mirror

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/remoting/body"
)

const (
	// maxBackoffTicks bounds the time between two attempts on a failing queue.
	maxBackoffTicks = 5
	// maxSendBytes bounds the bodies in flight, well below the output limit of a connection.
	maxSendBytes = 32 << 20
)

// observation is the extent of a source queue and of its destination.
type observation struct{ source, target body.TopicOffset }

// progress is an immutable report of a worker.
type progress struct {
	queueState
	pendingMs int64
	handled   handled
}

// worker schedules a copier and connects it to the clusters.
type worker struct {
	session    *session
	from, to   remoteQueue
	progress   atomic.Pointer[progress]
	storedLoss atomic.Int64 // The total in the stored checkpoint.

	// While busy is set, the fields below belong to run.
	busy        atomic.Bool
	copier      copier
	lastSeen    observation // What the last successful step has started from.
	problem     string
	failures    int
	retryAt     time.Time
	committed   int64
	committedAt time.Time
}

func newWorker(s *session, id int32, state queueState) *worker {
	w := &worker{
		session: s, committed: noOffset,
		from: s.source.queue(s.topic, s.broker, id), to: s.target.queue(s.topic, state.Broker, state.Queue),
	}
	w.copier = copier{
		pair: pair{state.checkpoint, w.from.queueID, w.from, w.to, handled{}, nil},
		rules: rules{
			topic: s.topic, queue: w.from.queueID, targetCluster: s.target.id, tags: s.topics[s.topic],
			skip:       s.skip[body.MessageQueue{Topic: s.topic, BrokerName: s.broker, QueueID: id}],
			nativeOnly: s.nativeOnly, shareBornTime: s.shareBornTime,
		},
		send: w.send, now: time.Now, log: s.log.WithLazy(zap.Int32("queue", id)), counts: &s.counts,
	}
	w.storedLoss.Store(state.total())
	w.publish()
	return w
}

func (w *worker) isDue(seen observation) bool {
	if w.failures > 0 {
		return time.Now().After(w.retryAt)
	}
	return seen != w.lastSeen || w.commitIsDue()
}

// commitIsDue holds the offset back until a loss is stored, because status trusts the offset.
func (w *worker) commitIsDue() bool {
	return w.committed != w.copier.Next && time.Since(w.committedAt) >= w.session.tick &&
		w.storedLoss.Load() == w.copier.total()
}

// run copies until the end of the queue or a failure.
func (w *worker) run(ctx context.Context, seen observation) {
	defer w.busy.Store(false)
	s := w.session
	for more := true; more && s.slots.Acquire(ctx, 1) == nil; {
		var err error
		more, err = w.step(ctx, seen)
		s.slots.Release(1)
		if err == nil {
			w.failures = 0
			w.lastSeen = seen
		} else {
			// The pause also lets a send with an unknown outcome become readable at the target.
			more = false
			w.failures++
			w.retryAt = time.Now().Add(s.tick * time.Duration(min(w.failures, maxBackoffTicks)))
		}
		// Apache RocketMQ acknowledges a message before it is readable, so a mismatch can be
		// transient. The next alignment reports a real one.
		mayBeTransient := errors.Is(err, errTargetChanged) && w.failures <= 1
		if ctx.Err() == nil && !mayBeTransient {
			if err != nil {
				s.counts.failures.Add(1)
			}
			logChange(w.copier.log, "copying of the queue is stalled", &w.problem, err)
		}
		w.publish()
	}
}

func (w *worker) step(ctx context.Context, seen observation) (more bool, err error) {
	c := &w.copier
	if !c.aligned {
		for _, q := range []remoteQueue{w.from, w.to} {
			if err := q.on.barrier(ctx, q.broker); err != nil {
				return false, err
			}
		}
	} else if seen.target != w.lastSeen.target {
		if err := c.observeTarget(ctx, seen.target.MaxOffset); err != nil {
			return false, err
		}
	}
	more, err = c.step(ctx)
	if w.commitIsDue() { // Copying does not need the offset, so a failed commit is just repeated.
		w.committedAt = time.Now()
		if w.from.commit(ctx, w.session.lease.group, c.Next) == nil {
			w.committed = c.Next
		}
	}
	return more, err
}

func (w *worker) send(ctx context.Context, b batch) (int64, error) {
	var size int64
	for _, item := range b.items {
		size = min(size+int64(len(item.Body)), maxSendBytes)
	}
	if err := w.session.sendBytes.Acquire(ctx, size); err != nil {
		return 0, err
	}
	defer w.session.sendBytes.Release(size)
	if !w.session.lease.valid() {
		return 0, errLeaseExpired
	}
	return w.to.send(context.WithoutCancel(ctx), b) // A shutdown waits for the outcome.
}

func (w *worker) publish() {
	state := queueState{destination{w.to.broker, w.to.id}, w.copier.checkpoint, w.problem}
	w.progress.Store(&progress{state, w.copier.pendingMs, w.copier.handled})
}
