package messaging

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/castor-mq/castor/proxy/internal/convert"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
)

// An SDK processes every message that it has received, however late. If an ordered lease ended
// meanwhile, that would be after the later messages of its key. So the brokers keep such leases for
// any proxy that serves the client (subscription.go).
//
// They must not keep a message that was lost on its way, because that would stop its queue for hours. So they
// keep only leases with a mark, which is a renewal as suspended. The proxy marks a lease when it has written the
// message, and removes the mark if the connection ends before it has shown that the message has arrived.
//
// No call of an SDK says which messages it holds. After the crash of a proxy between the write and the mark, a
// broker therefore cannot tell a held message from a lost one, and lets it come again.

// markDelay lets the end of the response leave first, without which an SDK drops its messages. It also spares a
// quick client the marks.
const markDelay = 20 * time.Millisecond

// assignment names one of a push consumer's loops, each of which has one receive at a time.
type assignment struct {
	subscription
	broker  string
	queueID int32
}

func assignmentOf(req *mqv2.ReceiveMessageRequest) assignment {
	q := req.MessageQueue
	return assignment{subscription{req.Group.Name, q.Topic.Name}, q.Broker.GetName(), q.Id}
}

// isKept reports whether the brokers can keep a push consumer's lease with this handle.
func isKept(handle string) bool {
	h, err := convert.ParseHandle(handle)
	if err != nil {
		return false
	}
	return h.Ordered() || h.Broadcast()
}

// isMarkedBySuspension reports whether a broker takes any suspension of a lease for a mark. It can tell the two
// apart only for lite topics and broadcasts.
func isMarkedBySuspension(handle string) bool {
	h, err := convert.ParseHandle(handle)
	return err == nil && h.Ordered() && h.LiteTopic == ""
}

// noteWritten marks the ordered messages of a receive soon, and remembers them until the next one of its assignment.
func (s *session) noteWritten(p *popRequest, list []convert.Delivery) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var written []*renewal
	for i := range list {
		if r := s.renewals[p.leaseOf(&list[i])]; r != nil && r.ordered {
			r.isWritten = true
			written = append(written, r)
			s.written[r.assignment] = append(s.written[r.assignment], r)
		}
	}
	if len(written) > 0 {
		time.AfterFunc(markDelay, func() { s.mark(written) })
	}
}

// mark begins to mark those of some leases that the client has not finished. The sweep repeats a failed mark.
func (s *session) mark(list []*renewal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	list = slices.DeleteFunc(list, func(r *renewal) bool { return s.renewals[r.lease] != r || r.marked })
	if len(list) > 0 && s.ctx.Err() == nil {
		s.service.Cluster.Go("mark leases", func(context.Context) { s.renewAll(list...) })
	}
}

// noteArrival takes a receive as proof that the one before it has been answered, unless the client
// repeats that attempt or has lost that connection.
func (s *session) noteArrival(c *call, p *popRequest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.written[p.assignment] {
		repeats := r.attempt != "" && r.attempt == p.fields.AttemptID
		if !repeats && r.conn == c.conn {
			r.followed = true
		}
	}
	delete(s.written, p.assignment)
}

// hasArrivedLocked reports whether the client is known to have an ordered message. Rust's client
// does not receive while it works, so any later sign of life on the connection counts too.
func (r *renewal) hasArrivedLocked() bool {
	if !r.ordered {
		return false
	}
	return r.followed || r.conn.WorkedAfter(r.delivered)
}

// mayBeLostLocked reports whether the connection of a message has ended without a sign that the client has it.
func (r *renewal) mayBeLostLocked() bool {
	return !r.isLast && !r.hasArrivedLocked() && r.conn.MayHaveLost(r.delivered)
}

// isMarkWrongLocked reports whether a mark must be made or removed.
func (r *renewal) isMarkWrongLocked() bool {
	isRight := r.marked && !r.mayBeLostLocked()
	return r.isWritten && !isRight
}

// finishLocked makes room for further messages when the renewal of an ordered one has ended.
func (s *session) finishLocked(r *renewal) {
	if list := s.written[r.assignment]; len(list) > 0 && list[len(list)-1] == r {
		delete(s.written, r.assignment)
	}
	s.pace.finish(r.ticket, time.Now())
	if s.room != nil {
		close(s.room)
		s.room = nil
	}
}

// awaitRoom reports whether the client may have a further message before its poll ends. A repeated
// attempt does not wait, because it asks for a message that is counted already.
func (s *session) awaitRoom(ctx context.Context, p *popRequest) bool {
	for {
		s.mu.Lock()
		wait := s.pace.wait(time.Now())
		if wait > 0 && s.room == nil {
			s.room = make(chan struct{})
		}
		room := s.room
		s.mu.Unlock()
		if wait == 0 {
			return true
		}
		if attempt := p.fields.AttemptID; attempt != "" && s.brokerOf(attempt) != "" {
			return true
		}
		if ctx.Err() != nil || !time.Now().Before(p.until) {
			return false
		}
		select {
		case <-room:
		case <-ctx.Done():
		case <-time.After(min(wait, time.Until(p.until))):
		}
	}
}

// markAll makes and removes the marks that a stopping proxy has put off.
func (s *Service) markAll() {
	ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
	defer cancel()
	var marking sync.WaitGroup
	defer marking.Wait()
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, client := range s.sessions {
		client.mu.Lock()
		for _, r := range client.renewals {
			if r.isMarkWrongLocked() {
				marking.Go(func() { client.renew(ctx, r) })
			}
		}
		client.mu.Unlock()
	}
}

// pushes reports whether the client has said that it is a push consumer. s may be nil.
func (s *session) pushes() bool {
	if s == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.role.kind == mqv2.ClientType_PUSH_CONSUMER
}

// unmarkAfter takes the result of a request that was to end a lease. If that has failed, the client may
// give up, and the broker would keep the message and block its key for hours. So the next renewal removes the
// mark, unless the client repeats its request first. s may be nil.
func (s *session) unmarkAfter(err error, c *call, l lease) {
	if err == nil || statusOf(err).Code == mqv2.Code_INVALID_RECEIPT_HANDLE || !isKept(l.handle) || !s.pushes() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() == nil && s.renewals[l] == nil && s.service.Leases.Take(s.owner, 1) {
		now := time.Now()
		s.renewals[l] = &renewal{
			lease: l, caller: s.keptCaller(c), since: now, isLast: true,
			due: now.Add(s.service.renewInterval()), conn: c.conn, delivered: now,
		}
	}
}
