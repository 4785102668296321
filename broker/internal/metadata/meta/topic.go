package meta

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/state"
)

// Topic returns the configuration of a topic, or nil if it does not exist. Every LMQ exists.
func (c *Catalog) Topic(name string) *body.TopicConfig {
	if t, ok := c.deps.Tables.Topic(name); ok {
		return t
	}
	return c.impliedTopic(name)
}

// Topics returns all topics except the internal ones.
func (c *Catalog) Topics() []*body.TopicConfig {
	internal := func(t *body.TopicConfig) bool { return IsInternalTopic(t.TopicName) }
	return slices.DeleteFunc(c.deps.Tables.Topics(), internal)
}

// TopicsVersion returns the version of the topic table. Read it before the topics, so that a
// concurrent change makes the version too old rather than too new.
func (c *Catalog) TopicsVersion() body.DataVersion {
	return c.deps.Tables.Version(state.VersionTopics)
}

// CreateOnSend creates a topic for its first message, inheriting from the template topic. It
// returns nil if the topic may not be created automatically.
func (c *Catalog) CreateOnSend(name, template string, queues, sysFlag int32) (*body.TopicConfig, error) {
	if !c.systemCreated.Load() { // A master admits sends before its system topics are confirmed.
		if err := c.CreateSystem(); err != nil {
			return nil, err
		}
	}
	if err := c.checkWidening(name); err != nil {
		return nil, err
	}
	return c.putTopic(name, func(old *body.TopicConfig) *body.TopicConfig {
		if old != nil {
			return old
		}
		// As on Apache RocketMQ, the topics that are named after the cluster and the broker are
		// templates whatever the key says. Access control closes that way around it.
		isGuardedTemplate := c.system[template] && c.Authorizes()
		builtIn := template == rocketmq.AutoCreateTopic || isGuardedTemplate
		allowed := !builtIn || c.deps.Config().AutoCreateTopicEnable
		var t *body.TopicConfig
		switch parent := c.Topic(template); {
		case allowed && parent != nil && parent.Perm&rocketmq.PermInherit != 0:
			t = newTopic(name, max(0, min(queues, parent.WriteQueueNums)), parent.Perm&^rocketmq.PermInherit)
			t.TopicFilterType = parent.TopicFilterType
		case message.IsRetryTopic(name):
			t = newTopic(name, 1, rocketmq.PermReadWrite)
		default:
			return nil
		}
		t.TopicSysFlag = sysFlag
		return t
	})
}

// EnsureTopic returns a topic, creating it as readable and writable if it is missing. Unless
// mayBlock is set, a missing topic yields brokerapi.ErrWouldCreate.
func (c *Catalog) EnsureTopic(name string, queues int32, mayBlock bool) (*body.TopicConfig, error) {
	if t := c.Topic(name); t != nil {
		return t, nil
	}
	if !mayBlock {
		return nil, brokerapi.ErrWouldCreate
	}
	t, err := c.putTopic(name, func(old *body.TopicConfig) *body.TopicConfig {
		return cmp.Or(old, newTopic(name, queues, rocketmq.PermReadWrite))
	})
	if t == nil && err == nil { // It was deleted concurrently.
		return nil, UnknownTopic(name)
	}
	return t, err
}

func newTopic(name string, queues, perm int32) *body.TopicConfig {
	return &body.TopicConfig{
		TopicName: strings.Clone(name), ReadQueueNums: queues, WriteQueueNums: queues, Perm: perm,
		TopicFilterType: "SINGLE_TAG", Attributes: map[string]string{},
	}
}

// putTopic replaces a topic with the result of update, unless that is old or nil.
func (c *Catalog) putTopic(
	name string, update func(old *body.TopicConfig) *body.TopicConfig,
) (*body.TopicConfig, error) {
	err := c.putTopics([]Entry{{Name: name}}, nil, func(*definition.Batch) ([]*body.TopicConfig, error) {
		old := c.Topic(name)
		t := update(old)
		if t == nil {
			return nil, nil
		}
		if old == nil {
			c.inheritAttributes(t)
		}
		return []*body.TopicConfig{t}, nil
	})
	if err != nil {
		return nil, err
	}
	return c.Topic(name), nil
}

// inheritAttributes gives a topic that no operator creates the attributes that it has on other
// groups.
func (c *Catalog) inheritAttributes(t *body.TopicConfig) {
	d, _ := c.inherited(t.TopicName)
	maps.Copy(t.Attributes, d.Attributes)
}

// topicDecision returns the configurations to store. It may add other changes to the batch.
type topicDecision func(*definition.Batch) ([]*body.TopicConfig, error)

// putTopics stores the configurations that decide returns and notifies the listeners. It skips the
// ones that are current. claimed names all that decide may change, and intents the operator's
// topics.
func (c *Catalog) putTopics(claimed []Entry, intents map[string]intent, decide topicDecision) error {
	start := c.deps.Clock.Now()
	var names []string
	err := c.change(c.deps.Journal.Active(), claimed, func(b *definition.Batch) error {
		list, err := decide(b)
		if err == nil {
			names, err = c.commitTopics(b, intents, list)
		}
		return err
	})
	if len(names) > 0 {
		c.deps.Stats.TopicUpdates.Observe(c.deps.Clock.Now().Sub(start), err, c.IsSystemTopic(names[0]))
		c.notifyTopicsChanged(names)
	}
	return err
}

// commitTopics returns the names of the topics that it stored or tried to store.
func (c *Catalog) commitTopics(
	b *definition.Batch, intents map[string]intent, list []*body.TopicConfig,
) (names []string, _ error) {
	var shrunk []*body.TopicConfig
	for _, t := range list {
		var changes []state.Change
		var since int64
		old := c.Topic(t.TopicName)
		if err := c.checkNotRestoring(t.TopicName); err != nil {
			return nil, err
		}
		if old == nil {
			changes = c.ownerPuts(Entry{Name: t.TopicName})
			if since = b.Ms; rocketmq.IsCompacted(t.Attributes) {
				changes = append(changes, state.CompactionStart(t.TopicName))
			}
		}
		if old != nil && t.ReadQueueNums < old.ReadQueueNums {
			shrunk = append(shrunk, t)
		}
		if old != t {
			changes = append(changes, c.topicPut(t)...)
			names = append(names, t.TopicName)
		}
		if c.extendsTopic(old, t) {
			changes = append(changes, note.Table[bool]{Subject: note.Added}.Put(note.Key{Topic: t.TopicName}, true))
		}
		b.Put(c.describeTopic(b, t, intents[t.TopicName], since), changes...)
	}
	if err := b.Commit(); err != nil {
		return names, err
	}
	for _, t := range shrunk {
		c.deps.Removals.Record("queues", removal.Command,
			"a topic's readQueueNums was lowered, so consumers no longer get the messages of its last queues",
			zap.String("topic", t.TopicName), zap.Int32("readQueueNums", t.ReadQueueNums))
	}
	return names, nil
}
