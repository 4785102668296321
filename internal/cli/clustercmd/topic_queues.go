package clustercmd

import (
	"cmp"
	"context"
	"slices"

	"github.com/castor-mq/castor/internal/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
)

// planQueues refuses a number of queues that does harm, and makes consumer groups read new queues
// from their beginning.
func (t *tool) planQueues(ctx context.Context, r *adminclient.Roster, all updates, force bool) error {
	key := adminclient.TopicKey(t.operand)
	groups := t.client.ReadSettings(ctx, r.Masters())
	for _, g := range groups {
		if err := cmp.Or(g.Unread[adminclient.KindTopic], g.Unread[adminclient.KindGroup]); err != nil {
			return unchanged("a change of queues needs the consumer groups and offsets of %s: %w", g.Name, err)
		}
	}
	movesKeys := false
	changesQueues := false
	for _, g := range groups {
		u := all[g.Name]
		if u == nil {
			continue
		}
		have := u.Have.Values[key].(body.TopicConfig)
		want := u.Want[key].(body.TopicConfig)
		if have.ReadQueueNums == want.ReadQueueNums && have.WriteQueueNums == want.WriteQueueNums {
			continue
		}
		if err := t.checkQueues(ctx, g, have, want, force); err != nil {
			return err
		}
		changesQueues = true
		movesKeys = movesKeys || have.WriteQueueNums != want.WriteQueueNums
		for _, sub := range readersOf(groups, g, t.operand) {
			u.Offsets = append(u.Offsets, g.FirstOffsets(sub, want)...)
		}
	}
	if !changesQueues {
		return nil
	}
	if err := t.checkNotPinned(ctx); err != nil {
		return err
	}
	if movesKeys {
		return t.checkKeysMayMove(ctx, groups, force)
	}
	return nil
}

// readersOf returns the consumer groups that have offsets in a topic anywhere, and that exist on g.
func readersOf(groups []*adminclient.Settings, g *adminclient.Settings, topic string) []adminclient.Subscription {
	var list []adminclient.Subscription
	for _, other := range groups {
		for sub := range other.Offsets {
			exists := g.Values[groupKey(sub.Group)] != nil
			if sub.Topic == topic && exists && !slices.Contains(list, sub) {
				list = append(list, sub)
			}
		}
	}
	return list
}

// checkQueues refuses new numbers of queues for one broker group.
func (t *tool) checkQueues(
	ctx context.Context, g *adminclient.Settings, have, want body.TopicConfig, force bool,
) error {
	switch {
	case g.Static[t.operand]:
		return unchanged("%q is a static topic, whose queues mqadmin updateStaticTopic changes", t.operand)
	case want.WriteQueueNums > want.ReadQueueNums:
		return unchanged("consumers read only %d queues on %s; raise them with -queues", want.ReadQueueNums, g.Name)
	case t.isRetiring(ctx, g.Broker):
		return unchanged("%s is being retired; finish or cancel that first", g.Name)
	case force || want.ReadQueueNums >= have.ReadQueueNums:
		return nil
	}
	stats, err := t.client.TopicStats(ctx, []adminclient.Broker{g.Broker}, t.operand)
	if err != nil {
		return unchanged("the queues of %s cannot be read: %w", g.Name, err)
	}
	for q, offsets := range stats.OffsetTable {
		if q.QueueID >= want.ReadQueueNums && offsets.MaxOffset > offsets.MinOffset {
			return unchanged("the queues to be removed have messages on %s, which consumers would no longer see; "+
				"give -write-queues %d first, wait a minute and until there is no lag, and repeat this with -force",
				g.Name, want.ReadQueueNums)
		}
	}
	return nil
}

// checkNotPinned fails if the name servers have a record that depends on the topic's queues.
func (t *tool) checkNotPinned(ctx context.Context) error {
	holds, err := t.client.Holds(ctx)
	if err != nil {
		return unchanged("%w", err)
	}
	if command := holds[t.operand]; command != "" {
		return unchanged("castor group %s holds the sends of the topic; finish that first", command)
	}
	lists, err := t.client.KVTable(ctx, adminclient.OrderNamespace)
	if err != nil {
		return unchanged("%w", err)
	}
	if lists[t.operand] != "" {
		return unchanged("the topic has a fixed list of queues, which mqadmin updateTopic --keep changes with it")
	}
	return nil
}

// checkKeysMayMove fails for an ordered topic that has messages. force does not apply to a
// compacted one.
func (t *tool) checkKeysMayMove(ctx context.Context, groups []*adminclient.Settings, force bool) error {
	reason := adminclient.OrderedTopics(groups, nil)[t.operand]
	var holders []adminclient.Broker
	compacted := false
	for _, g := range groups {
		if config, has := g.Topic(t.operand); has {
			holders = append(holders, g.Broker)
			compacted = compacted || rocketmq.IsCompacted(config.Attributes)
		}
	}
	isForced := force && !compacted
	if reason == "" || isForced {
		return nil
	}
	stats, err := t.client.TopicStats(ctx, holders, t.operand)
	if err != nil {
		return unchanged("the queues cannot be read: %w", err)
	}
	advice := "stop the producers, wait until there is no lag, and repeat this with -force"
	if compacted {
		advice = "empty the topic first"
	}
	for _, offsets := range stats.OffsetTable {
		if offsets.MaxOffset > offsets.MinOffset {
			return unchanged("sharding keys of the topic would move to other queues (%s); %s", reason, advice)
		}
	}
	return nil
}
