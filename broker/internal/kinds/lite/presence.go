package lite

import (
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
)

// presence is what the master has heard of a registered client in this term.
type presence struct {
	session           brokerapi.Session // of its last request; may be nil
	heard             time.Time
	heardMs, poppedMs int64 // on the wall clock, for operators
}

// heardFrom notes a request of a client. It keeps the strings of k.
func (m *master) heardFrom(k clientKey, session brokerapi.Session) {
	m.mu.Lock()
	p := m.clients[k]
	m.mu.Unlock()
	if p == nil && !m.Table.Registered(k.GroupKey, k.id) {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if p = m.clients[k]; p == nil {
		p = new(presence)
		m.clients[k] = p
	}
	p.session = session
	p.heard = m.Clock.Now()
	p.heardMs = m.Clock.NowMs()
}

// consumed notes that a client has received messages.
func (m *master) consumed(k clientKey) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.clients[k]; p != nil {
		p.poppedMs = m.Clock.NowMs()
	}
}

// presenceOf returns a copy of a client's presence. A client counts as heard when the term began, and
// while its subscriptions change.
func (m *master) presenceOf(k clientKey) presence {
	m.mu.Lock()
	defer m.mu.Unlock()
	found := presence{heard: m.started}
	if p := m.clients[k]; p != nil {
		found = *p
	}
	if m.changing[k] > 0 {
		found.heard = m.Clock.Now()
	}
	return found
}

// beginChange notes a change of a client's subscriptions. It reports whether another is under way, so
// that the table may not show the subscriptions to which this one will be applied.
func (m *master) beginChange(k clientKey) (behindAnother bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.changing[k]++
	return m.changing[k] > 1
}

func (m *master) endChanges(keys []clientKey) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, k := range keys {
		m.changing[k]--
		if m.changing[k] == 0 {
			delete(m.changing, k)
		}
	}
}

func (m *master) sessionOf(k clientKey) brokerapi.Session { return m.presenceOf(k).session }
