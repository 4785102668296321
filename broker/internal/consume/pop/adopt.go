package pop

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/account"
	"github.com/castor-mq/castor/broker/internal/consume/pop/lease"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/state"
)

// A push consumer reads its retries from the group's retry topic, and a pop reads them from a retry topic
// of the group and the topic. A group that changes its client would leave retries where nobody reads
// them. A receipt handle cannot name the first kind of topic, and no client pulls the second. So the master
// copies such retries to where the group reads now, and moves the group's offset past the originals.

const (
	adoptInterval = time.Second
	// poppingMs is how long after its last pop a group counts as popping a topic.
	poppingMs = 10_000
	// adoptMessages and adoptBytes bound the copies of one record of the offset.
	adoptMessages, adoptBytes = 32, 1 << 20
)

// notePop remembers that a user pops a topic with a group.
func (m *master) notePop(user, group, topic string) {
	if m.Meta.IsImpliedGroup(group) {
		return
	}
	canAdopt := !message.IsRetryTopic(topic) && !m.Meta.IsImplied(topic)
	m.mu.Lock()
	defer m.mu.Unlock()
	if last, isKnown := m.users[group]; !isKnown || last != user {
		m.users[strings.Clone(group)] = strings.Clone(user)
	}
	if canAdopt {
		m.popped[groupTopic{group, topic}] = m.now()
	}
}

// popping returns the topics that groups pop, with a recent pop or with one that waits.
func (m *master) popping() map[groupTopic]int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.now()
	maps.DeleteFunc(m.popped, func(k groupTopic, last int64) bool {
		return now-last > poppingMs && len(m.watchers[receipt.RetryV2.Topic(k.group, k.topic)]) == 0
	})
	maps.DeleteFunc(m.users, func(group, _ string) bool { return m.Meta.Group(group) == nil })
	return maps.Clone(m.popped)
}

// possibleOwners returns the groups whose pops may have a topic as their retry topic. A name such as
// %RETRY%a_b_c does not tell where its group ends, so it counts for both a and a_b.
func possibleOwners(config *body.TopicConfig) (groups []string) {
	name, isRetry := strings.CutPrefix(config.TopicName, message.RetryPrefix)
	for i := 0; isRetry && i < len(name); i++ {
		if name[i] == '_' || name[i] == '+' {
			groups = append(groups, name[:i])
		}
	}
	return groups
}

// adoptRetries moves a batch from each queue of retries that its group does not read.
func (m *master) adoptRetries(context.Context) (pause time.Duration, failure error) {
	pause = adoptInterval
	adopt := func(group, from, topic string) {
		config := m.Meta.Topic(from)
		for id := int32(0); config != nil && id < config.ReadQueueNums; id++ {
			moved, err := m.adopt(lease.Key{Group: group, Topic: from, QueueID: id}, topic)
			failure = errors.Join(failure, err)
			if moved {
				pause = 0
			}
		}
	}
	popping := m.popping()
	for k := range popping {
		own := message.RetryPrefix + k.group
		if m.Queues.Topic(own) != nil && !m.Sessions.ReadsRetries(k.group, own, own) {
			adopt(k.group, own, k.topic)
		}
	}
	if m.now()-m.began <= poppingMs { // The pops may not have reached this master yet.
		return pause, failure
	}
	for _, group := range m.retryOwners.Update(m.Meta.TopicsVersion(), m.Meta.Topics, possibleOwners) {
		g := m.Sessions.Group(group)
		own := message.RetryPrefix + group
		if g == nil || g.Broadcasting() || g.Subscription(own) == nil {
			continue
		}
		for topic := range g.Settings().Subscriptions {
			if _, pops := popping[groupTopic{group, topic}]; !pops && m.Sessions.ReadsRetries(group, own, topic) {
				adopt(group, receipt.RetryV1.Topic(group, topic), topic)
				adopt(group, receipt.RetryV2.Topic(group, topic), topic)
			}
		}
	}
	return pause, failure
}

