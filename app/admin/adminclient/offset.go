package adminclient

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// Latest is the timestamp that stands for the end of a queue.
const Latest = -1

// ConsumeStats returns a consumer group's offsets in a topic, or in all topics if topic is empty.
func (c *Client) ConsumeStats(ctx context.Context, brokers []Broker, group, topic string) (*body.ConsumeStats, error) {
	all := &body.ConsumeStats{OffsetTable: map[body.MessageQueue]body.OffsetWrapper{}}
	h := &header.GetConsumeStatsRequest{ConsumerGroup: group, Topic: topic}
	req := request{Code: code.GetConsumeStats, Header: h, Timeout: statsTimeout}
	for _, b := range brokers {
		part, err := cluster.Body[body.ConsumeStats](c.Call(ctx, b.Addr, req))
		if err != nil {
			return nil, err
		}
		maps.Copy(all.OffsetTable, part.OffsetTable)
		all.ConsumeTps += part.ConsumeTps
	}
	return all, nil
}

// IsLite reports whether stats are those of a lite group, which has one row for all queues of its parent.
func IsLite(stats *body.ConsumeStats) bool {
	for q := range stats.OffsetTable {
		if q.QueueID < 0 {
			return true
		}
	}
	return false
}

// queueOffsets is ConsumeStats for a caller that moves or copies the offset of each queue.
func (c *Client) queueOffsets(ctx context.Context, b Broker, group, topic string) (*body.ConsumeStats, error) {
	stats, err := c.ConsumeStats(ctx, []Broker{b}, group, topic)
	if err == nil && IsLite(stats) {
		return nil, fmt.Errorf("%s has an offset in each lite topic of %s, and none in its queues", group, topic)
	}
	if err != nil {
		return nil, err
	}
	// A row's ConsumerOffset is the end less the lag. With popped messages in flight, that is not the
	// group's offset, and it can lie beyond a message of an ordered pop that is not acknowledged.
	for mq, o := range stats.OffsetTable {
		if o.PullOffset <= o.ConsumerOffset {
			continue
		}
		committed, err := c.CommittedOffset(ctx, Queue{mq, b.Addr}, group)
		if err != nil {
			return nil, err
		}
		if committed >= 0 {
			o.ConsumerOffset = committed
			stats.OffsetTable[mq] = o
		}
	}
	return stats, nil
}

// UnackedPops counts the unacknowledged messages that a group's offsets in a topic have passed. A
// broker that does not know the request adds none.
func (c *Client) UnackedPops(ctx context.Context, brokers []Broker, group, topic string) (total int64, _ error) {
	h := &header.GetConsumeStatsRequest{ConsumerGroup: group, Topic: topic}
	req := request{Code: code.CountUnackedPops, Header: h}
	for _, b := range brokers {
		list, err := cluster.Body[adminext.PendingList](c.Call(ctx, b.Addr, req))
		if err == nil {
			total += list.Total
		} else if Code(err) != code.RequestCodeNotSupported {
			return 0, err
		}
	}
	return total, nil
}

// Lag returns the number of uncommitted messages, and how many of them have been pulled.
func Lag(stats *body.ConsumeStats) (lag, inflight int64) {
	for _, o := range stats.OffsetTable {
		lag += o.BrokerOffset - o.ConsumerOffset
		inflight += max(0, o.PullOffset-o.ConsumerOffset)
	}
	return lag, inflight
}

// MinOffset returns the offset of the oldest message in a queue.
func (c *Client) MinOffset(ctx context.Context, q Queue) (int64, error) {
	return c.askOffset(ctx, q, code.GetMinOffset, &header.GetMinOffsetRequest{
		Topic: q.Topic, QueueID: q.QueueID, TopicRequest: q.addressing(),
	})
}

// MaxOffset returns the offset that the next message of a queue will have.
func (c *Client) MaxOffset(ctx context.Context, q Queue) (int64, error) {
	return c.askOffset(ctx, q, code.GetMaxOffset, &header.GetMaxOffsetRequest{
		Topic: q.Topic, QueueID: q.QueueID, TopicRequest: q.addressing(),
	})
}

// OffsetAt returns the first offset stored at or after a Unix time in milliseconds, or Latest.
func (c *Client) OffsetAt(ctx context.Context, q Queue, ms int64) (int64, error) {
	if ms == Latest {
		return c.MaxOffset(ctx, q)
	}
	return c.askOffset(ctx, q, code.SearchOffsetByTimestamp, &header.SearchOffsetRequest{
		Topic: q.Topic, QueueID: q.QueueID, Timestamp: ms, TopicRequest: q.addressing(),
	})
}

// askOffset sends one of the requests whose response has only the field "offset".
func (c *Client) askOffset(ctx context.Context, q Queue, rc code.Request, h header.Appender) (int64, error) {
	r, err := cluster.Header[header.GetMaxOffsetResponse](c.Call(ctx, q.Addr, request{Code: rc, Header: h}))
	return r.Offset, err
}

// CommitOffset stores a group's offset as a consumer would. Online consumers overwrite it.
func (c *Client) CommitOffset(ctx context.Context, q Queue, group string, offset int64) error {
	return c.Do(ctx, q.Addr, request{Code: code.UpdateConsumerOffset, Header: &header.UpdateConsumerOffsetRequest{
		ConsumerGroup: group, Topic: q.Topic, QueueID: header.Some(q.QueueID), CommitOffset: header.Some(offset),
		TopicRequest: q.addressing(),
	}})
}

