package handover

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/remoting/body"
)

// planGap records an adminclient.Gap if queues of a target open while a source does not tell its consumer groups.
func (t *topicMove) planGap(target string) {
	gap := adminclient.Gap{Sources: except(t.stuck, t.hosts)}
	if len(gap.Sources) == 0 {
		return
	}
	for _, r := range t.readers {
		gap.Known = append(gap.Known, r.group)
	}
	for id := range t.configs[target].ReadQueueNums {
		gap.Starts = append(gap.Starts, t.queue(target, id).MaxOffset)
	}
	gaps := map[string]adminclient.Gap{target: gap}
	maps.Copy(gaps, t.record.Gaps) // An earlier gap has earlier starts.
	t.record.Gaps = gaps
}

func (use *topicUse) queue(group string, id int32) body.TopicOffset {
	return use.queues[body.MessageQueue{Topic: use.name, BrokerName: group, QueueID: id}]
}

// closeGaps ends the gaps of a topic whose sources have returned.
func (m *move) closeGaps(ctx context.Context, use *topicUse) error {
	for _, target := range use.hosts {
		gap, has := use.last.Gaps[target]
		if !has || len(except(gap.Sources, use.hosts)) > 0 {
			continue
		}
		late := map[string]body.SubscriptionGroupConfig{}
		for _, name := range gap.Sources {
			source := m.plan.groups[name]
			for _, group := range except(recordedReaders(source.Settings, use.name), sortedSet(gap.Known, m.Ignore)) {
				if config, ok := source.Values[groupKey(group)].(body.SubscriptionGroupConfig); ok {
					late[group] = config
				}
			}
		}
		groups := slices.Sorted(maps.Keys(late))
		m.Section(fmt.Sprintf("These consumer groups may have skipped messages of %q on %s", use.name, target), groups)
		if m.DryRun {
			continue
		}
		for _, group := range groups {
			if err := m.rewind(ctx, use, m.plan.groups[target], late[group]); err != nil {
				return fmt.Errorf("rewind %q on %s: %w; -ignore leaves it as it is", group, target, err)
			}
		}
		delete(use.last.Gaps, target)
		use.last.Version++
		if err := m.Client.PutMove(ctx, use.name, use.last); err != nil {
			return err
		}
	}
	return nil
}

// rewind makes a consumer group read a target's queues from the start of their gap.
func (m *move) rewind(ctx context.Context, use *topicUse, target *brokerGroup, c body.SubscriptionGroupConfig) error {
	if err := m.confirm(fmt.Sprintf("Let %q read all messages since the move there?", c.GroupName)); err != nil {
		return err
	}
	sub := adminclient.Subscription{Group: c.GroupName, Topic: use.name}
	u := adminclient.Update{Have: target.Settings}
	if key := groupKey(c.GroupName); target.Values[key] == nil {
		c.Attributes = m.plan.portableAttributes(key, target, nil, c.Attributes)
		u.Want = map[adminclient.Key]any{key: c}
	}
	for i, start := range use.last.Gaps[target.Name].Starts {
		id := int32(i)
		start = max(start, use.queue(target.Name, id).MinOffset)
		if offset, has := target.Offsets[sub][id]; !has || offset >= start {
			u.Offsets = append(u.Offsets, adminclient.FirstOffset{Subscription: sub, QueueID: id, Offset: start})
		}
	}
	if err := m.Client.WriteSettings(ctx, u); err != nil {
		return err
	}
	return adminclient.ForEach(u.Offsets, func(o adminclient.FirstOffset) error { // A running consumer needs a reset.
		return m.Client.ResetQueueOffset(ctx, target.Queue(o.Topic, o.QueueID), o.Group, o.Offset)
	})
}
