package ha

import (
	"context"
	"net"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// A replica tells the controllers whether its host has the IP of groupAddress, and they move the
// master there. See controller/follow.go.

// addressInterval is how often a replica lists the addresses of its host.
const addressInterval = 500 * time.Millisecond

// Address says whether this host has the IP of groupAddress.
type Address struct {
	// Known is false without a groupAddress, and for a host name or a loopback address.
	Known, Here bool
}

// interfaces is a netw.Network that also replaces the machine's interfaces.
type interfaces interface {
	InterfaceAddrs() ([]net.Addr, error)
}

// findAddress looks for the IP of groupAddress in n, or on the machine if n is nil.
func findAddress(n netw.Network, groupAddress string) (Address, error) {
	host, _, _ := net.SplitHostPort(groupAddress) // Without a host there is no IP.
	ip := net.ParseIP(host)
	if ip == nil || ip.IsLoopback() || ip.IsUnspecified() {
		return Address{}, nil
	}
	list := net.InterfaceAddrs
	if n != nil {
		simulated, ok := n.(interfaces)
		if !ok {
			return Address{}, nil
		}
		list = simulated.InterfaceAddrs
	}
	addrs, err := list()
	if err != nil {
		return Address{}, err
	}
	return Address{Known: true, Here: slices.ContainsFunc(addrs, func(a net.Addr) bool {
		own, ok := a.(*net.IPNet)
		return ok && own.IP.Equal(ip)
	})}, nil
}

// watchAddress keeps c.address current, and logs its changes.
func (c *Controlled) watchAddress(ctx context.Context) error {
	failing := false
	for range lifecycle.Ticks(ctx, c.cfg.Clock, addressInterval, nil) {
		groupAddress := c.cfg.Conf().GroupAddress
		found, err := findAddress(c.cfg.Net, groupAddress)
		if err != nil && !failing {
			c.cfg.Log.Warn("the addresses of this host cannot be listed, "+
				"so the master role does not move with the IP of groupAddress",
				zap.Error(err))
		}
		failing = err != nil
		switch before := c.address.Swap(&found); {
		case found.Here && !before.Here:
			c.cfg.Log.Info("this host has the IP of groupAddress (the broker group's floating IP), "+
				"so the controllers will try to make this replica master", zap.String("address", groupAddress))
		case before.Here && !found.Here && found.Known:
			c.cfg.Log.Info("this host no longer has the IP of groupAddress (the broker group's floating IP), "+
				"so the controllers no longer prefer this replica as master", zap.String("address", groupAddress))
		}
	}
	return nil
}

var _ adminext.AddressClaimant = (*Controlled)(nil)

// AddressClaim implements adminext.AddressClaimant. No replica claims the role while any host is
// drained, so that a rolling restart gets one further switch at most, after its end.
func (c *Controlled) AddressClaim() adminext.AddressClaim {
	keys := c.cfg.Conf()
	address := c.address.Load()
	switch {
	case !address.Known || !keys.MasterFollowsAddress:
		return adminext.AddressUnknown
	case !address.Here:
		return adminext.AddressAbsent
	case keys.DrainedHost != "" || isOutsideMasterZone(keys) || !c.canTakeOver():
		return adminext.AddressHeld
	}
	return adminext.AddressClaimed
}
