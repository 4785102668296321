package adminclient

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/message/filter"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// Message is a stored message.
type Message struct {
	Record     message.View
	Broker     Broker // The broker that returned it. Only the address is always set.
	Properties map[string]string

	offsetDelta int64 // The logical offset minus the physical one.
}

// QueueOffset returns the message's offset in the queue from which it was read.
func (m *Message) QueueOffset() int64 { return m.Record.QueueOffset() + m.offsetDelta }

// OffsetIn returns the message's offset in the queue from which it was pulled.
func (m *Message) OffsetIn(q Queue) int64 { return OffsetIn(&m.Record, q.Topic) + m.offsetDelta }

// Topic returns the topic that the message is stored in.
func (m *Message) Topic() string { return string(m.Record.Topic()) }

// OffsetID returns the id that consists of the store host and the position in the log.
func (m *Message) OffsetID() string {
	return string(message.AppendID(nil, m.Record.StoreHost(), m.Record.PhyOffset()))
}

// ID returns the id that the producer assigned, or else the offset id.
func (m *Message) ID() string { return cmp.Or(m.Properties[message.PropUniqueKey], m.OffsetID()) }

// SysFlag returns the system flag of the decompressed message.
func (m *Message) SysFlag() int32 { return m.Record.SysFlag() &^ message.FlagCompressed }

// MatchesTags evaluates an expression such as "TagA || TagB". Brokers compare only hashes.
func (m *Message) MatchesTags(expression string) bool {
	tags, err := filter.ParseTags(strings.TrimSpace(expression))
	if err != nil {
		return false
	}
	return tags.All() || slices.Contains(tags.Names(), m.Properties[message.PropTags])
}

// parseMessages parses consecutive records. The results alias data.
func parseMessages(data []byte, from Broker) (list []*Message, err error) {
	for len(data) > 0 {
		m := &Message{Broker: from}
		if err := m.Record.Parse(data); err != nil {
			return nil, fmt.Errorf("the broker sent a malformed message: %w", err)
		}
		m.Properties = m.Record.Properties().Map()
		list = append(list, m)
		data = data[m.Record.Size():]
	}
	return list, nil
}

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
	return c.resume(ctx, m)
}

// ResumeChecks restarts the checks of a topic's discarded transactions on the brokers that answer, and counts them.
func (c *Client) ResumeChecks(ctx context.Context, topic string) (int, error) {
	resumed := map[string]bool{} // A transaction has a message for each time that it was discarded.
	spans, unreached := c.Spans(ctx, rocketmq.CheckMaxTopic, 0, Latest)
	err := c.ScanSpans(ctx, spans, func(m *Message) error {
		// Only Castor marks these messages. Apache's broker does not know which of them were committed since.
		mark, isMarked := rocketmq.MarkTransaction.In(&m.Record)
		if m.Properties[message.PropRealTopic] != topic || !isMarked || mark == 0 {
			return nil
		}
		err := c.resume(ctx, m)
		if err == nil {
			resumed[m.ID()] = true
		} else if rocketmq.IsDecided(err) {
			return nil
		}
		return err
	})
	if err = cmp.Or(unreached, err); err == nil && len(resumed) == 0 {
		err = fmt.Errorf("the topic %q has no discarded transaction on a broker of Castor", topic)
	}
	return len(resumed), err
}

func (c *Client) resume(ctx context.Context, m *Message) error {
	h := &header.ResumeCheckHalfMessageRequest{Topic: rocketmq.CheckMaxTopic, MsgID: m.OffsetID()}
	return c.Do(ctx, m.Broker.Addr, request{Code: code.ResumeCheckHalfMessage, Header: h})
}
