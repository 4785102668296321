package pop

import (
	"context"
	"errors"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/delivery"
	"github.com/castor-mq/castor/broker/internal/consume/pop/lease"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/commitlog"
)

const (
	// A round of the reviver ends after this many messages or bytes. The count must stay below
	// lease.MaxCopies, so that an ack that races with a round still finds its copy.
	roundMessages = lease.MaxCopies / 2
	roundBytes    = 4 << 20
	// reviveBackoffMs is how long a lease is kept after a failure to copy its message.
	reviveBackoffMs = 5000
)

// reviveExpired copies a round of expired messages to their retry topics. It first waits until the
// previous round and all earlier acks are applied, so that few copies turn out to be void.
func (m *master) reviveExpired(ctx context.Context) (time.Duration, error) {
	if m.Store.Writeable() != nil { // The wait appends a record too.
		return journal.Idle, nil
	}
	m.mu.Lock()
	if err := m.batcher.CommitAndUnlock(ctx); err != nil {
		return delivery.TickInterval, err
	}
	m.mu.Lock()
	expired := m.table.Expired(m.now(), roundMessages)
	m.mu.Unlock()
	if len(expired) == 0 || !m.polls.Accepting() || m.Store.Writeable() != nil {
		return journal.Idle, nil // The ticker wakes the job when it can go on.
	}
	m.reviveRound(expired)
	return 0, nil
}

func (m *master) reviveRound(expired []lease.Lease) {
	start := m.Clock.Now()
	bytes := 0
	failures := 0
	var lastErr error
	for i := 0; i < len(expired) && bytes < roundBytes; i++ {
		l := expired[i]
		size, err := m.revive(l)
		bytes += size
		switch {
		case errors.Is(err, brokerapi.ErrNotMaster):
			return
		case errors.Is(err, journal.ErrLost):
			m.drop(l, err)
		case err != nil:
			failures++
			lastErr = err
			m.mu.Lock()
			m.proposeLocked(l.OpFor(lease.Postpone, m.now()+reviveBackoffMs))
			m.State.countsLocked(l.Key).Failures++
			m.mu.Unlock()
		}
	}
	if failures > 0 {
		m.Log.Warn("unacknowledged messages could not be copied to their retry topics; this will be tried again",
			zap.Int("messages", failures), zap.Error(lastErr))
	}
	m.reviveTimes.Observe(m.Clock.Now().Sub(start), nil, false)
}

// revive appends the retry copy of an expired message and returns its size.
func (m *master) revive(l lease.Lease) (size int, err error) {
	if l.Deadline == lease.AckedEarly { // Its group no longer pops in order.
		m.settle(l)
		return 0, nil
	}
	var v message.View
	if err := m.readLeased(l, &v); err != nil {
		return 0, err
	}
	d := rocketmq.PopRetry.Draft(&v, m.Journal.StoreHost(), nil)
	d.Topic, d.QueueID, err = m.retryQueue(l.Key, true)
	if err != nil {
		return 0, err
	}
	if rocketmq.OwnerOf(l.Topic, v.Properties(), l.Group).Claimed {
		d.Properties = rocketmq.AppendClaimed(d.Properties)
	}
	if !l.Suspended {
		d.ReconsumeTimes++
	}
	plain := d
	d.Properties = appendRetryProps(d.Properties, &v, l)
	rocketmq.MarkPopRetry.Set(&d, 0)
	marked := rocketmq.Fit(&d, m.Journal.SegmentSize()) == nil
	if !marked {
		// There is no room for more properties. A separate ack then ends the lease.
		d = plain
		d.Topic, d.QueueID, err = m.retryQueue(l.Key, false)
		if err != nil {
			return 0, err
		}
		if err := rocketmq.Fit(&d, m.Journal.SegmentSize()); err != nil {
			return 0, err
		}
	}
	entry, err := m.Journal.Entry(&d)
	if err != nil {
		return 0, err
	}
	if err := m.batcher.Term.Append([]commitlog.Entry{entry}, nil); err != nil {
		return 0, err
	}
	if !marked {
		m.settle(l)
	}
	m.Stats.Delivered(d.Topic, stats.Normal, d.Size())
	return d.Size(), nil
}

// retryQueue returns the queue for the retries of a queue, creating it if needed. namesGroup says that the
// copy will name its group. Where groups are kept apart, any other needs a topic that only its group reads.
func (m *master) retryQueue(k lease.Key, namesGroup bool) (topic string, id int32, err error) {
	c := m.Config()
	source, original := receipt.SplitTopic(k.Group, k.Topic)
	needsOwnTopic := !namesGroup && m.Meta.Authorizes()
	switch {
	case source == receipt.Original && c.EnableRetryTopicV2, !readsRetryV1(c), needsOwnTopic,
		m.ownedByAnother(receipt.RetryV1.Topic(k.Group, original)):
		source = receipt.RetryV2
	case source == receipt.Original:
		source = receipt.RetryV1
	}
	queues := int32(1)
	if config := m.Meta.Topic(original); config != nil && c.UseSeparateRetryQueue {
		id = k.QueueID
		queues = max(config.WriteQueueNums, k.QueueID+1)
	}
	topic = source.Topic(k.Group, original)
	if err := m.admitRetryTopic(k.Group, topic); err != nil {
		return "", 0, err
	}
	return topic, id, m.Meta.EnsureQueues(topic, queues)
}

// admitRetryTopic charges a new retry topic to the user that has last popped with its group, or refuses it. Each
// group and topic can have one, so a user could otherwise take the room for everybody's topics. A refused retry
// keeps its lease, and is tried again.
func (m *master) admitRetryTopic(group, topic string) error {
	if m.Meta.Topic(topic) != nil {
		return nil
	}
	m.mu.Lock()
	user, hasPopped := m.users[group]
	m.mu.Unlock()
	if !hasPopped && m.Meta.Authorizes() { // The lease is from an earlier master.
		return m.Meta.AdmitRetryTopic(m.Meta.OwnerOfGroup(group), topic)
	}
	if !m.Owners.Restricts(user) {
		return nil
	}
	return m.Meta.AdmitRetryTopic(limits.Owner{User: user}, topic)
}

// settle ends a lease without an ack from its consumer.
func (m *master) settle(l lease.Lease) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mergeLocked(l.OpFor(lease.Ack, 0))
}

// drop ends the lease of a message that is lost. If the loss cannot be recorded, the lease stays.
func (m *master) drop(l lease.Lease, cause error) {
	reason := adminext.Retention
	if errors.Is(cause, journal.ErrDamaged) {
		reason = adminext.Damaged
	}
	if m.Offsets.Account.Pass(m.batcher.Term, brokerapi.GroupQueue(l.Key), l.Offset, l.Offset+1, reason) != nil {
		return
	}
	m.settle(l)
	m.mu.Lock()
	counts := m.State.countsLocked(l.Key)
	counts.Dropped++
	n := counts.Dropped
	m.mu.Unlock()
	if n&(n-1) == 0 { // The first, and then whenever the number has doubled.
		m.Removals.Record("waiting messages", journal.LossReason(cause),
			"popped messages were deleted from the log or damaged before they were acknowledged",
			zap.String("group", l.Group), zap.String("topic", l.Topic), zap.Int64("messages", n), zap.Error(cause))
	}
}
