package handover

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/base/nearest"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/probe"
	"github.com/castor-mq/castor/remoting/code"
)

// timeout is the time in which a broker group must show that it takes sends. It covers a failover.
const timeout = cluster.DefaultTimeout

// failure says why a broker group takes no sends.
type failure struct {
	reason  string
	answers bool // It still tells its definitions.
	certain bool // Another look would not help.
}

// findFailures examines the broker groups of a move. Its targets are examined only on the way back, which goes on
// without some of them if a source has failed too.
func (m *move) findFailures(ctx context.Context, s *moveSurvey, names []string) error {
	mayDropTargets := len(m.From) > 0 && len(m.To) > 1
	for _, name := range m.To {
		_, known := s.masters[name]
		if runs := known && !s.hasFailed(name); !runs && !mayDropTargets {
			return fmt.Errorf("no broker group %q is running%s", name,
				nearest.Hint(name, except(slices.Sorted(maps.Keys(s.masters)), []string{name})))
		}
	}
	for _, name := range except(m.Failed, names) {
		m.Printf("Warning: -without names %q, which takes no part in this move.\n", name)
	}
	found := make([]*failure, len(names))
	cluster.Parallel(names, func(i int, name string) {
		wasTarget := slices.ContainsFunc(s.topics, func(use *topicUse) bool {
			return slices.Contains(use.last.To, name)
		})
		if !slices.Contains(m.To, name) && !s.hasFailed(name) {
			found[i] = m.examine(ctx, name, wasTarget)
		} else if mayDropTargets && !s.hasFailed(name) {
			found[i] = m.examine(ctx, name, false)
		}
	})
	for i, name := range names {
		if found[i] != nil {
			m.failures[name] = found[i]
		}
	}
	if failed := filter(m.To, s.hasFailed); len(failed) > 0 {
		if len(failed) == len(m.To) || !slices.ContainsFunc(m.From, s.hasFailed) {
			return fmt.Errorf("%s cannot take the sends: %s; -to names others", failed[0], m.failures[failed[0]].reason)
		}
		m.Printf("Warning: the queues of %q stay closed. Once they have recovered, run %s.\n",
			failed, adminclient.MoveCommand(m.Topics, m.To))
		m.To = except(m.To, failed)
	}
	isFirstMove := slices.ContainsFunc(s.topics, func(use *topicUse) bool { return use.last.Stage == 0 })
	if !isFirstMove || m.isHurried() { // The roster would wait for a hanging group once more.
		return ctx.Err()
	}
	roster, err := m.Client.Roster(ctx)
	if err != nil {
		return err
	}
	for _, b := range roster.Stopped() { // No record says whether it has the topic.
		if !s.hasFailed(b.Name) {
			return fmt.Errorf("%s has no master; start it, or give %v", b.Name, cmdline.Build("-without %s", b.Name))
		}
	}
	return nil
}

// examine returns nil as soon as a broker group takes sends. One that has been the target of a move was
// registered with all name servers, so it is cut off if one lacks it now.
func (m *move) examine(ctx context.Context, name string, wasTarget bool) (last *failure) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for ; ctx.Err() == nil; clock.Sleep(ctx, m.Client.Clock, timeout/10) {
		f := m.look(ctx, name)
		if f == nil && wasTarget && m.checkRegistered(ctx, name) != nil {
			f = &failure{reason: "a name server has lost it"}
		}
		if f == nil || f.certain {
			return f
		}
		last = cmp.Or(last, f) // The deadline may have cut a later look short.
	}
	return last
}

// look takes a refusal of this tool for no failure, because the clients may have other rights.
func (m *move) look(ctx context.Context, name string) *failure {
	masters, err := m.Client.Masters(ctx)
	addr, isRegistered := masters[name]
	switch {
	case err != nil:
		return &failure{reason: err.Error()}
	case !isRegistered:
		return &failure{reason: "it is down, or cut off from the name servers", certain: true}
	case addr == "":
		return &failure{reason: "it has no master"}
	}
	state, err := m.Client.SkimBroker(ctx, addr)
	if state.SendRefusal != "" {
		return &failure{reason: "it refuses sends: " + state.SendRefusal, answers: true, certain: true}
	} else if state.IsCastor { // Apache's broker takes no probe.
		return m.probe(ctx, adminclient.Broker{Name: name, Addr: addr})
	}
	isRefused := adminclient.Code(err) == code.NoPermission || cluster.Advice(err) != ""
	if err == nil || isRefused {
		return nil
	}
	return &failure{reason: "it does not answer: " + err.Error()}
}

func (m *move) probe(ctx context.Context, b adminclient.Broker) *failure {
	sent, err := m.Client.Send(ctx, b.Queue(probe.Topic, 0), adminclient.Outgoing{Body: []byte(probe.Body)})
	switch rc := adminclient.Code(err); {
	case rc == code.NoPermission || rc == code.FlowControl:
		return nil
	case err != nil:
		return &failure{reason: "it takes no send: " + err.Error(), answers: true}
	case sent.Status != "SEND_OK":
		return &failure{reason: "it answers a send with " + sent.Status, answers: true}
	}
	return nil
}
