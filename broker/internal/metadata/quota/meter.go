package quota

import (
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// burst is the time for which an unused rate is saved up.
	burst = 100 * time.Millisecond
	// window is the least time over which a reported rate is averaged.
	window = 5 * time.Second
)

// epoch precedes the start of the process, so that a new rate has saved up its burst.
var epoch = time.Now().Add(-2 * window)

// now reads the monotonic clock.
func now() time.Duration { return time.Since(epoch) }

// rate is a token bucket that can go into debt. A request is charged when its size is known, and
// later requests wait until the debt is paid.
type rate struct {
	paidUntil time.Duration

	// The amounts of the window with this number, and of the one before it.
	number            int64
	current, previous int64
}

// charge takes a negative amount as a refund.
func (r *rate) charge(at time.Duration, amount, limit int64) {
	r.paidUntil = max(r.paidUntil, at-burst) + time.Duration(float64(amount)/float64(limit)*float64(time.Second))
	r.advance(at)
	r.current += amount
}

func (r *rate) advance(at time.Duration) {
	switch number := int64(at / window); {
	case number == r.number+1:
		r.number = number
		r.previous = r.current
		r.current = 0
	case number > r.number:
		r.number = number
		r.previous = 0
		r.current = 0
	}
}

// average returns the amount per second.
func (r *rate) average(at time.Duration) float64 {
	r.advance(at)
	return float64(max(r.previous+r.current, 0)) / (window + at%window).Seconds()
}

// Meter applies the rates that concern one request. The zero value has none. It does not allocate.
type Meter struct {
	subjects [subjectTypes]*subject
	messages Kind // MessagesIn or MessagesOut.
}

// In returns the meter of a send. user may be empty.
func (t *Table) In(user, topic string) Meter { return t.meter(MessagesIn, user, topic, "") }

// Out returns the meter of a pull or a pop. user may be empty.
func (t *Table) Out(user, topic, group string) Meter {
	return t.meter(MessagesOut, user, rocketmq.GoverningTopic(topic), group)
}

func (t *Table) meter(messages Kind, names ...string) (m Meter) {
	if t.Len() == 0 {
		return m
	}
	m.messages = messages
	t.mu.RLock()
	defer t.mu.RUnlock()
	for st, name := range names {
		if name != "" {
			m.subjects[st] = t.subjects[st][name]
		}
	}
	return m
}

// Active reports whether any subject of the request has a quota.
func (m *Meter) Active() bool { return m.subjects != [subjectTypes]*subject{} }

// Debt is the time until a request is within its rates.
type Debt struct {
	// Wait is 0 if there is no debt. The methods need a positive one.
	Wait time.Duration

	subject *subject
	kind    Kind
	limit   int64
}

// Lifted reports whether the rate has since been raised or removed.
func (d Debt) Lifted() bool {
	d.subject.mu.Lock()
	defer d.subject.mu.Unlock()
	limit := d.subject.limits[d.kind]
	return limit == 0 || limit > d.limit
}

// Refuse counts and returns a refusal for a client of the given version.
func (d Debt) Refuse(version code.Version) error { return d.subject.refusal(d.kind, version) }

// CountDelay counts a request that waits for the debt.
func (d Debt) CountDelay() {
	d.subject.mu.Lock()
	defer d.subject.mu.Unlock()
	d.subject.throttled[d.kind]++
}

// Debt returns the greatest debt among the rates.
func (m *Meter) Debt() Debt { return m.Charge(0, 0) }

// Charge adds a request to the rates, and returns the debt before it. Negative amounts are a refund.
func (m *Meter) Charge(messages, bytes int) (before Debt) {
	if !m.Active() {
		return before
	}
	at := now()
	for _, s := range m.subjects {
		if s == nil {
			continue
		}
		s.mu.Lock()
		for i, amount := range [...]int{messages, bytes} {
			if kind := m.messages + Kind(i); s.limits[kind] > 0 {
				if wait := s.rates[kind].paidUntil - at; wait > before.Wait {
					before = Debt{wait, s, kind, s.limits[kind]}
				}
				s.rates[kind].charge(at, int64(amount), s.limits[kind])
			}
		}
		if m.messages == MessagesOut && messages > 0 {
			s.messageBytes = int64(bytes / messages)
		}
		s.mu.Unlock()
	}
	return before
}

// MaxMessages lowers the size of a read to about one burst, so that a low rate is still even.
func (m *Meter) MaxMessages(asked int32) int32 {
	most := int64(asked)
	for _, s := range m.subjects {
		if s == nil {
			continue
		}
		s.mu.Lock()
		if limit := s.limits[MessagesOut]; limit > 0 {
			most = min(most, max(limit/int64(time.Second/burst), 1))
		}
		if limit := s.limits[BytesOut]; limit > 0 && s.messageBytes > 0 {
			most = min(most, max(limit/int64(time.Second/burst)/s.messageBytes, 1))
		} else if limit > 0 {
			most = min(most, 1)
		}
		s.mu.Unlock()
	}
	return int32(most)
}
