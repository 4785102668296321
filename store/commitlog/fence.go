package commitlog

import (
	"sync/atomic"
	"time"
)

// Fence is a revocable right to append. Append checks it under the append lock and returns
// ErrFenced once it is revoked. A change of the log's mode revokes all existing fences, so a record
// prepared before a demotion cannot be appended after the next promotion.
type Fence struct {
	generation uint64
	revoked    atomic.Bool
}

// NewFence returns a fence that is valid until Revoke or the next change of mode.
func (l *Log) NewFence() *Fence { return &Fence{generation: l.generation.Load()} }

// Revoke refuses every append that takes the append lock from now on. It does not block.
func (f *Fence) Revoke() { f.revoked.Store(true) }

// Valid reports whether f, which may be nil, allows an append now.
func (l *Log) Valid(f *Fence) bool {
	return f != nil && !f.revoked.Load() && f.generation == l.generation.Load()
}

// checkConditionsLocked returns an error if the Fence, the Deadline or the Unless of any entry forbids the append.
func (l *Log) checkConditionsLocked(entries []Entry) error {
	for i := range entries {
		e := &entries[i]
		if e.Fence != nil && !l.Valid(e.Fence) {
			return ErrFenced
		}
		if !e.Deadline.IsZero() && time.Until(e.Deadline) <= 0 {
			return ErrFenced
		}
		if e.Unless != nil && e.Unless.Load() {
			return ErrOutdated
		}
	}
	return nil
}
