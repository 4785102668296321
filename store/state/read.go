package state

import (
	"slices"

	"github.com/castor-mq/castor/remoting/body"
)

// The lookups do not allocate and accept strings that alias a buffer.

// QueueOffset is an offset of a group in a queue: a consumer offset or a pending reset.
type QueueOffset struct {
	Group, Topic string
	QueueID      int32
	Offset       int64
}

// Lock says who consumes a queue in order, and until when (ms since 1970). A lock lasts until it is deleted or replaced:
// whoever looks compares ExpiresMs with the time.
type Lock struct {
	Group, Topic string
	QueueID      int32
	ClientID     string
	ExpiresMs    int64
}

// ForbiddenBits tells what a group must not do with a topic.
type ForbiddenBits struct {
	Group, Topic string
	Bits         int32
}

// Topic returns the configuration of a topic, which must not be modified.
func (t *Tables) Topic(name string) (*body.TopicConfig, bool) {
	return getRow(&t.topics, key{first: name})
}

// Topics returns all topics by name.
func (t *Tables) Topics() []*body.TopicConfig { return list(&t.topics, "", "", valueOf) }

// Group returns the configuration of a consumer group, which must not be modified.
func (t *Tables) Group(name string) (*body.SubscriptionGroupConfig, bool) {
	return getRow(&t.groups, key{first: name})
}

// Groups returns all groups by name.
func (t *Tables) Groups() []*body.SubscriptionGroupConfig { return list(&t.groups, "", "", valueOf) }

// TopicsAndGroups returns the number of topics and consumer groups together.
func (t *Tables) TopicsAndGroups() int { return t.topics.rows.count() + t.groups.rows.count() }

// OffsetsAndSubscriptions returns the numbers of consumer offsets and of recorded subscriptions.
func (t *Tables) OffsetsAndSubscriptions() (offsets, subscriptions int) {
	return t.offsets.rows.count(), t.subscriptions.rows.count()
}

// OtherRows returns the number of the request modes, read bans, pending resets and locks.
func (t *Tables) OtherRows() int {
	return t.modes.rows.count() + t.forbidden.rows.count() + t.resets.rows.count() + t.locks.rows.count()
}

// Offset returns the consumer offset of a group in a queue.
func (t *Tables) Offset(group, topic string, queueID int32) (int64, bool) {
	cell, ok := getRow(&t.offsets, key{group, topic, queueID})
	if !ok {
		return 0, false
	}
	return cell.value.Load(), true
}

// OffsetsOfGroup returns the consumer offsets of a group by topic and queue.
func (t *Tables) OffsetsOfGroup(group string) []QueueOffset {
	if group == "" {
		return nil
	}
	return list(&t.offsets, group, "", consumerOffset)
}

// OffsetsOfTopic returns the consumer offsets in a topic by group and queue.
func (t *Tables) OffsetsOfTopic(topic string) []QueueOffset {
	if topic == "" {
		return nil
	}
	return list(&t.offsets, "", topic, consumerOffset)
}

// AllOffsets returns all consumer offsets by group, topic and queue.
func (t *Tables) AllOffsets() []QueueOffset { return list(&t.offsets, "", "", consumerOffset) }

// Reset returns the pending offset reset of a group in a queue.
func (t *Tables) Reset(group, topic string, queueID int32) (int64, bool) {
	return getRow(&t.resets, key{group, topic, queueID})
}

// Resets returns all pending resets by group, topic and queue.
func (t *Tables) Resets() []QueueOffset {
	return list(&t.resets, "", "", func(e entry[int64]) QueueOffset {
		return QueueOffset{e.key.first, e.key.second, e.key.queueID, e.value}
	})
}

// Lock returns the lock of a queue, expired or not.
func (t *Tables) Lock(group, topic string, queueID int32) (Lock, bool) {
	return getRow(&t.locks, key{group, topic, queueID})
}

// Locks returns all locks by group, topic and queue.
func (t *Tables) Locks() []Lock { return list(&t.locks, "", "", valueOf) }

// LocksOfGroup returns the locks of a group by topic and queue.
func (t *Tables) LocksOfGroup(group string) []Lock {
	if group == "" {
		return nil
	}
	return list(&t.locks, group, "", valueOf)
}

// DelayOffset returns how far the messages of a delay level are delivered.
func (t *Tables) DelayOffset(level int32) (int64, bool) {
	return getRow(&t.delays, key{queueID: level})
}

// DelayOffsets returns the delay offsets by level.
func (t *Tables) DelayOffsets() map[int32]int64 {
	offsets := make(map[int32]int64)
	for _, e := range entriesOf(&t.delays, "", "") {
		offsets[e.key.queueID] = e.value
	}
	return offsets
}

// RequestMode tells how a group gets the messages of a topic. The answer must not be modified.
func (t *Tables) RequestMode(topic, group string) (*body.SetMessageRequestModeRequestBody, bool) {
	return getRow(&t.modes, key{first: topic, second: group})
}

// RequestModes returns all request modes by topic and group.
func (t *Tables) RequestModes() []*body.SetMessageRequestModeRequestBody {
	return list(&t.modes, "", "", valueOf)
}

