package session

import (
	"slices"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/state"
)

// This file records how consumer groups ask for topics, so that the account knows what they are owed
// while they are offline, and before they have read anything.

// assigns reports whether the members choose their queues themselves. It accepts a nil receiver.
func (s *Settings) assigns() bool {
	return s != nil && s.ConsumeType == body.ConsumeActively && len(s.Subscriptions) == 0
}

// LastSubscription returns how a group has last asked for a topic. Without a record, its online
// members tell. They say nothing about a retry topic, which never has a record.
func (r *Registry) LastSubscription(group, topic string) state.Subscription {
	if s, ok := r.deps.Tables.Subscription(group, topic); ok || message.IsRetryTopic(topic) {
		return s
	}
	return state.Subscription{Assigned: r.Group(group).Settings().assigns()}
}

// records reports whether a group's subscription to a topic belongs in the replicated state.
func (r *Registry) records(group, topic string, s *Settings) bool {
	if r.deps.Journal.Forked() { // The row needs the real log in place of an acting master's side log.
		return false
	}
	// The members of a broadcast keep their own offsets, so the broker owes their group nothing.
	isOwedMessages := s.Model != body.Broadcasting && !rocketmq.IsSystemGroup(group)
	if !isOwedMessages || message.IsRetryTopic(topic) {
		return false
	}
	// Light message queues and their groups exist by their names alone, and get no rows.
	return !r.deps.Meta.IsImpliedGroup(group) && r.deps.Meta.IsStored(topic)
}

// subscriptionChanges returns the changes that record the subscriptions of an online group. It runs for
// each heartbeat, because a topic can be newer than its subscription. One for which the owner has no
// room is left to a later heartbeat, so that the member keeps its other topics.
func (r *Registry) subscriptionChanges(g *Group, s *Settings, o limits.Owner) (changes []state.Change) {
	for topic := range s.Subscriptions {
		old, known := r.deps.Tables.Subscription(g.name, topic)
		next := state.Subscription{Pushed: s.pushed, Separate: s.split, Starts: old.Starts}
		isRecorded := known && next == old
		if isRecorded || !r.records(g.name, topic, s) {
			continue
		}
		if !known && r.deps.Meta.AdmitSubscription(o, g.name, topic) != nil {
			continue
		}
		// Only the first subscription sets the start. If a later one moved it, the messages in
		// between would no longer be owed. An assignment is no subscription, and has set none.
		if !known || old.Assigned {
			from := s.From
			if config := r.deps.Meta.Topic(topic); config != nil && schema.NamesReader(config.Attributes, g.name) {
				from = body.ConsumeFromFirstOffset
			}
			next.Starts = r.deps.FirstOffsets(topic, from)
		}
		changes = append(changes, state.SubscriptionPut(g.name, topic, next))
	}
	return changes
}

// awaitedTopics returns the new value of presence.Awaited.
func (r *Registry) awaitedTopics(group string, s *Settings, before []string) (topics []string) {
	if s.Model == body.Broadcasting || !r.takesNotes(group) {
		return nil
	}
	for topic := range s.Subscriptions {
		_, isRecorded := r.deps.Tables.Subscription(group, topic)
		isMissing := r.deps.Meta.Topic(topic) == nil || slices.Contains(before, topic)
		if isMissing && !isRecorded && !message.IsRetryTopic(topic) && meta.ValidateTopic(topic) == nil {
			topics = append(topics, topic)
		}
	}
	slices.Sort(topics)
	return topics[:min(len(topics), maxAwaitedTopics)]
}

// recordAwaited records the subscriptions of an offline group to the awaited topics that exist by now, and returns the
// others. The group is owed such a topic from its beginning.
func (r *Registry) recordAwaited(term *journal.Term, group string, awaited []string) []string {
	return slices.DeleteFunc(slices.Clone(awaited), func(topic string) bool {
		if _, isRecorded := r.deps.Tables.Subscription(group, topic); isRecorded {
			return true
		}
		if !r.deps.Meta.IsStored(topic) || r.deps.Journal.Forked() {
			return false
		}
		owner, _ := r.deps.Tables.Owner(state.OwnedGroup, group)
		if r.deps.Meta.AdmitSubscription(owner, group, topic) != nil {
			return false
		}
		return r.appendChanges(term, state.SubscriptionPut(group, topic, state.Subscription{})) == nil
	})
}

// recordAssignments records the topics that a group reads, and to which it has never subscribed.
func (r *Registry) recordAssignments(term *journal.Term, group string, s *Settings, withOffsets []string) {
	if !s.assigns() {
		return
	}
	next := state.Subscription{Assigned: true}
	for _, topic := range withOffsets {
		old, known := r.deps.Tables.Subscription(group, topic)
		hasSubscribed := known && !old.Assigned
		if !hasSubscribed && old != next && r.records(group, topic, s) {
			// The next round repairs a failure.
			_ = r.appendChanges(term, state.SubscriptionPut(group, topic, next))
		}
	}
}

// recordReplacement clears the mark Separate from the topics of former members. Members that share
// no topic look like two applications in one consumer group. If one side shuts down soon after the
// other has joined, they were the old and the new release of one application instead.
func (r *Registry) recordReplacement(term *journal.Term, group string, former map[string]*Subscription) {
	for topic := range former {
		if s, _ := r.deps.Tables.Subscription(group, topic); s.Separate && !r.deps.Journal.Forked() {
			s.Separate = false
			// After a failure the topic raises alerts.
			_ = r.appendChanges(term, state.SubscriptionPut(group, topic, s))
		}
	}
}

// appendChanges logs changes for which nobody waits. The caller calls flush after its last group,
// so that all share a sync.
func (r *Registry) appendChanges(term *journal.Term, changes ...state.Change) error {
	defer r.unflushed.Store(true)
	return term.AppendBody(state.Append(nil, changes...), nil)
}

func (r *Registry) flush() {
	if r.unflushed.Swap(false) {
		r.deps.Journal.Flush()
	}
}
