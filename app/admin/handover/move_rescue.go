package handover

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/cluster/closing"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
)

// rescue moves at once the topics that a failed broker group keeps from taking sends. It takes them
// out of m.Topics. A topic that cannot move stays there, and does not delay the others.
func (m *move) rescue(ctx context.Context) error {
	urgent := m.urgentTopics()
	if len(urgent) == 0 {
		return nil
	}
	m.Topics = except(m.Topics, urgent)
	m.plan = m.planFor(urgent)
	m.printPlan()
	if m.DryRun {
		m.Printf("This was a dry run.\n")
		return nil
	}
	if err := m.confirm("Move the sends now?"); err != nil {
		return err
	}
	var declined error
	if staying := m.topicsThatKeepTheirOrder(); len(staying) > 0 {
		m.plan = m.planFor(except(urgent, staying))
		declined = fmt.Errorf("%q did not move, to keep the order; %s -no-hold gives it up",
			staying, adminclient.MoveCommand(staying, m.To))
	}
	if len(m.plan.moves) == 0 {
		return declined
	}
	if err := m.switchNow(ctx); err != nil {
		return fmt.Errorf("%w; repeat the command to go on", err)
	}
	return declined
}

// urgentTopics returns the topics that need a rescue and can have one. Each is planned alone, because
// in a common plan the refusal of one would stop them all.
func (m *move) urgentTopics() []string {
	return filter(m.Topics, func(topic string) bool {
		p := m.planFor([]string{topic})
		return len(p.refusals) == 0 && len(p.moves) > 0 && p.moves[0].urgent
	})
}

// topicsThatKeepTheirOrder returns the ordered topics of the plan that must not be rescued. Their
// new messages could overtake those that are left on the failed broker group. The operator accepts
// that with -no-hold, or by the answer to a question of its own. -yes does not answer that question,
// because scripts rely on it to keep the order.
func (m *move) topicsThatKeepTheirOrder() []string {
	ordered := topicNames(filter(m.plan.moves, (*topicMove).needsHold))
	if len(ordered) == 0 || m.NoHold {
		return nil
	}
	question := fmt.Sprintf("Resume %q too, although new messages can overtake those that are left?", ordered)
	if m.Yes || m.Confirm(question) != nil {
		return ordered
	}
	return nil
}

// switchNow waits for no client, because their sends fail meanwhile.
func (m *move) switchNow(ctx context.Context) error {
	moves := m.plan.moves
	if err := m.Retry(ctx, m.Options, func() error { return m.writeTargets(ctx) }); err != nil {
		return err
	}
	for _, t := range moves {
		t.record.Drained = true
		t.record.Arrived = m.To
	}
	// An earlier run may have paused a topic. That pause must be ended after the shift.
	isPaused := func(t *topicMove) bool { return m.plan.holds[t.name] != "" }
	if err := m.shift(ctx, slices.DeleteFunc(slices.Clone(moves), isPaused), false); err != nil {
		return err
	}
	if err := m.shiftOrdered(ctx, filter(m.plan.moves, isPaused), true); err != nil {
		return err
	}
	m.Printf("The new queues are writable. Producers learn that within %v.\n", m.RouteWait)
	return m.finish(ctx)
}

// leaveMarkers leaves a closing.Marker for each failed broker group, and deletes those of the others.
func (m *move) leaveMarkers(ctx context.Context, moves []*topicMove) (err error) {
	for _, t := range moves {
		for _, name := range t.failed {
			n := closing.Marker{Topic: t.name, Group: name, To: m.To}
			err = cmp.Or(err, m.Client.PutKV(ctx, closing.Namespace, n.Key(), n.Value()))
		}
		err = cmp.Or(err, m.deleteMarkers(ctx, t, except(t.senders, t.failed)))
	}
	return err
}

// settleTargetMarkers deletes the markers that name a target. Queues that such a marker has only hidden are closed
// first, because Apache's broker would not register their opening otherwise.
func (m *move) settleTargetMarkers(ctx context.Context, t *topicMove) error {
	hidden := Placement{}
	for _, name := range m.To {
		if _, has := t.markers[name]; !has {
			continue
		}
		routes, err := m.Routes(ctx, t.name)
		if err != nil {
			return err
		}
		hides := func(route *body.TopicRouteData) bool { return !slices.Contains(closing.Writers(route), name) }
		if config := t.configs[name]; slices.ContainsFunc(routes, hides) {
			hidden.Add(name, config, config.Perm&^rocketmq.PermWrite)
		}
	}
	if err := m.Place(ctx, m.Options, hidden, false); err != nil {
		return err
	}
	return m.deleteMarkers(ctx, t, m.To)
}

func (m *move) deleteMarkers(ctx context.Context, t *topicMove, groups []string) (err error) {
	for _, name := range groups {
		if _, has := t.markers[name]; has {
			marker := closing.Marker{Topic: t.name, Group: name}
			err = cmp.Or(err, m.Client.DeleteKV(ctx, closing.Namespace, marker.Key()))
		}
	}
	return err
}

// hideFailed takes the queues of failed broker groups out of the producers' routes, and names those that stay.
func (m *move) hideFailed(ctx context.Context) (lines []string) {
	for _, t := range m.plan.moves {
		for _, name := range t.failed {
			for _, addr := range m.Client.NameServers {
				at := m.Client.At(addr)
				if route, err := at.Route(ctx, t.name); err == nil {
					_ = closing.Marker{Topic: t.name, Group: name, To: m.To}.Hide(ctx, at, route) // The route tells.
				}
				if route, err := at.Route(ctx, t.name); err != nil || slices.Contains(closing.Writers(route), name) {
					addLine(&lines, "%v", cmdline.Build("mqadmin wipeWritePerm -n %s -b %s", addr, name))
				}
			}
		}
	}
	return lines
}

// describeFailed says which messages of a topic may lie on a failed broker group.
func (p *movePlan) describeFailed(t *topicMove, name string) string {
	unread := "the messages that were not consumed yet"
	if g := p.groups[name]; g != nil {
		for _, r := range t.readers {
			var count int64
			for q, stored := range t.queues {
				offset := g.Offsets[adminclient.Subscription{Group: r.group, Topic: t.name}][q.QueueID]
				if q.BrokerName == name && !r.broadcasts {
					count += max(0, stored.MaxOffset-max(offset, stored.MinOffset))
				}
			}
			if count > 0 {
				unread += fmt.Sprintf(", up to %d for %q", count, r.group)
			}
		}
	}
	return fmt.Sprintf("left on %s until it recovers: timers, retries, open transactions and %s", name, unread)
}
