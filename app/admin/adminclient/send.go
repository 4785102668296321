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
	"github.com/castor-mq/castor/remoting"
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
	Body          []byte            // It is compressed if SysFlag says so.
	Properties    map[string]string // Send adds a unique id if there is none.
	Flag, SysFlag int32
	// IsCopy means that a broker has accepted the message before. It then goes in a form that is accepted again.
	IsCopy bool
	// KeepsQueue is set for a copy whose priority must not choose its queue anew.
	KeepsQueue bool
}

// Content encodes the message. Properties that are too long lose their notes.
func (m *Outgoing) Content() (rocketmq.Content, error) {
	var encoded []byte
	for _, name := range slices.Sorted(maps.Keys(m.Properties)) {
		value := m.Properties[name]
		isStoredForm := m.IsCopy && !strings.Contains(name, "\x01") && !strings.Contains(name+value, "\x02")
		if strings.ContainsAny(name+value, "\x01\x02") && !isStoredForm {
			return rocketmq.Content{}, fmt.Errorf("the property %q contains the separator U+0001 or U+0002", name)
		}
		encoded = message.AppendProp(encoded, name, value)
	}
	if len(m.Body) > MaxSentBody {
		remark := fmt.Sprintf("no broker takes a body of %d bytes", len(m.Body))
		return rocketmq.Content{}, &ResponseError{Code: code.MessageIllegal, Remark: remark}
	}
	fitted := rocketmq.TrimProperties(rocketmq.Shorten(encoded, message.MaxProperties+1))
	return rocketmq.Content{Body: m.Body, Flag: m.Flag, SysFlag: m.SysFlag, Properties: fitted}, nil
}

// withID returns the message with a unique id. A copy that has no room for one gets a shorter id, or none.
func (m Outgoing) withID(now time.Time) Outgoing {
	const leastDigits = 16 // A deduplicating topic might take a shorter id for a repetition.
	if _, has := m.Properties[message.PropUniqueKey]; has {
		return m
	}
	id := newMessageID(now)
	content, _ := m.Content() // The send reports that.
	room := message.MaxProperties - len(content.Properties) - len(message.PropUniqueKey) - 1
	if m.IsCopy && room < leastDigits {
		id = ""
	} else if m.IsCopy && room < len(id) {
		id = rand.Text()[:leastDigits]
	}
	props := map[string]string{message.PropUniqueKey: id}
	maps.Copy(props, m.Properties)
	m.Properties = props
	return m
}

// SendResult is the result of Send.
type SendResult struct {
	Queue        body.MessageQueue
	Status       string // The name of Java's SendStatus.
	ID, OffsetID string
	Offset       int64
	// isStoredOnce is set if the broker has looked for the earlier attempts at a repeated send.
	isStoredOnce bool
}

// attempts is what the attempts at one send share. A broker recognizes them by their born time and their ids.
type attempts struct {
	born  time.Time
	doubt remoting.Doubt
}

// Send sends a message to a queue, without retries.
func (c *Client) Send(ctx context.Context, q Queue, m Outgoing) (*SendResult, error) {
	return c.sendOne(ctx, q, m, &attempts{born: c.Clock.Now()})
}

func (c *Client) sendOne(ctx context.Context, q Queue, m Outgoing, a *attempts) (*SendResult, error) {
	now := a.born
	m = *m.withID(now).waiting()
	content, err := m.Content()
	if err != nil {
		return nil, err
	}
	h := sendHeader(q, &m, now)
	h.Properties = string(content.Properties)
	req := request{Code: code.SendMessageV2, Header: h, Body: m.Body}
	if m.IsCopy && content.NeedsBatch(q.Topic, m.KeepsQueue, now.UnixMilli()) {
		req = batchRequest(h, message.AppendBatchItem(nil, content.Flag, content.Body, content.Properties))
	}
	return c.submit(ctx, q, req, m.Properties[message.PropUniqueKey], &a.doubt)
}

// sendHeader returns the header of a message, without its properties.
func sendHeader(q Queue, m *Outgoing, now time.Time) *header.SendMessageRequestV2 {
	h := &header.SendMessageRequestV2{
		ProducerGroup: rocketmq.ToolsProducer, Topic: q.Topic, QueueID: q.QueueID, BName: q.BrokerName,
		DefaultTopic: rocketmq.AutoCreateTopic, DefaultTopicQueueNums: autoCreateQueues,
		BornTimestamp: now.UnixMilli(), Flag: m.Flag, SysFlag: m.SysFlag,
		ReconsumeTimes: header.Some[int32](0), UnitMode: header.Some(false), Batch: header.Some(false),
	}
	if message.IsRetryTopic(q.Topic) {
		h.DefaultTopicQueueNums = 1 // The group's consumers add those of its configuration.
	}
	return h
}

// batchRequest changes a header to that of a batch, and returns the request.
func batchRequest(h *header.SendMessageRequestV2, items []byte) request {
	h.Batch = header.Some(true)
	h.Properties = string(message.AppendProp(nil, message.PropWait, "true"))
	return request{Code: code.SendBatchMessage, Header: h, Body: items}
}

// submit makes the request of a send, whose first message has the given id.
func (c *Client) submit(
	ctx context.Context, q Queue, req request, id string, doubt *remoting.Doubt,
) (*SendResult, error) {
	if doubt.MayBeStored() {
		req.Header = rocketmq.WithFields(req.Header, rocketmq.ToolRepeatedField, "true")
	}
	r, err := c.Call(ctx, q.Addr, req)
	doubt.Note(r, err)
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
	_, hasSearched := r.Ext(rocketmq.RepeatedField)
	return &SendResult{
		Queue: q.MessageQueue, Status: status, ID: id,
		OffsetID: stored.MsgID, Offset: stored.QueueOffset, isStoredOnce: hasSearched,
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
