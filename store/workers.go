package store

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/castor-mq/castor/internal/base/lifecycle"
)

// tasksPerWorker is the number of tasks that justifies waking a worker.
const tasksPerWorker = 64

// Task is the part of a Waiter's work that needs neither the order of the log nor exclusion.
type Task interface {
	// Finish may run on any goroutine, concurrently with other tasks and with dispatch. It should
	// not block, because that delays the other tasks of its batch.
	Finish()
}

// Defer has t finished once, after the store has released its lock. It may be called only from
// within a Waiter's Done.
func (s *Store) Defer(t Task) {
	w := &s.workers
	if w.deferred == nil {
		w.deferred = taskLists.Get().(*taskList)
	}
	w.deferred.tasks = append(w.deferred.tasks, t)
}

// SetWorkers gives Run n goroutines that take over from a caller of Advance when requests keep
// arriving. Work can then remain after all calls of Advance have returned. If n is at least two,
// they also share large batches of tasks.
//
// flush, which may be nil, runs under the rules of Task.Finish. It follows each batch of waiters
// and arrivals, and each share of its tasks. Call SetWorkers before Run.
func (s *Store) SetWorkers(n int, flush func()) {
	w := &s.workers
	w.count = n
	w.flush = flush
	w.advance = lifecycle.NewSignal()
	w.shares = make(chan *taskList)
}

type taskList struct{ tasks []Task }

var taskLists = sync.Pool{New: func() any { return new(taskList) }}

// truncate keeps the first n tasks.
func (l *taskList) truncate(n int) {
	clear(l.tasks[n:])
	l.tasks = l.tasks[:n]
}

func (l *taskList) release() {
	l.truncate(0)
	taskLists.Put(l)
}

// workers distributes the work that follows a pass. The zero value leaves all of it to the caller.
type workers struct {
	count   int
	flush   func()
	running atomic.Int32
	advance lifecycle.Signal
	shares  chan *taskList // Unbuffered, so that only an idle worker receives tasks.

	deferred *taskList // Guarded by Store.advancing; nil if there are no tasks.
}

func (w *workers) takeDeferred() *taskList {
	l := w.deferred
	w.deferred = nil
	return l
}

// requestAdvance makes a worker call Advance. It returns false if none is running.
func (w *workers) requestAdvance() bool {
	if w.running.Load() == 0 {
		return false
	}
	w.advance.Send()
	return true
}

// finish runs and releases the tasks of l, which may be nil.
func (w *workers) finish(l *taskList) {
	if l != nil {
		w.share(l)
		for _, t := range l.tasks {
			t.Finish()
		}
		l.release()
	}
	if w.flush != nil {
		w.flush()
	}
}

// share moves equal parts from the end of l to idle workers.
func (w *workers) share(l *taskList) {
	for parts := min(w.count, len(l.tasks)/tasksPerWorker); parts > 1; parts-- {
		keep := len(l.tasks) - len(l.tasks)/parts
		part := taskLists.Get().(*taskList)
		part.tasks = append(part.tasks, l.tasks[keep:]...)
		select {
		case w.shares <- part:
			l.truncate(keep)
		default:
			part.release()
			return
		}
	}
}

func (s *Store) runWorker(ctx context.Context) error {
	w := &s.workers
	w.running.Add(1)
	for {
		select {
		case <-w.advance:
			s.Advance()
		case l := <-w.shares:
			w.finish(l)
		case <-ctx.Done():
			if w.running.Add(-1) == 0 {
				s.Advance() // A request may still be on its way to the channel.
			}
			return nil
		}
	}
}
