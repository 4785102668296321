package status

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/promise"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting/body"
)

// A client believes one name server, so each must know every running replica, and the master as id 0.

// routeTable is what one name server tells clients.
type routeTable struct {
	addr   string
	health routeext.Health
	info   *body.ClusterInfo // Nil if the name server has not answered.
	// groups is nil for a name server that the caller has given, which must know all groups. One that
	// was found in the brokers' namesrvAddr must know the groups that name it.
	groups []string
	gaps   []*brokerReport // The brokers that it lacks, or does not know as master.
}

// otherNameServers returns the name servers that brokers use and the caller has not given.
func (s *survey) otherNameServers() (tables []*routeTable) {
	if s.listener() != "" {
		return nil // Their addresses belong to another network.
	}
	groups := map[string][]string{}
	for _, b := range s.brokers {
		for _, addr := range cluster.SplitAddrs(b.NameServerList()) {
			given := slices.ContainsFunc(s.nameServers, func(n NameServerStatus) bool { return n.Addr == addr })
			isOthersLoopback := isLoopback(addr) && !isLoopback(b.Addr)
			if !given && !s.isDrained(addr) && !isOthersLoopback {
				groups[addr] = append(groups[addr], b.Name)
			}
		}
	}
	for _, addr := range slices.Sorted(maps.Keys(groups)) {
		tables = append(tables, &routeTable{addr: addr, groups: groups[addr]})
	}
	return tables
}

// findSilentNameServers reports the name servers that answer neither this tool nor any broker that uses them.
func (s *survey) findSilentNameServers(f *findings) {
	answers := map[string]bool{}
	for _, b := range s.brokers {
		silent := cluster.SplitAddrs(b.Table["silentNameServers"])
		for _, addr := range cluster.SplitAddrs(b.NameServerList()) {
			answers[addr] = answers[addr] || !slices.Contains(silent, addr)
		}
	}
	for addr, answersBroker := range answers {
		answersTool := slices.ContainsFunc(s.routes, func(t *routeTable) bool {
			return t.addr == addr && t.info != nil
		})
		if !answersBroker && !answersTool && !s.isDrained(addr) {
			f.add(adminext.ProcessDown, addr, "", 0)
		}
	}
}

func isLoopback(addr string) bool { return netw.IsLoopback(adminclient.HostOf(addr)) }

// readRoutes asks a name server again, or for the first time. One that the caller has not given gets little
// time, and its silence alone raises nothing, because it may be out of reach only from here.
func readRoutes(ctx context.Context, c *adminclient.Client, t *routeTable) {
	const timeout = 500 * time.Millisecond
	if t.groups != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	var listeners routeext.Listeners
	t.health = routeext.Health{}
	t.info, _ = c.At(t.addr).ClusterInfoWith(ctx,
		map[string]any{routeext.HealthField: &t.health, routeext.ListenersField: &listeners})
	if t.groups != nil && listeners.Asked != "" {
		t.info = nil // It shows the addresses of another network.
	}
}

// mustBeRouted reports whether clients should find the broker. One that no name server lists may be
// starting or leaving, which its readiness or retirement says.
func (s *survey) mustBeRouted(b *brokerReport) bool {
	if b.err != nil || !s.isInService(b) || b.Retirement != "" {
		return false
	}
	if len(s.rivals) > 0 { // Each quorum's brokers reach only their own name servers, and an alert says why.
		return false
	}
	isReady := b.NotReady == "" && b.Sick == ""
	return b.registered || isReady
}

// lacks reports whether the table does not lead clients to a broker in its role.
func (t *routeTable) lacks(b *brokerReport) bool {
	servesOtherGroups := t.groups != nil && !slices.Contains(t.groups, b.Name)
	if t.info == nil || t.health.NotReady != "" || servesOtherGroups {
		return false
	}
	addrs := t.info.BrokerAddrTable[b.Name].BrokerAddrs
	if b.isRoutedAsMaster() {
		return addrs[0] != b.Addr
	}
	return !slices.Contains(slices.Collect(maps.Values(addrs)), b.Addr)
}

// isRoutedAsMaster reports whether id 0 is due to the broker. A slave that acts as master is active too.
func (b *brokerReport) isRoutedAsMaster() bool {
	mayBeMaster := len(b.controllers) > 0 || b.ID == 0
	return b.Active && mayBeMaster
}

// findGaps fills in the gaps of all tables, and reports whether there are any.
func (s *survey) findGaps() (found bool) {
	seen := map[string]bool{}
	for i, t := range s.routes {
		repeated := t.health.ID != "" && seen[t.health.ID]
		seen[t.health.ID] = true
		// listenerProblems reports a name server that shows the addresses of another network.
		isOtherListener := i < len(s.nameServers) && s.nameServers[i].Listener != s.listener()
		if repeated || s.isDrained(t.addr) || isOtherListener {
			continue
		}
		for _, b := range s.brokers {
			if s.mustBeRouted(b) && !strings.HasSuffix(b.Name, routeext.StandbySuffix) && t.lacks(b) {
				t.gaps = append(t.gaps, b)
				found = true
			}
		}
	}
	return found
}

// confirmGaps keeps the gaps that a name server still has, of brokers that still have their role.
func confirmGaps(ctx context.Context, c *adminclient.Client, t *routeTable) {
	if len(t.gaps) == 0 {
		return
	}
	readRoutes(ctx, c, t)
	t.gaps = slices.DeleteFunc(t.gaps, func(b *brokerReport) bool {
		if !t.lacks(b) {
			return true
		}
		now, err := c.BrokerStatus(ctx, b.Addr)
		return err != nil || now.Active != b.Active || now.NotReady != b.NotReady
	})
}

// problems describes the gaps. A group that is missing as a whole is named once.
func (t *routeTable) problems() (problems []Reason) {
	missing := map[string]bool{}
	for _, b := range t.gaps {
		var problem Reason
		switch {
		case missing[b.Name]:
			continue
		case len(t.info.BrokerAddrTable[b.Name].BrokerAddrs) == 0:
			missing[b.Name] = true
			problem = reasonf("name server %s does not know the broker group %s; "+
				"check the namesrvAddr of its brokers", t.addr, b.Name)
		case b.isRoutedAsMaster():
			problem = reasonf("name server %s does not know %s as the master of %s; "+
				"check the namesrvAddr of that broker", t.addr, b.Addr, b.Name)
		default:
			problem = reasonf("name server %s does not know the replica %s of %s; "+
				"check the namesrvAddr of that broker", t.addr, b.Addr, b.Name)
		}
		if list := cluster.SplitAddrs(b.NameServerList()); slices.Contains(list, t.addr) {
			problem = reasonf("%v, and the network between them", problem)
		} else {
			own := strings.Join(list, ";") // A change is refused while one of the tool's name servers lacks the group.
			problem = problem.run(promise.SetCommand(b.Name, "namesrvAddr", own+";"+t.addr).With("-n %s", own))
		}
		problems = append(problems, problem)
	}
	return problems
}
