package adminclient

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/jsonline"
	"github.com/castor-mq/castor/internal/rocketmq/packed"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// OriginalTopic returns the topic that the producer of a dead letter sent it to, or "".
func (m *Message) OriginalTopic() string { return m.owner().Origin }

func (m *Message) owner() rocketmq.Owner {
	return rocketmq.OwnerOf(m.Topic(), m.Record.Properties(), "")
}

// exportedMessage is one line of an export.
type exportedMessage struct {
	ID         string            `json:"id"`
	Topic      string            `json:"topic"`
	Broker     string            `json:"broker"`
	Offset     int64             `json:"offset"`
	StoredMs   int64             `json:"storedMs"`
	Attempts   int32             `json:"attempts"`
	Flag       int32             `json:"flag"`
	Properties map[string]string `json:"properties"`
	jsonline.Content
}

// ExportDeadLetters writes one line of JSON for each message, and calls progress after each.
func (c *Client) ExportDeadLetters(ctx context.Context, spans []Span, w io.Writer, progress func()) error {
	encoder := json.NewEncoder(w)
	return c.ScanSpans(ctx, spans, func(m *Message) error {
		out := m.Copy(m.Topic())
		// A body that cannot be unpacked is exported as it is stored.
		content, _ := jsonline.ContentOf(packed.Body{Data: out.Body, SysFlag: out.SysFlag}, out.Properties)
		line := exportedMessage{
			ID: m.ID(), Topic: m.OriginalTopic(), Broker: m.Broker.Name, Offset: m.Record.QueueOffset(),
			StoredMs: m.Record.StoreTimestamp(), Attempts: rocketmq.Attempts(&m.Record), Flag: m.Record.Flag(),
			Properties: m.Record.Properties().Map(), Content: content,
		}
		if err := encoder.Encode(line); err != nil {
			return err
		}
		progress()
		return nil
	})
}

// Resend selects dead letters to send again.
type Resend struct {
	Group string
	Spans []Span
	// ToTopic sends to the original topics, which all their groups read. Otherwise the messages go
	// to the group's retry topic.
	ToTopic bool
	// Announce, if set, is told of each destination before the first message goes there.
	Announce func(topic string)
}

// errNoOrigin concerns a letter whose properties had no room for its topic, or that a client has written itself.
var errNoOrigin = errors.New(
	"the dead letter does not name its original topic, so only a running push consumer can get it")

// errClaimedOrigin concerns a letter that would publish a consumer's own message with the operator's rights.
var errClaimedOrigin = errors.New(
	"a consumer has written the dead letter itself, so it can go only to the consumer group's retry topic")

// ResendDeadLetters sends each message at least once, and calls progress after each. A message that has no
// origin that can be believed, or that the broker calls illegal, is left out, and causes an error at the end.
// Any other that cannot be sent, or that the group would not receive, stops it. The dead letters stay in their
// queue, and those that were sent are marked as resent.
func (c *Client) ResendDeadLetters(ctx context.Context, r Resend, progress func()) error {
	routes := map[string][]Queue{}
	consumed := map[string]bool{}
	var leftOut int
	var first error
	send := func(m *Message) (sent bool, _ error) {
		switch err := c.resendDeadLetter(ctx, r, m, routes, consumed); {
		case errors.Is(err, errNoOrigin), errors.Is(err, errClaimedOrigin), Code(err) == code.MessageIllegal:
			leftOut++
			first = cmp.Or(first, fmt.Errorf("the first not resent is message %s (%s, offset %d): %w",
				m.ID(), m.Broker.Name, m.Record.QueueOffset(), err))
			return false, nil
		case err != nil:
			return false, fmt.Errorf("resending stopped at message %s (%s, offset %d, stored at %d): %w",
				m.ID(), m.Broker.Name, m.Record.QueueOffset(), m.Record.StoreTimestamp(), err)
		}
		progress()
		return true, nil
	}
	for _, s := range r.Spans {
		if err := c.resendSpan(ctx, r.Group, s, send); err != nil {
			return err
		}
	}
	if leftOut > 0 {
		return fmt.Errorf(
			"dead letters that cannot be resent stay in the dead-letter queue, not marked as resent: %d; %w",
			leftOut, first)
	}
	return nil
}

// consumes reports whether a group has offsets in a topic or an LMQ, on the brokers of a route.
func (c *Client) consumes(ctx context.Context, group, topic, route string) (bool, error) {
	brokers, err := c.TopicBrokers(ctx, route)
	if err != nil {
		return false, err
	}
	groups, err := c.TopicGroups(ctx, brokers, topic)
	return slices.Contains(groups, group), err
}

