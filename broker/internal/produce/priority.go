package produce

import (
	"strconv"

	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
)

// applyPriority moves a message to the queue whose id is its priority. A transactional, delayed or
// ordered message loses its priority instead. As in Java, the type of the topic does not matter.
func applyPriority(p *pendingSend, d *message.Draft, props *clientProps, topic *body.TopicConfig) {
	switch priority, err := strconv.ParseInt(string(props.priority), 10, 32); {
	case err != nil || priority < 0 || d.Topic != topic.TopicName:
	case props.kind() != stats.Normal:
		props.text = props.text.Without(nil, func(name []byte) bool { return string(name) == rocketmq.PropPriority })
	default:
		d.QueueID = max(0, min(int32(priority), topic.WriteQueueNums-1))
		p.result.QueueID = d.QueueID
		p.kind = stats.Priority
	}
}
