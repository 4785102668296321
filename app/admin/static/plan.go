package static

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
)

// The numbers of Java's TopicQueueMappingUtils.
const (
	offsetBlock = 10000
	epochStepMs = 1000
)

// NextEpoch returns the epoch of the next change. It rises also if the tool's clock is behind.
func (l *Layout) NextEpoch(nowMs int64) int64 { return max(l.Epoch+epochStepMs, nowMs) }

// nextLogicOffset returns where an item begins whose predecessor ends at a physical offset. The gap
// has room for messages that the predecessor's group had accepted and not yet stored.
func nextLogicOffset(previous Item, end int64) int64 {
	end = previous.LogicOffset + max(end-previous.StartOffset, 0)
	return ((end+offsetBlock/2)/offsetBlock + 1) * offsetBlock
}

// assign returns the queues with the given leaders. Each change takes a physical queue that was
// never in use, because consumers' offsets in an old one would hide the new messages.
func (l *Layout) assign(leaders []string) []Queue {
	next := l.physicalCounts(nil)
	want := make([]Queue, len(leaders))
	copy(want, l.Queues)
	for id, group := range leaders {
		if want[id].Leader() == group {
			continue
		}
		item := Item{
			BrokerName: group, QueueID: next[group], Gen: want[id].last().Gen + 1,
			EndOffset: -1, TimeOfStart: -1, TimeOfEnd: -1,
		}
		if len(want[id]) > 0 {
			item.LogicOffset = undecided
		}
		next[group]++
		want[id] = append(slices.Clone(want[id]), item)
	}
	return want
}

// leaders returns the leader of each of n queues, or "" if it has none, and the groups' counts.
func (l *Layout) leaders(n int) ([]string, map[string]int) {
	leaders := make([]string, n)
	counts := map[string]int{}
	for id, q := range l.Queues {
		leaders[id] = q.Leader()
		counts[q.Leader()]++
	}
	return leaders, counts
}

// fill gives each queue without a leader to the group that leads the fewest.
func fill(leaders []string, counts map[string]int, groups []string) {
	for id, leader := range leaders {
		if leader == "" {
			leaders[id] = slices.MinFunc(groups, func(a, b string) int {
				return cmp.Or(counts[a]-counts[b], cmp.Compare(a, b))
			})
			counts[leaders[id]]++
		}
	}
}

// Spread plans to give the groups equal shares of the queues, with as few moves as possible.
func (l *Layout) Spread(groups []string) ([]Queue, error) {
	if len(l.Queues) == 0 {
		return nil, fmt.Errorf("there is no static topic %q", l.Topic)
	}
	groups = slices.Compact(slices.Sorted(slices.Values(groups)))
	if len(groups) == 0 {
		return nil, errors.New("no broker group is named to lead the queues of the static topic")
	}
	leaders, counts := l.leaders(len(l.Queues))
	// The groups that lead the most now get the larger shares.
	slices.SortStableFunc(groups, func(a, b string) int { return counts[b] - counts[a] })
	shares := map[string]int{}
	kept := map[string]int{}
	for i, group := range groups {
		shares[group] = (len(leaders) + len(groups) - 1 - i) / len(groups)
	}
	for id, group := range leaders {
		if kept[group] < shares[group] {
			kept[group]++
		} else {
			leaders[id] = ""
		}
	}
	fill(leaders, kept, groups)
	return l.assign(leaders), nil
}

// Grow plans to raise the number of queues. The new ones go to the groups that lead the fewest,
// among the given ones and the present leaders.
func (l *Layout) Grow(total int, groups []string) ([]Queue, error) {
	switch {
	case total < 1 || total > rocketmq.MaxStaticQueues:
		return nil, fmt.Errorf("a static topic has from 1 to %d queues, not %d", rocketmq.MaxStaticQueues, total)
	case total < len(l.Queues):
		return nil, fmt.Errorf("%q has %d queues, and that number cannot decrease", l.Topic, len(l.Queues))
	case len(groups) == 0:
		return nil, errors.New("no broker group is named to lead the queues of the static topic")
	}
	leaders, counts := l.leaders(total)
	fill(leaders, counts, slices.Concat(groups, l.summary().Leaders))
	return l.assign(leaders), nil
}

// Follow plans to give the queues the leaders that they have in a saved layout. A queue that has
// moved since then goes back only if undo is set. It does so with a further item, because the one
// that the saved list lacks may have messages.
func (l *Layout) Follow(saved *Layout, undo bool) ([]Queue, error) {
	if len(saved.Queues) == 0 {
		return nil, fmt.Errorf("the mapping file maps no queue of %q", l.Topic)
	}
	known := *l
	known.Queues = make([]Queue, max(len(l.Queues), len(saved.Queues)))
	copy(known.Queues, l.Queues)
	leaders, _ := known.leaders(len(known.Queues))
	for id, q := range saved.Queues {
		have := known.Queues[id]
		switch {
		case len(q) == 0:
			return nil, fmt.Errorf("the mapping file does not map the queue %d", id)
		case len(have) == 0:
			known.Queues[id] = q
		case have.Leader() != q.Leader() && have.last().Gen >= q.last().Gen && !undo:
			return nil, fmt.Errorf("the queue %d has moved to %s since the file was written; "+
				"-fr true moves it back to %s", id, have.Leader(), q.Leader())
		}
		leaders[id] = q.Leader()
	}
	want := known.assign(leaders)
	return want, checkDistinct(l.Topic, want)
}