// originQueues returns the queues of a topic that exists, and in which a group has offsets. On a
// broker that does not mark claims, a client can give a dead letter any origin.
func (c *Client) originQueues(ctx context.Context, group, topic string) ([]Queue, error) {
	if reads, err := c.consumes(ctx, group, topic, topic); err != nil {
		return nil, err
	} else if !reads {
		return nil, fmt.Errorf("cannot resend to its original topic %q, in which the consumer group %s has no offsets",
			topic, group)
	}
	queues, err := c.WriteQueues(ctx, topic)
	if err != nil {
		return nil, err
	}
	config, err := c.TopicMapping(ctx, queues[0].Addr, topic)
	if err != nil && Code(err) == 0 {
		return nil, fmt.Errorf("check whether the dead letter's topic %s is compacted: %w", topic, err)
	}
	if err == nil && rocketmq.IsCompacted(config.Attributes) { // The letter does not name the queue of its key either.
		return nil, fmt.Errorf("its topic %s is compacted; resend it to the consumer group's retry topic instead",
			topic)
	}
	return queues, nil
}

// keepConsumedLMQs reduces the LMQs of a copy to those in which a group has an offset. They too are a
// property that a client can set. consumed holds the answers so far.
func (c *Client) keepConsumedLMQs(
	ctx context.Context, group, topic string, out Outgoing, consumed map[string]bool,
) error {
	list := out.Properties[message.PropMultiDispatch]
	if list == "" || out.Properties[rocketmq.PropLiteTopic] != "" { // A lite topic replaces the list.
		return nil
	}
	var kept []string
	for _, name := range ListedLMQs(list) {
		if _, known := consumed[name]; !known {
			reads, err := c.consumes(ctx, group, name, topic)
			if err != nil {
				return err
			}
			consumed[name] = reads
		}
		if consumed[name] {
			kept = append(kept, name)
		}
	}
	out.Properties[message.PropMultiDispatch] = strings.Join(kept, ",")
	return nil
}

func (c *Client) resendDeadLetter(
	ctx context.Context, r Resend, m *Message, routes map[string][]Queue, consumed map[string]bool,
) (err error) {
	origin := m.OriginalTopic()
	if origin == "" && r.ToTopic {
		if m = c.findOriginal(ctx, r.Group, m); m == nil {
			return errNoOrigin
		}
		origin = m.Topic()
	}
	if r.ToTopic && m.owner().Claimed {
		return errClaimedOrigin
	}
	key := m.Broker.Name + " " + origin
	if r.ToTopic {
		key = origin
	}
	if routes[key] == nil {
		if r.ToTopic {
			routes[key], err = c.originQueues(ctx, r.Group, origin)
		} else {
			routes[key], err = c.retryQueues(ctx, r.Group, origin, m.Broker)
		}
		if err != nil {
			return err
		}
		if r.Announce != nil {
			r.Announce(routes[key][0].Topic)
		}
	}
	q := &routes[key][m.Record.QueueOffset()%int64(len(routes[key]))]
	out := m.Copy(q.Topic)
	if r.ToTopic {
		if i := c.originalQueue(ctx, m, routes[key]); i >= 0 {
			q = &routes[key][i]
			out.KeepsQueue = true
		}
		if err := c.keepConsumedLMQs(ctx, r.Group, origin, out, consumed); err != nil {
			return err
		}
	}
	return c.Deliver(ctx, q, out)
}

// findOriginal returns the message of a dead letter that had no room for the name of its topic, or nil. It looks
// in the topics that the group reads.
func (c *Client) findOriginal(ctx context.Context, group string, letter *Message) *Message {
	req := request{Code: code.QueryTopicsByConsumer, Header: &header.QueryTopicsByConsumerRequest{Group: group}}
	topics, err := cluster.Body[body.TopicList](c.Call(ctx, letter.Broker.Addr, req))
	if err != nil {
		return nil
	}
	var found []*Message
	for _, topic := range slices.DeleteFunc(topics.TopicList, rocketmq.IsGroupTopic) {
		m, err := c.MessageByID(ctx, []Broker{letter.Broker}, topic, letter.ID())
		if err == nil && m.Record.BornTimestamp() == letter.Record.BornTimestamp() &&
			bytes.Equal(m.Record.Body(), letter.Record.Body()) {
			found = append(found, m)
		}
	}
	if len(found) != 1 {
		return nil
	}
	return found[0]
}

// originalQueue returns the index of the queue in which a dead letter's message was stored, or -1. A letter does not
// name that queue, so it is known only while the broker has the message. After that, a sharding key chooses one.
func (c *Client) originalQueue(ctx context.Context, letter *Message, queues []Queue) int {
	if len(queues) == 1 {
		return 0
	}
	id := cmp.Or(letter.Properties[message.PropUniqueKey], letter.Properties[message.PropOriginMessageID])
	if m, err := c.MessageByID(ctx, []Broker{letter.Broker}, queues[0].Topic, id); err == nil {
		if i := IndexOfQueue(queues, letter.Broker.Name, m.Record.QueueID()); i >= 0 {
			return i
		}
	}
	if key := letter.Properties[message.PropShardingKey]; key != "" {
		return int(rocketmq.QueueOfGroup(key, int32(len(queues))))
	}
	return -1
}
