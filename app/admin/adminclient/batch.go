package adminclient

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// maxBatchBytes bounds the bodies and properties of a batch. It is a quarter of the usual
	// maxMessageSize.
	maxBatchBytes = 1 << 20
	// maxBatchedProperties leaves room for the properties that a broker adds.
	maxBatchedProperties = message.MaxProperties / 2
)

// unbatchedProperties have the properties on which a broker acts only in a single message.
var unbatchedProperties = []string{
	message.PropDelay, message.PropTransaction, message.PropReplyToClient, message.PropTimerDelaySec,
	message.PropTimerDelayMs, message.PropTimerDeliverMs, message.PropTimerOutMs, rocketmq.PropStartDeliverTime,
	rocketmq.PropTimerDeleteKey, rocketmq.PropPriority,
}

// BatchLength returns how many of the first messages for a queue of a topic can go in one request,
// and are then stored as if each had been sent alone. That is at least one.
func BatchLength(topic string, list []Outgoing) int {
	if rocketmq.IsGroupTopic(topic) {
		return 1
	}
	bytes := 0
	for i := range list {
		size, ok := list[i].batchedSize()
		bytes += size
		if !ok || bytes > maxBatchBytes || list[i].SysFlag != list[0].SysFlag {
			return max(i, 1)
		}
	}
	return len(list)
}

func (m *Outgoing) batchedSize() (bytes int, mayBatch bool) {
	for _, name := range unbatchedProperties {
		if m.Properties[name] != "" {
			return 0, false
		}
	}
	c, err := m.Content()
	return len(c.Body) + len(c.Properties), err == nil && len(c.Body) > 0 && len(c.Properties) <= maxBatchedProperties
}

// DoubtError is the failure of a delivery of which some attempt may have stored the messages.
type DoubtError struct{ error }

// Unwrap returns the failure of the last attempt.
func (e DoubtError) Unwrap() error { return e.error }

// IsOverQuota reports whether a quota has refused a request.
func IsOverQuota(err error) bool {
	refusal, ok := errors.AsType[*ResponseError](err)
	return ok && rocketmq.IsQuotaRefusal([]byte(refusal.Remark))
}

// DeliverAll is Deliver for messages that BatchLength allows together. A broker stores all of them
// or none, and it has stored none if the error is no DoubtError. Unless waitsForQuota is set, a
// quota's refusal is returned at once, so that the caller can send less. mayRepeat reports that
// an attempt before the successful one may have stored the messages too, because the broker does
// not recognize a repetition, as Apache's do not.
func (c *Client) DeliverAll(
	ctx context.Context, q *Queue, list []Outgoing, waitsForQuota bool,
) (mayRepeat bool, _ error) {
	named := make([]Outgoing, len(list))
	for i, m := range list {
		named[i] = m.withID(c.Clock.Now())
		if _, err := named[i].Content(); err != nil { // No repetition would help.
			return false, err
		}
	}
	a := attempts{born: c.Clock.Now()}
	var overQuota error
	err := c.followFailover(ctx, q, func() error {
		isRepeated := a.doubt.MayBeStored()
		result, err := c.sendAll(ctx, *q, named, &a)
		switch {
		case err == nil && result.Status != sendStatuses[code.Success]:
			return fmt.Errorf("the broker did not confirm the message: the send ended with %s", result.Status)
		case err == nil:
			mayRepeat = isRepeated && !result.isStoredOnce
		case IsOverQuota(err) && !waitsForQuota && !a.doubt.MayBeStored():
			overQuota = err
			return nil
		}
		return err
	})
	switch {
	case err == nil:
		return mayRepeat, overQuota
	case a.doubt.MayBeStored():
		return false, DoubtError{err}
	}
	return false, err
}

// sendAll is Send for messages that have their ids. The result is that of the first.
func (c *Client) sendAll(ctx context.Context, q Queue, list []Outgoing, a *attempts) (*SendResult, error) {
	if len(list) == 1 {
		return c.sendOne(ctx, q, list[0], a)
	}
	var items []byte
	for _, m := range list {
		content, err := m.waiting().Content()
		if err != nil {
			return nil, err
		}
		items = message.AppendBatchItem(items, content.Flag, content.Body, content.Properties)
	}
	h := sendHeader(q, &Outgoing{SysFlag: list[0].SysFlag}, a.born)
	return c.submit(ctx, q, batchRequest(h, items), list[0].Properties[message.PropUniqueKey], &a.doubt)
}

// waiting returns the message with the property that asks for a confirmation.
func (m Outgoing) waiting() *Outgoing {
	props := map[string]string{message.PropWait: "true"}
	maps.Copy(props, m.Properties)
	m.Properties = props
	return &m
}
