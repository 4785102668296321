package upstream

import (
	"sync"
	"time"
)

const (
	// silenceTime is how long a broker group may answer no send before its sends give up their turns.
	silenceTime = 500 * time.Millisecond
	// minWatchedBytes spares a small send its timer.
	minWatchedBytes = 4 << 10
)

// SendWatch notices that the broker group of a send has stopped answering. What such a send holds
// must not keep the sends to other groups waiting. The zero value watches nothing.
type SendWatch struct {
	group *group

	mu    sync.Mutex
	timer *time.Timer // It is nil after End.
}

// Begin calls silent at most once, and never after End has returned.
func (w *SendWatch) Begin(c *Cluster, broker string, bytes int, silent func()) {
	c.mu.RLock()
	w.group = c.groups[broker]
	c.mu.RUnlock()
	if w.group == nil || bytes < minWatchedBytes {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	before := w.group.stored.Load()
	w.timer = time.AfterFunc(silenceTime, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		switch now := w.group.stored.Load(); {
		case w.timer == nil:
		case now == before:
			silent()
		default:
			before = now
			w.timer.Reset(silenceTime)
		}
	})
}

// End takes the outcome of the send.
func (w *SendWatch) End(isStored bool) {
	if isStored && w.group != nil {
		w.group.stored.Add(1)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer != nil {
		w.timer.Stop()
		w.timer = nil
	}
}
