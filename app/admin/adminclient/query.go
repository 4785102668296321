package adminclient

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// KeyType selects the index that a KeyQuery searches.
type KeyType string

// The key types.
const (
	ByKey      KeyType = "K"
	ByTag      KeyType = "T"
	ByUniqueID KeyType = "U"
)

// KeyQuery is a search in the message index.
type KeyQuery struct {
	Topic, Key string
	Type       KeyType
	Begin, End int64  // Inclusive store times in Unix milliseconds.
	Limit      int32  // Messages per broker.
	LastKey    string // The index key after which to continue.
}

// matches excludes hash collisions, which a Java broker's index returns.
func (q *KeyQuery) matches(m *Message) bool {
	switch q.Type {
	case ByUniqueID:
		return m.ID() == q.Key
	case ByTag:
		return m.Properties[message.PropTags] == q.Key
	}
	return slices.Contains(strings.Fields(m.Properties[message.PropKeys]), q.Key)
}

// QueryMessages returns matching messages, oldest first. It fails with NO_MESSAGE if there is none.
func (c *Client) QueryMessages(ctx context.Context, brokers []Broker, q KeyQuery) ([]*Message, error) {
	found, _, err := c.queryMessages(ctx, brokers, q)
	return found, err
}

// queryMessages is QueryMessages, and also names the broker groups that may have older matches than they return.
func (c *Client) queryMessages(
	ctx context.Context, brokers []Broker, q KeyQuery,
) (found []*Message, cutShort []string, _ error) {
	h := &header.QueryMessageRequest{
		Topic: q.Topic, Key: q.Key, MaxNum: q.Limit, BeginTimestamp: q.Begin, EndTimestamp: q.End,
		LastKey: q.LastKey, UniqueKeyQuery: header.Some(q.Type == ByUniqueID),
	}
	if q.Type != ByUniqueID {
		h.IndexType = string(q.Type)
	}
	for _, b := range brokers {
		r, err := c.Call(ctx, b.Addr, request{Code: code.QueryMessage, Header: h})
		if Code(err) == code.QueryNotFound {
			continue
		}
		if err != nil {
			return nil, nil, err
		}
		list, err := parseMessages(r.Body, b)
		if err != nil {
			return nil, nil, err
		}
		_, saysSo := r.Ext(adminext.CutShortField)
		isFull := q.Limit > 0 && len(list) >= int(q.Limit) // Apache's brokers say nothing.
		if saysSo || isFull {
			cutShort = append(cutShort, b.Name)
		}
		found = append(found, slices.DeleteFunc(list, func(m *Message) bool { return !q.matches(m) })...)
	}
	if len(found) == 0 {
		return nil, nil, &ResponseError{Code: code.NoMessage, Remark: "query message by key finished, but no message."}
	}
	slices.SortStableFunc(found, func(a, b *Message) int {
		return cmp.Compare(a.Record.StoreTimestamp(), b.Record.StoreTimestamp())
	})
	return found, cutShort, nil
}

// MessageAt returns the message at a position in a broker's log.
func (c *Client) MessageAt(ctx context.Context, b Broker, topic string, position int64) (*Message, error) {
	h := &header.ViewMessageRequest{Topic: topic, Offset: position}
	r, err := c.Call(ctx, b.Addr, request{Code: code.ViewMessageByID, Header: h})
	if err != nil {
		return nil, err
	}
	list, err := parseMessages(r.Body, b)
	if err != nil {
		return nil, err
	}
	if len(list) == 0 {
		return nil, &ResponseError{Code: code.NoMessage, Remark: "no message at this position", Addr: b.Addr}
	}
	return list[0], nil
}

// MessageByID finds a message by its offset id or by the id that its producer assigned. It asks
// only the given brokers, never the address inside the id, so it also works after a failover.
func (c *Client) MessageByID(ctx context.Context, brokers []Broker, topic, id string) (*Message, error) {
	if _, position, err := message.ParseID(id); err == nil {
		for _, b := range brokers {
			if m, err := c.MessageAt(ctx, b, topic, position); err == nil && strings.EqualFold(m.OffsetID(), id) {
				return m, nil
			}
		}
	}
	query := KeyQuery{Topic: topic, Key: id, Type: ByUniqueID, End: math.MaxInt64, Limit: 32}
	found, err := c.QueryMessages(ctx, brokers, query)
	if err != nil {
		return nil, err
	}
	return found[0], nil
}

// ConsumeDirectly makes one consumer process a message now and returns its result.
func (c *Client) ConsumeDirectly(
	ctx context.Context, m *Message, group, clientID string,
) (*body.ConsumeMessageDirectlyResult, error) {
	h := &header.ConsumeMessageDirectlyResultRequest{
		ConsumerGroup: group, ClientID: clientID, MsgID: m.OffsetID(), Topic: m.Topic(),
	}
	req := request{Code: code.ConsumeMessageDirectly, Header: h, Timeout: statsTimeout}
	return cluster.Body[body.ConsumeMessageDirectlyResult](c.Call(ctx, m.Broker.Addr, req))
}

// QueueEntries returns ConsumeQueue entries and, if group is set, the results of its filter.
func (c *Client) QueueEntries(
	ctx context.Context, q Queue, offset int64, count int32, group string,
) (*body.QueryConsumeQueueResponseBody, error) {
	req := request{Code: code.QueryConsumeQueue, Header: &header.QueryConsumeQueueRequest{
		Topic: q.Topic, QueueID: q.QueueID, Index: offset, Count: count, ConsumerGroup: group,
	}}
	return cluster.Body[body.QueryConsumeQueueResponseBody](c.Call(ctx, q.Addr, req))
}
