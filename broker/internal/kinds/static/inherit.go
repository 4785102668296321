package static

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/state"
)

// A consumer group that has an offset in an older item gets one at the start of each newer item. It
// then shows its lag there, does not start at the end as a new group would, and survives the loss of
// the older item.

// inherit gives the consumer groups of older items an offset in the queues that this group owns.
func (s *Service) inherit(ctx context.Context, topic string) error {
	v := s.view(topic)
	if v == nil {
		return nil
	}
	var failure error
	consumers := map[string][]string{}
	for id := range v.HostedQueues {
		if items := s.owned(v, id); len(items) > 1 {
			s.recentlyMoved(v, id) // This starts its time.
			s.inheritWindow(v, id) // The earlier group may retire before the next send.
			if failure == nil {
				failure = s.inheritQueue(ctx, v, items[:len(items)-1], items.last(), consumers)
			}
		}
	}
	v.inherited.Store(failure == nil)
	return failure
}

// inheritDropped is inherit for the leading items that an update removes. A group that has left the
// route cannot be asked, and does not prevent the update.
func (s *Service) inheritDropped(ctx context.Context, v *view, update *Mapping) error {
	consumers := map[string][]string{}
	for id, kept := range update.HostedQueues {
		items := s.owned(v, id)
		if items == nil || len(kept) == 0 {
			continue
		}
		dropped := slices.DeleteFunc(slices.Clone(items[:len(items)-1]), func(item Item) bool {
			if item.Gen >= kept[0].Gen {
				return true
			}
			_, err := s.address(ctx, v.Topic, item.BrokerName, minRouteAge, true)
			return errors.Is(err, errNoRoute)
		})
		if err := s.inheritQueue(ctx, v, dropped, items.last(), consumers); err != nil {
			return err
		}
	}
	return nil
}

// inheritQueue adopts the consumer groups of older items. consumers caches them by broker name.
func (s *Service) inheritQueue(
	ctx context.Context, v *view, older Items, own Item, consumers map[string][]string,
) error {
	for _, item := range older {
		groups, known := consumers[item.BrokerName]
		if !known {
			list, err := cluster.Body[body.GroupList](s.ask(ctx, v.Topic, item.BrokerName, cluster.Request{
				Code: code.QueryTopicConsumeByWho, Header: &header.QueryTopicConsumeByWhoRequest{Topic: v.Topic},
			}))
			if err != nil {
				return err
			}
			groups = list.GroupList
			consumers[item.BrokerName] = list.GroupList
		}
		for _, group := range groups {
			if err := s.adopt(ctx, v, group, Items{item}, own); err != nil {
				return err
			}
		}
	}
	return nil
}

// adopt gives a consumer group the start of an item of this group, if it has no offset there but has
// one in an older item. marks are further fields of the queries for those.
func (s *Service) adopt(ctx context.Context, v *view, group string, older Items, own Item, marks ...string) error {
	started := func() bool {
		_, ok := s.deps.Tables.Offset(group, v.Topic, own.QueueID)
		return ok
	}
	for _, item := range slices.Backward(older) {
		if started() {
			return nil
		}
		if _, ok, err := s.committed(ctx, v, group, item, marks...); err != nil {
			return err
		} else if !ok {
			continue
		}
		defer s.adopting.Take(brokerapi.GroupQueue{Group: group, Topic: v.Topic, QueueID: own.QueueID})()
		term := s.deps.Journal.Active()
		if started() || s.view(v.Topic) == nil {
			return nil
		}
		return term.Commit(state.OffsetPut(group, v.Topic, own.QueueID, own.StartOffset))
	}
	return nil
}

// gate identifies the condition on which a consumer group may pop a physical queue.
type gate struct {
	group   string
	queueID int32
	ordered bool
}

type gateState struct{ open, checking atomic.Bool }

// MayPop reports whether a consumer group may pop a physical queue. If not, the caller asks again
// soon. A group must first inherit its offset, and an ordered one must have acknowledged the older
// items. It does not block, and takes no lock for an ordinary topic.
func (s *Service) MayPop(group, topic string, queueID int32, ordered bool) bool {
	v := s.view(topic)
	if v == nil {
		return true
	}
	id, known := v.logicalOf[queueID]
	items := Items(v.HostedQueues[id])
	i := slices.IndexFunc(items, func(item Item) bool { return item.BrokerName == s.self && item.QueueID == queueID })
	if !known || i <= 0 {
		return true
	}
	at, hasOffset := s.deps.Tables.Offset(group, topic, queueID)
	mayOweOlderItems := ordered && at <= items[i].StartOffset
	if hasOffset && !mayOweOlderItems {
		return true
	}
	key := gate{strings.Clone(group), queueID, ordered}
	entry, _ := v.gates.LoadOrStore(key, new(gateState))
	g := entry.(*gateState)
	if !g.open.Load() && g.checking.CompareAndSwap(false, true) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.ctx.Err() == nil {
			s.tasks.Go(func() {
				check := func() { g.open.Store(s.opens(s.ctx, v, key, items[:i+1])) }
				_ = panics.Contain(s.deps.Log, check) // The gate then stays closed until the next check.
				clock.Sleep(s.ctx, clock.Real{}, maxPause)
				g.checking.Store(false)
			})
		}
	}
	return g.open.Load()
}

// opens checks the gate of the last of items.
func (s *Service) opens(ctx context.Context, v *view, g gate, items Items) bool {
	older := items[:len(items)-1]
	// Offsets follow pops with a delay, so it is enough that the group has begun to pop where an older item lies.
	if s.adopt(ctx, v, g.group, older, items.last(), adminext.StartedField, "true") != nil {
		return false
	}
	if !g.ordered {
		return true
	}
	if items.last().LogicOffset < 0 {
		return false
	}
	for _, item := range older {
		at, _, err := s.committed(ctx, v, g.group, item)
		end, endErr := s.end(ctx, v, item)
		if err != nil || endErr != nil {
			return false
		}
		if at < end {
			if empty, err := s.isEmpty(ctx, v, item); !empty || err != nil {
				return false
			}
		}
	}
	return true
}
