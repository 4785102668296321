package adminclient

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/code"
)

// A bulk operation repeats a failed request for long enough to outlast a failover.
const (
	bulkAttempts   = 30
	bulkRetryDelay = 500 * time.Millisecond
)

// Span is the range of offsets [Begin, End) of a queue.
type Span struct {
	Queue      Queue
	Begin, End int64
}

// CountMessages returns the total length of spans.
func CountMessages(spans []Span) (n int64) {
	for _, s := range spans {
		n += s.End - s.Begin
	}
	return n
}

// Spans locates a topic's messages that were stored from beginMs until before endMs, which may be
// Latest. If some brokers fail, it returns the spans of the others with the error.
func (c *Client) Spans(ctx context.Context, topic string, beginMs, endMs int64) (spans []Span, _ error) {
	if endMs != Latest && endMs < beginMs {
		return nil, errors.New("the time range ends before it begins")
	}
	brokers, err := c.TopicBrokers(ctx, topic)
	if err != nil {
		return nil, err
	}
	err = ForEach(brokers, func(b Broker) error {
		whole, err := c.wholeQueues(ctx, b, topic)
		if err != nil {
			return err
		}
		for _, s := range whole {
			if beginMs != 0 {
				s.Begin, err = c.OffsetAt(ctx, s.Queue, beginMs)
			}
			if err == nil && endMs != Latest {
				s.End, err = c.OffsetAt(ctx, s.Queue, endMs)
			}
			if err != nil {
				return err
			}
			if s.Begin < s.End {
				spans = append(spans, s)
			}
		}
		return nil
	})
	return spans, err
}

// wholeQueues returns a span for each queue of a topic on one broker group.
func (c *Client) wholeQueues(ctx context.Context, b Broker, topic string) (spans []Span, _ error) {
	stats, err := c.TopicStats(ctx, []Broker{b}, topic)
	if Code(err) == code.NoPermission {
		return c.readableQueues(ctx, b, topic)
	} else if err != nil {
		return nil, err
	}
	for _, mq := range SortedQueues(stats.OffsetTable) {
		row := stats.OffsetTable[mq]
		spans = append(spans, Span{Queue{mq, b.Addr}, row.MinOffset, row.MaxOffset})
	}
	return spans, nil
}

// readableQueues is wholeQueues with the requests of a consumer, which need no right Get.
func (c *Client) readableQueues(ctx context.Context, b Broker, topic string) (spans []Span, _ error) {
	queues, err := c.ReadQueues(ctx, topic)
	if err != nil {
		return nil, err
	}
	for _, q := range queues {
		if q.Addr != b.Addr {
			continue
		}
		s := Span{Queue: q}
		s.Begin, err = c.MinOffset(ctx, q)
		if err != nil {
			return nil, err
		}
		s.End, err = c.MaxOffset(ctx, q)
		if err != nil {
			return nil, err
		}
		spans = append(spans, s)
	}
	return spans, nil
}

// ScanSpans calls f for each message of the spans that has not expired. It follows a failover.
func (c *Client) ScanSpans(ctx context.Context, spans []Span, f func(*Message) error) error {
	const batch = 32
	for _, s := range spans {
		for s.Begin < s.End {
			var result *PullResult
			err := c.followFailover(ctx, &s.Queue, func() (err error) {
				limit := int32(min(batch, s.End-s.Begin))
				result, err = c.Pull(ctx, s.Queue, PullOptions{Offset: s.Begin, Limit: limit})
				if err == nil && result.NextOffset <= s.Begin {
					err = fmt.Errorf("%s has no message at offset %d", s.Queue.BrokerName, s.Begin)
				}
				return err
			})
			if err != nil {
				return err
			}
			for _, m := range result.Messages {
				if m.Record.QueueOffset() >= s.End {
					break
				}
				if err := f(m); err != nil {
					return err
				}
			}
			s.Begin = result.NextOffset
		}
	}
	return nil
}

// followFailover repeats attempt while the broker is unavailable, and updates q's address.
func (c *Client) followFailover(ctx context.Context, q *Queue, attempt func() error) error {
	for n := 1; ; n++ {
		err := attempt()
		rc := Code(err)
		isRefused := rc != 0 && rc != code.ServiceNotAvailable && rc != code.SystemBusy
		if err == nil || n == bulkAttempts || isRefused || c.isGroupFull(ctx, q, err) {
			return err
		}
		if !clock.Pause(ctx, bulkRetryDelay) {
			return err
		}
		if now, err := c.TopicQueue(ctx, q.Topic, q.BrokerName, q.QueueID); err == nil {
			q.Addr = now.Addr
		}
	}
}

// isGroupFull reports whether a broker has refused a request for its full disk, and no replica has the room to take
// over. Only an operator can end that.
func (c *Client) isGroupFull(ctx context.Context, q *Queue, refusal error) bool {
	if !rocketmq.SaysDiskFull(refusal.Error()) {
		return false
	}
	brokers, _ := c.Brokers(ctx, "") // Without them, a failover may still come.
	brokers = slices.DeleteFunc(brokers, func(b Broker) bool { return b.Name != q.BrokerName })
	mayHaveRoom := func(b Broker) bool {
		status, err := c.BrokerStatus(ctx, b.Addr)
		return err != nil || !rocketmq.SaysDiskFull(status.Sick)
	}
	if len(brokers) < 2 { // The user needs no right to read a status then.
		return len(brokers) == 1
	}
	return !slices.ContainsFunc(brokers, mayHaveRoom)
}

// FilterSpans reads the messages of spans, and returns the parts that hold those which keep accepts.
func (c *Client) FilterSpans(ctx context.Context, spans []Span, keep func(*Message) bool) (kept []Span, _ error) {
	for _, s := range spans {
		err := c.ScanSpans(ctx, []Span{s}, func(m *Message) error {
			offset := m.Record.QueueOffset()
			switch last := len(kept) - 1; {
			case !keep(m):
			case last >= 0 && kept[last].Queue == s.Queue && kept[last].End == offset:
				kept[last].End++
			default:
				kept = append(kept, Span{s.Queue, offset, offset + 1})
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return kept, nil
}
