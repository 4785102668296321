package adminclient

import (
	"context"

	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const discardTopic = "TRANS_CHECK_MAX_TIME_TOPIC"

// ResumeCheck restarts the checks of a discarded transaction, given an id of its discarded message.
func (c *Client) ResumeCheck(ctx context.Context, id string) error {
	brokers, err := c.TopicBrokers(ctx, discardTopic)
	if err != nil {
		return err
	}
	m, err := c.MessageByID(ctx, brokers, discardTopic, id)
	if err != nil {
		return err
	}
	h := &header.ResumeCheckHalfMessageRequest{Topic: discardTopic, MsgID: m.OffsetID()}
	return c.Do(ctx, m.Broker.Addr, request{Code: code.ResumeCheckHalfMessage, Header: h})
}
