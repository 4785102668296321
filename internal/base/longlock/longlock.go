// Package longlock has a mutex that may be held while waiting for the network or a timer, and a
// walk through a large table that holds its lock only briefly.
//
// Time in a testing/synctest bubble stands still while a goroutine waits for a sync.Mutex. If the
// holder waits for time to pass, as for the confirmation of a record, a simulation hangs.
package longlock

import "sync"

// Mutex is a mutual exclusion lock. The zero value is unlocked.
type Mutex struct {
	once sync.Once
	held chan struct{}
}

// Lock waits until the mutex is free, and takes it.
func (m *Mutex) Lock() {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	m.held <- struct{}{}
}

// Unlock frees the mutex. It panics if the mutex is not locked.
func (m *Mutex) Unlock() {
	select {
	case <-m.held:
	default:
		panic("longlock: unlock of an unlocked mutex")
	}
}
