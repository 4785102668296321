package handover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// rebalanceTime is the period in which a Java consumer takes the queues of a new route (RebalanceService).
const rebalanceTime = 20 * time.Second

// open makes the new queues readable, and returns once the running clients have arrived there. It
// plans again before and after that wait, because consumer groups and users may have been added.
func (m *move) open(ctx context.Context) error {
	agreed := topicNames(filter(m.plan.moves, (*topicMove).isOrdered))
	if err := m.prepare(ctx, agreed); err != nil || len(m.plan.moves) == 0 {
		return err
	}
	opened := m.Client.Clock.Now()
	m.Printf("The queues on %s are readable.\n", strings.Join(m.To, ", "))
	arrived := func() error {
		_, err := m.checkOwned(ctx)
		for i := 0; err == nil && i < len(m.plan.moves); i++ {
			err = m.checkArrived(ctx, m.plan.moves[i], m.Client.Clock.Now().Sub(opened))
		}
		return err
	}
	if err := m.Retry(ctx, m.Options, arrived); err != nil {
		return err
	}
	if err := m.prepare(ctx, agreed); err != nil {
		return err
	}
	if err := m.Retry(ctx, m.Options, arrived); err != nil {
		return err
	}
	for _, t := range m.plan.moves {
		t.record.Arrived = m.To
	}
	m.Printf("The running producers and subscribers have arrived.\n")
	return nil
}

// prepare plans again, and writes the definitions and offsets. agreed has the topics that may be held.
func (m *move) prepare(ctx context.Context, agreed []string) error {
	var refusal error
	err := m.Retry(ctx, m.Options, func() error {
		if err := m.makePlan(ctx); err != nil {
			return err
		} else if len(m.plan.refusals) > 0 { // A failover can be the reason.
			return errors.New(strings.Join(m.plan.refusals, "; "))
		}
		for _, t := range m.plan.moves {
			if t.undoes {
				return ErrChanged
			} else if t.isOrdered() && !m.Yes && !slices.Contains(agreed, t.name) {
				refusal = fmt.Errorf("%q has turned out to be ordered, because %s", t.name, t.ordered)
				return nil
			}
		}
		return m.writeTargets(ctx)
	})
	return errors.Join(err, refusal)
}

// writeTargets gives the targets their definitions and offsets, and readable queues.
func (m *move) writeTargets(ctx context.Context) error {
	err := m.tryRecord(ctx, m.plan.moves, adminclient.MoveOpening)
	for i := 0; err == nil && i < len(m.To); i++ {
		err = m.write(ctx, m.plan.groups[m.To[i]], *m.plan.updates[m.To[i]])
	}
	return err
}

func (m *move) write(ctx context.Context, g *brokerGroup, u adminclient.Update) error {
	u.Warn = func(key adminclient.Key, warning string) { m.Printf("%s: %s\n", key, warning) }
	access := maps.Clone(u.Want)
	maps.DeleteFunc(access, func(key adminclient.Key, _ any) bool {
		return key.Kind != adminclient.KindUser && key.Kind != adminclient.KindRules
	})
	// Apache's replicas do not copy users. They come first, because a plan looks only at the master.
	if !g.IsCastor && len(access) > 0 {
		for _, have := range m.Client.ReadDefinitions(ctx, g.followers) {
			err := m.Client.WriteSettings(ctx, adminclient.Update{Have: have, Want: access, Warn: u.Warn})
			if err != nil {
				return err
			}
		}
	}
	return m.Client.WriteSettings(ctx, u)
}

// checkArrived fails while a running client of a topic is missing on a target. Those that show
// nothing get the time that a client with its defaults needs.
func (m *move) checkArrived(ctx context.Context, t *topicMove, waited time.Duration) error {
	brokers, err := m.mastersOf(ctx, slices.DeleteFunc(slices.Sorted(maps.Keys(t.configs)), m.plan.hasFailed))
	if err != nil {
		return err
	}
	var targets []string
	for _, name := range m.To {
		// A repeated command must not prolong a hold by a wait that has ended before.
		wasAwaited := slices.Contains(t.record.Arrived, name) || slices.Contains(t.record.From, name)
		hasArrived := t.record.Stage > adminclient.MoveOpening && wasAwaited
		if !TakesSends(t.configs[name]) && !hasArrived {
			targets = append(targets, name)
			if err := m.checkPlaced(ctx, name, t.configs[name], false); err != nil {
				return err
			}
		}
	}
	if len(targets) == 0 {
		return nil
	}
	for _, known := range t.readers {
		if adminext.NamesGroup(m.Ignore, known.group) || known.onlyPulls {
			continue
		}
		r, err := m.readMembers(ctx, brokers, known.group, t.name)
		if err != nil {
			return err
		}
		needed := m.RouteWait
		if r.broadcasts {
			needed += min(m.RouteWait, rebalanceTime)
		}
		for _, name := range targets {
			if shown, err := r.checkArrived(name, t.configs[name]); err != nil {
				return err
			} else if !shown && slices.Contains(t.record.Opened, name) && waited < needed {
				return fmt.Errorf("%q is offline or silent, and gets %v to find the new queues", r.group, needed)
			}
		}
	}
	return m.checkProducers(ctx, t, brokers, targets)
}

// checkProducers fails while a producer has sent no heartbeat to a target. That proves its network, its
// TLS and its password before a send depends on them.
func (m *move) checkProducers(ctx context.Context, t *topicMove, brokers []adminclient.Broker, targets []string) error {
	connected := map[string]map[string]producer{}
	running := map[string]producer{}
	for _, b := range brokers {
		list, err := m.readProducers(ctx, b.Addr)
		if err != nil {
			return err
		}
		connected[b.Name] = list
		maps.Copy(running, list)
	}
	for _, id := range slices.Sorted(maps.Keys(t.producers)) {
		groups := running[id].groups
		if len(groups) == 0 || overlap(groups, m.Ignore) {
			continue
		}
		for _, name := range targets {
			if _, has := connected[name][id]; !has && connected[name] != nil {
				return fmt.Errorf("the producer %q of %q has not reached %s", id, groups, name)
			}
		}
	}
	return nil
}
