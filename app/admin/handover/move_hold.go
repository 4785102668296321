package handover

import (
	"context"
	"maps"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
)

// waitOptions leaves out of a wait the consumer groups that have been deleted, and closed queues.
func (m *move) waitOptions(moves []*topicMove) Options {
	o := m.Options
	o.isMove = true
	o.Failed = slices.Collect(maps.Keys(m.failures))
	o.deleted = map[string][]string{}
	for _, t := range moves {
		o.deleted[t.name] = t.deleted
	}
	return o
}

// checkHoldable fails before a move has changed anything if its hold could not begin.
func (m *move) checkHoldable(ctx context.Context) error {
	moves := filter(m.plan.moves, func(t *topicMove) bool {
		return t.isOrdered() && !m.NoHold && t.record.Stage == adminclient.MoveOpening
	})
	o := m.waitOptions(moves)
	o.Timeout = min(o.Timeout, o.RouteWait)
	return m.checkKeepUp(ctx, topicNames(moves), o)
}

// shiftOrdered is shift under a hold. With noHold it only ends the hold of an earlier run.
func (m *move) shiftOrdered(ctx context.Context, moves []*topicMove, noHold bool) error {
	if len(moves) == 0 {
		return nil
	} else if noHold {
		if err := m.shift(ctx, moves, true); err != nil {
			return err
		}
		return m.endHold(ctx, Hold{Topics: topicNames(moves)}, m.waitOptions(moves))
	}
	h := Hold{
		Command: adminclient.MoveCommand(topicNames(moves), m.To), Topics: topicNames(moves),
		stop: func(ctx context.Context) error { return m.stop(ctx, moves) },
	}
	intact := filter(moves, func(t *topicMove) bool { return t.record.Stage != adminclient.MoveSwitching })
	h.resume = func(ctx context.Context) ([]string, error) {
		answering, silent := m.WithoutSilentNameServers(ctx)
		m.Client = answering.Client // The rest of the undoing, also in the caller, must not wait for them.
		for _, addr := range silent {
			m.Printf("The name server %s does not answer, and may keep the hold until the command is repeated.\n", addr)
		}
		return topicNames(intact), m.resume(ctx, intact)
	}
	for _, t := range moves { // An earlier run may have had other topics or targets.
		if m.plan.holds[t.name] != "" {
			if err := m.Client.PutKV(ctx, routeext.HoldNamespace, t.name, h.Command); err != nil {
				return err
			}
		}
	}
	return m.WhileHeld(ctx, h, m.waitOptions(moves), func() error {
		for _, t := range moves {
			t.record.Drained = true
		}
		return m.shift(ctx, moves, true)
	})
}

// stop takes all writable queues out of the routes.
func (m *move) stop(ctx context.Context, moves []*topicMove) error {
	lists := map[string]string{}
	closed := Placement{}
	for _, t := range moves {
		if t.needsList {
			lists[t.name] = routeext.NoQueues(m.To[0])
		}
		for name, config := range t.configs {
			if IsWritable(config.Perm) {
				closed.Add(name, config, config.Perm&^rocketmq.PermWrite)
			}
		}
	}
	if err := m.change(ctx, moves, adminclient.MoveHolding, true, lists); err != nil {
		return err
	}
	return m.change(ctx, moves, adminclient.MoveHolding, true, nil, closed)
}

// resume undoes stop.
func (m *move) resume(ctx context.Context, moves []*topicMove) error {
	lists := map[string]string{}
	opened := Placement{}
	for _, t := range moves {
		if t.needsList {
			lists[t.name] = t.record.List
		}
		for name, config := range t.configs {
			if slices.Contains(t.record.From, name) {
				opened.Add(name, config, config.Perm|rocketmq.PermWrite)
			}
		}
	}
	if err := m.change(ctx, moves, adminclient.MoveOpening, true, lists, opened); err != nil {
		return err
	}
	for _, t := range moves {
		t.record.Stage = adminclient.MoveOpening
	}
	return m.record(ctx, moves, adminclient.MoveOpening)
}

// undo ends moves whose new queues have taken no send, and closes those queues again.
func (m *move) undo(ctx context.Context, moves []*topicMove) error {
	if len(moves) == 0 {
		return nil
	}
	if err := m.resume(ctx, moves); err != nil {
		return err
	}
	if err := m.deleteHolds(ctx, topicNames(moves)); err != nil {
		return err
	}
	closed := Placement{}
	for _, t := range moves {
		for name, config := range t.configs {
			if slices.Contains(t.record.Opened, name) && !slices.Contains(m.To, name) {
				closed.Add(name, config, 0)
			}
		}
	}
	if err := m.change(ctx, moves, adminclient.MoveOpening, false, nil, closed); err != nil {
		return err
	}
	for _, t := range moves {
		if len(t.record.Earlier) > 0 {
			t.record.Back = t.record.Earlier
		}
	}
	m.Printf("The move of %q is undone.\n", topicNames(moves))
	return m.record(ctx, moves, adminclient.MoveDone)
}
