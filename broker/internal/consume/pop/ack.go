package pop

import (
	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/delivery"
	"github.com/castor-mq/castor/broker/internal/consume/pop/lease"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/remoting/code"
)

// pendingAck is a call of Ack that awaits its confirmation.
type pendingAck struct {
	master *master
	done   brokerapi.Completion[brokerapi.AckResult]
	result brokerapi.AckResult
	single [1]brokerapi.AckOutcome // saves an allocation
	late   map[int]lease.Lease     // the acks that cancel a retry copy, by index
}

// Ack implements brokerapi.Popper.
func (s *Service) Ack(call brokerapi.Call, acks []brokerapi.Ack, done brokerapi.Completion[brokerapi.AckResult]) error {
	m, err := s.accepting()
	if err != nil {
		return err
	}
	p := &pendingAck{master: m, done: done}
	p.result.Outcomes = p.single[:0]
	targets := make([]ackTarget, 0, 1) // One ack needs no allocation.
	for i := range acks {
		targets = append(targets, m.lookUp(&call, &acks[i]))
	}
	m.mu.Lock()
	for i := range acks {
		p.result.Outcomes = append(p.result.Outcomes, p.addLocked(&targets[i], i, &acks[i]))
	}
	m.batcher.AwaitAndUnlock(p)
	return nil
}

func (p *pendingAck) addLocked(target *ackTarget, index int, ack *brokerapi.Ack) brokerapi.AckOutcome {
	m := p.master
	if ack.Member != "" {
		return m.ackForMemberLocked(ack)
	}
	l, err := m.resolveLocked(target, ack, true)
	if err != nil {
		status := m.table.Status(lease.Key(ack.GroupQueue), ack.Offset, ack.PopTimeMs)
		return brokerapi.AckOutcome{Err: err, Stale: status == lease.Stale}
	}
	if m.refusesLocked(l, ack) {
		return brokerapi.AckOutcome{Err: errTooLate(l)}
	}
	switch m.table.Status(l.Key, l.Offset, l.PopTime) {
	case lease.Stale:
		return brokerapi.AckOutcome{Stale: true}
	case lease.Forgotten:
		return brokerapi.AckOutcome{Err: errTooLate(l)}
	case lease.OutsideBatch:
		return brokerapi.AckOutcome{Err: code.New(code.MessageIllegal,
			"offset is illegal, key:%s@%s@%d, commit:%d: it is not part of the ordered pop",
			l.Topic, l.Group, l.QueueID, l.Offset)}
	case lease.Copied:
		if p.late == nil {
			p.late = map[int]lease.Lease{}
		}
		p.late[index] = l
	}
	if op, ok := m.planner.Acknowledge(l); ok {
		m.mergeLocked(op)
	}
	return brokerapi.AckOutcome{}
}

// Done implements store.Waiter.
func (p *pendingAck) Done(err error) {
	if err != nil {
		p.done.Done(nil, err)
		return
	}
	if len(p.late) > 0 { // The link to a copy may have been dropped before the ack was applied.
		p.master.mu.Lock()
		for i, l := range p.late {
			if p.master.table.Status(l.Key, l.Offset, l.PopTime) == lease.Forgotten {
				p.result.Outcomes[i].Err = errTooLate(l)
			}
		}
		p.master.mu.Unlock()
	}
	p.master.Store.Defer(p)
}

// Finish implements store.Task.
func (p *pendingAck) Finish() { p.done.Done(&p.result, nil) }

// refusesLocked reports whether popRefuseLateAck applies. The lease decides while it exists. After
// that, only the times in the handle tell a late ack from a repeated one, and neither has an effect.
func (m *master) refusesLocked(l lease.Lease, ack *brokerapi.Ack) bool {
	if !m.Config().PopRefuseLateAck {
		return false
	}
	if m.planner.Extendable(l) {
		found, _ := m.table.Find(l.Key, l.Offset, l.PopTime)
		return found.Deadline <= m.now()
	}
	return m.table.Status(l.Key, l.Offset, l.PopTime) == lease.Copied || m.Clock.NowMs()-l.PopTime > ack.HandleMs
}

func errTooLate(l lease.Lease) error {
	return code.New(code.NoMessage, "%s: the lease of offset %d in %s@%d has ended; the message may be delivered again",
		receipt.Expired, l.Offset, l.Topic, l.QueueID)
}

