package static

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/queuemap"
	"github.com/castor-mq/castor/remoting/body"
)

const (
	// undecided is the logical offset of an item whose predecessor may still grow.
	undecided = -1
	// globalScope is the only scope that Apache's tool writes.
	globalScope = "__global__"
)

// Item is the part of a logical queue that one physical queue holds.
type Item = body.LogicQueueMappingItem

// Queue lists the items of a logical queue, oldest first. The group of the last item leads the
// queue: it stores the new messages. A list is never changed in place.
type Queue []Item

// Leader returns the group that leads the queue, or "" for an empty list.
func (q Queue) Leader() string { return q.last().BrokerName }

func (q Queue) last() Item {
	if len(q) == 0 {
		return Item{Gen: -1}
	}
	return q[len(q)-1]
}

func (q Queue) has(item Item) bool {
	return slices.ContainsFunc(q, func(own Item) bool { return sameItem(own, item) })
}

func sameItem(a, b Item) bool {
	return a.Gen == b.Gen && a.BrokerName == b.BrokerName && a.QueueID == b.QueueID
}

// Layout is what the groups store about one static topic, and what follows from that.
type Layout struct {
	Topic  string
	Stored map[string]body.TopicConfigAndQueueMapping // By group. Each has a MappingDetail.
	Epoch  int64                                      // The highest of any group.
	Scope  string
	Queues []Queue // By logical id, the newest list of any group. It is nil if none has one.

	initial *body.TopicConfig // See Change.
}

// NewLayout merges the groups' mappings. Without any, it describes a topic yet to be created.
func NewLayout(topic string, stored map[string]body.TopicConfigAndQueueMapping) (*Layout, error) {
	l := &Layout{Topic: topic, Stored: stored, Scope: globalScope}
	total := int32(0)
	for i, group := range l.groups() {
		d := stored[group].MappingDetail
		switch {
		case d == nil:
			return nil, fmt.Errorf("%q is an ordinary topic on %s, not a static one", topic, group)
		case d.BrokerName != group || d.Topic != topic:
			return nil, fmt.Errorf("the queue mapping of %q on %s is that of another topic or broker: %q on %q",
				topic, group, d.Topic, d.BrokerName)
		case i > 0 && d.Scope != l.Scope:
			return nil, fmt.Errorf("the static topic %q has the scope %q on %s, and %q elsewhere",
				topic, d.Scope, group, l.Scope)
		}
		if err := queuemap.Check(d); err != nil {
			return nil, fmt.Errorf("cannot use the static topic's queue mapping of %q on %s: %w", topic, group, err)
		}
		l.Epoch = max(l.Epoch, d.Epoch)
		l.Scope = d.Scope
		total = max(total, d.TotalQueues)
	}
	l.Queues = make([]Queue, total)
	// Of two lists that are equally new, the one with the later epoch is met first and stays.
	byEpoch := slices.SortedStableFunc(slices.Values(l.groups()), func(a, b string) int {
		return cmp.Compare(stored[b].MappingDetail.Epoch, stored[a].MappingDetail.Epoch)
	})
	for _, group := range byEpoch {
		for id, list := range stored[group].MappingDetail.HostedQueues {
			l.Queues[id] = newerList(l.Queues[id], list, group)
		}
	}
	return l, checkDistinct(topic, l.Queues)
}

// newerList chooses between the best list so far and that of a further group.
func newerList(best, list Queue, group string) Queue {
	a := best.last()
	b := list.last()
	switch {
	case !sameItem(a, b):
		// Of two undecided items, only the one that the giver names can have messages.
		chosen := b.LogicOffset != undecided || list[len(list)-2].BrokerName == group
		winsTie := b.Gen == a.Gen && a.LogicOffset == undecided && chosen
		if b.Gen > a.Gen || winsTie {
			return list
		}
		return best
	case group == b.BrokerName: // Only the leader knows which items have expired.
		best, a, b = list, b, a
	}
	if a.LogicOffset == undecided && b.LogicOffset != undecided {
		return append(slices.Clone(best[:len(best)-1]), b)
	}
	return best
}

func checkDistinct(topic string, queues []Queue) error {
	owners := map[body.MessageQueue]int{}
	for id, q := range queues {
		for _, item := range q {
			physical := physicalQueue(topic, item)
			if other, taken := owners[physical]; taken {
				return fmt.Errorf("the queues %d and %d of %q share the physical queue %d on %s",
					other, id, topic, item.QueueID, item.BrokerName)
			}
			owners[physical] = id
		}
	}
	return nil
}

func physicalQueue(topic string, item Item) body.MessageQueue {
	return body.MessageQueue{Topic: topic, BrokerName: item.BrokerName, QueueID: item.QueueID}
}

func (l *Layout) groups() []string { return slices.Sorted(maps.Keys(l.Stored)) }

// listOn returns the list that a group stores for a queue.
func (l *Layout) listOn(group string, id int) Queue {
	if c, ok := l.Stored[group]; ok {
		return c.MappingDetail.HostedQueues[int32(id)]
	}
	return nil
}

