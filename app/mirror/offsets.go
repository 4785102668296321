package mirror

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

const notCarried = "Not carried: dead letters, and offsets of broadcasting consumers, LMQs and lite topics."

var errNoOffsets = errors.New("the consumer group has no offsets in these topics at the source")

// mirroredTopic describes a topic on both sides.
type mirroredTopic struct {
	name           string
	source, target shape
	reverse        map[string]shardState // The opposite mirror's state, by target broker name.
	groups         []string              // The consumer groups at the source.
	liteGroups     []string              // Those that consume its lite topics.
}

// move is the change of a group's offset in one target queue.
type move struct {
	queue    remoteQueue
	from, to int64
	reason   string
}

// moveGroups implements castor mirror offsets. A group that fails does not stop the others.
func (m *mirror) moveGroups(ctx context.Context, out io.Writer) (failures error) {
	var topics []*mirroredTopic
	groups := slices.Clone(m.groups)
	for _, name := range m.topicNames() {
		t, err := m.describeTopic(ctx, name)
		if err != nil {
			return err
		}
		if topics = append(topics, t); len(m.groups) == 0 {
			groups = append(groups, t.groups...)
		}
	}
	slices.Sort(groups)
	moves := map[string][]move{}
	for _, group := range slices.Compact(groups) {
		if slices.ContainsFunc(topics, func(t *mirroredTopic) bool { return slices.Contains(t.liteGroups, group) }) {
			failures = errors.Join(failures, fmt.Errorf("group %q: offsets in lite topics are not carried", group))
		} else if planned, err := m.planMoves(ctx, group, topics); err == nil {
			moves[group] = planned
		} else if len(m.groups) > 0 || !errors.Is(err, errNoOffsets) {
			failures = errors.Join(failures, fmt.Errorf("cannot translate the offsets of group %q: %w", group, err))
		}
	}
	// A message below the offsets that were just read is either finished or found by this count.
	groups = slices.Sorted(maps.Keys(moves))
	left, err := m.unfinished(ctx, groups)
	if err != nil {
		return errors.Join(failures, err)
	}
	var rows, notes []string
	for _, group := range groups {
		err := left.of(group).refusal(m.ignored)
		if err == nil && !m.dryRun {
			err = m.storeMoves(ctx, group, moves[group])
		}
		if err != nil {
			failures = errors.Join(failures, fmt.Errorf("cannot set the target's offsets of group %q: %w", group, err))
		}
		if err == nil || m.dryRun {
			rows = append(rows, describeMoves(group, moves[group])...)
		}
		if err := m.source.requireOffline(ctx, group); err != nil {
			notes = append(notes, printable.Sprintf("Run this again once %s has stopped (%v).", group, err))
		}
	}
	if len(rows) == 0 {
		return errors.Join(failures, errors.New("no group's offsets were translated"), printTable(out, left.lines()))
	}
	if notes = append(notes, notCarried); m.dryRun {
		notes = append(notes, "This was a dry run: no offset was stored.")
	}
	heading := []string{"GROUP\tTOPIC\tTARGET\tBEFORE\tAFTER\tNEXT MESSAGE"}
	return errors.Join(failures, printTable(out, slices.Concat(heading, rows, notes, left.lines())))
}

func describeMoves(group string, moves []move) (rows []string) {
	for _, v := range moves {
		before := "-"
		if v.from != noOffset {
			before = fmt.Sprint(v.from)
		}
		rows = append(rows, printable.Sprintf("%s\t%s\t%s/%d\t%s\t%d\t%s",
			group, v.queue.topic, v.queue.broker, v.queue.id, before, v.to, v.reason))
	}
	return rows
}

