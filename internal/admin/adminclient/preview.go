package adminclient

import (
	"context"
	"fmt"
	"slices"
)

// OffsetMove is the effect of a reset on one queue.
type OffsetMove struct {
	Queue    Queue
	From, To int64
}

// Skipped returns the number of messages that the group would not receive.
func (m OffsetMove) Skipped() int64 { return max(m.To-m.From, 0) }

// Replayed returns the number of messages that the group would receive again.
func (m OffsetMove) Replayed() int64 { return max(m.From-m.To, 0) }

// PreviewReset returns the effect that ResetOffsets would have now. It changes nothing.
func (c *Client) PreviewReset(ctx context.Context, brokers []Broker, r Reset) (moves []OffsetMove, _ error) {
	groups, err := c.TopicGroups(ctx, brokers, r.Topic)
	if err != nil {
		return nil, err
	}
	if !slices.Contains(groups, r.Group) { // Brokers report zeros for an unknown group.
		return nil, fmt.Errorf("the consumer group %s has no offsets in %s", r.Group, r.Topic)
	}
	for _, b := range brokers {
		stats, err := c.queueOffsets(ctx, b, r.Group, r.Topic)
		if err != nil {
			return nil, err
		}
		for _, mq := range SortedQueues(stats.OffsetTable) {
			m := OffsetMove{Queue: Queue{mq, b.Addr}}
			m.From, err = c.MinOffset(ctx, m.Queue)
			if err != nil {
				return nil, err
			}
			m.To, err = c.OffsetAt(ctx, m.Queue, r.Timestamp)
			if err != nil {
				return nil, err
			}
			m.From = max(m.From, stats.OffsetTable[mq].ConsumerOffset)
			if !r.Force {
				m.To = min(m.To, m.From)
			}
			moves = append(moves, m)
		}
	}
	return moves, nil
}
