package cold

import (
	"sync"
	"time"
)

const (
	// trialInterval is the pause between a failed read and the next attempt.
	trialInterval = 250 * time.Millisecond
	// failureMemory is how long a failure counts when no read follows it.
	failureMemory = time.Minute
)

// breaker admits one read at a time after a failure, so that an outage occupies one worker at most.
// It holds back the readers of other objects only after two objects have failed in a row.
type breaker struct {
	mu        sync.Mutex
	failure   error
	key       string // The object that has failed, or "" if several have.
	nextTrial time.Time
}

// admit returns the last failure, or nil if the caller may try a read of at most timeout.
func (b *breaker) admit(now time.Time, key string, timeout time.Duration) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	onlyAnotherFailed := b.key != "" && b.key != key
	switch {
	case b.failure == nil || now.Sub(b.nextTrial) > failureMemory || onlyAnotherFailed:
	case now.Before(b.nextTrial):
		return b.failure
	default:
		b.nextTrial = now.Add(timeout + trialInterval)
	}
	return nil
}

// record notes the outcome of an admitted read. A Fault proves that the store answers.
func (b *breaker) record(now time.Time, key string, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if FaultOf(err) != "" {
		err = nil
	}
	if b.failure != nil && b.key != key {
		key = ""
	}
	b.failure = err
	b.key = key
	b.nextTrial = now.Add(trialInterval)
}
