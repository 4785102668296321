package adminclient

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// sendStatuses holds the response codes that mean that the master has stored the message.
var sendStatuses = map[code.Response]string{
	code.Success: "SEND_OK", code.FlushDiskTimeout: "FLUSH_DISK_TIMEOUT",
	code.FlushSlaveTimeout: "FLUSH_SLAVE_TIMEOUT", code.SlaveNotAvailable: "SLAVE_NOT_AVAILABLE",
}

// Outgoing is a message to send.
type Outgoing struct {
	Body       []byte
	Properties map[string]string // Send adds a unique id if there is none.
	Flag       int32
}

// Copy returns a message for sending it again, to a topic. Outside a group's own topics it gets a new
// id, because a deduplicating topic would drop the old one.
func (c *Client) Copy(m *Message, topic string) (Outgoing, error) {
	props := message.Props(rocketmq.Resend.Props(nil, m.Record.Properties())).Map()
	if !rocketmq.IsGroupTopic(topic) {
		props[message.PropUniqueKey] = newMessageID(c.Clock.Now())
	} else if origin := m.OriginalTopic(); origin != "" {
		props[message.PropRetryTopic] = origin
	}
	plain, err := m.Body()
	return Outgoing{Body: plain, Properties: props, Flag: m.Record.Flag()}, err
}

// SendResult is the result of Send.
type SendResult struct {
	Queue        body.MessageQueue
	Status       string // The name of Java's SendStatus.
	ID, OffsetID string
	Offset       int64
}

// Send sends a message to a queue, without retries.
func (c *Client) Send(ctx context.Context, q Queue, m Outgoing) (*SendResult, error) {
	now := c.Clock.Now()
	props := map[string]string{message.PropUniqueKey: newMessageID(now), message.PropWait: "true"}
	maps.Copy(props, m.Properties)
	var encoded []byte
	for _, name := range slices.Sorted(maps.Keys(props)) {
		if strings.ContainsAny(name+props[name], "\x01\x02") {
			return nil, fmt.Errorf("the property %q contains the separator U+0001 or U+0002", name)
		}
		encoded = message.AppendProp(encoded, name, props[name])
	}
	fitted := message.Draft{Topic: q.Topic, Properties: encoded}
	rocketmq.MakeRoom(&fitted) // The broker refuses what still has none.
	h := &header.SendMessageRequestV2{
		ProducerGroup: rocketmq.ToolsProducer, Topic: q.Topic, QueueID: q.QueueID, BName: q.BrokerName,
		DefaultTopic: rocketmq.AutoCreateTopic, DefaultTopicQueueNums: autoCreateQueues,
		BornTimestamp: now.UnixMilli(), Flag: m.Flag, Properties: string(fitted.Properties),
		ReconsumeTimes: header.Some[int32](0), UnitMode: header.Some(false), Batch: header.Some(false),
	}
	if message.IsRetryTopic(q.Topic) {
		h.DefaultTopicQueueNums = 1 // The group's consumers add those of its configuration.
	}
	r, err := c.Call(ctx, q.Addr, request{Code: code.SendMessageV2, Header: h, Body: m.Body})
	if r == nil {
		return nil, err
	}
	status, ok := sendStatuses[code.Response(r.Code)]
	if !ok {
		return nil, err
	}
	var stored header.SendMessageResponse
	if err := r.Decode(&stored); err != nil {
		return nil, err
	}
	q.QueueID = stored.QueueID
	return &SendResult{
		Queue: q.MessageQueue, Status: status, ID: props[message.PropUniqueKey],
		OffsetID: stored.MsgID, Offset: stored.QueueOffset,
	}, nil
}

// newMessageID returns a random id with the layout of Java's MessageClientIDSetter: the process id
// at byte 4, and the milliseconds since the start of the month at byte 10. Tools decode the time.
func newMessageID(now time.Time) string {
	var id [16]byte
	_, _ = rand.Read(id[:])
	binary.BigEndian.PutUint16(id[4:], uint16(os.Getpid()))
	month := time.Date(now.Year(), now.Month(), 1, 0, 0, 0, 0, now.Location())
	binary.BigEndian.PutUint32(id[10:], uint32(now.Sub(month).Milliseconds()))
	return fmt.Sprintf("%X", id)
}
