package adminclient

import (
	"context"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// ResumeCheck restarts the checks of a discarded transaction, given an id of its discarded message.
func (c *Client) ResumeCheck(ctx context.Context, id string) error {
	brokers, err := c.TopicBrokers(ctx, rocketmq.CheckMaxTopic)
	if err != nil {
		return err
	}
	m, err := c.MessageByID(ctx, brokers, rocketmq.CheckMaxTopic, id)
	if err != nil {
		return err
	}
	h := &header.ResumeCheckHalfMessageRequest{Topic: rocketmq.CheckMaxTopic, MsgID: m.OffsetID()}
	return c.Do(ctx, m.Broker.Addr, request{Code: code.ResumeCheckHalfMessage, Header: h})
}
