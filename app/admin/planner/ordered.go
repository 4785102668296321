package planner

import (
	"fmt"
	"maps"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
)

// HasFixedList is the reason why a topic with a queue list at the name servers is ordered.
const HasFixedList = "it has a fixed list of queues"

// AtLastMove is the reason why a topic is ordered whose clients may be out of reach now.
const AtLastMove = "it was ordered at its last move"

const hasKeys = "its messages have sharding keys"

// whyOrdered returns what in a topic's own definition makes it ordered, or "".
func whyOrdered(topic body.TopicConfig) string {
	switch kind := topic.Attributes[schema.MessageType]; {
	case rocketmq.IsCompacted(topic.Attributes):
		return "it is compacted, and a key that moves keeps its old value in its old queue"
	case kind == "FIFO":
		return "its type is FIFO"
	case kind == "LITE":
		return "its type is LITE, and each of its lite topics is a key"
	case topic.Order:
		return "it has the order flag"
	}
	return ""
}

// OrderedTopics returns the topics that definitions make ordered, each with the reason. It leaves out
// static topics, whose keys do not move. The groups must have told their topics and consumer groups.
func OrderedTopics(groups []*adminclient.Settings, named []string) map[string]string {
	orderly := map[string]bool{}
	for _, g := range groups {
		for _, value := range g.Values {
			if c, ok := value.(body.SubscriptionGroupConfig); ok && c.ConsumeMessageOrderly {
				orderly[c.GroupName] = true
			}
		}
	}
	readers := map[string]string{} // An orderly consumer group of each topic.
	for _, g := range groups {
		for sub := range g.Offsets {
			if orderly[sub.Group] {
				readers[sub.Topic] = max(readers[sub.Topic], sub.Group)
			}
		}
	}
	ordered := map[string]string{}
	for _, g := range groups {
		for key, value := range g.Values {
			switch topic, ok := value.(body.TopicConfig); {
			case !ok:
			case whyOrdered(topic) != "":
				ordered[key.Name] = whyOrdered(topic)
			case readers[key.Name] != "":
				ordered[key.Name] = fmt.Sprintf("the orderly consumer group %q reads it", readers[key.Name])
			case slices.Contains(named, key.Name):
				ordered[key.Name] = "-ordered names it"
			}
		}
	}
	for _, g := range groups {
		maps.DeleteFunc(ordered, func(topic, _ string) bool { return g.Static[topic] })
	}
	return ordered
}

// Order says whether a topic is ordered. It is not if both Reason and Unknown are empty.
type Order struct {
	Reason string
	// Unknown is the question that has got no answer, while nothing else shows an order.
	Unknown error
}
