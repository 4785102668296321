package adminclient

import (
	"context"
	"maps"
	"slices"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
)

// Holds returns, for each topic whose sends are held, the `castor group` command that holds them.
func (c *Client) Holds(ctx context.Context) (map[string]string, error) {
	return c.KVTable(ctx, routeext.HoldNamespace)
}

// KVTable returns the keys that any name server has in a namespace. It fails if none answers.
func (c *Client) KVTable(ctx context.Context, namespace string) (map[string]string, error) {
	if len(c.NameServers) == 0 {
		return nil, cluster.ErrNoNameServer
	}
	tables, errs := make([]map[string]string, len(c.NameServers)), make([]error, len(c.NameServers))
	cluster.Parallel(c.NameServers, func(i int, addr string) { tables[i], errs[i] = c.kvTableAt(ctx, addr, namespace) })
	if !slices.Contains(errs, nil) {
		return nil, errs[0]
	}
	all := map[string]string{}
	for _, table := range tables {
		maps.Copy(all, table)
	}
	return all, nil
}

// describeHolds names the holds for a status. It does not wait again for a silent name server.
func (c *Client) describeHolds(ctx context.Context, s *survey) (lines []Reason) {
	cfg := c.Config
	cfg.NameServers = nil
	for _, n := range s.nameServers {
		if n.Error == "" {
			cfg.NameServers = append(cfg.NameServers, n.Addr)
		}
	}
	holds, err := New(cfg).Holds(ctx)
	if err != nil && len(cfg.NameServers) > 0 {
		return []Reason{reasonf("whether sends are held is unknown: %v", reasonOf(err))}
	}
	for _, topic := range slices.Sorted(maps.Keys(holds)) {
		lines = append(lines, reasonf("the sends of %q are held until castor group %v ends or is run again",
			topic, holds[topic]))
	}
	return lines
}
