package brokertest

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
)

// Session is a brokerapi.Session that records what the broker sends. The zero value is open.
type Session struct {
	closed atomic.Bool

	mu   sync.Mutex
	sent []*Sent
}

// Sent is an event that a Session has received.
type Sent struct {
	brokerapi.Event
	// Answer completes the call. It is nil for an event that needs no reply.
	Answer    func(*brokerapi.EventReply, error)
	Cancelled atomic.Bool
}

// Alive reports whether Close has not been called.
func (s *Session) Alive() bool { return !s.closed.Load() }

// RemoteAddr returns a fixed address.
func (*Session) RemoteAddr() string { return "127.0.0.1:1" }

// Close closes the session, without telling the broker.
func (s *Session) Close() { s.closed.Store(true) }

// Notify records an event.
func (s *Session) Notify(e brokerapi.Event) error {
	s.Push(e, nil)
	return nil
}

// Push records an event, for the test to answer.
func (s *Session) Push(e brokerapi.Event, done func(*brokerapi.EventReply, error)) (cancel func()) {
	sent := &Sent{Event: e, Answer: done}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sent = append(s.sent, sent)
	return func() { sent.Cancelled.Store(true) }
}

// Events returns the events so far, oldest first.
func (s *Session) Events() []*Sent {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.sent)
}
