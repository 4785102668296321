package pop

import (
	"strings"
	"sync"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/delivery"
	"github.com/castor-mq/castor/broker/internal/consume/pop/lease"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store"
)

type completion = brokerapi.Completion[brokerapi.PopResult]

// mode is the operation that a request performs.
type mode uint8

const (
	popping mode = iota
	notifying
	peeking
	broadcasting // a pop for one member of a broadcasting group
)

// request is a pop, a notification or a peek. It implements delivery.Source.
type request struct {
	brokerapi.PopRequest
	delivery.Pop[pollKey, *request]
	mode         mode
	master       *master
	subscription *session.Subscription
	share        *session.Share // nil unless the group's members differ
	// yieldsAt holds the offsets of the messages for a wider member before which the last try has stopped.
	yieldsAt map[lease.Key]int64
	// topics holds the topic and its retry topics of versions 1 and 2.
	topics     []string
	topicArray [3]string          // saves an allocation
	membership session.Membership // as of the arrival of the request
	began      time.Time          // when the consumer has asked
	wasParked  bool
	noted      bool // the request has recorded that its group is new to the topic
	// maxAttempts is how often the group lets a message be delivered.
	maxAttempts int64

	// The remaining fields describe the current attempt.
	basis     int64   // see lease.Op.Basis
	byKey     bool    // the request is ordered, and its group orders by key
	member    *member // nil unless the request and its group broadcast
	sources   []source
	passed    []passed            // what the read of the present source has left out
	scanned   map[lease.Key]int64 // how far a notification has looked, since it moves no cursor
	repeating bool                // the request repeats an ordered pop
	work      filterWork          // of the current attempt
	closed    bool                // the reply takes no more messages
	*buffers
}

// filterWork tracks the limit on the work of a request's filter, over all of its queues.
type filterWork struct {
	left                int
	exhausted, advanced bool
}

// buffers is the pooled memory of an attempt.
type buffers struct {
	plan     store.Plan
	tally    session.Tally // of the present source
	records  []byte
	picks    []pick
	messages []brokerapi.PoppedMessage
}

var bufferPool = sync.Pool{New: func() any { return new(buffers) }}

// pick is a message that was read for a request.
type pick struct {
	key        lease.Key
	offset     int64
	record     []byte
	properties message.Props // of record
	claim      *lease.Claim
	// mayBeFirstFailure means that the message comes again, has not failed so far, and was not hidden for long.
	mayBeFirstFailure bool
}

// passed is a range of messages that a take passes without a lease.
type passed struct {
	begin, end int64
	reason     adminext.Reason
}

// Pop implements brokerapi.Popper.
func (s *Service) Pop(call brokerapi.Call, req *brokerapi.PopRequest, done completion) (brokerapi.Poll, error) {
	if req.Member != "" {
		own := *req
		own.Member = strings.Clone(req.Member)
		own.QueueID = -1
		own.AttemptID = ""
		return s.serve(broadcasting, call, own, done)
	}
	return s.serve(popping, call, *req, done)
}

// Notify implements brokerapi.Popper.
func (s *Service) Notify(call brokerapi.Call, req *brokerapi.PopRequest, done completion) (brokerapi.Poll, error) {
	own := *req
	own.MaxMessages = 1
	if !s.Config().UseMessageFilterForNotification {
		own.Expression = ""
		own.ExpressionType = ""
	}
	return s.serve(notifying, call, own, done)
}

// Peek implements brokerapi.Popper.
func (s *Service) Peek(call brokerapi.Call, req *brokerapi.PopRequest, done completion) error {
	own := *req
	own.PollTime = 0
	own.MaxMessages = min(req.MaxMessages, rocketmq.MaxPopMessages)
	_, err := s.serve(peeking, call, own, done)
	return err
}

func (s *Service) serve(
	mode mode, call brokerapi.Call, req brokerapi.PopRequest, done completion,
) (brokerapi.Poll, error) {
	m, err := s.accepting()
	if err != nil {
		return nil, err
	}
	if err := s.checkLimits(&req); err != nil {
		return nil, err
	}
	req.QueueID = max(req.QueueID, -1)
	req.InvisibleMs = max(req.InvisibleMs, 0)
	req.AttemptID = receipt.KeptAttempt(req.AttemptID)
	r := &request{PopRequest: req, mode: mode, master: m, began: s.Clock.Now().Add(-req.Waited)}
	r.Request = r
	r.Call = call
	r.ReadOnly = mode == notifying || mode == peeking
	r.TextBytes = len(req.Expression) + len(req.Member) + delivery.ExcessOfNames(req.GroupQueue)
	r.Result.InvisibleMs = req.InvisibleMs
	r.membership = m.Sessions.Membership(r.Group, r.Call.Consumer())
	if err := r.Start(m.polls, req.PollTime, done); err != nil {
		return nil, err
	}
	return r, nil
}

