package find

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// askIndex uses the requests of Apache RocketMQ, which tell only what is stored, and the offsets.
func askIndex(ctx context.Context, c *adminclient.Client, b adminclient.Broker, q Query) (*adminext.FindResult, error) {
	result := &adminext.FindResult{Gaps: []adminext.Gap{{Cause: adminext.Unsupported}}}
	if q.Topic == "" {
		return result, nil
	}
	brokers := []adminclient.Broker{b}
	found, err := c.QueryMessages(ctx, brokers, adminclient.KeyQuery{
		Topic: q.Topic, Key: q.Key, Type: adminclient.ByKey, Begin: q.BeginMs, End: cmp.Or(q.EndMs, math.MaxInt64),
		Limit: adminext.MaxMatches,
	})
	if adminclient.Code(err) == code.NoMessage {
		var m *adminclient.Message
		if m, err = c.MessageByID(ctx, brokers, q.Topic, q.Key); err == nil {
			found = append(found, m)
		}
	}
	if err != nil && adminclient.Code(err) != code.NoMessage {
		return nil, err
	}
	offsets, err := readOffsets(ctx, c, b, q)
	if err != nil {
		result.Gaps[0].Detail = err.Error()
	}
	for _, m := range found {
		result.Matches = append(result.Matches, Match{
			ID: m.ID(), Topic: m.Topic(), Keys: m.Properties[message.PropKeys], Tag: m.Properties[message.PropTags],
			State: adminext.Stored, Reason: adminext.NoStates, Groups: compareOffsets(offsets, m),
			Place: adminext.Place{
				StoredIn: m.Topic(), QueueID: m.Record.QueueID(), Offset: m.Record.QueueOffset(),
				Position: m.Record.PhyOffset(), StoredMs: m.Record.StoreTimestamp(),
			},
		})
	}
	return result, nil
}

// groupOffsets holds the offsets of a consumer group in one topic. They are nil if they are unknown.
type groupOffsets struct {
	group string
	stats *body.ConsumeStats
}

func readOffsets(ctx context.Context, c *adminclient.Client, b adminclient.Broker, q Query) ([]groupOffsets, error) {
	brokers := []adminclient.Broker{b}
	groups, err := c.TopicGroups(ctx, brokers, q.Topic)
	groups = slices.DeleteFunc(groups, func(name string) bool {
		isOther := q.Group != "" && name != q.Group
		return rocketmq.IsSystemGroup(name) || isOther
	})
	list := make([]groupOffsets, min(len(groups), adminext.MaxGroups))
	cluster.Parallel(groups[:len(list)], func(i int, group string) {
		list[i].group = group
		if stats, err := c.ConsumeStats(ctx, brokers, group, q.Topic); err == nil && !adminclient.IsLite(stats) {
			list[i].stats = stats
		}
	})
	return list, err
}

func compareOffsets(offsets []groupOffsets, m *adminclient.Message) (states []GroupState) {
	q := m.Broker.Queue(m.Topic(), m.Record.QueueID()).MessageQueue
	for _, o := range offsets {
		s := GroupState{Group: o.group, State: adminext.Stored}
		if o.stats == nil {
			s.State = adminext.Unknown
			s.Reason = adminext.NoStates
		} else if o.stats.OffsetTable[q].ConsumerOffset > m.Record.QueueOffset() {
			s.State = adminext.Unknown
			s.Reason = adminext.OffsetPassed
		}
		states = append(states, s)
	}
	return states
}
