package pop

import (
	"cmp"
	"slices"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/delivery"
	"github.com/castor-mq/castor/broker/internal/consume/pop/lease"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/queue"
)

// maxHandouts is the number of unacknowledged messages from which a member gets no new ones of a
// topic.
const maxHandouts = 2048

// admitMember ends Admit for a member of a broadcasting group. If the group has stopped
// broadcasting, the pop finds nothing, and the proxy's next one is an ordinary pop.
func (r *request) admitMember(topic *body.TopicConfig, group *body.SubscriptionGroupConfig) (err error) {
	m := r.master
	if len(r.Member) > session.MaxNameLen || m.Meta.IsImplied(r.Topic) {
		return code.New(code.InvalidParameter, "a broadcasting consumer group needs a topic that is not an LMQ, "+
			"and a client id of at most %d bytes", session.MaxNameLen)
	}
	r.Key = pollKey{GroupQueue: r.GroupQueue, mode: broadcasting, ordered: r.Ordered, member: r.Member}
	r.sources = r.sources[:0]
	r.member = nil
	if !schema.Broadcasts(group.Attributes) {
		return nil
	}
	r.listSources(topic, group)
	r.sources = slices.DeleteFunc(r.sources, func(s source) bool { return s.key.Topic != r.Topic })
	m.mu.Lock()
	defer m.mu.Unlock()
	key := memberKey{groupTopic{group: r.Group, topic: r.Topic}, r.Member}
	r.member, err = m.joinLocked(r.Call.Owner(), key, r.JoinedMs, r.basis)
	if err != nil {
		return err
	}
	r.Result.JoinedMs = r.member.joinedMs
	return nil
}

// turn is what a member may take from a queue at one moment.
type turn struct {
	next    int64
	again   []int64 // the open offsets that are due, in ascending order
	takeNew bool
	nextDue int64 // when that changes by itself
}

// turnLocked lets an ordered pop take nothing while a message of the queue is invisible, and
// nothing new while one is open.
func (r *request) turnLocked(p *position) turn {
	t := turn{next: p.next, nextDue: lease.Never}
	now := r.master.now()
	for offset, h := range p.open {
		if h.due <= now {
			t.again = append(t.again, offset)
		} else {
			t.nextDue = min(t.nextDue, h.due)
		}
	}
	if r.Ordered && len(t.again) < len(p.open) {
		t.again = nil
	}
	slices.Sort(t.again)
	waitsForAck := r.Ordered && len(p.open) > 0
	t.takeNew = r.member.handouts < maxHandouts && !waitsForAck
	return t
}