// Unfinished tells what a tool that was interrupted has left undone, or returns "".
func (l *Layout) Unfinished() string {
	for id, q := range l.Queues {
		switch own := l.listOn(q.Leader(), id); {
		case len(q) == 0:
			return fmt.Sprintf("no broker group leads the queue %d", id)
		case !sameItem(own.last(), q.last()):
			return fmt.Sprintf("%s does not serve its queue %d", q.Leader(), id)
		case own.last().LogicOffset == undecided:
			return fmt.Sprintf("the queue %d is on its way to %s", id, q.Leader())
		}
	}
	if givers := l.givers(l.Queues); len(givers) > 0 {
		return givers[0] + " serves a queue that has moved"
	}
	for _, group := range l.groups() {
		if d := l.Stored[group].MappingDetail; d.Epoch != l.Epoch || int(d.TotalQueues) != len(l.Queues) {
			return group + " has an older mapping"
		}
	}
	return ""
}

// givers returns the groups that lead a queue which another group leads in want.
func (l *Layout) givers(want []Queue) []string {
	return slices.DeleteFunc(l.groups(), func(group string) bool {
		for id, q := range want {
			if l.listOn(group, id).Leader() == group && q.Leader() != group {
				return false
			}
		}
		return true
	})
}

// receivers returns the groups that lead a queue in want and do not know that yet.
func (l *Layout) receivers(want []Queue) []string {
	set := map[string]bool{}
	for id, q := range want {
		if !sameItem(l.listOn(q.Leader(), id).last(), q.last()) {
			set[q.Leader()] = true
		}
	}
	return slices.Sorted(maps.Keys(set))
}

// contradicted returns the items that a group stores and that want has replaced with others. Only
// two tools that did not see each other's work leave such items.
func (l *Layout) contradicted(group string, want []Queue) (items []Item) {
	for id, q := range want {
		for _, item := range l.listOn(group, id) {
			if item.Gen >= q[0].Gen && !q.has(item) {
				items = append(items, item)
			}
		}
	}
	return items
}

// physicalCounts returns, by group, the lowest physical queue id that was never in use.
func (l *Layout) physicalCounts(want []Queue) map[string]int32 {
	counts := map[string]int32{}
	for group, c := range l.Stored {
		counts[group] = max(c.ReadQueueNums, c.WriteQueueNums)
	}
	for _, q := range slices.Concat(l.Queues, want) {
		for _, item := range q {
			counts[item.BrokerName] = max(counts[item.BrokerName], item.QueueID+1)
		}
	}
	return counts
}

// template returns the configuration that a group gets with the topic: that of a leader.
func (l *Layout) template() body.TopicConfig {
	for _, q := range l.Queues {
		if c, ok := l.Stored[q.Leader()]; ok {
			return c.TopicConfig
		}
	}
	c := *cmp.Or(l.initial, &body.TopicConfig{Perm: rocketmq.PermReadWrite, TopicFilterType: "SINGLE_TAG"})
	c.TopicName = l.Topic
	return c
}

// Mapping returns what a group is to store so that the queues are as in want.
//
// It has the lists of all queues, where Apache's tool sends those that concern the group. Any one
// group then knows which others exist, and can pass on a request for any queue.
func (l *Layout) Mapping(group string, want []Queue, epoch int64) body.TopicConfigAndQueueMapping {
	c, ok := l.Stored[group]
	if !ok {
		c.TopicConfig = l.template()
	}
	c.ReadQueueNums = l.physicalCounts(want)[group]
	c.WriteQueueNums = c.ReadQueueNums
	c.MappingDetail = &body.TopicQueueMappingDetail{
		TopicQueueMappingInfo: body.TopicQueueMappingInfo{
			BrokerName: group, Topic: l.Topic, Scope: l.Scope, Epoch: epoch, TotalQueues: int32(len(want)),
		},
		HostedQueues: map[int32][]Item{},
	}
	for id, q := range want {
		if len(q) > 0 {
			c.MappingDetail.HostedQueues[int32(id)] = q
		}
	}
	return c
}

// Topic sums up a static topic.
type Topic struct {
	Name       string
	Leaders    []string // The groups that lead queues, sorted.
	Holders    []string // The groups that hold older items, sorted. They may lead queues too.
	Unfinished bool     // A remapping was interrupted, or is running.
	Layout     *Layout
}

func (l *Layout) summary() Topic {
	leaders := map[string]bool{}
	holders := map[string]bool{}
	for _, q := range l.Queues {
		for i, item := range q {
			if i == len(q)-1 {
				leaders[item.BrokerName] = true
			} else {
				holders[item.BrokerName] = true
			}
		}
	}
	return Topic{
		Name: l.Topic, Leaders: slices.Sorted(maps.Keys(leaders)), Holders: slices.Sorted(maps.Keys(holders)),
		Unfinished: l.Unfinished() != "", Layout: l,
	}
}

// AddLogicalRanges adds the logical queues to a table of the physical ones, as Apache's tool does.
func (l *Layout) AddLogicalRanges(table map[body.MessageQueue]body.TopicOffset) {
	for id, q := range l.Queues {
		var sum body.TopicOffset
		known := len(q) > 0
		empty := true
		for _, item := range q {
			held, ok := table[physicalQueue(l.Topic, item)]
			known = known && ok
			if item.LogicOffset == undecided {
				break
			}
			if delta := item.LogicOffset - item.StartOffset; empty {
				sum.MinOffset, empty = held.MinOffset+delta, held.MinOffset >= held.MaxOffset
			}
			sum.MaxOffset = held.MaxOffset + item.LogicOffset - item.StartOffset
			sum.LastUpdateTimestamp = max(sum.LastUpdateTimestamp, held.LastUpdateTimestamp)
		}
		if known {
			name := cluster.StaticBrokerName(l.Scope)
			table[body.MessageQueue{Topic: l.Topic, BrokerName: name, QueueID: int32(id)}] = sum
		}
	}
}