// Take implements delivery.Source.
func (r *request) Take() (found bool, _ error) {
	if r.mode == popping && r.concernsLMQ() {
		if err := r.admitPosition(); err != nil {
			return false, err
		}
	}
	r.buffers = bufferPool.Get().(*buffers)
	r.Result.PopTimeMs = 0
	r.Result.Backlog = 0
	r.work = filterWork{left: brokerapi.QuickWork}
	if !r.Result.Held { // Otherwise the request runs on a shared goroutine.
		r.work.left = r.Call.FilterWork(r.subscription.Cost(message.MaxProperties))
		if r.share != nil {
			r.work.left = r.Call.FilterWork(r.share.Cost(message.MaxProperties))
		}
	}
	err := r.collect()
	found = len(r.picks) > 0
	if !found && err == nil && r.work.exhausted && r.Call.NeedsCompute(r.work.advanced) {
		return false, brokerapi.ErrCostlyRead
	}
	if r.ReadOnly {
		for _, p := range r.picks {
			r.addMessage(p, 0)
		}
	}
	return found, err
}

// concernsLMQ reports whether the topic or the group has no definition, as those of LMQs have none.
func (r *request) concernsLMQ() bool {
	return r.master.Meta.IsImplied(r.Topic) || r.master.Meta.IsImpliedGroup(r.Group)
}

// Propose implements delivery.Source. Each claim has already added its operation to a batch.
func (r *request) Propose() {
	r.master.mu.Lock()
	r.master.batcher.AwaitAndUnlock(r)
}

// Settle implements delivery.Source.
func (r *request) Settle(abandoned bool) {
	m := r.master
	m.mu.Lock()
	defer m.mu.Unlock()
	if r.mode == broadcasting {
		r.settleForMemberLocked(abandoned)
		return
	}
	for _, p := range r.picks {
		l, ok := m.table.Find(p.key, p.offset, r.Result.PopTimeMs)
		if !ok || !p.claim.Granted {
			continue
		}
		if p.mayBeFirstFailure && l.Redeliveries > 0 && !l.WasAcked {
			m.Stats.FailedFirst(r.Group, r.Topic)
		}
		if abandoned { // The next tick appends this.
			m.proposeLocked(l.OpFor(lease.Suspend, m.now()))
		} else {
			r.addMessage(p, delivery.ShownRetries(l.Redeliveries, l.WasAcked, r.maxAttempts))
		}
	}
}

// Delivered implements delivery.Source.
func (r *request) Delivered(bytes int) {
	r.master.Stats.Pulled(r.Group, r.Topic, len(r.messages), bytes)
}

func (r *request) addMessage(p pick, redeliveries int64) {
	h := receipt.Handle{
		StartOffset: p.offset, PopTimeMs: r.Result.PopTimeMs, InvisibleMs: r.InvisibleMs,
		BrokerName: r.master.Config().BrokerName, QueueID: p.key.QueueID, Offset: p.offset,
	}
	h.Source, _ = receipt.SplitTopic(r.Group, p.key.Topic)
	if r.Ordered {
		h.ReviveQueue = receipt.OrderedQueue
	}
	if n := len(r.messages); n > 0 {
		if last := &r.messages[n-1].Handle; last.Source == h.Source && last.QueueID == h.QueueID {
			h.StartOffset = last.StartOffset
		}
	}
	popped := brokerapi.PoppedMessage{Record: p.record, Handle: h, Redeliveries: int32(redeliveries)}
	r.messages = append(r.messages, popped)
	r.Result.Messages = r.messages
}

// Release implements delivery.Source.
func (r *request) Release() {
	if r.buffers == nil {
		return
	}
	clear(r.picks)
	clear(r.messages)
	r.records = r.records[:0]
	r.picks = r.picks[:0]
	r.messages = r.messages[:0]
	bufferPool.Put(r.buffers)
	r.buffers = nil
	r.Result.Messages = nil
}

// Abandoned implements delivery.Source.
func (r *request) Abandoned() bool {
	return r.Pop.Abandoned() || r.master.Sessions.HasEnded(r.membership) || r.mayHaveJoined()
}

// mayHaveJoined reports whether the unknown consumer of a held slice may have become a member, possibly with
// another filter. Its follower then names it in the next slice.
func (r *request) mayHaveJoined() bool {
	return r.Unnamed && r.wasParked && r.master.Sessions.JoinedAfter(r.Group, r.began.Add(r.Waited-session.Overtaking))
}