// Reset describes a move of a consumer group's offsets.
type Reset struct {
	Group, Topic string
	Timestamp    int64 // Unix milliseconds, or Latest.
	Force        bool  // Offsets may also move forward.
	// Within, unless it is nil, has the bounds of an earlier plan, beyond which PlanReset skips
	// nothing.
	Within *Bounds
}

// ResetOffsets moves a group's offsets and returns the new ones, also if some brokers fail.
func (c *Client) ResetOffsets(ctx context.Context, brokers []Broker, r Reset) (map[body.MessageQueue]int64, error) {
	offsets := map[body.MessageQueue]int64{}
	h := &header.ResetOffsetRequest{Group: r.Group, Topic: r.Topic, Timestamp: r.Timestamp, IsForce: r.Force}
	req := request{Code: code.InvokeBrokerToResetOffset, Header: h}
	id := rand.Text() // Brokers take the requests for single queues for one reset, which is undone as a whole.
	resetQueue := func(ctx context.Context, q Queue, group string, offset int64) error {
		return c.resetQueueOffset(ctx, q, group, offset, adminext.ResetIDField, id)
	}
	err := ForEach(brokers, func(b Broker) error {
		if !r.Force {
			config, err := c.BrokerConfig(ctx, b.Addr)
			if err != nil {
				return err
			}
			if config["useServerSideResetOffset"] == "true" { // Such a broker ignores IsForce.
				return c.resetByQueue(ctx, b, r, offsets, resetQueue)
			}
		}
		result, err := cluster.Body[body.ResetOffsetBody](c.Call(ctx, b.Addr, req))
		if Code(err) == code.ConsumerNotOnline { // The broker leaves resets to the consumers.
			return c.resetByQueue(ctx, b, r, offsets, c.CommitOffset)
		}
		if err == nil {
			maps.Copy(offsets, result.OffsetTable)
		}
		return err
	})
	return offsets, err
}

// resetByQueue finds each queue's new offset, applies it with set and records it in offsets.
func (c *Client) resetByQueue(
	ctx context.Context, b Broker, r Reset, offsets map[body.MessageQueue]int64,
	set func(ctx context.Context, q Queue, group string, offset int64) error,
) error {
	stats, err := c.queueOffsets(ctx, b, r.Group, r.Topic)
	if err != nil {
		return err
	}
	if len(stats.OffsetTable) == 0 && !b.Static { // A group may have no queue of a static topic.
		return fmt.Errorf("the consumer group %s has no offsets in %s on %s", r.Group, r.Topic, b.Addr)
	}
	for mq, current := range stats.OffsetTable {
		q := Queue{mq, b.Addr}
		offset, err := c.OffsetAt(ctx, q, r.Timestamp)
		if err != nil {
			return err
		}
		if !r.Force && offset > current.ConsumerOffset {
			offset = current.ConsumerOffset
		} else if err := set(ctx, q, r.Group, offset); err != nil {
			return err
		}
		offsets[mq] = offset
	}
	return nil
}

// ResetQueueOffset moves a group's offset in one queue. A refused offset changes nothing.
func (c *Client) ResetQueueOffset(ctx context.Context, q Queue, group string, offset int64) error {
	return c.resetQueueOffset(ctx, q, group, offset)
}

// resetQueueOffset is ResetQueueOffset with further ext fields, as pairs of key and value.
func (c *Client) resetQueueOffset(ctx context.Context, q Queue, group string, offset int64, fields ...string) error {
	if q.QueueID < 0 || offset < 0 { // A broker would skip to the end instead.
		return fmt.Errorf("the queue id (%d) and the offset (%d) must not be negative", q.QueueID, offset)
	}
	req := request{Code: code.InvokeBrokerToResetOffset, Header: rocketmq.WithFields(&header.ResetOffsetRequest{
		Group: group, Topic: q.Topic, QueueID: header.Some(q.QueueID), Offset: header.Some(offset), Timestamp: Latest,
	}, fields...)}
	result, err := cluster.Body[body.ResetOffsetBody](c.Call(ctx, q.Addr, req))
	if Code(err) == code.ConsumerNotOnline {
		return c.CommitOffset(ctx, q, group, offset)
	}
	if err != nil {
		return err
	}
	// A broker that leaves resets to the consumers ignores the queue and the offset. Since the
	// request is not forced, it then moves nothing.
	for mq, actual := range result.OffsetTable {
		if mq.QueueID == q.QueueID && actual != offset {
			return errors.New("resetting one queue of an online consumer group needs useServerSideResetOffset=true")
		}
	}
	return c.CommitOffset(ctx, q, group, offset)
}

// CloneOffsets copies the offsets in a topic from one consumer group to another.
func (c *Client) CloneOffsets(ctx context.Context, topic, from, to string) error {
	brokers, err := c.TopicBrokers(ctx, topic)
	if err != nil {
		return err
	}
	groups, err := c.TopicGroups(ctx, brokers, topic)
	if err != nil {
		return err
	}
	// Brokers report zeros for an unknown group, which would rewind the destination.
	if !slices.Contains(groups, from) {
		return fmt.Errorf("the consumer group %s has no offsets in %s", from, topic)
	}
	return ForEach(brokers, func(b Broker) error {
		stats, err := c.queueOffsets(ctx, b, from, topic)
		if err != nil {
			return err
		}
		for q, o := range stats.OffsetTable {
			if err := c.CommitOffset(ctx, Queue{q, b.Addr}, to, o.ConsumerOffset); err != nil {
				return err
			}
		}
		return nil
	})
}
