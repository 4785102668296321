package auth

import (
	"strconv"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
)

// MessageNeeds declares what a request needs on the stored message that it names. Handlers find that
// message by its log offset and ignore the topic that the request states, so the message decides.
type MessageNeeds struct {
	// Actions are needed on the resource of the message.
	Actions Action
	// OffsetField is the ext field with the log offset. It is empty if the field msgId holds that.
	OffsetField string
	// GroupField is the ext field with the consumer group that has received the message, or empty.
	GroupField string
	// Transaction is set if the message is a half message. Its transaction can outlive that record.
	Transaction bool
}

// Offset returns the log offset that a request names, or -1 if its field is malformed.
func (m *MessageNeeds) Offset(cmd *remoting.Command) int64 {
	var offset int64
	var err error
	if m.OffsetField != "" {
		offset, err = strconv.ParseInt(Field(cmd, m.OffsetField), 10, 64)
	} else {
		_, offset, err = message.ParseID(Field(cmd, "msgId"))
	}
	if err != nil {
		return -1
	}
	return offset
}

// AuthorizeMessage checks the needs of a request on v, the message at its Offset.
func (c *Checker) AuthorizeMessage(caller *Caller, m *MessageNeeds, cmd *remoting.Command, v *message.View) error {
	actions := m.Actions
	if actions&Sub != 0 && rocketmq.TopicIs(string(v.Topic()), rocketmq.Undecided) {
		actions = Get // The right to consume covers only committed messages.
	}
	return c.Authorize(caller, m.Resource(cmd, v), actions)
}

// Resource returns the resource of v, the message at a request's Offset.
func (m *MessageNeeds) Resource(cmd *remoting.Command, v *message.View) Resource {
	group := ""
	if m.GroupField != "" {
		group = Field(cmd, m.GroupField)
	}
	return Stored(v, group)
}
