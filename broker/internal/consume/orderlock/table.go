package orderlock

import (
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/state"
)

type queueKey struct {
	group, topic string
	queue        int32
}

// reservation holds a queue while its records are unconfirmed. Without it, the records of two
// clients could reach the log in either order.
type reservation struct {
	owner   string // Empty while the queue is being released.
	records int
}

// table is the memory of one term, on top of the replicated locks.
type table struct {
	cfg   *Config
	term  *journal.Term
	clock clock.Clock

	mu        sync.Mutex
	pending   map[queueKey]reservation
	deadlines map[queueKey]time.Time // Monotonic. A lock without an entry has expired.
	// grants holds the last grant of each lock in this term.
	grants map[queueKey]time.Time
	// freed holds, for each group, when the next lock of an absent owner comes free. contested signals a change.
	freed     map[string]time.Time
	contested lifecycle.Signal
}

// newTable gives the inherited locks their deadlines. previous is the last table, or nil.
func newTable(cfg *Config, term *journal.Term, previous *table) *table {
	t := &table{
		cfg: cfg, term: term, clock: term.Clock(),
		pending: map[queueKey]reservation{}, deadlines: map[queueKey]time.Time{}, grants: map[queueKey]time.Time{},
		freed: map[string]time.Time{}, contested: lifecycle.NewSignal(),
	}
	var own map[queueKey]time.Time
	if previous != nil && term.Continues() {
		previous.mu.Lock()
		defer previous.mu.Unlock()
		own = previous.deadlines
	}
	now := t.clock.Now()
	shared := cfg.Shared()
	for _, l := range cfg.State.Locks() {
		k := queueKey{l.Group, l.Topic, l.QueueID}
		switch deadline, known := own[k]; {
		case known:
			t.deadlines[k] = deadline
		case shared:
			t.deadlines[k] = now.Add(cfg.Lifetime())
		default:
			t.deadlines[k] = now.Add(min(t.until(l.ExpiresMs), cfg.Lifetime()))
		}
	}
	return t
}

func (t *table) until(unixMs int64) time.Duration {
	return time.Duration(unixMs-t.clock.NowMs()) * time.Millisecond
}

func (t *table) leaseLocked(k queueKey) lease {
	if r, ok := t.pending[k]; ok {
		return lease{owner: r.owner, pending: true, left: t.cfg.Lifetime()}
	}
	l, _ := t.cfg.State.Lock(k.group, k.topic, k.queue)
	return lease{owner: l.ClientID, left: t.deadlines[k].Sub(t.clock.Now()), recorded: t.until(l.ExpiresMs)}
}

// batch is one state record of lock changes.
type batch struct {
	keys    []queueKey
	changes []state.Change
}

// setOwnerLocked reserves a queue and adds the change to b. An empty owner releases the queue.
func (t *table) setOwnerLocked(b *batch, k queueKey, owner string) {
	k.group = strings.Clone(k.group)
	k.topic = strings.Clone(k.topic)
	owner = strings.Clone(owner)
	if invariant.Enabled && owner != "" {
		r, reserved := t.pending[k]
		invariant.Check(!reserved || r.owner == owner, "a queue is locked for %q while reserved for %q", owner, r.owner)
	}
	t.pending[k] = reservation{owner, t.pending[k].records + 1}
	change := state.LockDelete(k.group, k.topic, k.queue)
	if owner != "" {
		lifetime := t.cfg.Lifetime()
		t.deadlines[k] = t.clock.Now().Add(lifetime)
		change = state.LockPut(k.group, k.topic, k.queue, owner, t.clock.NowMs()+lifetime.Milliseconds())
	}
	b.keys = append(b.keys, k)
	b.changes = append(b.changes, change)
}

