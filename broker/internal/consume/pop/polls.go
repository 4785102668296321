package pop

import (
	"bytes"
	"slices"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/delivery"
	"github.com/castor-mq/castor/broker/internal/consume/pop/lease"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
)

// skipFilteredMs is how long a waiting request ignores messages that its filter rejects, before it
// moves the cursor past them.
const skipFilteredMs = 1000

// pollKey identifies the requests that compete for the same messages.
type pollKey struct {
	brokerapi.GroupQueue
	mode    mode
	ordered bool
	// yields marks the requests that leave some messages to members with a wider filter.
	yields bool
	// member is the client id in a broadcasting group, whose members do not compete.
	member string
}

// watches reports whether the requests read a queue, given that they read its topic.
func (key *pollKey) watches(k lease.Key) bool {
	if k.Group != key.Group {
		return false
	}
	isRetryQueue := k.Topic != key.Topic
	return key.QueueID < 0 || key.QueueID == k.QueueID || isRetryQueue
}

// watchLocked adds the key of a poll to the watchers, or removes it.
func (m *master) watchLocked(p *delivery.Poll[pollKey, *request], listed bool) {
	for _, topic := range p.Request.topics {
		switch keys := m.watchers[topic]; {
		case listed && keys == nil:
			m.watchers[topic] = map[pollKey]string{p.Key: topic}
			m.watched.add(topic, 1)
		case listed:
			keys[p.Key] = topic
		case len(keys) == 1:
			delete(m.watchers, topic)
			m.watched.add(topic, -1)
		default:
			delete(keys, p.Key)
		}
	}
}

// PollingCount implements brokerapi.Popper.
func (s *Service) PollingCount(call brokerapi.Call, k brokerapi.GroupQueue) (int, error) {
	m, err := s.accepting()
	if err != nil {
		return 0, err
	}
	if _, _, err := s.checkAccess(&call, k); err != nil {
		return 0, err
	}
	k.QueueID = max(k.QueueID, -1)
	m.mu.Lock()
	defer m.mu.Unlock()
	n := 0
	for _, ordered := range []bool{false, true} {
		n += m.polls.CountLocked(pollKey{k, popping, ordered, false, ""})
		n += m.polls.CountLocked(pollKey{k, popping, ordered, true, ""})
	}
	return n, nil
}

// OfferAndUnlock implements delivery.Source.
func (r *request) OfferAndUnlock(parked *request) {
	m := r.master
	defer m.mu.Unlock()
	parked.wasParked = true
	parked.sources = nil
	if parked.repeating { // Its first try may turn out to be void.
		m.polls.WakeWithinLocked(&parked.Poll, repeatWaitMs)
	}
	offer := func(name string) (woken bool) {
		topic := m.Meta.Topic(name)
		for id := int32(0); topic != nil && id < topic.ReadQueueNums && !woken; id++ {
			k := lease.Key{Group: r.Group, Topic: name, QueueID: id}
			woken = r.Key.watches(k) && m.tryWakeLocked(parked, k)
		}
		return woken
	}
	if !slices.ContainsFunc(r.retryTopics(), offer) {
		offer(r.Topic)
	}
}

// tryWakeLocked wakes a parked request if it can take from a queue. If the queue is blocked, the
// request is resumed when the block ends.
func (m *master) tryWakeLocked(r *request, k lease.Key) bool {
	if r.mode == broadcasting {
		return r.tryWakeMemberLocked(k)
	}
	pos := r.positionLocked(k)
	q := m.Queues.Get(k.Topic, k.QueueID)
	popsHeld := pos.Held && r.mode == popping
	held := popsHeld || pos.Open
	offset, yielded := r.yieldsAt[k]
	yieldedNext := yielded && !held && offset == max(pos.Next, r.scanned[k])
	yieldedHead := yielded && pos.ByKey && offset < pos.Next
	if yieldedNext || yieldedHead {
		pos.BlockedUntil = max(pos.BlockedUntil, m.now()+yieldWaitMs)
	}
	if pos.ByKey {
		held = pos.Held
		m.polls.WakeWithinLocked(&r.Poll, pos.NextDue-m.now())
	}
	hasNew := q != nil && q.Max() > max(pos.Next, r.scanned[k])
	switch {
	case r.repeating && !pos.Repeated, !held && !hasNew:
		return false
	case pos.BlockedUntil > 0 && pos.BlockedUntil > m.now():
		m.polls.WakeWithinLocked(&r.Poll, pos.BlockedUntil-m.now())
		return false
	}
	m.polls.WakeLocked(&r.Poll)
	return true
}

// offerLocked wakes one request of each key that can take from a queue now. m may be nil.
func (m *master) offerLocked(k lease.Key) {
	if m == nil {
		return
	}
	for key := range m.watchers[k.Topic] {
		if !key.watches(k) {
			continue
		}
		for p := m.polls.OldestLocked(key); p != nil; p = p.Next() {
			delete(p.Request.scanned, k) // The cursor may have moved back.
			if m.tryWakeLocked(p.Request, k) {
				break
			}
		}
	}
}

// arrived offers a new message to the oldest request of each key whose filter accepts it.
func (m *master) arrived(v *message.View) {
	work := brokerapi.FilterAllowance(brokerapi.QuickWork)
	m.arrivedIn(v.Topic(), v.QueueID(), v, &work)
	rocketmq.EachLMQ(v, func(name []byte, _ int64) {
		if !bytes.Equal(name, v.Topic()) {
			m.arrivedIn(name, 0, v, &work)
		}
	})
}

func (m *master) arrivedIn(topic []byte, queueID int32, v *message.View, work *brokerapi.FilterAllowance) {
	if !m.watched.mayHave(topic) {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for key, name := range m.watchers[string(topic)] {
		k := lease.Key{Group: key.Group, Topic: name, QueueID: queueID}
		if !key.watches(k) {
			continue
		}
		p := m.polls.OldestLocked(key)
		for p != nil && !p.Request.accepts(name, v, work) {
			p = p.Next()
		}
		if p != nil {
			m.tryWakeLocked(p.Request, k)
		} else {
			m.polls.WakeWithinLocked(m.polls.OldestLocked(key), skipFilteredMs)
		}
	}
}

// accepts also reports true if the filter would hold up dispatch.
func (r *request) accepts(topic string, v *message.View, work *brokerapi.FilterAllowance) bool {
	if r.repeating {
		return false
	}
	props := v.Properties()
	tooCostly := !work.Spend(r.subscription.Cost(len(props)))
	return tooCostly || r.subscription.Match(topic, r.master.Config(), props)
}
