package session

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// expiryInterval is how often Run looks for clients that stopped sending heartbeats.
const expiryInterval = 10 * time.Second

// Run notifies consumers of changes to their groups and expires silent clients, until ctx ends.
func (r *Registry) Run(ctx context.Context) error {
	tick := r.deps.Clock.NewTicker(expiryInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.wake:
			r.notifyChanged()
		case <-tick.C:
			r.Expire(r.deps.Clock.NowMs() - r.deps.Config().ChannelExpiredTimeout)
			r.recent.clear()
			r.notePresence()
		}
	}
}

// markChangedLocked queues a group for notifyChanged. Changes in quick succession are coalesced.
func (r *Registry) markChangedLocked(g *Group) {
	r.changed[g.name] = struct{}{}
	r.wake.Send()
}

// Rebalance tells the consumers of a topic to divide its queues anew.
func (r *Registry) Rebalance(topic string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, g := range r.consumers {
		if g.Subscription(topic) != nil {
			r.markChangedLocked(g)
		}
	}
}

// RebalanceGroup tells the members of a group to divide their queues anew.
func (r *Registry) RebalanceGroup(group string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if g := r.consumers[group]; g != nil {
		r.markChangedLocked(g)
	}
}

func (r *Registry) notifyChanged() {
	defer r.flush()
	r.mu.Lock()
	names := slices.Collect(maps.Keys(r.changed))
	clear(r.changed)
	r.mu.Unlock()
	for _, name := range names {
		g := r.Group(name)
		if g == nil {
			r.retireFilters(name)
			continue
		}
		if g.Broadcasting() || !r.notificationsEnabled(name) {
			continue
		}
		event := brokerapi.Event{
			Code:   code.NotifyConsumerIDsChanged,
			Header: &header.NotifyConsumerIdsChangedRequest{ConsumerGroup: name},
		}
		for _, m := range r.Consumers(name) {
			_ = m.Session.Notify(event) // A closed session is about to leave the group.
		}
	}
	for _, name := range names {
		r.noteDeparted(name)
	}
}

func (r *Registry) notificationsEnabled(group string) bool {
	g := r.deps.Meta.Group(group)
	groupAllows := g == nil || g.NotifyConsumerIdsChangedEnable
	return r.deps.Config().NotifyConsumerIdsChangedEnable && groupAllows
}
