package meta

import (
	"cmp"
	"errors"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
)

// Consumer is what a heartbeat needs of one consumer group: the group, and its retry topic.
type Consumer struct {
	Group string
	// Ordered and UnitMode describe the retry topic.
	Ordered, UnitMode bool
	// PrepareConsumers sets these if the group, or only its retry topic, may not be created.
	Refusal, RetryRefusal error
}

// PrepareConsumers is GroupFor and EnsureRetryTopic for many groups, with one confirmation. A
// replica does nothing.
func (c *Catalog) PrepareConsumers(o limits.Owner, list []*Consumer) error {
	if c.deps.Journal.Accepting() == nil {
		return nil
	}
	var names, admitted []Entry
	for _, k := range list {
		names = append(names, withRetryTopic(k.Group)...)
	}
	err := c.putTopics(names, nil, func(b *definition.Batch) (topics []*body.TopicConfig, _ error) {
		last := map[string]*Consumer{} // Of a group that is listed twice, the later consumer counts.
		for _, k := range list {
			last[k.Group] = k
		}
		for _, k := range list {
			if last[k.Group] != k {
				continue
			}
			if c.Group(k.Group) == nil {
				k.Refusal = c.admitGroup(o, k.Group)
				if k.Refusal != nil {
					continue
				}
				admitted = append(admitted, Entry{Name: k.Group, IsGroup: true})
			}
			var t *body.TopicConfig
			t, k.RetryRefusal = c.nextRetryTopic(c.putMissingGroup(b, k.Group), k)
			if t != nil {
				topics = append(topics, t)
			}
		}
		for _, k := range list {
			*k = *last[k.Group]
		}
		return topics, nil
	})
	for _, e := range admitted {
		if !c.Exists(e) {
			c.Settle(withRetryTopic(e.Name)...)
		}
	}
	return unlessReplica(err)
}

// admitGroup charges an owner for a missing group and its retry topic, or says why a client cannot
// create them.
func (c *Catalog) admitGroup(o limits.Owner, name string) error {
	if err := c.checkAutoCreation(name); err != nil {
		return err
	}
	return c.AdmitCreation(o, withRetryTopic(name)...)
}

// EnsureRetryTopic creates or updates the retry topic of a group. The topic never shrinks, because
// any queue may hold messages. A replica does nothing.
func (c *Catalog) EnsureRetryTopic(group *body.SubscriptionGroupConfig, ordered, unitMode, mayBlock bool) error {
	name := message.RetryPrefix + group.GroupName
	if c.deps.Journal.Accepting() == nil || servesRetries(c.Topic(name), group, ordered) {
		return nil
	}
	if !mayBlock {
		return brokerapi.ErrWouldCreate
	}
	return unlessReplica(c.putTopics([]Entry{{Name: name}}, nil, func(*definition.Batch) ([]*body.TopicConfig, error) {
		t, err := c.nextRetryTopic(group, &Consumer{Ordered: ordered, UnitMode: unitMode})
		if t == nil {
			return nil, err
		}
		return []*body.TopicConfig{t}, nil
	}))
}

// servesRetries reports whether a group needs no other retry topic than t, which may be nil.
func servesRetries(t *body.TopicConfig, group *body.SubscriptionGroupConfig, ordered bool) bool {
	queues := group.RetryQueueNums
	fits := t != nil && t.ReadQueueNums >= queues && t.WriteQueueNums >= queues && t.Order == ordered
	return queues <= 0 || fits
}

// nextRetryTopic returns the retry topic to store for a consumer, or nil if nothing is to change.
// The caller has claimed its name.
func (c *Catalog) nextRetryTopic(group *body.SubscriptionGroupConfig, k *Consumer) (*body.TopicConfig, error) {
	name := message.RetryPrefix + group.GroupName
	old := c.Topic(name)
	if servesRetries(old, group, k.Ordered) {
		return nil, nil
	}
	if err := cmp.Or(c.checkNotRestoring(name), c.expectRetries(group.GroupName)); err != nil {
		return nil, err
	}
	t := newTopic(name, 0, rocketmq.PermReadWrite)
	if old != nil {
		*t = *old
	} else {
		c.inheritAttributes(t)
		if k.UnitMode {
			t.TopicSysFlag = FlagUnitSubscribed
		}
	}
	t.ReadQueueNums = max(t.ReadQueueNums, group.RetryQueueNums)
	t.WriteQueueNums = max(t.WriteQueueNums, group.RetryQueueNums)
	t.Order = k.Ordered
	return t, nil
}

// expectRetries is AdmitRetries for a caller that goes on to store the retry topic.
func (c *Catalog) expectRetries(group string) error {
	c.created.mu.Lock()
	defer c.created.mu.Unlock()
	err := c.AdmitRetries(group)
	if name := message.RetryPrefix + group; err == nil && !c.IsStored(name) {
		c.created.expectLocked(Entry{Name: name}, 1)
	}
	return err
}

// unlessReplica drops the error of a broker that has ceased to be master. Its client turns to the
// next.
func unlessReplica(err error) error {
	if errors.Is(err, brokerapi.ErrNotMaster) {
		return nil
	}
	return err
}
