package messaging

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
)

// noteReceive tells all brokers of a simple consumer when its application first asks for messages. From then
// on, they keep the messages that only its filter takes from the other members of its group.
// It also tells them of a new topic or filter, which the client's settings bring only minutes later.
func (s *session) noteReceive(req *mqv2.ReceiveMessageRequest) error {
	isFirst := !s.called.Swap(true)
	ch := s.channel.Load()
	if ch == nil {
		return nil
	}
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if !ch.isSimpleLocked() || ch.left {
		return nil
	}
	if isFirst {
		ch.timer.Reset(0)
	}
	p, err := ch.profile.withFilterOf(req)
	if err != nil || p == ch.profile {
		return err
	}
	if !ch.chargeLocked(max(0, ch.amended+p.size()-ch.profile.size())) {
		return overLimit(ch.call.owner, limits.RequestBytes)
	}
	ch.profile = p
	ch.timer.Reset(0)
	return nil
}

// chargeLocked sets amended, and reports whether there was room for that.
func (ch *channel) chargeLocked(amended int) bool {
	if amended < ch.amended {
		ch.service.Requests.Release(ch.call.owner, ch.amended-amended)
	} else if amended > ch.amended && !ch.service.Requests.Take(ch.call.owner, amended-ch.amended) {
		return false
	}
	ch.amended = amended
	return true
}

// size estimates the memory of a profile. A subscription has five fields.
func (p *profile) size() int { return proto.Size(p.settings) + len(p.topics)*5*fieldSize }

// withFilterOf returns the profile with the topic and filter of a receive. That is p itself if nothing changes.
func (p *profile) withFilterOf(req *mqv2.ReceiveMessageRequest) (*profile, error) {
	sub := p.settings.GetSubscription()
	i := slices.Index(p.topics, req.MessageQueue.Topic.Name)
	if sub.GetGroup().GetName() != req.Group.Name {
		return p, nil
	}
	if i >= 0 && sub.Subscriptions[i].Expression.GetExpression() == req.FilterExpression.GetExpression() {
		return p, nil
	}
	settings := proto.CloneOf(p.settings)
	sub = settings.GetSubscription()
	entry := proto.CloneOf(&mqv2.SubscriptionEntry{Topic: req.MessageQueue.Topic, Expression: req.FilterExpression})
	if i < 0 {
		sub.Subscriptions = append(sub.Subscriptions, entry)
	} else {
		sub.Subscriptions[i] = entry
	}
	return newProfile(settings, p)
}
