package chaos

import "context"

// linksBetween returns the links in both directions between p and each of the others.
func linksBetween(p *process, others []*process) (links []link) {
	for _, other := range except(others, p) {
		links = append(links, link{p.name, other.name}, link{other.name, p.name})
	}
	return links
}

func (c *cluster) cutFrom(p *process, others []*process) repairFunc {
	c.network.cut(linksBetween(p, others)...)
	return c.network.heal
}

func isolate(_ context.Context, c *cluster, p *process) (repairFunc, error) {
	return c.cutFrom(p, c.servers()), nil
}

func cutFromBrokers(_ context.Context, c *cluster, p *process) (repairFunc, error) {
	return c.cutFrom(p, c.brokers), nil
}

func cutFromControllers(_ context.Context, c *cluster, p *process) (repairFunc, error) {
	return c.cutFrom(p, c.controllers), nil
}

func cutOutgoing(_ context.Context, c *cluster, p *process) (repairFunc, error) {
	for _, other := range except(c.servers(), p) {
		c.network.cut(link{p.name, other.name})
	}
	return c.network.heal, nil
}

// leaveBridge cuts p off from all servers except one replica.
func leaveBridge(ctx context.Context, c *cluster, p *process) (repairFunc, error) {
	bridge, err := replica(ctx, c)
	return c.cutFrom(p, except(c.servers(), bridge)), err
}

func splitQuorum(_ context.Context, c *cluster) (repairFunc, error) {
	for _, p := range c.controllers {
		c.cutFrom(p, c.controllers)
	}
	return c.network.heal, nil
}

// leaveRing cuts each server off from all except its two neighbours.
func leaveRing(_ context.Context, c *cluster) (repairFunc, error) {
	ring := c.servers()
	for i, p := range ring {
		previous := ring[(i+len(ring)-1)%len(ring)]
		next := ring[(i+1)%len(ring)]
		c.cutFrom(p, except(except(ring, previous), next))
	}
	return c.network.heal, nil
}

func addLatency(extra latency) injectFunc {
	return func(_ context.Context, c *cluster) (repairFunc, error) {
		for _, p := range c.servers() {
			c.network.setLatency(extra, linksBetween(p, c.servers())...)
		}
		return c.network.heal, nil
	}
}

func resetConnections(_ context.Context, c *cluster) (repairFunc, error) {
	c.network.reset()
	return noRepair, nil
}