// Filter returns the filter of a group for a topic. It must not be modified.
func (t *Tables) Filter(topic, group string) (*Filter, bool) {
	return getRow(&t.filters, key{first: topic, second: group})
}

// FiltersOfGroup returns a group's filters by topic.
func (t *Tables) FiltersOfGroup(group string) []*Filter {
	if group == "" {
		return nil
	}
	return slices.DeleteFunc(list(&t.filters, "", group, valueOf), isNote)
}

// Filters returns all filters by topic and group.
func (t *Tables) Filters() []*Filter {
	return slices.DeleteFunc(list(&t.filters, "", "", valueOf), isNote)
}

// Forbidden returns the bits of what a group must not do with a topic.
func (t *Tables) Forbidden(group, topic string) int32 {
	bits, _ := getRow(&t.forbidden, key{first: group, second: topic})
	return bits
}

// AllForbidden returns what is forbidden at all, by group and topic.
func (t *Tables) AllForbidden() []ForbiddenBits {
	return list(&t.forbidden, "", "", func(e entry[int32]) ForbiddenBits {
		return ForbiddenBits{e.key.first, e.key.second, e.value}
	})
}

// DeletedBefore returns the log offset before which the topic's records belong to a deleted topic of that name.
func (t *Tables) DeletedBefore(topic string) (int64, bool) {
	return getRow(&t.deleted, key{first: topic})
}

// Deletions returns the rows of DeletedBefore.
func (t *Tables) Deletions() []Change {
	return list(&t.deleted, "", "", func(e entry[int64]) Change { return DeletedBefore(e.key.first, e.value) })
}

// Changes returns, for every row, the change that puts it, by kind and key. Applied to empty tables they make the same
// rows.
func (t *Tables) Changes() []Change {
	var out []Change
	out = append(out, list(&t.topics, "", "", func(e entry[*body.TopicConfig]) Change { return TopicPut(e.value) })...)
	out = append(out, list(&t.groups, "", "", func(e entry[*body.SubscriptionGroupConfig]) Change { return GroupPut(e.value) })...)
	for _, o := range t.AllOffsets() {
		out = append(out, OffsetPut(o.Group, o.Topic, o.QueueID, o.Offset))
	}
	for _, o := range t.Resets() {
		out = append(out, ResetPut(o.Group, o.Topic, o.QueueID, o.Offset))
	}
	for _, l := range t.Locks() {
		out = append(out, LockPut(l.Group, l.Topic, l.QueueID, l.ClientID, l.ExpiresMs))
	}
	out = append(out, list(&t.delays, "", "", func(e entry[int64]) Change { return DelayOffsetPut(e.key.queueID, e.value) })...)
	for _, m := range t.RequestModes() {
		out = append(out, RequestModePut(m))
	}
	for _, f := range list(&t.filters, "", "", valueOf) {
		out = append(out, FilterPut(f))
	}
	for _, f := range t.AllForbidden() {
		out = append(out, ForbiddenPut(f.Group, f.Topic, f.Bits))
	}
	out = append(out, t.Deletions()...)
	out = append(out, t.ColdReadLimits()...)
	for _, m := range t.QueueMappings() {
		out = append(out, QueueMappingPut(m))
	}
	for _, e := range entriesOf(&t.carried, "", "") {
		out = append(out, CarriedPut(e.key.first, e.key.queueID, e.value.offset, e.value.receiver))
	}
	for _, e := range entriesOf(&t.expired, "", "") {
		out = append(out, ExpiredPut(e.key.first, e.key.queueID, e.value))
	}
	out = append(out, t.keepFromRows("")...)
	out = append(out, t.Graces()...)
	for _, e := range entriesOf(&t.emptied, "", "") {
		out = append(out, EmptiedPut(e.key.first, e.key.queueID, e.value))
	}
	if offset, found := t.LogExpired(); found {
		out = append(out, LogExpiredPut(offset))
	}
	for _, e := range entriesOf(&t.settings.values, "", "") {
		out = append(out, SettingPut(e.key.first, e.value))
	}
	out = append(out, t.History()...)
	out = append(out, t.Processes()...)
	out = append(out, t.Kept("")...)
	for _, e := range entriesOf(&t.restored, "", "") {
		out = append(out, Change{Kind: KindRestoredPut, Topic: e.key.first, Data: e.value})
	}
	out = append(out, t.subscriptionRows("", "")...)
	for _, e := range entriesOf(&t.owners, "", "") {
		out = append(out, OwnerPut(Owned(e.key.queueID), e.key.first, e.value))
	}
	return out
}

// list returns what of makes of the rows with these names, in the order of their keys. An empty name stands for all.
func list[V, R any](t *table[V], first, second string, of func(entry[V]) R) []R {
	entries := entriesOf(t, first, second)
	out := make([]R, len(entries))
	for i := range entries {
		out[i] = of(entries[i])
	}
	return out
}

func valueOf[V any](e entry[V]) V { return e.value }

func consumerOffset(e entry[*offsetCell]) QueueOffset {
	return QueueOffset{e.key.first, e.key.second, e.key.queueID, e.value.value.Load()}
}
