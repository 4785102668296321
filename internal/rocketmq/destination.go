package rocketmq

import (
	"slices"
	"strconv"

	"github.com/castor-mq/castor/message"
)

// AppendDestination appends the properties that say where a message in a system topic belongs.
func AppendDestination(props []byte, topic string, queueID int32) []byte {
	props = message.AppendProp(props, message.PropRealTopic, topic)
	return message.AppendProp(props, message.PropRealQueueID, strconv.Itoa(int(queueID)))
}

// DestinationQueue returns the queue of AppendDestination, or 0 if it is malformed or negative.
func DestinationQueue(props message.Props) int32 {
	id, _ := strconv.ParseInt(string(props.Lookup(message.PropRealQueueID)), 10, 32)
	return max(int32(id), 0)
}

// Undelay moves a draft from the queue of a delay level to its destination.
func Undelay(d *message.Draft) {
	text := message.Props(slices.Concat(d.Properties, d.MoreProperties))
	d.Topic = string(text.Lookup(message.PropRealTopic))
	d.QueueID = DestinationQueue(text)
	names := []string{message.PropRealTopic, message.PropRealQueueID, message.PropDelay}
	d.Properties = text.Without(nil, func(name []byte) bool { return slices.Contains(names, string(name)) })
	d.MoreProperties = nil
}
