package rocketmq

import (
	"cmp"
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
)

// Neither the name of a retry topic nor a client's property says whose a message is. In the first naming
// scheme, group "a" with topic "b_c" has the same retry topic as group "a_b" with topic "c", and as group
// "a_b_c". And a consumer may write any properties into the retries and dead letters of its own group.
//
// So the broker settles the question when it stores a user's message in the topic of a group. It names
// that group in PropGroup, removes the properties of another group's pops, and sets PropClaimed unless it
// has read the message from its origin itself. Every copy keeps what the broker has settled. A record
// without these properties comes from the broker, from an administrator, from an earlier release or from
// a Java broker, and means what its other properties say.

// SeparateOwner begins the PropOwner of a half message that only messages of the same user can be
// further attempts of. It needs format level 8.
const SeparateOwner = "+"

// Owner says whose a stored message is.
type Owner struct {
	// Topic is the topic that holds the message, or for which a pending one is bound.
	Topic string
	// User is the limits.Owner key of the user that has sent a half message or a timer, or "".
	User string

	// Group is the consumer group whose retry or dead letter the message is. For any other message, it
	// and the remaining fields are zero.
	Group string
	// Guessed means that only the name of a retry topic speaks for Group. If no such group exists, the
	// message is a POP retry of a group with a shorter name.
	Guessed bool
	// Popped means that the message is in a POP retry topic of Group.
	Popped bool
	// Origin is the topic from which the group has received the message, or "" if that is unknown.
	Origin string
	// Claimed means that a client has written the message itself, so Origin is only its word.
	Claimed bool
}

// OwnerOf returns the owner of a message with the given topic and properties. asker is the consumer group
// that asks, or "". It is taken for the group of a Java broker's POP retry that names none.
func OwnerOf(topic string, props message.Props, asker string) Owner {
	o := Owner{Topic: topic}
	if TopicIs(topic, Staging) {
		o.Topic = cmp.Or(string(props.Lookup(message.PropRealTopic)), topic)
		o.User = strings.TrimPrefix(string(props.Lookup(PropOwner)), SeparateOwner)
	}
	if !IsGroupTopic(o.Topic) {
		return o
	}
	if group, isDead := strings.CutPrefix(o.Topic, message.DLQPrefix); isDead {
		o.Group = group
	} else {
		o.Group, o.Guessed = groupOfRetry(o.Topic, props, asker)
	}
	o.Claimed = props.Lookup(PropClaimed) != nil
	o.Popped = isPopRetryTopic(o.Topic, o.Group)
	origin := o.Topic
	if !o.Popped {
		origin = cmp.Or(string(props.Lookup(message.PropRetryTopic)), string(props.Lookup(message.PropDLQOriginTopic)))
	}
	_, o.Origin = receipt.SplitTopic(o.Group, origin) // The dead letter of a POP retry names its retry topic.
	return o
}

// IsRetryFor reports whether a consumer group may receive a message of one of its POP retry topics. shared
// says that a group exists which has that topic as its own retry topic.
func (o Owner) IsRetryFor(group string, shared bool) bool {
	isInNoOtherGroup := o.Guessed && !shared
	return o.Group == group || isInNoOtherGroup
}

// groupOfRetry returns Owner.Group and Owner.Guessed for a message of a retry topic.
func groupOfRetry(topic string, props message.Props, asker string) (group string, guessed bool) {
	named := GroupOfRetryTopic(topic)
	if written := string(props.Lookup(PropGroup)); written == named {
		return named, false
	}
	if props.Lookup(PropFirstPopTime) != nil {
		if popper := cmp.Or(string(props.Lookup(PropOriginGroup)), asker); isPopRetryTopic(topic, popper) {
			return popper, false
		}
	}
	return named, IsAmbiguous(named)
}

func isPopRetryTopic(topic, group string) bool {
	source, _ := receipt.SplitTopic(group, topic)
	return group != "" && source != receipt.Original
}

// GroupOfRetryTopic returns the consumer group whose rights a client needs to name a retry topic.
func GroupOfRetryTopic(topic string) string {
	rest := strings.TrimPrefix(topic, message.RetryPrefix)
	group, _, _ := strings.Cut(rest, "+")
	if strings.Contains(group, "_"+LMQPrefix) { // The plus sign is in the name of an LMQ.
		return rest
	}
	return group
}

// IsAmbiguous reports whether a consumer group's retry topic can also be a POP retry topic of another.
func IsAmbiguous(group string) bool { return strings.Contains(group, "_") }

// WithOwner returns the properties with which a user's message is stored in the topic of a group. The result
// may alias props.
func WithOwner(topic string, props message.Props, isClaimed bool) message.Props {
	group := GroupOfRetryTopic(topic)
	isShared := message.IsRetryTopic(topic) && IsAmbiguous(group)
	if !isShared && !isClaimed {
		return props
	}
	text := props.Without(nil, func(name []byte) bool {
		switch string(name) {
		case PropGroup, PropFirstPopTime, PropOriginGroup:
			return isShared
		case PropClaimed:
			return isClaimed
		}
		return false
	})
	if isShared {
		text = message.AppendProp(text, PropGroup, group)
	}
	if isClaimed {
		text = AppendClaimed(text)
	}
	return text
}

// AppendClaimed appends PropClaimed.
func AppendClaimed(props []byte) []byte { return message.AppendProp(props, PropClaimed, "true") }
