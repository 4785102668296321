package status

import (
	"context"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/promise"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/netw/named"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting/code"
)

// secondLookPause is the time after which a fault in the clients' path is looked at again. Brokers register
// after an election, and a group's address moves, so the first look may have met such a moment.
const secondLookPause = time.Second

// groupAddress is an address under which routes show a broker group, and what was found there.
type groupAddress struct {
	group *brokerReport // A replica that advertises it.
	addr  string
	// problem is why clients do not reach the group there, and unchecked is why that is unknown.
	problem, unchecked Reason
}

// takeClientsPath goes where clients go: to each name server, group address and proxy, and through TLS.
func takeClientsPath(ctx context.Context, c *adminclient.Client, s *survey) {
	others := s.otherNameServers()
	s.routes = append(s.routes, others...)
	s.addresses = s.groupAddresses()
	s.proxies = s.knownProxies()
	all := func(steps ...func()) { cluster.Parallel(steps, func(_ int, step func()) { step() }) }
	all(
		func() { cluster.Parallel(others, func(_ int, t *routeTable) { readRoutes(ctx, c, t) }) },
		func() { cluster.Parallel(s.addresses, func(_ int, a *groupAddress) { visit(ctx, c, a) }) },
		func() { cluster.Parallel(s.proxies, func(_ int, p *ProxyStatus) { visitProxy(ctx, c, p) }) },
	)
	failed := slices.DeleteFunc(slices.Clone(s.addresses), func(a *groupAddress) bool { return a.problem.Text == "" })
	hasGaps := s.findGaps()
	hasFaults := hasGaps || len(failed) > 0
	if hasFaults && clock.Pause(ctx, secondLookPause) {
		all(
			func() { cluster.Parallel(s.routes, func(_ int, t *routeTable) { confirmGaps(ctx, c, t) }) },
			func() { cluster.Parallel(failed, func(_ int, a *groupAddress) { visit(ctx, c, a) }) },
		)
	}
	fetchCertificates(ctx, c, s)
}

// groupAddresses returns those of the survey's network. A broker that answers proves that the tool is in it.
func (s *survey) groupAddresses() (list []*groupAddress) {
	for _, b := range s.brokers {
		addr := b.Config["groupAddress"]
		if s.listener() != "" {
			all, _ := named.Addrs(b.Config["namedGroupAddresses"]) // The broker has checked them.
			addr = ""
			if i := slices.IndexFunc(all, func(a named.Addr) bool { return a.Name == s.listener() }); i >= 0 {
				addr = all[i].Addr
			}
		}
		isKnown := func(a *groupAddress) bool { return a.addr == addr && a.group.Name == b.Name }
		if addr != "" && s.mustBeRouted(b) && !slices.ContainsFunc(list, isKnown) {
			list = append(list, &groupAddress{group: b, addr: addr})
		}
	}
	return list
}

// visit asks the server at a group's address for its name.
func visit(ctx context.Context, c *adminclient.Client, a *groupAddress) {
	config, err := c.BrokerConfig(ctx, a.addr)
	a.problem = Reason{}
	a.unchecked = Reason{}
	name := a.group.Name
	correct := promise.SetCommand(name, "groupAddress", "RIGHT_ADDRESS")
	if a.addr != a.group.Config["groupAddress"] {
		correct = promise.SetCommand(name, "namedGroupAddresses", "RIGHT_ADDRESSES")
	}
	switch {
	case adminclient.Code(err) == code.RequestCodeNotSupported:
		a.problem = reasonf("the address %s of %s leads to a server that is no broker", a.addr, name).run(correct)
	case adminclient.Code(err) != 0 || cluster.Advice(err) != "":
		a.unchecked = reasonf("the address %s of %s: %v", a.addr, name, reasonOf(err))
	case err != nil:
		a.problem = reasonf("nothing answers at the address %s of %s, to which clients are sent: %v; "+
			"check its load balancer or floating IP, and the setting groupAddress",
			a.addr, name, reasonOf(err))
	case config["brokerName"] != a.group.Config["brokerName"] ||
		config["brokerClusterName"] != a.group.Config["brokerClusterName"]:
		a.problem = reasonf("the address %s of %s leads to the broker group %s of %s",
			a.addr, name, config["brokerName"], config["brokerClusterName"]).run(correct)
	}
}

// assessPath adds what takeClientsPath has found.
func (s *survey) assessPath(st *Status, f *findings) {
	for _, t := range s.routes {
		st.Problems = append(st.Problems, t.problems()...)
	}
	for _, a := range s.addresses {
		g := &st.Groups[slices.IndexFunc(st.Groups, func(g GroupStatus) bool { return g.Name == a.group.Name })]
		if g.AddressProblem.Text == "" {
			g.Address = a.addr
			g.AddressProblem = a.problem
		}
		if a.problem.Text != "" {
			st.Problems = append(st.Problems, a.problem)
		} else if a.unchecked.Text != "" {
			f.unchecked = append(f.unchecked, a.unchecked)
		}
	}
	for _, p := range s.proxies {
		probed := *p
		s.probes.applyToProxy(st, &probed)
		st.Proxies = append(st.Proxies, probed)
		f.findInProxy(&probed)
	}
	for _, c := range s.certificates {
		st.Certificates = append(st.Certificates, f.findInCertificate(c, s.now)...)
	}
}

// accessProblems names once each setting of the tool that keeps it from running servers.
func (s *survey) accessProblems() (problems []Reason) {
	var advices []string
	add := func(addr string, err error) {
		if advice := cluster.Advice(err); advice != "" && !s.isDrained(addr) && !slices.Contains(advices, advice) {
			advices = append(advices, advice)
			problems = append(problems, reasonf("%s refuses this tool: %v", addr, Reason{Text: advice}))
		}
	}
	for _, n := range s.nameServers {
		add(n.Addr, n.err)
	}
	for _, b := range s.brokers {
		add(b.Addr, b.err)
	}
	for _, v := range s.controllers {
		if s.isMember(v.Addr) {
			add(v.Addr, v.Err)
		}
	}
	return problems
}
