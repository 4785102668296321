package meta

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// This file turns this group's changes of topics and consumer groups into entries of package definition.
//
// The head of a topic holds a topicDefinition. A part that is named after a broker group says that this
// group has the topic. Its value is the wall time since which it does, 0 if that is unknown, or kept. Only
// that group writes the part. The head of a consumer group holds its configuration.

// kept marks data that a broker group still has although its deletion was ordered, because some of it
// was stored after that command.
const kept = "kept"

// topicDefinition is what all broker groups that have a topic agree on.
type topicDefinition struct {
	Attributes map[string]string `json:"attributes,omitempty"`
	Static     bool              `json:"static,omitempty"`
}

func (d topicDefinition) encode() string {
	text, _ := json.Marshal(d) // Strings always encode.
	return string(text)
}

func decodeTopic(e definition.Entry) (d topicDefinition, err error) {
	if e.Exists() {
		err = json.Unmarshal([]byte(e.Value), &d)
	}
	return d, err
}

// kind names the properties that a topic has from its creation on.
func (d topicDefinition) kind() string {
	switch {
	case d.Static:
		return "static"
	case rocketmq.IsCompacted(d.Attributes):
		return "compacted"
	}
	return "ordinary"
}

// bindsKeys reports whether further queues would separate the messages of a key.
func (d topicDefinition) bindsKeys() bool {
	return d.kind() != "ordinary" || slices.Contains([]string{"FIFO", "LITE"}, d.Attributes[MessageTypeAttribute])
}

// sharesTopic reports whether a name can have entries.
func (c *Catalog) sharesTopic(name string) bool {
	return adminext.SharesTopic(name) && len(name) <= MaxNameLen && !c.IsSystemTopic(name)
}

func sharesGroup(name string) bool { return adminext.SharesGroup(name) && len(name) <= MaxNameLen }

// holders returns the other broker groups of the cluster that have a topic.
func (c *Catalog) holders(f *definition.Family) (names []string) {
	for _, p := range f.Parts() {
		if p.Exists() && p.Value != kept && p.Part != c.deps.Definitions.Self &&
			!c.deps.Definitions.Family(definition.Member, p.Part).Get(definition.Head).Deleted() {
			names = append(names, p.Part)
		}
	}
	return names
}

// inherited returns the definition that a topic gets if this group creates it, and the groups that have
// it. Without any such group, the creation defines the topic anew.
func (c *Catalog) inherited(name string) (d topicDefinition, holders []string) {
	f := c.deps.Definitions.Family(definition.Topic, name)
	if head := f.Get(definition.Head); head.Exists() {
		if holders = c.holders(f); holders != nil {
			d, _ = decodeTopic(head) // It was checked when it was adopted.
		}
	}
	return d, holders
}

// Holders returns the other broker groups of the cluster that have a topic.
func (c *Catalog) Holders(topic string) []string {
	_, holders := c.inherited(topic)
	return holders
}

// extendsTopic reports whether a change gives this group its first queues of a topic that other groups have. old
// may be nil. Retries need no such care, because every consumer group reads them from their beginning.
func (c *Catalog) extendsTopic(old, t *body.TopicConfig) bool {
	hadQueues := old != nil && old.ReadQueueNums > 0
	return !hadQueues && t.ReadQueueNums > 0 && !message.IsRetryTopic(t.TopicName) && c.Holders(t.TopicName) != nil
}

// checkWidening refuses to create a topic for a send, if its keys belong to the queues of other groups.
func (c *Catalog) checkWidening(name string) error {
	if d, holders := c.inherited(name); d.bindsKeys() && c.Topic(name) == nil {
		return code.New(code.TopicNotExist, "the keys of topic %s belong to its queues on %s, so a send does not "+
			"create it here", name, strings.Join(holders, ", "))
	}
	return nil
}

// checkNames refuses a further name once the definitions know too many.
func (c *Catalog) checkNames() error {
	if limit := c.MaxNames; c.created.expectedSum.Load()+int64(c.deps.Definitions.Table.Names()) >= limit {
		return code.New(code.SystemBusy,
			"the cluster has had %d names of topics, groups and users, this broker's limit; long ones count more",
			limit)
	}
	return nil
}

// intent says who puts a topic.
type intent int

const (
	implicit intent = iota // The broker or a send.
	placing                // An operator, who does not touch the definition.
	defining               // An operator, who sets attributes or makes the topic static.
)

// describeTopic returns the entries of a topic that this group now has, or nil if it gets none. since is
// the wall time at which the group has created it in this batch, or 0.
func (c *Catalog) describeTopic(b *definition.Batch, t *body.TopicConfig, why intent, since int64) *definition.Family {
	if !c.deps.Definitions.Keeps() || !c.sharesTopic(t.TopicName) {
		return nil
	}
	f := b.Family(definition.Topic, t.TopicName)
	head := f.Get(definition.Head)
	own := f.Get(b.Writer)
	isUnsharedGroupTopic := head.Generation == 0 && rocketmq.IsGroupTopic(t.TopicName)
	needsOperator := own.Value == kept || isUnsharedGroupTopic
	if why == implicit && needsOperator {
		return nil
	}
	former, _ := decodeTopic(head)
	if since != 0 && head.Exists() && c.holders(f) == nil {
		f.Delete(definition.Head, b.Stamp) // The last group that had the topic has removed it.
		head = f.Get(definition.Head)
		former = topicDefinition{}
	}
	value := topicDefinition{t.Attributes, former.Static || c.QueueMapping(t.TopicName) != nil}.encode()
	isDefinedSo := head.Decided() && value == head.Value
	if why == defining && !isDefinedSo {
		f.Write(definition.Head, value, b.Stamp)
	}
	f.Suggest(definition.Head, value)
	if own = f.Get(b.Writer); !own.Exists() || own.Value == kept {
		f.Write(b.Writer, strconv.FormatInt(max(since, 0), 10), b.Stamp)
	}
	return f
}