// describeTopic fails unless every destination is in the target's route. A consumer would start at
// the end of a queue that had been left without an offset. It also fails if a source group is away.
func (m *mirror) describeTopic(ctx context.Context, name string) (_ *mirroredTopic, err error) {
	t := &mirroredTopic{name: name, reverse: map[string]shardState{}}
	t.source, err = m.source.routeShape(ctx, name)
	if err != nil {
		return nil, err
	}
	t.target, err = m.target.routeShape(ctx, name)
	if err != nil {
		return nil, err
	}
	expected, err := m.expectedGroups(ctx, name, t.source)
	if err != nil {
		return nil, err
	}
	mapped := 0
	for broker := range t.target {
		t.reverse[broker], err = m.target.loadState(ctx, broker, name, m.source)
		if err != nil {
			return nil, err
		}
		mapped += len(t.reverse[broker].Queues)
		for _, q := range t.reverse[broker].Queues {
			expected[q.Broker] = !slices.Contains(m.gone, q.Broker)
		}
	}
	if _, err := expected.absentFrom(name, t.source); err != nil {
		return nil, err
	}
	for broker, count := range t.source {
		state, err := m.source.loadState(ctx, broker, name, m.target)
		if err != nil {
			return nil, err
		}
		mapped += len(state.Queues)
		for _, q := range state.Queues[:min(len(state.Queues), int(count))] {
			if q.Queue >= t.target[q.Broker] {
				return nil, fmt.Errorf("the target's route of %s lacks the queue %s/%d", name, q.Broker, q.Queue)
			}
		}
	}
	if mapped == 0 {
		return nil, fmt.Errorf("%s has not been mirrored between these clusters", name)
	}
	for broker := range t.source {
		if err := m.source.onMaster(broker, func(addr string) error {
			groups, err := m.source.admin.LiteGroups(ctx, addr, name)
			t.liteGroups = append(t.liteGroups, groups...)
			return err
		}); err != nil {
			return nil, err
		}
	}
	t.groups, err = m.source.consumerGroups(ctx, name, t.source)
	t.groups = append(t.groups, t.liteGroups...)
	return t, err
}

