package meta

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// MessageTypeAttribute names the attribute that declares the type of a topic's messages.
const MessageTypeAttribute = schema.MessageType

// MemberProtectionAttribute, if it is false, gives all members of a group the same list, as Java does.
const MemberProtectionAttribute = schema.MemberProtection

type attribute = schema.Attribute

var topicAttributes, groupAttributes = schema.TopicAttributes, schema.GroupAttributes

// ParseAttributes parses changes of the form "+key=value,-key". The keys keep their sign.
func ParseAttributes(text string) (map[string]string, error) {
	changes := map[string]string{}
	if text == "" {
		return changes, nil
	}
	for item := range strings.SplitSeq(text, ",") {
		key, value, sets := strings.Cut(item, "=")
		value, _, _ = strings.Cut(value, "=") // Java ignores everything after a second "=".
		switch {
		case sets && (!strings.Contains(key, "+") || value == ""):
			return nil, attributeError("add/alter attribute format is wrong: %s", key)
		case !sets && !strings.Contains(key, "-"):
			return nil, attributeError("delete attribute format is wrong: %s", key)
		}
		if _, twice := changes[key]; twice {
			return nil, attributeError("key duplication: %s", key)
		}
		changes[key] = value
	}
	return changes, nil
}

func attributeError(format string, key string) error {
	return code.New(code.SystemError, format, Clip(key))
}

// alterAttributes applies signed changes to the current attributes. A key without a sign counts as
// an addition, so that exported configurations can be imported.
func alterAttributes(
	known map[string]attribute, create bool, current, changes map[string]string,
) (map[string]string, error) {
	next := map[string]string{}
	maps.Copy(next, current)
	seen := map[string]bool{}
	for _, signed := range slices.Sorted(maps.Keys(changes)) {
		key, remove, err := splitSign(signed)
		if err != nil {
			return nil, err
		}
		if seen[key] {
			return nil, attributeError("alter duplication key. key: %s", key)
		}
		seen[key] = true
		a := known[key]
		value := a.Stored(changes[signed])
		if err := checkAlter(known, create, current, key, value, remove); err != nil {
			return nil, err
		}
		if remove {
			delete(next, key)
		} else {
			next[key] = value
		}
	}
	return next, nil
}

// splitSign splits "+key" and "-key".
func splitSign(signed string) (key string, remove bool, err error) {
	key, remove = strings.CutPrefix(signed, "-")
	if !remove {
		key = strings.TrimPrefix(signed, "+")
	}
	if key == "" || strings.ContainsAny(key, "+-") {
		return "", false, attributeError("kv string format wrong.%.0s", key)
	}
	return key, remove, nil
}

// checkAlter validates one change.
func checkAlter(
	known map[string]attribute, create bool, current map[string]string, key, value string, remove bool,
) error {
	_, exists := current[key]
	switch {
	case remove && create:
		return attributeError("only add attribute is supported while creating topic. key: %s", key)
	case remove && !exists:
		return attributeError("attempt to delete a nonexistent key: %s", key)
	}
	a, ok := known[key]
	switch {
	case !ok && !remove: // An imported attribute can be removed.
		return attributeError("unsupported key: %s", key)
	case a.Immutable && !create && current[key] != value:
		return attributeError("attempt to update an unchangeable attribute. key: %s", key)
	case remove:
		return nil
	}
	return a.Check(value)
}

// DedupWindowAttribute names the attribute that makes a topic store a retried send once.
const DedupWindowAttribute = schema.DedupWindow

// DedupWindowSeconds returns how long a topic recognizes a retried send, or 0 if it does not.
func DedupWindowSeconds(t *body.TopicConfig) int64 {
	text, ok := t.Attributes[DedupWindowAttribute]
	if !ok {
		return 0
	}
	seconds, _ := strconv.ParseInt(text, 10, 64) // 0 if malformed.
	return min(max(seconds, 0), math.MaxInt32)
}

// PriorityFactorAttribute names the group attribute that holds the percentage of pops that follow
// the priorities of a priority topic.
const PriorityFactorAttribute = schema.PriorityFactor

// EnsureQueues creates or grows a topic of the broker's own, so that it has at least that many
// queues. It does not validate the name.
func (c *Catalog) EnsureQueues(name string, queues int32) error {
	if t := c.Topic(name); t != nil && t.ReadQueueNums >= queues {
		return nil
	}
	_, err := c.putTopic(name, func(old *body.TopicConfig) *body.TopicConfig {
		if old == nil {
			return newTopic(name, queues, rocketmq.PermReadWrite)
		}
		t := *old
		t.ReadQueueNums, t.WriteQueueNums = max(t.ReadQueueNums, queues), max(t.WriteQueueNums, queues)
		return &t
	})
	return err
}
