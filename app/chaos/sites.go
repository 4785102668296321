package chaos

import (
	"fmt"
	"maps"
	"net"
	"strings"
)

// networkVariable is set in a process that has a network namespace of its own.
const networkVariable = "CASTOR_CHAOS_NETWORK"

// siteLayout assigns the servers to sites. The first broker is the preferred master.
type siteLayout struct {
	brokers     []int
	controllers [controllerCount]int
}

// The values of -mode that run in several sites.
const (
	threeSites    = "three-sites"
	twoSites      = "two-sites"
	twoSitesAlone = "two-sites-alone"
)

var siteLayouts = map[string]*siteLayout{
	threeSites:    {[]int{siteA, siteA, siteB, siteB, siteC}, [...]int{siteA, siteB, siteC}},
	twoSites:      {[]int{siteA, siteA, siteB, siteB}, [...]int{siteA, siteB, siteC}},
	twoSitesAlone: {[]int{siteA, siteA, siteB, siteB}, [...]int{siteA, siteA, siteB}},
}

// replicas returns the number of brokers.
func (o clusterOptions) replicas() int {
	if layout := siteLayouts[o.mode]; layout != nil {
		return len(layout.brokers)
	}
	return brokerCount
}

// spread moves the configured servers to their sites.
func (c *cluster) spread(layout *siteLayout) error {
	if err := c.wan.open(); err != nil {
		return err
	}
	c.namesrv.moveTo(c.wan.sites[clientSite])
	for i, p := range c.controllers {
		p.moveTo(c.wan.sites[layout.controllers[i]])
	}
	for _, p := range c.controllers {
		p.keys[peersKey] = peerList(c.controllers)
	}
	for i, p := range c.brokers {
		p.moveTo(c.wan.sites[layout.brokers[i]])
		maps.Copy(p.keys, map[string]string{
			"brokerIP1": p.site.ip, "brokerIP2": p.site.ip,
			"namesrvAddr": c.namesrv.addr, "controllerAddr": strings.Join(addrsOf(c.controllers), ";"),
			"brokerZone": p.site.zone, "minInSyncZones": "2", "brokerElectionPriority": fmt.Sprint(min(i, 1)),
			"returnToPreferredMaster": "true", "preferredMasterDelay": "1000",
		})
		maps.Copy(p.keys, c.brokerKeys)
	}
	return nil
}

func (p *process) moveTo(s *site) {
	p.site = s
	p.keys["bindAddress"] = s.ip
	p.addr = net.JoinHostPort(s.ip, p.keys["listenPort"])
	p.quorumAddr = p.addr
}

// inSite returns those of the processes that run in a site.
func (c *cluster) inSite(index int, processes []*process) (found []*process) {
	for _, p := range processes {
		if p.site == c.wan.sites[index] {
			found = append(found, p)
		}
	}
	return found
}

func (c *cluster) setLinksCut(index int, cut bool) {
	for other := range siteCount {
		c.wan.setCut(index, other, cut)
	}
}

// setIsolated cuts a site off from all others, or connects it again.
func (c *cluster) setIsolated(index int, isolated bool) {
	c.setLinksCut(index, isolated)
	for _, p := range c.inSite(index, c.servers()) {
		p.responsive.Store(!isolated && p.Running())
	}
}