// keepStaticKind refuses to create an ordinary topic that is static on other groups.
func (c *Catalog) keepStaticKind(name string) error {
	if d, holders := c.inherited(name); d.Static && c.Topic(name) == nil {
		return code.New(code.InvalidParameter, "%s is a static topic on %s; only updateStaticTopic or "+
			"remappingStaticTopic puts it on this broker", name, strings.Join(holders, ", "))
	}
	return nil
}

// describeRemoval returns the entries of a topic that this group no longer has, or nil if it gets none.
func (c *Catalog) describeRemoval(b *definition.Batch, name string) *definition.Family {
	if !c.sharesTopic(name) {
		return nil
	}
	f := b.Family(definition.Topic, name)
	if f.Get(b.Writer).Exists() {
		f.Delete(b.Writer, b.Stamp)
	}
	return f
}

// end deletes the definition of a name. With purge, the other groups delete its data too.
func (c *Catalog) end(b *definition.Batch, kind definition.Kind, name string, purge bool) error {
	f := b.Family(kind, name)
	if f.Get(definition.Head).Generation == 0 && !c.Exists(Entry{name, kind == definition.Group}) {
		if err := c.checkNames(); err != nil {
			return err
		}
	}
	if purge && slices.ContainsFunc(f.Parts(), definition.Entry.Exists) {
		f.Suggest(definition.Head, "") // A group that has kept its data against one command needs a new one.
	}
	f.Delete(definition.Head, b.Stamp)
	if purge {
		f.Purge(b.Stamp)
	}
	return nil
}

// withoutRepeated drops the removals of attributes that are already gone, if another group has written the
// definition last. A tool sends a change to every group, and it may have arrived from there first.
func (c *Catalog) withoutRepeated(
	kind definition.Kind, name string, current, changes map[string]string,
) map[string]string {
	head := c.deps.Definitions.Family(kind, name).Get(definition.Head)
	if head.Decided() && head.Writer != c.deps.Definitions.Self {
		changes = maps.Clone(changes)
		maps.DeleteFunc(changes, func(signed, _ string) bool {
			key, removes := strings.CutPrefix(signed, "-")
			_, exists := current[key]
			return removes && !exists
		})
	}
	return changes
}

// withPlacement returns a consumer group with the fields of another that each broker group sets for itself.
func withPlacement(g body.SubscriptionGroupConfig, from *body.SubscriptionGroupConfig) *body.SubscriptionGroupConfig {
	g.ConsumeEnable = from.ConsumeEnable
	g.BrokerID = from.BrokerID
	g.WhichBrokerWhenConsumeSlowly = from.WhichBrokerWhenConsumeSlowly
	return &g
}

func encodeGroup(g *body.SubscriptionGroupConfig) string {
	return string(fastjson.Marshal(withPlacement(*g, new(DefaultGroup(g.GroupName)))))
}

// decodeGroup returns the defaults unless the head exists.
func decodeGroup(name string, head definition.Entry) (*body.SubscriptionGroupConfig, error) {
	g := DefaultGroup(name)
	if !head.Exists() {
		return &g, nil
	}
	var defined body.SubscriptionGroupConfig
	if err := fastjson.UnmarshalTrusted([]byte(head.Value), &defined); err != nil {
		return &g, err
	}
	if defined.GroupName != name {
		return &g, fmt.Errorf("the consumer group's configuration names another group, %.255q", defined.GroupName)
	}
	return &defined, checkGroup(&defined)
}

// newGroup returns the configuration with which this broker group would create a consumer group.
func (c *Catalog) newGroup(name string) *body.SubscriptionGroupConfig {
	g, _ := decodeGroup(name, c.deps.Definitions.Family(definition.Group, name).Get(definition.Head))
	return g
}

// describeGroup returns the entries of a consumer group that this broker group now has, or nil if it gets none.
func (c *Catalog) describeGroup(b *definition.Batch, g *body.SubscriptionGroupConfig, why intent) *definition.Family {
	if !c.deps.Definitions.Keeps() || !sharesGroup(g.GroupName) {
		return nil
	}
	f := b.Family(definition.Group, g.GroupName)
	value := encodeGroup(g)
	wasKept := f.Get(b.Writer).Exists()
	if why == defining {
		f.Write(definition.Head, value, b.Stamp)
		if f.Get(b.Writer).Exists() {
			f.Delete(b.Writer, b.Stamp)
		}
	} else if f.Get(definition.Head).Deleted() || value != encodeGroup(new(DefaultGroup(g.GroupName))) {
		f.Suggest(definition.Head, value)
		if wasKept && !f.Get(b.Writer).Exists() {
			f.Write(b.Writer, kept, b.Stamp)
		}
	}
	return f
}

// IsDefinedGroup reports whether an operator has created or changed a consumer group. It is also true if
// the broker keeps no definitions, and so cannot tell.
func (c *Catalog) IsDefinedGroup(name string) bool {
	if !c.deps.Definitions.Keeps() {
		return true
	}
	head := c.deps.Definitions.Family(definition.Group, name).Get(definition.Head)
	return head.Exists() && head.Decided()
}
