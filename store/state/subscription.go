package state

import (
	"maps"
	"slices"

	"github.com/castor-mq/castor/internal/base/codec"
)

// Subscription records how the last members of a consumer group have asked for a topic. It lasts as
// the group's offsets in that topic do.
type Subscription struct {
	// Assigned means that members have only ever chosen their queues themselves.
	Assigned bool
	// Pushed means that their client library fetches by itself, and commits what the application has taken.
	Pushed bool
	// Separate means that the group also had members which shared no topic with them.
	Separate bool
	// Starts is the result of EncodeStarts at the group's first subscription.
	Starts Starts
}

// Starts holds the offsets from which a consumer group is owed the queues of a topic.
type Starts string

// EncodeStarts takes the offsets by queue id.
func EncodeStarts(offsets map[int32]int64) Starts {
	var data []byte
	for _, id := range slices.Sorted(maps.Keys(offsets)) {
		data = codec.AppendInts(data, int64(id), offsets[id])
	}
	return Starts(data)
}

// Decode returns the offsets by queue id. A queue that is missing or cannot be read starts at 0.
func (s Starts) Decode() map[int32]int64 {
	offsets := map[int32]int64{}
	for r := codec.NewReader([]byte(s), ErrMalformed); r.Len() > 0 && r.Err() == nil; {
		id := int32(r.Int())
		offsets[id] = r.Int()
	}
	return offsets
}

// SubscriptionPut replaces a subscription. It needs format level 6.
func SubscriptionPut(group, topic string, s Subscription) Change {
	var flags byte
	for bit, isSet := range [...]bool{s.Assigned, s.Pushed, s.Separate} {
		if isSet {
			flags |= 1 << bit
		}
	}
	return Change{Kind: KindSubscriptionPut, Group: group, Topic: topic, Data: string([]byte{flags}) + string(s.Starts)}
}

// Subscription returns the subscription of a group to a topic. It does not allocate.
func (t *Tables) Subscription(group, topic string) (_ Subscription, ok bool) {
	data, _ := getRow(&t.subscriptions, key{first: group, second: topic})
	if data == "" {
		return Subscription{}, false
	}
	return Subscription{data[0]&1 != 0, data[0]&2 != 0, data[0]&4 != 0, Starts(data[1:])}, true
}

// SubscribedTopics returns the sorted topics to which a group has a Subscription.
func (t *Tables) SubscribedTopics(group string) []string {
	return list(&t.subscriptions, group, "", func(e entry[string]) string { return e.key.second })
}

// SubscribedQueues returns the sum of the queues of each topic, times the groups that subscribe to it or
// have offsets in it. Its time grows with the number of those topics.
func (t *Tables) SubscribedQueues() (n int64) {
	readers := map[string]int{}
	for _, index := range []*nameIndex{t.subscriptions.rows.names, t.offsets.rows.names} {
		index.mu.RLock()
		for name, groups := range index.lists[1] {
			if _, stored := t.Topic(name); stored {
				readers[name] = max(readers[name], len(groups))
			}
		}
		index.mu.RUnlock()
	}
	for name, groups := range readers {
		if topic, ok := t.Topic(name); ok {
			n += int64(groups) * int64(max(topic.ReadQueueNums, topic.WriteQueueNums))
		}
	}
	return n
}

// HasOffsets reports whether a group has an offset in any queue of a topic.
func (t *Tables) HasOffsets(group, topic string) bool {
	index := t.offsets.rows.names
	index.mu.RLock()
	defer index.mu.RUnlock()
	return index.pairs[[2]string{group, topic}] != nil
}

// subscriptionRows returns the rows of SubscriptionPut and FilteredPut with these names. An empty one stands for all.
func (t *Tables) subscriptionRows(group, topic string) []Change {
	as := func(kind Kind) func(entry[string]) Change {
		return func(e entry[string]) Change {
			return Change{Kind: kind, Group: e.key.first, Topic: e.key.second, QueueID: e.key.queueID, Data: e.value}
		}
	}
	return append(list(&t.subscriptions, group, topic, as(KindSubscriptionPut)),
		list(&t.filtered, group, topic, as(KindFilteredPut))...)
}

// Unsubscribe removes all rows of a group in a topic, apart from its notes. It needs format level 7.
func Unsubscribe(group, topic string) Change {
	return Change{Kind: KindUnsubscribe, Group: group, Topic: topic}
}

func (t *Tables) removeProgress(group, topic string, timeMs int64) {
	for _, k := range []Kind{KindOffsetPut, KindResetPut, KindLockPut, KindSubscriptionPut, KindFilteredPut} {
		t.removeAll(k, group, topic, timeMs)
	}
}

// FilteredPut says that a group's filter has rejected all messages in [begin, end) of a queue. An empty range
// removes the row. It needs format level 7.
func FilteredPut(group, topic string, queueID int32, begin, end int64) Change {
	c := Change{Kind: KindFilteredPut, Group: group, Topic: topic, QueueID: queueID}
	if begin < end {
		c.Data = string(codec.AppendInts(nil, begin, end))
	}
	return c
}

// Filtered returns the range of a FilteredPut, or an empty one.
func (t *Tables) Filtered(group, topic string, queueID int32) (begin, end int64) {
	if data, ok := getRow(&t.filtered, key{group, topic, queueID}); ok {
		r := codec.NewReader([]byte(data), ErrMalformed)
		return r.Int(), r.Int()
	}
	return 0, 0
}

// PastFiltered returns the end of that range if it holds an offset, and otherwise the offset.
func (t *Tables) PastFiltered(group, topic string, queueID int32, offset int64) int64 {
	if begin, end := t.Filtered(group, topic, queueID); begin <= offset {
		return max(offset, end)
	}
	return offset
}