// consumerGroups returns the applications' groups that consume a topic, possibly with repetitions.
func (c *cluster) consumerGroups(ctx context.Context, topic string, counts shape) (all []string, _ error) {
	for broker := range counts {
		if err := c.onMaster(broker, func(addr string) error {
			groups, err := c.admin.TopicGroups(ctx, []adminclient.Broker{{Addr: addr}}, topic)
			all = append(all, slices.DeleteFunc(groups, isToolGroup)...)
			return err
		}); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func isToolGroup(name string) bool {
	return name == rocketmq.ToolsGroup || strings.HasPrefix(name, groupPrefix) ||
		strings.HasPrefix(name, rocketmq.SystemGroupPrefix)
}

func (m *mirror) planMoves(ctx context.Context, group string, topics []*mirroredTopic) (moves []move, _ error) {
	if err := m.target.requireOffline(ctx, group); err != nil {
		return nil, err
	}
	for _, t := range topics {
		part, err := m.translateTopic(ctx, group, t)
		if err != nil {
			return nil, err
		}
		moves = append(moves, part...)
	}
	if len(moves) == 0 {
		return nil, errNoOffsets
	}
	return moves, nil
}

func (m *mirror) storeMoves(ctx context.Context, group string, moves []move) error {
	// The translation can take long, and the consumers of a proxy may be unknown to the brokers.
	if err := m.target.requireOffline(ctx, group); err != nil {
		return err
	}
	if err := m.inParallel(len(moves), func(i int) error {
		return expectOffset(ctx, moves[i].queue, group, moves[i].from)
	}); err != nil {
		return err
	}
	if err := m.ensureGroup(ctx, group, moves); err != nil {
		return err
	}
	return m.inParallel(len(moves), func(i int) error {
		if err := moves[i].queue.commit(ctx, group, moves[i].to); err != nil {
			return err
		}
		return expectOffset(ctx, moves[i].queue, group, moves[i].to)
	})
}

func expectOffset(ctx context.Context, q remoteQueue, group string, want int64) error {
	got, err := q.committed(ctx, group)
	if err == nil && got != want {
		return fmt.Errorf("a consumer or a pending reset has set the target's offset in %s/%s/%d to %d",
			q.topic, q.broker, q.id, got)
	}
	return err
}

// translateTopic returns no moves for a group without offsets in the topic.
func (m *mirror) translateTopic(ctx context.Context, group string, t *mirroredTopic) ([]move, error) {
	sources, err := m.consumedQueues(ctx, group, t)
	if sources == nil {
		return nil, err
	}
	queues := t.target.queues()
	moves := make([]move, len(queues))
	return moves, m.inParallel(len(queues), func(i int) (err error) {
		v := &moves[i]
		q := m.target.queue(t.name, queues[i].Broker, queues[i].Queue)
		v.queue = q
		v.from, err = q.committed(ctx, group)
		if err != nil {
			return err
		}
		tr := translator{queue: q.queueID, target: q, sourceCluster: m.source.id, sources: sources}
		if back := t.reverse[q.broker].Queues; int(q.id) < len(back) {
			tr.reverse = sources[queueID{m.source.id, back[q.id].Broker, back[q.id].Queue}]
		}
		if v.from > 0 && !m.rewind {
			v.to, v.reason, err = tr.translate(ctx, v.from)
			if err != nil || v.to > v.from {
				return err
			}
			if v.to == v.from { // Otherwise the stored offset lies beyond the end of the queue.
				previous, reason, err := tr.translate(ctx, v.from-1)
				if previous < v.from && reason == stopUnconsumed {
					v.reason = "the group is ahead of its offset at the source; see -rewind"
				}
				return err
			}
		}
		v.to, v.reason, err = tr.translate(ctx, 0)
		return err
	})
}

// consumedQueues returns the group's offsets at the source, or nil if it has none.
func (m *mirror) consumedQueues(
	ctx context.Context, group string, t *mirroredTopic,
) (map[queueID]consumedQueue, error) {
	if !slices.Contains(t.groups, group) { // Apache RocketMQ 4 reports a missing offset as 0.
		return nil, nil
	}
	queues := t.source.queues()
	offsets := make([]int64, len(queues))
	err := m.inParallel(len(queues), func(i int) (err error) {
		offsets[i], err = m.source.queue(t.name, queues[i].Broker, queues[i].Queue).committed(ctx, group)
		return err
	})
	if err != nil || !slices.ContainsFunc(offsets, func(offset int64) bool { return offset != noOffset }) {
		return nil, err
	}
	sources := map[queueID]consumedQueue{}
	for i, d := range queues {
		q := m.source.queue(t.name, d.Broker, d.Queue)
		sources[q.queueID] = consumedQueue{q, offsets[i]}
	}
	return sources, nil
}

// ensureGroup creates the group, with its settings at the source, on the brokers that lack it.
func (m *mirror) ensureGroup(ctx context.Context, group string, moves []move) error {
	var config body.SubscriptionGroupConfig
	config.SetDefaults()
	for _, broker := range m.source.names("") {
		original, found, err := m.source.groupConfig(ctx, broker, group)
		if err != nil && !errors.Is(err, errNoMaster) {
			return err
		}
		if found {
			config = original
			break
		}
	}
	config.GroupName = group
	config.Attributes = adminclient.AttributeChanges(nil, config.Attributes)
	brokers := map[string]bool{}
	for _, v := range moves {
		brokers[v.queue.broker] = true
	}
	return adminclient.ForEach(slices.Sorted(maps.Keys(brokers)), func(broker string) error {
		if _, found, err := m.target.groupConfig(ctx, broker, group); found || err != nil {
			return err
		}
		return m.target.onMaster(broker, func(addr string) error { return m.target.admin.PutGroup(ctx, addr, &config) })
	})
}

// groupConfig lists all groups, because the request for a single one creates it.
func (c *cluster) groupConfig(
	ctx context.Context, broker, group string,
) (config body.SubscriptionGroupConfig, found bool, _ error) {
	err := c.onMaster(broker, func(addr string) error {
		all, err := c.admin.Groups(ctx, addr)
		if err == nil {
			config, found = all.SubscriptionGroupTable[group]
		}
		return err
	})
	return config, found, err
}

func (c *cluster) requireOffline(ctx context.Context, group string) error {
	for _, broker := range c.names("") {
		err := c.onMaster(broker, func(addr string) error {
			members, err := c.admin.Consumers(ctx, []adminclient.Broker{{Addr: addr}}, group)
			if err != nil {
				return ignoring(err, code.ConsumerNotOnline)
			}
			return fmt.Errorf("the consumer group must be offline, but the consumer %q is online",
				members.ConnectionSet[0].ClientID)
		})
		if err != nil && !errors.Is(err, errNoMaster) {
			return err
		}
	}
	return nil
}
