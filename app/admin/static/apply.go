package static

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// A name server that lacks a group's new epoch is asked again for this long.
const (
	routeTimeout    = 3 * time.Second
	routeRetryDelay = 10 * time.Millisecond
)

// finish completes the change that an interrupted tool has begun.
func (r *staticRun) finish(ctx context.Context, force bool) error {
	id := slices.IndexFunc(r.Queues, func(q Queue) bool { return len(q) == 0 })
	switch {
	case id >= 0 && force:
		return nil
	case id >= 0:
		return fmt.Errorf("no broker group leads the queue %d of %q: "+
			"start its group, or if creation was interrupted, repeat updateStaticTopic with -fr true", id, r.Topic)
	}
	return r.apply(ctx, r.Queues, r.NextEpoch(r.Clock.NowMs()), force)
}

// apply makes the queues as in want, and updates the layout.
func (r *staticRun) apply(ctx context.Context, want []Queue, epoch int64, force bool) error {
	if r.Unfinished() == "" && slices.EqualFunc(want, r.Queues, slices.Equal) {
		return nil
	}
	// The groups that give and that receive the queues whose last item is undecided.
	givers := map[string]bool{}
	receivers := map[string]bool{}
	for id, q := range want {
		if _, ok := r.masters[q.Leader()]; !ok {
			return onGroup(q.Leader(), fmt.Errorf("cannot update the queue %d of the static topic %q: %w",
				id, r.Topic, errNoMaster))
		}
		if q.last().LogicOffset == undecided {
			givers[q[len(q)-2].BrokerName] = true
			receivers[q.Leader()] = true
		}
	}
	for group := range givers {
		if _, ok := r.masters[group]; !ok {
			return onGroup(group, errNoMaster)
		}
	}
	if err := r.checkContradictions(ctx, want); err != nil && !force {
		return err
	}
	h := r.handover(want, epoch)
	if err := r.store(ctx, h.create); err != nil {
		return err
	}
	if err := r.copyConsumers(ctx, slices.Concat(r.receivers(want), slices.Collect(maps.Keys(receivers)))); err != nil {
		return err
	}
	if err := r.store(ctx, h.raise); err != nil {
		return err
	}
	r.awaitRoutes(ctx, h.raise)
	if err := r.store(ctx, slices.Concat(h.stage, h.fence)); err != nil {
		return err
	}
	ends, err := r.ranges(ctx, slices.Sorted(maps.Keys(givers)))
	if err != nil {
		return err
	}
	if want, err = decide(r.Topic, want, ends); err != nil {
		return err
	}
	return r.publish(ctx, want, epoch, receivers)
}

// publish stores the final lists on all groups, beginning with those whose consumers are waiting.
func (r *staticRun) publish(ctx context.Context, want []Queue, epoch int64, waiting map[string]bool) error {
	if invariant.Enabled {
		isUndecided := func(q Queue) bool { return q.last().LogicOffset == undecided }
		invariant.Check(!slices.ContainsFunc(want, isUndecided), "the final mapping of %q is undecided", r.Topic)
	}
	var first, others []string
	for _, group := range slices.Sorted(maps.Keys(r.masters)) {
		if waiting[group] {
			first = append(first, group)
		} else {
			others = append(others, group)
		}
	}
	var done []staticWrite
	stored := map[string]body.TopicConfigAndQueueMapping{}
	for _, group := range slices.Concat(first, others) {
		w := r.write(group, want, epoch)
		err := r.store(ctx, []staticWrite{w})
		_, has := r.Stored[group]
		if _, again := errors.AsType[unavailableError](err); err != nil && !again && !has && w.ReadQueueNums == 0 {
			continue // A group without a part in the topic may be one that cannot have static topics.
		}
		if err != nil {
			return err
		}
		done = append(done, w)
		stored[group] = w.TopicConfigAndQueueMapping
	}
	r.awaitRoutes(ctx, done)
	r.Layout = &Layout{Topic: r.Topic, Stored: stored, Epoch: epoch, Scope: r.Scope, Queues: want}
	return nil
}

func (r *staticRun) store(ctx context.Context, writes []staticWrite) error {
	for _, w := range writes {
		group := w.MappingDetail.BrokerName
		config := w.TopicConfig
		config.Attributes = adminclient.AttributeChanges(r.Stored[group].Attributes, config.Attributes)
		if err := r.PutStaticTopic(ctx, r.masters[group].Addr, &config, w.MappingDetail, w.force); err != nil {
			return onGroup(group, err)
		}
	}
	return nil
}

// awaitRoutes waits until the name servers have the epochs of the writes. It gives up on one that is
// down or cut off from a group, since a broker passes on what a client with an old route sends.
func (r *staticRun) awaitRoutes(ctx context.Context, writes []staticWrite) {
	if len(writes) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, routeTimeout)
	defer cancel()
	cluster.Parallel(r.NameServers, func(_ int, addr string) {
		for again := true; again; again = clock.Sleep(ctx, r.Clock, routeRetryDelay) {
			route, err := r.At(addr).Route(ctx, r.Topic)
			if err != nil && adminclient.Code(err) != code.TopicNotExist {
				return
			}
			if err == nil && !slices.ContainsFunc(writes, func(w staticWrite) bool {
				return route.TopicQueueMappingByBroker[w.MappingDetail.BrokerName].Epoch < w.MappingDetail.Epoch
			}) {
				return
			}
		}
	})
}