// memberPosition returns the member's position in a queue. The first one follows from the join.
func (r *request) memberPosition(src *source) (_ *position, err error) {
	m := r.master
	mb := r.member
	id := src.key.QueueID
	m.mu.Lock()
	p := mb.queues[id]
	joinedMs := mb.joinedMs
	logOffset := mb.logOffset
	m.mu.Unlock()
	if p != nil {
		return p, nil
	}
	p = &position{open: map[int64]*handout{}}
	if src.end() > 0 {
		if !r.Call.MayBlock {
			return nil, brokerapi.ErrColdRead
		}
		p.next, err = m.firstOwed(src.queue, joinedMs, logOffset)
		if err != nil {
			return nil, unreadableError{err}
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if mb.queues[id] != nil || mb.joinedMs != joinedMs {
		return nil, errContended
	}
	mb.queues[id] = p
	return p, nil
}

// firstOwed returns the first message that was stored at or after a time, or at or behind an offset
// of the CommitLog.
func (m *master) firstOwed(q *queue.Queue, storedMs, logOffset int64) (int64, error) {
	byTime, timeErr := m.Offsets.Store.OffsetByTime(q, storedMs, store.Lower)
	byOffset, offsetErr := q.Search(func(u queue.Unit) (bool, error) { return u.Phy >= logOffset, nil })
	return min(byTime, byOffset), cmp.Or(timeErr, offsetErr)
}

// collectForMember reads one queue without the lock, and then hands out what it has read.
func (r *request) collectForMember(src *source) error {
	m := r.master
	before := len(r.picks)
	p, err := r.memberPosition(src)
	if err != nil || r.full() {
		return err
	}
	m.mu.Lock()
	t := r.turnLocked(p)
	m.mu.Unlock()
	gone, err := r.readAgain(src, t.again)
	if err != nil {
		return err
	}
	next := min(t.next, src.end())
	if t.takeNew && !r.full() && next < src.end() {
		if next, err = r.read(src, next, int(r.MaxMessages)-len(r.picks)); err != nil {
			return err
		}
	}
	r.passed = r.passed[:0] // The account is that of a group, and not of its members.

	m.mu.Lock()
	defer m.mu.Unlock()
	current := r.turnLocked(p)
	restarted := r.member.queues[src.key.QueueID] != p
	if restarted || current.next != t.next || !slices.Equal(current.again, t.again) {
		return errContended
	}
	r.logExpired(src, gone, t.next, next)
	p.next = next
	wereOpen := len(p.open)
	for _, offset := range gone {
		delete(p.open, offset)
	}
	for _, picked := range r.picks[before:] {
		h := p.open[picked.offset]
		if h == nil {
			h = new(handout)
			p.open[picked.offset] = h
		}
		h.due = m.now() + r.InvisibleMs
		h.deliveries++
		h.poppedMs = m.Clock.NowMs()
		h.marked = false
	}
	r.member.handouts += len(p.open) - wereOpen
	r.Result.PopTimeMs = m.Clock.NowMs()
	return nil
}

// logExpired logs the messages that retention has deleted before the member was done with them. They
// are among the open ones that are gone, and among the offsets [from, to) that it has just passed.
func (r *request) logExpired(src *source, gone []int64, from, to int64) {
	if len(gone) == 0 && from == to {
		return
	}
	low := r.plan.Min
	unacknowledged, _ := slices.BinarySearch(gone, low)
	unread := max(0, min(low, to)-from)
	if unacknowledged > 0 || unread > 0 {
		r.master.Log.Warn("a client of a broadcasting consumer group has missed messages that retention has deleted",
			zap.String("group", r.Group), zap.String("topic", r.Topic), zap.Int32("queue", src.key.QueueID),
			zap.String("client", r.Member), zap.Int("unacknowledged", unacknowledged), zap.Int64("unread", unread))
	}
}

// readAgain picks open messages. It returns those that have expired, or that the filter no longer
// takes.
func (r *request) readAgain(src *source, offsets []int64) (gone []int64, _ error) {
	for _, offset := range offsets {
		if r.full() {
			break
		}
		picks := len(r.picks)
		bytes := len(r.records)
		next, err := r.read(src, offset, 1)
		switch {
		case err != nil:
			return nil, err
		case len(r.picks) > picks && r.picks[picks].offset == offset:
		case next == offset && offset < src.end(): // The reply has no room, or the filter no time.
			r.closed = true
		default:
			r.picks = r.picks[:picks]
			r.records = r.records[:bytes]
			gone = append(gone, offset)
		}
	}
	return gone, nil
}

// handoutOf returns an open message, or nil. mb may be nil.
func (mb *member) handoutOf(queueID int32, offset int64) *handout {
	if mb == nil || mb.queues[queueID] == nil {
		return nil
	}
	return mb.queues[queueID].open[offset]
}

// settleForMemberLocked is Settle for a member.
func (r *request) settleForMemberLocked(abandoned bool) {
	for _, p := range r.picks {
		switch h := r.member.handoutOf(p.key.QueueID, p.offset); {
		case h == nil:
		case abandoned:
			h.due = 0
			h.deliveries--
			r.master.offerToMemberLocked(r.member, p.key.QueueID)
		default:
			r.addMessage(p, max(h.deliveries-1, 0))
		}
	}
}

// tryWakeMemberLocked is tryWakeLocked for a member.
func (r *request) tryWakeMemberLocked(k lease.Key) bool {
	m := r.master
	if r.member == nil || k.Topic != r.Topic {
		return false
	}
	t := turn{takeNew: true, nextDue: lease.Never}
	if p := r.member.queues[k.QueueID]; p != nil {
		t = r.turnLocked(p)
	}
	q := m.Queues.Get(k.Topic, k.QueueID)
	hasNew := t.takeNew && q != nil && q.Max() > t.next
	deleted := m.roster.members[r.member.memberKey] != r.member
	if len(t.again) > 0 || hasNew || deleted {
		m.polls.WakeLocked(&r.Poll)
		return true
	}
	m.polls.WakeWithinLocked(&r.Poll, t.nextDue-m.now())
	return false
}

// offerToMemberLocked lets the waiting pops of a member look at a queue.
func (m *master) offerToMemberLocked(mb *member, queueID int32) {
	key := pollKey{
		GroupQueue: brokerapi.GroupQueue{Group: mb.group, Topic: mb.topic, QueueID: -1},
		mode:       broadcasting, member: mb.client,
	}
	for _, key.ordered = range []bool{false, true} {
		m.polls.EachLocked(key, func(p *delivery.Poll[pollKey, *request]) {
			p.Request.tryWakeMemberLocked(lease.Key{Group: mb.group, Topic: mb.topic, QueueID: queueID})
		})
	}
}

func (m *master) memberOfLocked(ack *brokerapi.Ack) *member {
	return m.membersLocked()[memberKey{groupTopic{group: ack.Group, topic: ack.Topic}, ack.Member}]
}

// ackForMemberLocked closes an open message. An unknown one is acknowledged already, or will come
// again.
func (m *master) ackForMemberLocked(ack *brokerapi.Ack) brokerapi.AckOutcome {
	mb := m.memberOfLocked(ack)
	if mb.handoutOf(ack.QueueID, ack.Offset) == nil {
		return brokerapi.AckOutcome{Stale: true}
	}
	delete(mb.queues[ack.QueueID].open, ack.Offset)
	mb.handouts--
	m.offerToMemberLocked(mb, ack.QueueID)
	if mb.handouts == maxHandouts-1 { // All queues have waited for this room.
		for id := range mb.queues {
			m.offerToMemberLocked(mb, id)
		}
	}
	return brokerapi.AckOutcome{}
}

// changeForMemberLocked moves the time at which an open message is due, and reports whether there
// is one.
func (m *master) changeForMemberLocked(req *brokerapi.ChangeInvisibleRequest, due int64) bool {
	mb := m.memberOfLocked(&req.Ack)
	h := mb.handoutOf(req.QueueID, req.Offset)
	if h == nil {
		return false
	}
	h.due = due
	h.marked = req.Marks()
	if req.Suspend && !h.marked {
		h.deliveries = max(h.deliveries-1, 0)
	}
	m.offerToMemberLocked(mb, req.QueueID)
	return true
}

// keep renews the running deliveries that have reached the member. mb may be nil.
func (mb *member) keep(ask lease.Keeping) {
	if mb == nil {
		return
	}
	for _, p := range mb.queues {
		for _, h := range p.open {
			if h.marked && h.due > ask.Now && h.poppedMs >= ask.OldestPopTime {
				h.due = max(h.due, ask.Deadline)
			}
		}
	}
}
