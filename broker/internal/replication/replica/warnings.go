package replica

import (
	"sync"
	"time"
)

const (
	// warningGap is how long a condition must have been absent before it is logged again.
	warningGap = 30 * time.Second
	// maxWarnings bounds the conditions that are remembered.
	maxWarnings = 256
)

// warnings suppresses the repetition of a warning while its condition lasts.
type warnings struct {
	mu   sync.Mutex
	seen map[string]time.Time
}

// isNew records an occurrence of a condition and reports whether it should be logged.
func (w *warnings) isNew(condition string, now time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	last, known := w.seen[condition]
	if w.seen == nil || len(w.seen) >= maxWarnings {
		w.seen = map[string]time.Time{}
	}
	w.seen[condition] = now
	return !known || now.Sub(last) > warningGap
}
