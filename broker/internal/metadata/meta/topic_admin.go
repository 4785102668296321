package meta

import (
	"cmp"
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/queue"
)

// MaxBatch is the largest number of topics or groups in one update.
const MaxBatch = 10_000

// UpdateTopics creates or updates all of the topics, or none if one is invalid. Their attributes
// are changes, in the form that ParseAttributes returns.
func (c *Catalog) UpdateTopics(list []body.TopicConfig) error {
	if len(list) > MaxBatch {
		return batchTooLarge(len(list), "topics")
	}
	// Tools create every topic that they use. As in Java, that succeeds for an LMQ.
	list = slices.DeleteFunc(slices.Clone(list), func(t body.TopicConfig) bool {
		return c.IsImplied(t.TopicName) && len(t.Attributes) == 0 &&
			t.Perm&rocketmq.PermReadWrite == rocketmq.PermReadWrite
	})
	intents := map[string]intent{}
	for i := range list {
		if err := c.checkTopic(&list[i]); err != nil {
			return err
		}
		intents[list[i].TopicName] = placing
		if len(list[i].Attributes) > 0 {
			intents[list[i].TopicName] = defining
		}
	}
	return c.configureTopics(intents, func(*definition.Batch) (merged []*body.TopicConfig, _ error) {
		for i := range list {
			if err := cmp.Or(c.keepStaticQueues(&list[i]), c.keepStaticKind(list[i].TopicName)); err != nil {
				return nil, err
			}
			t, err := c.mergeTopic(c.Topic(list[i].TopicName), list[i])
			if refusal, ok := errors.AsType[*code.Error](err); ok && len(list) > 1 {
				return nil, code.New(refusal.Code, "topic %s: %s", list[i].TopicName, refusal.Remark)
			} else if err != nil {
				return nil, err
			}
			merged = append(merged, t)
		}
		return merged, nil
	})
}

func batchTooLarge(n int, kind string) error {
	return code.New(code.InvalidParameter, "%d %s are too many for one request, the limit is %d", n, kind, MaxBatch)
}

// checkTopic makes the checks that do not depend on existing topics, and fills in defaults.
func (c *Catalog) checkTopic(t *body.TopicConfig) error {
	cfg := c.deps.Config()
	if c.IsImplied(t.TopicName) {
		return code.New(code.InvalidParameter, "%.255q is a light message queue, which has no settings", t.TopicName)
	}
	if err := ValidateTopic(t.TopicName); err != nil {
		return err
	}
	// The trace topic can be given a retention even if traceTopicEnable has created it.
	definesTraces := t.TopicName == cfg.MsgTraceTopicName && len(t.Attributes) > 0
	isGuardedSystemTopic := cfg.ValidateSystemTopicWhenUpdateTopic && c.IsSystemTopic(t.TopicName) && !definesTraces
	if IsInternalTopic(t.TopicName) || isGuardedSystemTopic {
		return systemConflict(t.TopicName)
	}
	for _, key := range []string{MessageTypeAttribute, "+" + MessageTypeAttribute} {
		if t.Attributes[key] == "MIXED" && !cfg.EnableMixedMessageType {
			return code.New(code.InvalidParameter,
				"MIXED message type is not supported. It needs enableMixedMessageType=true.")
		}
	}
	t.TopicFilterType = cmp.Or(t.TopicFilterType, "SINGLE_TAG")
	switch {
	case min(t.ReadQueueNums, t.WriteQueueNums) < 0 || max(t.ReadQueueNums, t.WriteQueueNums) > queue.MaxQueueID:
		return code.New(code.InvalidParameter, "a topic has 0 to %d queues, not %d to read and %d to write",
			queue.MaxQueueID, t.ReadQueueNums, t.WriteQueueNums)
	case t.Perm < 0 || t.Perm > rocketmq.PermInherit|rocketmq.PermReadWrite:
		return code.New(code.InvalidParameter,
			"perm %d is no combination of 4 (read), 2 (write) and 1 (inherit)", t.Perm)
	case t.TopicFilterType != "SINGLE_TAG" && t.TopicFilterType != "MULTI_TAG":
		return code.New(code.InvalidParameter,
			"topicFilterType is SINGLE_TAG or MULTI_TAG, not %s", Clip(t.TopicFilterType))
	}
	return nil
}

func systemConflict(topic string) error {
	return code.New(code.InvalidParameter, "The topic[%s] is conflict with system topic.", topic)
}

// mergeTopic applies an update to old, which may be nil. It returns old if nothing changes.
func (c *Catalog) mergeTopic(old *body.TopicConfig, update body.TopicConfig) (*body.TopicConfig, error) {
	d, holders := c.inherited(update.TopicName)
	if old != nil {
		d.Attributes = old.Attributes
		holders = nil
	}
	changes := c.withoutRepeated(definition.Topic, update.TopicName, d.Attributes, update.Attributes)
	attributes, err := alterAttributes(topicAttributes, old == nil && holders == nil, d.Attributes, changes)
	if refusal, ok := errors.AsType[*code.Error](err); ok && holders != nil {
		return nil, code.New(refusal.Code, "%s; the topic exists on %s", refusal.Remark, strings.Join(holders, ", "))
	} else if err != nil {
		return nil, err
	}
	update.Attributes = attributes
	if err := c.checkCompaction(&update); err != nil {
		return nil, err
	}
	if err := c.checkReserve(old, &update); err != nil {
		return nil, err
	}
	if err := c.checkKeepUnread(&update); err != nil {
		return nil, err
	}
	if old != nil && sameTopic(*old, update) {
		return old, nil
	}
	update.TopicName = strings.Clone(update.TopicName)
	update.TopicFilterType = strings.Clone(update.TopicFilterType)
	return &update, nil
}

// sameTopic treats nil and empty attributes as equal.
func sameTopic(a, b body.TopicConfig) bool {
	sameAttributes := maps.Equal(a.Attributes, b.Attributes)
	a.Attributes, b.Attributes = nil, nil
	return sameAttributes && reflect.DeepEqual(a, b)
}