// adopt moves a batch of the unread retries of a queue to the other kind of retry topic. topic is the
// original topic of those that name none.
func (m *master) adopt(k lease.Key, topic string) (moved bool, _ error) {
	key := brokerapi.GroupQueue(k)
	q := m.Queues.Get(k.Topic, k.QueueID)
	from, started := m.Offsets.Committed(key)
	m.mu.Lock()
	pos := m.planner.Position(k, false, "")
	from = max(from, pos.Next)
	if pos.Held {
		from = m.table.Progress(k).Committed
	}
	m.mu.Unlock()
	if q == nil || from >= q.Max() || m.Meta.Group(k.Group) == nil || m.Store.Writeable() != nil {
		return false, nil
	}
	if !started && pos.Next == lease.NotStarted && isRetry(k) && m.ownedByAnother(k.Topic) {
		return false, nil // An offset would make the other group's retries this group's lag.
	}
	low, err := m.Store.MinOffset(q)
	if err != nil {
		return false, err
	}
	var plan store.Plan
	limits := store.Limits{Count: adoptMessages, Bytes: adoptBytes, ScanUnits: scanUnits}
	if err := m.Store.Read(&plan, q, max(from, low), limits, store.Filter{}, false); err != nil {
		return false, err
	}
	var entries []commitlog.Entry
	for rest := plan.AppendTo(nil); len(rest) > 0; {
		var v message.View
		if err := v.Parse(rest); err != nil {
			return false, err
		}
		rest = rest[v.Size():]
		if d, err := m.draftAdopted(k, topic, &v); err != nil {
			return false, err
		} else if d != nil {
			entry, err := m.Journal.Entry(d)
			if err != nil {
				return false, err
			}
			entries = append(entries, entry)
		}
	}
	term := m.batcher.Term
	for i := range entries { // Each may go to another queue.
		if err := term.Append(entries[i:i+1], nil); err != nil {
			return false, err
		}
	}
	err = m.Offsets.Account.Commit(term, func(e *account.Entry) {
		e.Pass(key, from, plan.Min, adminext.Retention)
		for _, offset := range plan.GivenUp {
			e.Pass(key, offset, offset+1, adminext.Damaged)
		}
		e.Add(state.ResetTake(k.Group, k.Topic, k.QueueID), state.OffsetPut(k.Group, k.Topic, k.QueueID, plan.Next))
	})
	return err == nil && plan.Next > from, err
}

// draftAdopted returns the copy of a retry, or nil if it is another group's or was acknowledged.
func (m *master) draftAdopted(k lease.Key, topic string, v *message.View) (*message.Draft, error) {
	var d message.Draft
	var err error
	owner := rocketmq.OwnerOf(k.Topic, v.Properties(), k.Group)
	if isRetry(k) {
		foreign := !owner.IsRetryFor(k.Group, m.ownedByAnother(k.Topic))
		if foreign || m.Delivery(k.Group, k.Topic, k.QueueID, v.QueueOffset()).Acknowledged {
			return nil, nil
		}
		d = (rocketmq.PopRetry | rocketmq.Retry).Draft(v, m.Journal.StoreHost(), nil)
		d.Topic = message.RetryPrefix + k.Group
		if !m.Meta.Authorizes() || m.hasRoomForClaim(d, k.Topic) {
			d.Properties = message.AppendProp(d.Properties, message.PropRetryTopic, topic)
		}
		if id := v.Properties().Lookup(message.PropOriginMessageID); id != nil {
			d.Properties = message.AppendProp(d.Properties, message.PropOriginMessageID, id)
		}
		if m.Meta.Authorizes() && rocketmq.IsAmbiguous(k.Group) {
			d.Properties = message.AppendProp(d.Properties, rocketmq.PropGroup, k.Group)
		}
		err = m.Meta.EnsureQueues(d.Topic, 1)
	} else {
		if owner.Group != k.Group { // The topic is also the POP retry topic of a group with a shorter name.
			return nil, nil
		}
		if named, ok := v.Properties().Get(message.PropRetryTopic); ok && m.mayHaveFailedIn(k.Group, named) {
			topic = strings.Clone(named)
		}
		d = rocketmq.PopRetry.Draft(v, m.Journal.StoreHost(), nil)
		d.Topic, d.QueueID, err = m.retryQueue(lease.Key{Group: k.Group, Topic: topic}, false)
	}
	if err != nil {
		return nil, err
	}
	dispensable := []string{message.PropRetryTopic, rocketmq.PropGroup}
	switch {
	case owner.Claimed:
		d.Properties = rocketmq.AppendClaimed(d.Properties)
	case owner.Origin == "" && m.Meta.Authorizes(): // The copy's origin is only assumed.
		d.Properties = rocketmq.AppendClaimed(d.Properties)
		// Without room for the mark, its dead letter has none for an origin either.
		dispensable = append(dispensable, rocketmq.PropClaimed)
	}
	return &d, rocketmq.Fit(&d, m.Journal.SegmentSize(), dispensable...)
}

// hasRoomForClaim reports whether a copy in a POP retry topic could have kept rocketmq.PropClaimed. If
// not, the name of that topic may be only an assumed origin, and the next copy must state none.
func (m *master) hasRoomForClaim(d message.Draft, popTopic string) bool {
	d.Topic = popTopic
	d.Properties = rocketmq.AppendClaimed(slices.Clone(d.Properties))
	return rocketmq.Fit(&d, m.Journal.SegmentSize()) == nil
}

// mayHaveFailedIn reports whether a retry of a group can stem from the topic that it names. A consumer can write any
// name there, and each would cost a retry topic.
func (m *master) mayHaveFailedIn(group, topic string) bool {
	if !m.Meta.IsStored(topic) || message.IsRetryTopic(topic) {
		return false
	}
	_, _, reads := m.Offsets.StartOf(brokerapi.GroupQueue{Group: group, Topic: topic})
	return reads || !m.Meta.Authorizes()
}
