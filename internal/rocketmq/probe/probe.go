// Package probe defines the message that the status sends and reads to test the path of clients.
//
// Every broker has the topic and the group, and Apache's refuse all sends to the topic. Castor's take a probe
// and nothing else, so the topic holds no application's data. They leave it out of their statistics.
package probe

import (
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
)

const (
	// Topic has one queue on each broker group.
	Topic = rocketmq.SelfTestTopic
	// Group reads the probes. It commits no offset.
	Group = "SELF_TEST_C_GROUP"

	maxPropertyBytes = 512
)

// Body is that of every probe. It has the size of a small message, so that it meets the limits that those meet.
var Body = strings.Repeat("castor's status.", 16)

// Is reports whether a message is a probe. A probe has no property that asks for more than to be stored.
func Is(topic string, body []byte, props message.Props) bool {
	if topic != Topic || string(body) != Body || len(props) > maxPropertyBytes {
		return false
	}
	isPlain := true
	props.Each(func(name, _ []byte) bool {
		switch string(name) {
		case message.PropUniqueKey, message.PropWait, message.PropProducerGroup,
			rocketmq.PropBornHost, rocketmq.PropBornTimestamp:
		default:
			isPlain = false
		}
		return isPlain
	})
	return isPlain
}
