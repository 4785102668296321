package status

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// This file finds the hosts that have the IP of a group's address.

// addressMoveTime is longer than keepalived needs to move an address, and the brokers to notice it.
const addressMoveTime = 2 * time.Second

// addressHolders is what the replicas of one group say about its address.
type addressHolders struct {
	replicas []*brokerReport
	hosts    []string // Those that have the address.
	floating string   // The IP, if a replica knows it to be a floating one.
	unknown  bool     // A replica is down or does not say.
}

// holdersByGroup reads the replicas' statuses.
func (s *survey) holdersByGroup() map[string]*addressHolders {
	groups := map[string]*addressHolders{}
	for _, b := range s.brokers {
		if b.stale {
			continue
		}
		if groups[b.Name] == nil {
			groups[b.Name] = &addressHolders{}
		}
		h := groups[b.Name]
		h.replicas = append(h.replicas, b)
		has, says := b.Table[adminext.HasAddressKey]
		if b.err != nil || !says {
			h.unknown = true
			continue
		}
		if b.Config["groupAddressFloats"] == "true" {
			h.floating = adminclient.HostOf(b.Config["groupAddress"])
		}
		if host := adminclient.HostOf(b.Addr); has == "true" && !slices.Contains(h.hosts, host) {
			h.hosts = append(h.hosts, host)
			slices.Sort(h.hosts)
		}
	}
	return groups
}

// isMisplaced reports whether a floating IP is certainly not on exactly one host.
func (h *addressHolders) isMisplaced() bool {
	if h.floating == "" {
		return false
	}
	isNowhere := len(h.hosts) == 0 && !h.unknown
	return isNowhere || len(h.hosts) > 1
}

// recountHolders asks again where a floating IP seems misplaced, because it may have been moving.
func recountHolders(ctx context.Context, c *adminclient.Client, s *survey) {
	var again []*brokerReport
	for _, h := range s.holdersByGroup() {
		if h.isMisplaced() {
			again = append(again, h.replicas...)
			s.misplacedBefore = append(s.misplacedBefore, h.replicas[0].Name)
		}
	}
	if len(again) == 0 || !clock.Pause(ctx, addressMoveTime) {
		return
	}
	cluster.Parallel(again, func(_ int, b *brokerReport) {
		if _, says := b.Table[adminext.HasAddressKey]; b.err != nil || !says {
			return
		}
		state, err := c.ReadBroker(ctx, b.Addr)
		if has, says := state.Table[adminext.HasAddressKey]; err == nil && says {
			b.Table[adminext.HasAddressKey] = has
		} else {
			delete(b.Table, adminext.HasAddressKey)
		}
	})
}

// assessHolders names the hosts that have each group's address, and finds the misplaced ones.
func (s *survey) assessHolders(st *Status, f *findings) {
	groups := s.holdersByGroup()
	for i := range st.Groups {
		g := &st.Groups[i]
		h := groups[g.Name]
		if h == nil {
			continue
		}
		g.AddressHosts = h.hosts
		if !h.isMisplaced() || !slices.Contains(s.misplacedBefore, g.Name) {
			continue
		}
		f.add(adminext.FloatingIPMisplaced, h.floating, "", float64(len(h.hosts)))
		if len(h.hosts) == 0 { // keepalived gives the address only to a host that is ready.
			f.explainByReplicas(caseID{adminext.FloatingIPMisplaced, h.floating}, h.replicas)
		}
	}
}

// AddressNote says which hosts have the IP of the group's address. It is empty if none does.
func (g *GroupStatus) AddressNote() string {
	hosts := strings.Join(g.AddressHosts, ", ")
	master := g.master()
	switch {
	case len(g.AddressHosts) != 1 || master == nil:
		return hosts
	case adminclient.HostOf(master.Addr) == hosts:
		return reasonf("%s, with the master", hosts).Text
	}
	return reasonf("%s, which forwards to the master", hosts).Text
}
