package retire

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/shipment"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/state"
)

const (
	// movedValue in rocketmq.PropHandover marks the copy that replaces a record of an outbox.
	movedValue = "moved"
	// propertyRoom bounds the bytes that a handover adds to the properties of a message.
	propertyRoom = 256
	// duePrefix in rocketmq.PropHandover marks a due message of a static topic. Its stream and
	// the time of its origin follow.
	duePrefix = "due:"
	// maxSkewMs is how far the clock of another group can be ahead without being wrong.
	maxSkewMs = 60_000
	// maxHeirs keeps the number of an outbox within four digits, and its queue id legal.
	maxHeirs = 256
)

// control is the content of a record that changes the plan or empties the front of an outbox.
type control struct {
	Plan *plan `json:"plan,omitempty"`

	ID      string `json:"id,omitempty"`
	Outbox  int    `json:"outbox,omitempty"`
	Shipped int64  `json:"shipped,omitempty"`
}

func (c control) draft() (message.Draft, error) {
	text, err := json.Marshal(c) // It escapes the separators of properties.
	d := journal.OwnDraft(state.Topic, 0, state.Append(nil))
	d.Properties = message.AppendProp(nil, rocketmq.PropHandover, text)
	rocketmq.MarkHandover.Set(&d, rocketmq.NoOrigin)
	return d, err
}

func streamOf(planID string, outbox int) string { return fmt.Sprintf("%s%04d", planID, outbox) }

// destination returns the topic and the queue that the properties of a record name.
func destination(v *message.View) (topic string, queueID int32) {
	return string(v.Properties().Lookup(message.PropRealTopic)), rocketmq.DestinationQueue(v.Properties())
}

// draftTaken returns the heir's copy of a record of an outbox: a timer, or else a dead letter.
func draftTaken(m *shipment.Message, host netip.AddrPort, stream string) (message.Draft, error) {
	v := &m.Record
	topic, _ := destination(v)
	d := rocketmq.Handover.Draft(v, host, nil)
	d.Properties = message.AppendProp(d.Properties, rocketmq.PropHandover, stream)
	rocketmq.MarkHandover.Set(&d, m.Number)
	due := v.Properties().Lookup(rocketmq.PropHandoverDueMs)
	if due == nil && strings.HasPrefix(topic, message.DLQPrefix) {
		d.Topic = topic
		return d, nil
	}
	dueMs, err := strconv.ParseUint(string(due), 10, 62)
	if err != nil || dueMs == 0 {
		return d, errors.New("a message from a retiring broker group is no dead letter and has no delivery time")
	}
	d.Topic = rocketmq.TimerTopic
	d.Properties = rocketmq.AppendDestination(d.Properties, topic, m.QueueID)
	d.Properties = message.AppendProp(d.Properties, message.PropTimerOutMs, strconv.FormatUint(dueMs-1, 10))
	return d, nil
}