// Moves counts the queues to which want gives another leader, or whose move it finishes.
func (l *Layout) Moves(want []Queue) (n int) {
	for id, q := range l.Queues {
		if len(q) == 0 {
			continue
		}
		if q.Leader() != want[id].Leader() || q.last().LogicOffset == undecided {
			n++
		}
	}
	return n
}

// staticWrite is one UPDATE_AND_CREATE_STATIC_TOPIC.
type staticWrite struct {
	body.TopicConfigAndQueueMapping
	force bool
}

func (l *Layout) write(group string, queues []Queue, epoch int64) staticWrite {
	return staticWrite{l.Mapping(group, queues, epoch), len(l.contradicted(group, queues)) > 0}
}

// handover is the part of a change that comes before the ends of the old items can be read.
//
// Apache's tool begins by giving the receivers the highest epoch. Routes then name them while the
// givers still store, and a later message can get the lower offset. Here the givers keep the higher
// epoch until the fence, so one group stores a queue's messages wherever the tool stops.
type handover struct {
	create []staticWrite // New groups get the topic as it is. One that refuses has changed nothing.
	raise  []staticWrite // The givers get an epoch above that of the next step.
	stage  []staticWrite // The receivers get their new items.
	fence  []staticWrite // The givers stop storing, and pass sends on.
}

func (l *Layout) handover(want []Queue, epoch int64) (h handover) {
	givers := l.givers(want)
	receivers := l.receivers(want)
	staged := func(receiver string) []Queue {
		queues := slices.Clone(want)
		for id, q := range l.Queues {
			if len(q) > 0 && want[id].Leader() != receiver {
				queues[id] = q
			}
		}
		return queues
	}
	for _, group := range receivers {
		if _, ok := l.Stored[group]; !ok && len(givers) > 0 {
			h.create = append(h.create, l.write(group, l.Queues, l.Epoch))
		}
		h.stage = append(h.stage, l.write(group, staged(group), epoch-2))
	}
	for _, group := range givers {
		if len(receivers) > 0 && !slices.Contains(receivers, group) {
			h.raise = append(h.raise, l.write(group, staged(""), epoch-1))
		}
		h.fence = append(h.fence, l.write(group, want, epoch))
	}
	return h
}

// decide gives each undecided item its logical offset, from the ends of the physical queues.
func decide(topic string, want []Queue, ends map[body.MessageQueue]body.TopicOffset) ([]Queue, error) {
	want = slices.Clone(want)
	for id, q := range want {
		if q.last().LogicOffset != undecided {
			continue
		}
		previous := q[len(q)-2]
		end, ok := ends[physicalQueue(topic, previous)]
		if !ok {
			return nil, fmt.Errorf("%s does not report the end of its queue %d of %q",
				previous.BrokerName, previous.QueueID, topic)
		}
		want[id] = slices.Clone(q)
		want[id][len(q)-1].LogicOffset = nextLogicOffset(previous, end.MaxOffset)
	}
	return want, nil
}

// committed holds a topic's offsets: by consumer group, and then by physical queue.
type committed map[string]map[body.MessageQueue]int64

// hasOffset reports whether a consumer group has an offset in one of the items.
func hasOffset(topic string, items Queue, offsets map[body.MessageQueue]int64) bool {
	return slices.ContainsFunc(items, func(item Item) bool {
		_, ok := offsets[physicalQueue(topic, item)]
		return ok
	})
}

// carriedOffset is the beginning of an item, where a consumer group continues after a drop.
type carriedOffset struct {
	consumers string
	item      Item
}

// drop plans to remove the items of a group, and those before them. A consumer group whose only
// offset is in these would start anew, usually at the end, so it gets one in the next item.
func (l *Layout) drop(
	group string, ranges map[body.MessageQueue]body.TopicOffset, offsets committed,
) (want []Queue, carried []carriedOffset, _ error) {
	want = slices.Clone(l.Queues)
	for id, q := range l.Queues {
		if q.Leader() == group {
			return nil, nil, fmt.Errorf(
				"cannot remove the broker group from the static topic: %s still leads the queue %d of %q",
				group, id, l.Topic)
		}
		cut := len(q)
		for cut > 0 && q[cut-1].BrokerName != group {
			cut--
		}
		for _, item := range q[:cut] {
			if item.BrokerName == group {
				continue
			}
			if reason := unconsumed(physicalQueue(l.Topic, item), ranges, offsets); reason != "" {
				return nil, nil, fmt.Errorf("the queue %d of %q has messages on %s that precede those on %s, and %s",
					id, l.Topic, item.BrokerName, group, reason)
			}
		}
		for consumers, own := range offsets {
			if hasOffset(l.Topic, q[:cut], own) && !hasOffset(l.Topic, q[cut:], own) {
				carried = append(carried, carriedOffset{consumers, q[cut]})
			}
		}
		want[id] = q[cut:]
	}
	return want, carried, nil
}

// unconsumed tells who has yet to read the messages of an item, or returns "". An offset in a later
// item proves nothing, because POP consumers read several items at once.
func unconsumed(q body.MessageQueue, ranges map[body.MessageQueue]body.TopicOffset, offsets committed) string {
	held, ok := ranges[q]
	switch {
	case !ok:
		return "that broker group does not report their offsets"
	case held.MinOffset >= held.MaxOffset:
		return ""
	case len(offsets) == 0:
		return "no consumer group has read them"
	}
	late := ""
	for consumers, own := range offsets {
		if own[q] < held.MaxOffset {
			late = max(late, consumers)
		}
	}
	if late == "" {
		return ""
	}
	return fmt.Sprintf("the consumer group %q has not consumed them", late)
}
