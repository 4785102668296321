package namesrv

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/castor-mq/castor/internal/base/netw/named"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
)

// A named listener gives the answers of the main one, with other addresses. It has the same broker
// names and queues, so an ordering key has the same queue in every network.

// namedAddrs are the further addresses of a member.
type namedAddrs struct{ own, group []named.Addr }

func findAddr(list []named.Addr, name string) string {
	if i := slices.IndexFunc(list, func(a named.Addr) bool { return a.Name == name }); i >= 0 {
		return list[i].Addr
	}
	return ""
}

var notInHostName = regexp.MustCompile(`[^A-Za-z0-9]+`)

// missingAddr stands for a member that has no address for a listener. Leaving the member out would
// move ordering keys, and its main address may belong to another machine in the client's network.
// No host has a name in .invalid (RFC 6761), and the client's log shows this one.
func missingAddr(m *member, listener string) string {
	return fmt.Sprintf("id%d-%.36s.no-%s-address.invalid:10911",
		m.id, notInHostName.ReplaceAllString(m.name, "-"), listener)
}

// seenFrom returns a copy of the group whose members have the addresses of a listener.
func (g *group) seenFrom(listener string) *group {
	seen := *g
	seen.members = make(map[int64]*member, len(g.members))
	for id, m := range g.members {
		other := *m
		other.at.addr = findAddr(m.named.own, listener)
		if other.at.addr == "" {
			other.at.addr = missingAddr(m, listener)
		}
		other.replica.groupAddr = findAddr(m.named.group, listener)
		seen.members[id] = &other
	}
	return &seen
}

// namedBroker is what a named listener shows of a broker name.
type namedBroker struct {
	*Broker
	missing    []int64          // The ids that have no address for the listener, sorted.
	groupAddrs map[int64]string // By the id of the member that has registered it.
}

func (b namedBroker) equal(o namedBroker) bool {
	return b.Broker.equal(o.Broker) && slices.Equal(b.missing, o.missing) && maps.Equal(b.groupAddrs, o.groupAddrs)
}

// nameAddrs returns what each listener shows in place of main.
func (g *group) nameAddrs(main *Broker, listeners []string) (out []namedBroker) {
	for _, listener := range listeners {
		seen := g.seenFrom(listener)
		copied := *main
		b := namedBroker{Broker: &copied, groupAddrs: map[int64]string{}}
		b.BrokerAddrs = map[int64]string{}
		b.Filters = nil // Filter servers have no named addresses.
		for _, id := range slices.Sorted(maps.Keys(seen.members)) {
			m := seen.members[id]
			b.BrokerAddrs[id] = m.at.addr
			if findAddr(m.named.own, listener) == "" {
				b.missing = append(b.missing, id)
			}
			if m.replica.groupAddr != "" {
				b.groupAddrs[id] = m.replica.groupAddr
			}
		}
		b.routeAddrs = seen.routeAddrs(b.BrokerAddrs)
		b.standbyAddr = seen.standbyAddr()
		b.zoneAddrs = seen.zoneRoutes(b.routeAddrs)
		out = append(out, b)
	}
	return out
}

// nameWorlds derives the worlds of the named listeners from w, which is not published yet.
func (w *world) nameWorlds(listeners []string) {
	var worlds []*world
	for i := range listeners {
		seen := *w
		seen.brokers = make(map[string]*Broker, len(w.brokers))
		for name, b := range w.brokers {
			seen.brokers[name] = b.named[i].Broker
		}
		seen.clusterInfo = encodeClusterInfo(seen.brokers)
		worlds = append(worlds, &seen)
	}
	w.named = worlds
}

// at returns the world of a listener: 0 is the main one, and the named ones follow.
func (w *world) at(listener int) *world {
	if listener == 0 {
		return w
	}
	return w.named[listener-1]
}

// addressProblems lists the brokers that the clients of a listener cannot reach: those without an
// address, and those whose address also leads to another broker. Each is listed once for a listener.
func (w *world) addressProblems(listeners []string) (problems []routeext.AddressProblem) {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(w.brokers)), func(name string) bool {
		return isStandby(w.brokers, name)
	})
	for i, listener := range listeners {
		brokersAt := map[string]int{}
		groupsAt := map[string]int{}
		for _, name := range names {
			b := w.brokers[name].named[i]
			used := map[string]bool{}
			for id, addr := range b.BrokerAddrs {
				brokersAt[addr]++
				used[addr], used[cmp.Or(b.groupAddrs[id], addr)] = true, true
			}
			for addr := range used {
				groupsAt[addr]++
			}
		}
		for _, name := range names {
			main := w.brokers[name]
			b := w.brokers[name].named[i]
			for _, id := range slices.Sorted(maps.Keys(b.BrokerAddrs)) {
				p := routeext.AddressProblem{
					Listener: listener, Cluster: main.Cluster, Broker: name, Addr: main.BrokerAddrs[id],
				}
				switch addr := b.BrokerAddrs[id]; {
				case slices.Contains(b.missing, id):
					p.Reason = "its namedAddresses lacks that name"
				case brokersAt[addr] > 1 || groupsAt[addr] > 1:
					p.Reason = "another broker has also registered " + addr
				case groupsAt[b.groupAddrs[id]] > 1:
					p.Reason = "another broker group has also registered " + b.groupAddrs[id]
				default:
					continue
				}
				problems = append(problems, p)
			}
		}
	}
	return problems
}
