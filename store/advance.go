package store

import (
	"time"

	"github.com/castor-mq/castor/internal/base/invariant"
)

const (
	// maxPasses is the number of passes after which Advance leaves further requests to a worker.
	maxPasses = 2
	// quickSync is the longest sync that Advance makes itself for a sole client.
	quickSync = 500 * time.Microsecond
)

// Advance moves the confirm offset as far as it can go, dispatches the records below it and tells
// their waiters. Any number of goroutines may call it at once: one of them does the work of all,
// or passes it on if the store has workers (see SetWorkers). It writes the log, but waits for a
// sync only if that is quick. Under SYNC_FLUSH, a store with workers may delay the write briefly.
func (s *Store) Advance() {
	s.wanted.Add(1)
	for s.advancing.TryLock() {
		var served int64
		for range maxPasses {
			served = s.wanted.Load()
			s.advanceOnce()
			if s.wanted.Load() == served {
				break
			}
		}
		tasks := s.workers.takeDeferred()
		s.advancing.Unlock()
		s.replicate()
		// A request that arrives after this check finds the lock free.
		done := s.wanted.Load() == served || s.workers.requestAdvance()
		s.workers.finish(tasks)
		if done {
			return
		}
	}
}

// exclusive runs f under the advance lock. f may complete waiters.
func (s *Store) exclusive(f func()) {
	s.advancing.Lock()
	f()
	s.batchEnd()
	tasks := s.workers.takeDeferred()
	s.advancing.Unlock()
	s.Advance() // Serves the callers that found the lock taken.
	s.workers.finish(tasks)
}

// advanceOnce makes one pass. The caller holds advancing.
func (s *Store) advanceOnce() {
	delayed := s.delaysWrite()
	if !delayed {
		_ = s.Log.Write() // A failure poisons the log, which Append and Writeable report.
	}
	// The sync of earlier records has been requested already. Another would write the delayed ones.
	if !delayed && s.live.Load().syncFlush && s.Log.Flushed() < s.Log.End() {
		s.sync()
	}
	written := s.Log.End()
	to := min(written, s.gate(written, s.Log.Flushed()))
	if to > s.tracked.Dispatched.Load() && s.tracked.Dispatches() { // S1, S2
		if invariant.Enabled {
			if confirmed, end := s.tracked.Confirmed.Load(), s.Log.End(); to < confirmed || to > end {
				invariant.Check(false, "S1, S2: confirming %d after %d of %d", to, confirmed, end)
			}
		}
		s.tracked.Confirmed.Store(to)
		if err := s.dispatchTo(to); err != nil {
			s.tracked.Fail(err)
		}
	}
	// A waiter may have been queued after an earlier pass dispatched its record.
	s.waiters.release(s.tracked.Dispatched.Load())
	s.reportConfirmed()
	if err := s.tracked.Dead(); err != nil { // Nothing more will be confirmed.
		s.waiters.complete(err, func(*waiting) bool { return true })
	}
	s.batchEnd()
}

// sync has the log synced. With many clients the flusher does that, so that one sync serves all
// messages that arrived during the previous one. A sole client would only wait longer for the
// goroutine switch, so its messages are synced here while the disk is quick.
func (s *Store) sync() {
	if s.oneClient && s.Log.SyncTook() < quickSync {
		s.replicate() // The replicas sync meanwhile, and no other client waits for the lock.
		_ = s.Log.Flush()
	} else {
		s.Log.WantFlush()
	}
}

// afterSync runs on the flusher. If further records wait for a sync, it leaves the confirmed ones to a worker, because
// the disk would otherwise be idle while their replies are written.
func (s *Store) afterSync() {
	syncFlush := s.live.Load().syncFlush
	if syncFlush && s.Log.Appended() > s.Log.Flushed() && s.workers.requestAdvance() {
		return
	}
	// With ASYNC_FLUSH there is something to do only if the appender's own Write has failed.
	if syncFlush || s.tracked.Dead() != nil || s.Log.End() > s.Dispatched() {
		s.Advance()
	}
}

func (s *Store) replicate() {
	if s.onAdvanced != nil {
		s.onAdvanced()
	}
}

func (s *Store) batchEnd() {
	if s.arrivals != nil {
		s.oneClient = s.arrivals.BatchEnd()
	}
}
