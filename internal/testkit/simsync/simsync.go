// Package simsync stands in for package sync in the cluster simulation.
//
// Time in a testing/synctest bubble passes only while every goroutine is durably blocked. A wait for a
// sync.Mutex does not count as that, and a wait for a sync.Cond does. The mutexes here wait on the
// latter, so time goes on while their holder waits for a simulated disk. Bubbles cannot share one.
//
// The simulation never preempts a goroutine. The mutexes therefore sometimes yield before they lock, so
// that other goroutines also run between two critical sections.
package simsync

import (
	"math/rand/v2"
	"runtime"
	"sync"
)

// yieldPeriod is the mean number of locks for each yield.
const yieldPeriod = 16

func maybeYield() {
	if rand.Uint32()%yieldPeriod == 0 {
		runtime.Gosched()
	}
}

// These types are unchanged.
type (
	Locker    = sync.Locker
	Map       = sync.Map
	Once      = sync.Once
	Pool      = sync.Pool
	WaitGroup = sync.WaitGroup
)

// OnceValue is sync.OnceValue.
func OnceValue[T any](f func() T) func() T { return sync.OnceValue(f) }

// OnceValues is sync.OnceValues.
func OnceValues[A, B any](f func() (A, B)) func() (A, B) { return sync.OnceValues(f) }

// Mutex replaces sync.Mutex.
type Mutex = RWMutex

// RWMutex replaces sync.RWMutex. As there, a writer that waits keeps new readers out.
type RWMutex struct {
	mu      sync.Mutex
	changed sync.Cond
	readers int
	writer  bool // A writer holds the lock, or waits for the readers to leave.
}

func (m *RWMutex) waitLocked() {
	if m.changed.L == nil {
		m.changed.L = &m.mu
	}
	m.changed.Wait()
}

// Lock takes the lock for writing.
func (m *RWMutex) Lock() {
	maybeYield()
	m.mu.Lock()
	defer m.mu.Unlock()
	for m.writer {
		m.waitLocked()
	}
	m.writer = true
	for m.readers > 0 {
		m.waitLocked()
	}
}

// TryLock takes the lock for writing if it is free, and reports whether it has.
func (m *RWMutex) TryLock() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	free := !m.writer && m.readers == 0
	m.writer = m.writer || free
	return free
}

// Unlock undoes Lock.
func (m *RWMutex) Unlock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.writer {
		panic("simsync: unlock of an unlocked mutex")
	}
	m.writer = false
	m.changed.Broadcast()
}

// RLock takes the lock for reading.
func (m *RWMutex) RLock() {
	maybeYield()
	m.mu.Lock()
	defer m.mu.Unlock()
	for m.writer {
		m.waitLocked()
	}
	m.readers++
}

// RUnlock undoes RLock.
func (m *RWMutex) RUnlock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.readers--
	m.changed.Broadcast()
}

// RLocker returns a lock whose methods call RLock and RUnlock.
func (m *RWMutex) RLocker() sync.Locker { return (*readLocker)(m) }

type readLocker RWMutex

func (r *readLocker) Lock()   { (*RWMutex)(r).RLock() }
func (r *readLocker) Unlock() { (*RWMutex)(r).RUnlock() }
