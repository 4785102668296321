package produce

import (
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
)

// A user's message reaches the retry topic or the dead-letter topic of a group by a send, or by being
// handed back. On both ways the broker writes what rocketmq.OwnerOf later reads.

// settleOwner returns the properties with which a user's message is stored in a topic. isUsersWord says that
// the broker has not read the message from its origin. The result may alias props.
func (s *Service) settleOwner(user, topic string, props message.Props, isUsersWord bool) message.Props {
	if !rocketmq.IsGroupTopic(topic) || !s.deps.Owners.Restricts(user) {
		return props
	}
	return rocketmq.WithOwner(topic, props, isUsersWord)
}

// dispensable returns the properties that a retry or a dead letter gives up if it has no room for them, in
// that order. What settleOwner has written goes last, and only if nothing can take its place. A dead letter then
// states no origin. A retry would get one from a later copy, and a shared topic's name would give it another group.
func (s *Service) dispensable(topic string) []string {
	names := []string{message.PropDelay, rocketmq.PropFirstPopTime, rocketmq.PropOriginGroup, message.PropRetryTopic}
	switch {
	case strings.HasPrefix(topic, message.DLQPrefix):
		return append(names, rocketmq.PropGroup, rocketmq.PropClaimed)
	case message.IsRetryTopic(topic) && !s.deps.Owners.MayBeShared(topic):
		return append(names, rocketmq.PropGroup)
	}
	return names
}

// origin is the topic from which a group has received a message that it hands back.
type origin struct {
	// topic is the value for message.PropRetryTopic. As in Java, it can be the group's POP retry topic.
	topic string
	// isClaimed passes on rocketmq.Owner.Claimed. isUnknown means that topic only names where the message is.
	isClaimed, isUnknown bool
}

// originOf returns the origin of a message that a group hands back. Outside the topics of a group, and in a
// POP retry, message.PropRetryTopic is only a producer's claim.
func originOf(v *message.View, group string) origin {
	stored := string(v.Topic())
	owner := rocketmq.OwnerOf(stored, v.Properties(), group)
	switch {
	case owner.Group == "":
		return origin{topic: stored}
	case owner.Origin == "":
		return origin{topic: stored, isClaimed: owner.Claimed, isUnknown: true}
	}
	stated, ok := v.Properties().Get(message.PropRetryTopic)
	if !ok {
		stated = stored
	}
	if _, meant := receipt.SplitTopic(group, stated); meant != owner.Origin {
		stated = owner.Origin
	}
	return origin{topic: stated, isClaimed: owner.Claimed}
}
