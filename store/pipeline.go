package store

import "time"

// syncPoll is how often a caller that is slowed down looks whether the sync has ended.
const syncPoll = 200 * time.Microsecond

// maxUnwritten is the number of bytes by which the users of a Pipeline may be ahead of the file.
const maxUnwritten = 1 << 20

// Pipeline lets a caller append further records while a worker advances the store.
type Pipeline struct{ store *Store }

// NewPipeline returns the pipeline of a store. See SetWorkers.
func NewPipeline(s *Store) Pipeline { return Pipeline{s} }

// Advance has a worker call Store.Advance. If more than maxWaiting appends wait, or maxUnwritten
// bytes, it waits for the current pass and makes the next itself. Under SYNC_FLUSH it then waits for
// the sync. A caller that is faster than the store is thus slowed down, and not refused.
func (p Pipeline) Advance(maxWaiting int) {
	s := p.store
	if s.Waiting() > maxWaiting || s.Log.Appended()-s.Log.End() > maxUnwritten || !s.workers.requestAdvance() {
		s.exclusive(s.advanceOnce)
	}
	if s.Waiting() > maxWaiting && s.live.Load().syncFlush {
		p.awaitSync(maxWaiting)
		s.exclusive(s.advanceOnce)
	}
}

// awaitSync returns when the log is synced, or fewer appends wait. It does not wait for a disk that hangs.
func (p Pipeline) awaitSync(maxWaiting int) {
	s := p.store
	end := s.Log.Appended()
	began := time.Now()
	s.Log.WantFlush()
	for s.Log.Flushed() < end && s.Waiting() > maxWaiting {
		if s.Stalled() || s.tracked.Dead() != nil || time.Since(began) > stall {
			return
		}
		time.Sleep(syncPoll) // The flusher signals nobody, and a call of Flush could not be given up.
	}
}
