package chaos

import (
	"context"
	"errors"
	"sync"
	"time"
)

// reading describes the sends of a set of producers since the start of a round.
type reading struct {
	gap      time.Duration // The longest time without an acknowledgement.
	acked    int
	failures []string
}

// meter collects a reading. It is safe for concurrent use.
type meter struct {
	mu      sync.Mutex
	lastAck time.Time
	current reading
}

func (m *meter) ack() {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	m.current.gap = max(m.current.gap, now.Sub(m.lastAck))
	m.current.acked++
	m.lastAck = now
}

func (m *meter) fail(reason string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.current.failures = append(m.current.failures, reason)
}

// reset starts a new reading. A gap in progress counts from its beginning.
func (m *meter) reset() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.current = reading{}
}

// restartGap discards the gaps up to now.
func (m *meter) restartGap() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.current.gap = 0
	m.lastAck = time.Now()
}

// read returns the reading, including a gap in progress.
func (m *meter) read() reading {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.current
	r.gap = max(r.gap, time.Since(m.lastAck))
	return r
}

// waitAcks waits for n further acknowledgements.
func (m *meter) waitAcks(ctx context.Context, n int) error {
	target := m.read().acked + n
	return retry(ctx, func() error {
		if m.read().acked < target {
			return errors.New("sends are not being acknowledged")
		}
		return nil
	})
}