// acquire returns the queues that are granted at once, and those granted when b is confirmed.
func (t *table) acquire(req *brokerapi.LockRequest) (granted, awaited []body.MessageQueue, b batch) {
	t.mu.Lock()
	defer t.mu.Unlock()
	group := strings.Clone(req.Group)
	absent := map[string]bool{}
	for _, q := range req.Queues {
		if q.QueueID < 0 || q.QueueID >= t.queues(q.Topic) {
			continue // Java grants locks on missing queues, but here each would cost a record.
		}
		q.Topic = strings.Clone(q.Topic)
		q.BrokerName = strings.Clone(q.BrokerName)
		k := queueKey{group, q.Topic, q.QueueID}
		l := t.leaseLocked(k)
		if req.IsMember && l.owner != "" && l.owner != req.ClientID && !l.pending {
			if _, known := absent[l.owner]; !known {
				absent[l.owner] = !t.cfg.Members.HasLockOwner(group, l.owner)
			}
			if absent[l.owner] {
				l.left = t.shortenLocked(k, l.left)
			}
		}
		verdict := l.decide(req.ClientID, t.cfg.Lifetime())
		if verdict != refused {
			t.grants[k] = t.clock.Now()
		}
		switch verdict {
		case held:
			granted = append(granted, q)
		case renewed:
			granted = append(granted, q)
			t.setOwnerLocked(&b, k, req.ClientID)
		case claimed:
			awaited = append(awaited, q)
			t.setOwnerLocked(&b, k, req.ClientID)
		}
	}
	return granted, awaited, b
}

// shortenLocked returns the time that is left to a lock whose owner is absent, and has its end announced.
func (t *table) shortenLocked(k queueKey, left time.Duration) time.Duration {
	now := t.clock.Now()
	last, granted := t.grants[k]
	if !granted { // The owner may be connected to an earlier master, which may still renew it.
		return left
	}
	left = min(left, last.Add(absentTime).Sub(now))
	next, waits := t.freed[k.group]
	isEarliest := !waits || now.Add(left).Before(next)
	if left > 0 && isEarliest {
		t.freed[k.group] = now.Add(left)
		t.contested.Send()
	}
	return left
}

// announce tells the groups in which a lock has come free, and returns the time until the next does.
func (t *table) announce() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	pause := journal.Idle
	for group, at := range t.freed {
		if left := at.Sub(t.clock.Now()); left > 0 {
			pause = min(pause, left)
			continue
		}
		delete(t.freed, group)
		t.cfg.Members.RebalanceGroup(group)
	}
	return pause
}

// queues returns the number of a topic's queues that can be locked. Those of a static topic are logical.
func (t *table) queues(name string) int32 {
	if m, ok := t.cfg.State.QueueMapping(name); ok {
		return m.TotalQueues
	}
	if topic, ok := t.cfg.State.Topic(name); ok {
		return max(topic.ReadQueueNums, topic.WriteQueueNums)
	}
	return 0
}

// release returns the batch that frees the client's queues among those requested.
func (t *table) release(req *brokerapi.LockRequest) (b batch) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, q := range req.Queues {
		if k := (queueKey{req.Group, q.Topic, q.QueueID}); t.leaseLocked(k).owner == req.ClientID {
			t.setOwnerLocked(&b, k, "")
		}
	}
	return b
}

// sweep returns a batch that deletes locks which expired at least leaseTime ago.
func (t *table) sweep() (b batch) {
	locks := t.cfg.State.Locks()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, l := range locks {
		k := queueKey{l.Group, l.Topic, l.QueueID}
		if len(b.keys) < maxQueues && t.leaseLocked(k).left <= -leaseTime {
			t.setOwnerLocked(&b, k, "")
		}
	}
	now := t.clock.Now()
	maps.DeleteFunc(t.deadlines, func(_ queueKey, deadline time.Time) bool { return now.Sub(deadline) >= leaseTime })
	maps.DeleteFunc(t.grants, func(_ queueKey, at time.Time) bool { return now.Sub(at) >= t.cfg.Lifetime() })
	return b
}

// propose writes b. Unless it returns an error, done is told the outcome.
func (t *table) propose(b batch, done func(error)) error {
	if len(b.changes) == 0 {
		done(nil)
		return nil
	}
	err := t.term.Propose(journal.WaiterFunc(func(err error) {
		t.unreserve(b)
		done(err)
	}), b.changes...)
	if err != nil {
		t.unreserve(b)
	}
	return err
}

func (t *table) unreserve(b batch) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, k := range b.keys {
		if r := t.pending[k]; r.records > 1 {
			t.pending[k] = reservation{r.owner, r.records - 1}
		} else {
			delete(t.pending, k)
		}
	}
}
