// Package redeliver decides whether one message can be sent to one consumer group again.
//
// The copy takes the way of a resent dead letter, through the group's retry topic, which no other
// group reads. It keeps the message's id. A group gets only what it could have got from the topic.
package redeliver

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/find"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
)

// Plan finds the one message with an id or a key, and checks that a group would receive it. The
// topic may be empty. Plan changes nothing; Client.Redeliver carries its result out.
func Plan(ctx context.Context, c *adminclient.Client, group, topic, id string) (*adminclient.Redelivery, error) {
	if group == "" {
		return nil, errors.New("the name of the consumer group is empty")
	}
	if rocketmq.IsGroupTopic(topic) { // A retry or a dead letter stands for its original.
		topic = ""
	}
	report, err := find.Search(ctx, c, find.Query{Group: group, Topic: topic, Key: id})
	if err != nil {
		return nil, err
	}
	report.Matches = atOffsetID(report.Matches, group, id)
	match, err := only(report, id)
	if err != nil {
		return nil, err
	}
	brokers, err := c.OneBrokerPerGroup(ctx)
	if err != nil {
		return nil, err
	}
	state := stateIn(match, group)
	if err := Obstacle(match, state); err != nil {
		return nil, err
	}
	m, err := loadAlike(ctx, c, brokers, report.Matches, group)
	if err != nil {
		return nil, err
	}
	plan, err := c.PlanRedelivery(ctx, group, match.Topic, m)
	if err != nil {
		return nil, err
	}
	plan.Warnings = append(plan.Warnings, warnings(report, state)...)
	isDead := state.State == adminext.Dead || state.State == adminext.Dismissed
	if at := state.Copy; isDead && at != nil {
		b, err := brokerOf(brokers, *at)
		if err != nil {
			return nil, err
		}
		queue := b.Queue(at.StoredIn, at.QueueID)
		plan.DeadLetter = &adminclient.Span{Queue: queue, Begin: at.Offset, End: at.Offset + 1}
	}
	return plan, nil
}

// atOffsetID keeps the match that an offset id names. Its search also finds the others with the same id.
func atOffsetID(matches []find.Match, group, id string) []find.Match {
	_, position, err := message.ParseID(id)
	if err != nil {
		return matches
	}
	for i, m := range matches {
		at := stateIn(&m, group).Copy
		namesCopy := at != nil && at.Position == position
		if m.Position == position || namesCopy {
			return matches[i : i+1]
		}
	}
	return matches
}

// only returns the match of a search that has found one message, which may be stored several times.
func only(report *find.Report, id string) (*find.Match, error) {
	if len(report.Matches) == 0 {
		if len(report.Gaps) > 0 {
			return nil, fmt.Errorf("the message was not found, but %v", find.DescribeGap(report.Gaps[0]))
		}
		return nil, fmt.Errorf("no message has the id or key %.60q", id)
	}
	chosen := &report.Matches[0]
	for i, m := range report.Matches {
		if m.ID != chosen.ID {
			return nil, errors.New("several messages have this key; give an id, which castor find shows")
		}
		if m.Topic != chosen.Topic {
			return nil, errors.New("several topics have a message with this id; give the topic")
		}
		if slices.ContainsFunc(m.Groups, func(g find.GroupState) bool { return g.State == adminext.Dead }) {
			chosen = &report.Matches[i]
		}
	}
	return chosen, nil
}

func stateIn(m *find.Match, group string) find.GroupState {
	if i := slices.IndexFunc(m.Groups, func(g find.GroupState) bool { return g.Group == group }); i >= 0 {
		return m.Groups[i]
	}
	return find.GroupState{Group: group, Reason: adminext.Unsubscribed}
}

// Obstacle returns what the states of a message have against sending it to a group again, or nil.
func Obstacle(m *find.Match, g find.GroupState) error {
	hasCopy := g.Copy != nil && g.State != adminext.Expired
	switch {
	case m.State != adminext.Stored && !hasCopy:
		return fmt.Errorf("only a message in its topic can be sent again, and this one is %q", m.State)
	case g.Reason == adminext.Broadcast:
		return adminclient.ErrBroadcasts
	case g.Reason == adminext.Unsubscribed || g.Reason == adminext.NotStarted:
		return adminclient.ErrUnsubscribed
	case g.State == adminext.Filtered:
		return adminclient.FilteredError(g.Filter)
	}
	return nil
}

func warnings(report *find.Report, g find.GroupState) (list []string) {
	if g.State.Awaited() || g.State == adminext.InFlight || g.State == adminext.Resent {
		list = append(list, "another delivery of it is still under way, so the consumer group may get it twice")
	}
	for _, gap := range report.Gaps {
		if gap.Cause != adminext.Unsupported {
			list = append(list, fmt.Sprintf("%s was not searched in full; a dead letter there stays open", gap.Broker))
		}
	}
	return slices.Compact(list)
}

// loadAlike reads the message of some matches, of which one has no Obstacle. It fails if their
// producer has given the same id to different bodies.
func loadAlike(
	ctx context.Context, c *adminclient.Client, brokers []adminclient.Broker, matches []find.Match, group string,
) (first *adminclient.Message, _ error) {
	for _, match := range matches {
		state := stateIn(&match, group)
		if Obstacle(&match, state) != nil {
			continue
		}
		at := match.Place
		if match.State != adminext.Stored {
			at = *state.Copy
		}
		b, err := brokerOf(brokers, at)
		if err != nil {
			return nil, err
		}
		switch m, err := c.MessageAt(ctx, b, at.StoredIn, at.Position); {
		case err != nil:
			return nil, err
		case first == nil:
			first = m
		case !bytes.Equal(m.Record.Body(), first.Record.Body()):
			return nil, fmt.Errorf("different messages have this id; the newest is also %s", first.OffsetID())
		}
	}
	return first, nil
}

func brokerOf(brokers []adminclient.Broker, at adminext.Place) (adminclient.Broker, error) {
	i := adminclient.IndexOf(brokers, at.Broker)
	if i < 0 {
		return adminclient.Broker{}, fmt.Errorf("the broker group %s has just left; try again", at.Broker)
	}
	return brokers[i], nil
}
