package status

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/cluster"
)

// This file decides which paths of clients are probed, and what the outcomes mean for the status.

// probeLife is the time for which a Prober reuses its outcomes.
const probeLife = 30 * time.Second

// Prober sends a message along the paths of clients and reads it back. It bounds the messages of a caller
// that reads the status again and again: it probes anew only after probeLife, or if the servers have changed.
// It belongs to one user. The zero value is ready for use, and is safe for concurrent use.
type Prober struct {
	mu       sync.Mutex
	plan     string
	at       time.Time
	outcomes probeOutcomes
}

// probePlan lists the paths in which the other checks have found no fault.
type probePlan struct {
	groups  []groupPath
	proxies []proxyPath
}

type groupPath struct {
	name, master string
	obstacle     Reason // Why it cannot be probed.
}

type proxyPath struct {
	name, addr string
	groups     []string // Those to which it announces itself.
	obstacle   Reason
}

// probeOutcomes is keyed by the names of broker groups and of proxies.
type probeOutcomes struct{ groups, proxies map[string]outcome }

// outcome is the result of a probe. If all reasons are empty, the message has come back.
type outcome struct {
	notSent, notRead Reason // A fault of the path.
	notProbed        Reason // Why the path is unknown.
}

func (o outcome) isFault() bool { return o.notSent.Text != "" || o.notRead.Text != "" }

func (o outcome) passed() bool { return !o.isFault() && o.notProbed.Text == "" }

// planProbes leaves out what a status already reports, so that one cause gives one finding.
func (s *survey) planProbes(st *Status) (plan probePlan) {
	for _, g := range st.Groups {
		if !g.AcceptsSends || g.AddressProblem.Text != "" || s.isMisrouted(g.Name) {
			continue
		}
		master := g.master()
		path := groupPath{name: g.Name, master: master.Addr}
		if !master.State.IsCastor {
			path.obstacle = reasonf("its master is %v, which takes no probes", Reason{Text: master.Version})
		}
		plan.groups = append(plan.groups, path)
	}
	for _, p := range s.proxies {
		if p.Down || p.Drained || p.NotReady != "" {
			continue
		}
		path := proxyPath{name: p.Name, addr: p.Addr, groups: s.groupsOfProxy(p.Name)}
		if !p.Answers {
			path.obstacle = reasonf("it cannot be reached from here")
		}
		plan.proxies = append(plan.proxies, path)
	}
	return plan
}

// isMisrouted reports whether a name server does not lead clients to a group's master.
func (s *survey) isMisrouted(name string) bool {
	isMaster := func(b *brokerReport) bool { return b.Name == name && b.isRoutedAsMaster() }
	return slices.ContainsFunc(s.routes, func(t *routeTable) bool { return slices.ContainsFunc(t.gaps, isMaster) })
}

// run returns the outcomes of a plan.
func (p *Prober) run(ctx context.Context, c *adminclient.Client, s *survey, plan probePlan) probeOutcomes {
	p.mu.Lock()
	defer p.mu.Unlock()
	key := fmt.Sprint(plan)
	if key == p.plan && c.Clock.Now().Sub(p.at) < probeLife {
		return p.outcomes
	}
	trip := &trip{client: Answering(c, s.nameServers), handshakes: map[string]certificateReport{}}
	for _, r := range s.certificates {
		trip.handshakes[r.addr] = r
	}
	outcomes := trip.follow(ctx, plan)
	if ctx.Err() == nil {
		p.plan = key
		p.at = c.Clock.Now()
		p.outcomes = outcomes
	}
	return outcomes
}

// follow probes all groups at once, and then all proxies. A proxy is tried only with the groups that have
// passed, so it is not blamed for them.
func (t *trip) follow(ctx context.Context, plan probePlan) probeOutcomes {
	all := probeOutcomes{groups: map[string]outcome{}, proxies: map[string]outcome{}}
	outcomes := make([]outcome, len(plan.groups))
	cluster.Parallel(plan.groups, func(i int, g groupPath) {
		outcomes[i] = attempt(ctx, g.obstacle, func() outcome { return t.toGroup(ctx, g.name) })
	})
	for i, g := range plan.groups {
		all.groups[g.name] = outcomes[i]
	}
	hasPassed := func(name string) bool {
		o, probed := all.groups[name]
		return probed && o.passed()
	}
	outcomes = make([]outcome, len(plan.proxies))
	cluster.Parallel(plan.proxies, func(i int, p proxyPath) {
		outcomes[i] = attempt(ctx, p.obstacle, func() outcome { return t.throughProxy(ctx, p, hasPassed) })
	})
	for i, p := range plan.proxies {
		all.proxies[p.name] = outcomes[i]
	}
	return all
}

// attempt believes a fault only if it is still there after a pause, because a probe may meet a switch of masters.
func attempt(ctx context.Context, obstacle Reason, try func() outcome) outcome {
	if obstacle.Text != "" {
		return outcome{notProbed: obstacle}
	}
	o := try()
	if o.isFault() && clock.Pause(ctx, secondLookPause) {
		return try()
	}
	return o
}

// applyToGroup adds the outcome of a group's probe, if there is one.
func (all probeOutcomes) applyToGroup(st *Status, g *GroupStatus) {
	o, tried := all.groups[g.Name]
	if !tried {
		return
	}
	g.Probed = o.passed()
	g.AcceptsSends = o.notSent.Text == ""
	g.SendProblem = o.notSent
	g.ReadProblem = o.notRead
	if o.notProbed.Text != "" {
		st.NotProbed = append(st.NotProbed, reasonf("%s was not probed: %v", g.Name, o.notProbed))
	}
}

// applyToProxy is applyToGroup for a proxy. One that fails is not ready for clients, whatever it reports.
func (all probeOutcomes) applyToProxy(st *Status, p *ProxyStatus) {
	o, tried := all.proxies[p.Name]
	if !tried {
		return
	}
	p.Probed = o.passed()
	p.NotReady = o.notSent.Text + o.notRead.Text
	if o.notProbed.Text != "" {
		st.NotProbed = append(st.NotProbed, reasonf("the proxy %s was not probed: %v", p.Name, o.notProbed))
	}
}