// ranges returns the offsets that the physical queues of some groups span.
func (r *staticRun) ranges(ctx context.Context, groups []string) (map[body.MessageQueue]body.TopicOffset, error) {
	all := map[body.MessageQueue]body.TopicOffset{}
	for _, group := range groups {
		b, ok := r.masters[group]
		if !ok {
			return nil, onGroup(group, errNoMaster)
		}
		stats, err := r.TopicStats(ctx, []adminclient.Broker{b}, r.Topic)
		if err != nil {
			return nil, onGroup(group, err)
		}
		maps.Copy(all, stats.OffsetTable)
	}
	return all, nil
}

// checkContradictions refuses to overwrite an item that has messages.
func (r *staticRun) checkContradictions(ctx context.Context, want []Queue) error {
	for _, group := range r.groups() {
		for _, item := range r.contradicted(group, want) {
			ranges, err := r.ranges(ctx, []string{item.BrokerName})
			if err != nil {
				return err
			}
			if held := ranges[physicalQueue(r.Topic, item)]; held.MinOffset < held.MaxOffset {
				return fmt.Errorf("two remappings of %q contradict, "+
					"and the loser has %d messages in the physical queue %d on %s; -fr true abandons them",
					r.Topic, held.MaxOffset-held.MinOffset, item.QueueID, item.BrokerName)
			}
		}
	}
	return nil
}

func (r *staticRun) committed(ctx context.Context) (committed, error) {
	all := committed{}
	for _, group := range r.groups() {
		table, err := r.CommittedOffsets(ctx, r.masters[group].Addr)
		if err != nil {
			return nil, onGroup(group, err)
		}
		for sub, offsets := range table {
			if sub.Topic != r.Topic {
				continue
			}
			for id, offset := range offsets {
				if all[sub.Group] == nil {
					all[sub.Group] = map[body.MessageQueue]int64{}
				}
				all[sub.Group][r.masters[group].Queue(r.Topic, id).MessageQueue] = offset
			}
		}
	}
	return all, nil
}

func (r *staticRun) carry(ctx context.Context, o carriedOffset) error {
	b, ok := r.masters[o.item.BrokerName]
	if !ok {
		return onGroup(o.item.BrokerName, errNoMaster)
	}
	if err := r.copyConsumers(ctx, []string{b.Name}); err != nil {
		return err
	}
	err := r.CommitOffset(ctx, b.Queue(r.Topic, o.item.QueueID), o.consumers, o.item.StartOffset)
	if adminclient.Code(err) == code.SubscriptionGroupNotExist { // It was deleted, and its offsets were kept.
		return nil
	}
	return onGroup(b.Name, err)
}

// copyConsumers gives the receivers the consumer groups of the topic that they lack, with their read
// bans and request modes. It copies no offset: one in a new item would skip the older items.
func (r *staticRun) copyConsumers(ctx context.Context, receivers []string) error {
	if len(receivers) == 0 || len(r.Stored) == 0 {
		return nil
	}
	receivers = slices.Compact(slices.Sorted(slices.Values(receivers)))
	wanted := map[adminclient.Key]any{}
	have := map[string]map[adminclient.Key]any{}
	users := map[string]bool{} // The consumer groups of the topic.
	for _, group := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(r.groups(), receivers)))) {
		s, err := r.ReadConsumerSettings(ctx, r.masters[group])
		if err != nil {
			return onGroup(group, err)
		}
		have[group] = s.Values
		if r.physicalCounts(nil)[group] == 0 {
			continue
		}
		names, err := r.TopicGroups(ctx, []adminclient.Broker{s.Broker}, r.Topic)
		if err != nil {
			return onGroup(group, err)
		}
		for _, name := range names {
			users[name] = true
		}
		for key, value := range s.Values {
			users[key.Name] = users[key.Name] || key.Topic == r.Topic
			isNeeded := key.Kind == adminclient.KindGroup || key.Topic == r.Topic
			if wanted[key] == nil && isNeeded {
				wanted[key] = value
			}
		}
	}
	for _, key := range adminclient.SortedKeys(wanted) {
		for _, group := range receivers {
			consumers := adminclient.Key{Kind: adminclient.KindGroup, Name: key.Name}
			if !users[key.Name] || have[group][key] != nil || wanted[consumers] == nil {
				continue
			}
			if err := r.PutConsumerSetting(ctx, r.masters[group].Addr, wanted[key]); err != nil {
				return onGroup(group, fmt.Errorf("cannot copy the %s to this new host of the static topic's queues: %w",
					key, err))
			}
		}
		if key.Kind == adminclient.KindGroup && users[key.Name] {
			if err := r.copyRetryTopic(ctx, message.RetryPrefix+key.Name, receivers); err != nil {
				return err
			}
		}
	}
	return nil
}

// copyRetryTopic creates a retry topic that exists on the receivers too. Tools look for a consumer
// group's lag on the route of that topic, also while no consumer is online to create it.
func (r *staticRun) copyRetryTopic(ctx context.Context, topic string, receivers []string) error {
	route, err := r.Route(ctx, topic)
	hasNoQueues := err == nil && len(route.QueueDatas) == 0
	if adminclient.Code(err) == code.TopicNotExist || hasNoQueues {
		return nil
	}
	if err != nil {
		return err
	}
	for _, group := range receivers {
		if slices.ContainsFunc(route.QueueDatas, func(q body.QueueData) bool { return q.BrokerName == group }) {
			continue
		}
		q := route.QueueDatas[0]
		c := &body.TopicConfig{
			TopicName: topic, ReadQueueNums: q.ReadQueueNums, WriteQueueNums: q.ReadQueueNums,
			Perm: rocketmq.PermReadWrite,
		}
		if err := r.PutTopic(ctx, r.masters[group].Addr, c); err != nil {
			return onGroup(group, err)
		}
	}
	return nil
}
