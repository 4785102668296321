package handover

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
)

// tlsProtections holds the values with which a group keeps clients out before it checks their requests.
var tlsProtections = [][2]string{{"tls.server.mode", "enforcing"}, {"tls.server.need.client.auth", "require"}}

// Fitness has the settings and address problems that decide whether a group can serve the clients of another.
type Fitness struct {
	Configs  map[string]map[string]string // By group.
	Problems []routeext.AddressProblem
}

// Check fails if a group lets in clients that one of the sources keeps out, or if a listener's clients
// can reach one of the sources but not the group.
func (f *Fitness) Check(group string, sources ...string) (err error) {
	for _, source := range sources {
		for _, remedy := range remedies(f.Configs[group], f.Configs[source]) {
			err = errors.Join(err, fmt.Errorf("%s would let in clients that %s keeps out: %s on its brokers",
				group, source, remedy))
		}
		if err != nil {
			break
		}
	}
	unreached := map[string][]string{} // The groups, by listener.
	for _, p := range f.Problems {
		unreached[p.Listener] = append(unreached[p.Listener], p.Broker)
	}
	for _, p := range f.Problems {
		reached := func(name string) bool { return !slices.Contains(unreached[p.Listener], name) }
		if p.Broker == group && slices.ContainsFunc(sources, reached) {
			err = errors.Join(err, fmt.Errorf("some clients could not reach the broker group: %v; correct its %s",
				p, routeext.NamedAddresses))
		}
	}
	return err
}

// remedies says what a group must change to keep out the clients that another one does.
func remedies(own, other auth.Protection) (list []string) {
	for _, gap := range own.Gaps(other) {
		switch {
		case gap.Missing:
			list = append(list, "set "+gap.Key)
		case gap.Entry != "":
			list = append(list, fmt.Sprintf("remove %q from %s", gap.Entry, gap.Key))
		default:
			list = append(list, "remove "+gap.Key)
		}
	}
	for _, p := range tlsProtections {
		if other[p[0]] == p[1] && own[p[0]] != p[1] {
			list = append(list, "set "+p[0])
		}
	}
	return list
}

// ReadFitness asks some masters and the name servers.
func (run *Runner) ReadFitness(ctx context.Context, masters []adminclient.Broker) (f Fitness, _ error) {
	_, listeners, err := run.Client.Listeners(ctx)
	if err != nil {
		return f, err
	}
	f = Fitness{Configs: map[string]map[string]string{}, Problems: listeners.Problems}
	for _, m := range masters {
		f.Configs[m.Name], err = run.Client.BrokerConfig(ctx, m.Addr)
		if err != nil {
			return f, fmt.Errorf("read the configuration of %s: %w", m.Name, err)
		}
	}
	return f, nil
}