// ackTarget is what the metadata and the store know of the queue that an ack names.
type ackTarget struct {
	err      error
	key      lease.Key // It has no borrowed strings. The group is empty if it is unknown, and then has no leases.
	low, end int64
}

// lookUp makes those of Java's checks that need no lock.
func (m *master) lookUp(call *brokerapi.Call, ack *brokerapi.Ack) ackTarget {
	topic := m.Meta.Topic(ack.Topic)
	switch {
	case topic == nil:
		return ackTarget{err: delivery.UnknownTopic(ack.Topic)}
	case ack.QueueID < 0 || ack.QueueID >= topic.ReadQueueNums:
		return ackTarget{err: delivery.IllegalQueue(code.MessageIllegal, call, topic, ack.QueueID)}
	}
	target := ackTarget{key: lease.Key{Topic: topic.TopicName, QueueID: ack.QueueID}}
	if group := m.Meta.Group(ack.Group); group != nil {
		target.key.Group = group.GroupName
	}
	_, target.end = m.Offsets.Bounds(ack.Topic, ack.QueueID)
	// After an error the bound stays 0, because a lease can precede the part of the queue that is restored so far.
	if low, err := m.Offsets.MinOffset(ack.Topic, ack.QueueID); err == nil {
		target.low = low
	}
	return target
}

// resolveLocked makes the rest of Java's checks and returns the delivery that an ack names. Java
// accepts the end of the queue as the offset of an ack, but not of a change.
func (m *master) resolveLocked(target *ackTarget, ack *brokerapi.Ack, allowEnd bool) (l lease.Lease, _ error) {
	if target.err != nil {
		return l, target.err
	}
	low := target.low
	end := target.end + m.aheadLocked(lease.Key(ack.GroupQueue))
	if ack.Offset < low { // A leased message outlives its segment.
		if _, leased := m.table.Find(lease.Key(ack.GroupQueue), ack.Offset, ack.PopTimeMs); leased {
			low = ack.Offset
		}
	}
	refusedEnd := ack.Offset == end && !allowEnd
	if ack.Offset < low || ack.Offset > end || refusedEnd {
		return l, code.New(code.NoMessage, "offset is illegal, key:%s@%d, commit:%d, store:%d~%d",
			ack.Topic, ack.QueueID, ack.Offset, low, end)
	}
	l.Key = target.key
	l.Offset = ack.Offset
	l.PopTime = ack.PopTimeMs
	return l, nil
}

// ChangeInvisible implements brokerapi.Popper.
func (s *Service) ChangeInvisible(
	call brokerapi.Call, req *brokerapi.ChangeInvisibleRequest,
	done brokerapi.Completion[brokerapi.ChangeInvisibleResult],
) error {
	m, err := s.accepting()
	if err != nil {
		return err
	}
	target := m.lookUp(&call, &req.Ack)
	m.mu.Lock()
	l, err := m.resolveLocked(&target, &req.Ack, false)
	m.mu.Unlock()
	if err != nil {
		return err
	}
	if err := s.CheckLease("", req.InvisibleMs); err != nil {
		return err
	}
	kind := lease.Extend
	invisibleMs := max(req.InvisibleMs, 0)
	if req.Suspend {
		kind = lease.Suspend
	}
	result := brokerapi.ChangeInvisibleResult{
		PopTimeMs: l.PopTime, InvisibleMs: s.Clock.NowMs() + invisibleMs - l.PopTime,
	}
	deadline := m.now() + invisibleMs
	m.mu.Lock()
	if req.Member != "" {
		result.Stale = !m.changeForMemberLocked(req, deadline)
		m.mu.Unlock()
		done.Done(&result, nil)
		return nil
	}
	if m.refusesLocked(l, &req.Ack) {
		m.mu.Unlock()
		return errTooLate(l)
	}
	found := m.planner.Extendable(l)
	if found {
		m.proposeLocked(m.planner.Extend(l, kind, deadline))
	}
	if found && req.Renewal {
		m.noteRenewalLocked(l, deadline)
	}
	m.batcher.AwaitAndUnlock(journal.WaiterFunc(func(err error) {
		if err != nil {
			done.Done(nil, err)
			return
		}
		m.mu.Lock()
		_, remains := m.table.Find(l.Key, l.Offset, l.PopTime)
		m.mu.Unlock()
		endedEarly := !remains && m.now() < deadline
		result.Stale = !found || endedEarly
		done.Done(&result, nil)
	}))
	return nil
}
