package messaging

import (
	"context"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/proxy/internal/convert"
	"github.com/castor-mq/castor/proxy/internal/listener"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/proxy/internal/upstream"
)

const maxLeases = 500_000

// renewal keeps one message of a push consumer invisible. A broker's lease keeps its handle when it
// is extended, so the loss of a proxy only ends the extensions. For ordered leases, see ordered.go.
type renewal struct {
	lease
	caller  *upstream.Caller
	since   time.Time
	message uint64 // See returns.identify.
	// attempt is the id of the receive that has delivered the message. It may be empty.
	attempt    string
	assignment assignment
	ordered    bool   // See isKept.
	isLast     bool   // See unmarkAfter.
	ticket     ticket // It is set for an ordered message.

	// These fields are guarded by session.mu.
	due       time.Time
	conn      *listener.Conn // That of the latest delivery.
	delivered time.Time
	followed  bool // The next receive of the assignment has shown that the message has arrived.
	isWritten bool // The message is ordered and was written. It is unset once a lost one has no mark.
	marked    bool // The broker keeps the lease without this proxy.

	mu      sync.Mutex // Held during a request, so that it cannot overtake the client's own change.
	stopped bool
}

// renewInterval leaves half of the invisible time for retries.
func (s *Service) renewInterval() time.Duration { return millis(s.Config.DefaultInvisibleMs) / 2 }

func (s *session) startRenewal(c *call, p *popRequest, list []convert.Delivery) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return errNoMessage
	}
	now := time.Now()
	caller := s.keptCaller(c)
	for i := range list {
		l := p.leaseOf(&list[i])
		if r := s.renewals[l]; r != nil { // An ordered pop was repeated.
			r.conn = c.conn
			r.delivered = now
			r.marked = false
			continue
		}
		if !s.service.Leases.Take(s.owner, 1) {
			return overLimit(s.owner, limits.Renewals)
		}
		r := &renewal{
			lease: l, caller: caller, since: now, attempt: p.fields.AttemptID,
			message: s.service.returns.identify(l.group, &list[i].Record),
			due:     now.Add(s.service.renewInterval()), conn: c.conn, delivered: now,
			assignment: p.assignment, ordered: isKept(l.handle),
		}
		if r.ordered {
			r.ticket = s.pace.deliver(now)
		}
		s.renewals[l] = r
	}
	return nil
}

// brokerOf returns the broker whose messages a receive has delivered, while they are renewed, or "".
func (s *session) brokerOf(attempt string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.renewals {
		if r.attempt == attempt {
			h, _ := convert.ParseHandle(r.handle) // The proxy has written it.
			return h.BrokerName
		}
	}
	return ""
}

// stopRenewal returns when no request for the lease is in progress, and reports whether the lease was
// being renewed. s may be nil.
func (s *session) stopRenewal(l lease) bool {
	if s == nil {
		return false
	}
	s.mu.Lock()
	r := s.renewals[l]
	delete(s.renewals, l)
	if r != nil && r.ordered {
		s.finishLocked(r)
	}
	s.mu.Unlock()
	if r != nil {
		s.service.Leases.Release(s.owner, 1)
		r.mu.Lock()
		defer r.mu.Unlock()
		r.stopped = true
	}
	return r != nil
}

func (s *session) renewDueLocked(now time.Time) {
	if s.renewing || len(s.renewals) == 0 || now.Before(s.renewAt) {
		return
	}
	var due []*renewal
	for _, r := range s.renewals {
		markIsDue := r.isMarkWrongLocked() && now.Sub(r.delivered) >= markDelay
		if markIsDue || !r.due.After(now) {
			due = append(due, r)
		}
	}
	if s.pace.delivered == 0 { // A mark can be due at any sweep.
		s.renewAt = now.Add(s.service.renewInterval() / 10)
	}
	if len(due) == 0 {
		return
	}
	s.renewing = true
	s.service.Cluster.Go("renew", func(context.Context) {
		s.renewAll(due...)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.renewing = false
	})
}

// renewAll has one deadline for all leases, which keeps a lost broker from delaying the next round.
func (s *session) renewAll(list ...*renewal) {
	ctx, cancel := context.WithTimeout(s.ctx, backgroundTimeout/2)
	defer cancel()
	inParallel(len(list), func(i int) { s.renew(ctx, list[i]) })
}

// renew extends a lease. After a temporary failure it stays due.
//
// A message that may have been lost with its connection is left to return. Its client may well come back to this proxy,
// and would then keep a message invisible for hours that it has never seen.
func (s *session) renew(ctx context.Context, r *renewal) {
	cfg := s.service.Config
	start := time.Now()
	s.mu.Lock()
	isLost := r.mayBeLostLocked()
	marks := r.isWritten && !isLost
	isLeft := isLost && !r.isWritten // Otherwise it may have a mark, even if the answer to that was lost.
	invisibleMs := int64(cfg.DefaultInvisibleMs)
	if isLost { // It returns when it would have without a mark.
		invisibleMs = max(r.due.Add(s.service.renewInterval()).Sub(start).Milliseconds(), 0)
	}
	s.mu.Unlock()
	if isLeft || start.Sub(r.since).Milliseconds() > cfg.RenewMaxMs {
		s.stopRenewal(r.lease)
		return
	}
	r.mu.Lock()
	err := ctx.Err()
	if err == nil && !r.stopped {
		c := &call{ctx: ctx, caller: r.caller}
		_, err = s.service.changeLease(c, r.lease, invisibleMs, marks, adminext.RenewalField, "true")
	}
	r.mu.Unlock()
	switch statusOf(err).Code {
	case mqv2.Code_OK:
		if r.isLast {
			s.stopRenewal(r.lease)
			return
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		r.marked = marks
		if isLost { // The client may have repeated its receive meanwhile.
			r.isWritten = !r.mayBeLostLocked()
		} else {
			r.due = start.Add(s.service.renewInterval())
		}
	case mqv2.Code_INVALID_RECEIPT_HANDLE, mqv2.Code_FORBIDDEN, mqv2.Code_UNAUTHORIZED:
		s.stopRenewal(r.lease)
	}
}
