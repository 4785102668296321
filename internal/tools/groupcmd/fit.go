package groupcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/tools/adminclient"
)

// protections lists the keys with which a group keeps clients out, each with the test of its value.
var protections = []struct {
	key string
	on  func(config map[string]string) bool
}{
	{"authenticationEnabled", checksUsers},
	{"authorizationEnabled", checksRules},
	{"tls.server.mode", func(c map[string]string) bool { return c["tls.server.mode"] == "enforcing" }},
	{"tls.server.need.client.auth", func(c map[string]string) bool {
		return c["tls.server.need.client.auth"] == "require"
	}},
}

func checksUsers(c map[string]string) bool {
	return c["authenticationEnabled"] == "true" || c["aclEnable"] == "true"
}

func checksRules(c map[string]string) bool {
	return c["authorizationEnabled"] == "true" || c["aclEnable"] == "true"
}

// fitness is what decides whether a group can serve the clients of another.
type fitness struct {
	configs  map[string]map[string]string // By group.
	problems []routeext.AddressProblem
}

// check fails if a group lets in clients that one of the sources keeps out, or if a listener's clients
// can reach one of the sources but not the group.
func (f *fitness) check(group string, sources ...string) (err error) {
	for _, p := range protections {
		i := slices.IndexFunc(sources, func(name string) bool { return p.on(f.configs[name]) })
		if i >= 0 && !p.on(f.configs[group]) {
			err = errors.Join(err, fmt.Errorf("%s would let in clients that %s keeps out: set %s on its brokers",
				group, sources[i], p.key))
		}
	}
	if i := slices.IndexFunc(sources, func(name string) bool { return f.exemptions(group, name) != nil }); i >= 0 {
		err = errors.Join(err, fmt.Errorf("%s would let in clients that %s keeps out: remove %s on its brokers",
			group, sources[i], strings.Join(f.exemptions(group, sources[i]), " and ")))
	}
	unreached := map[string][]string{} // The groups, by listener.
	for _, p := range f.problems {
		unreached[p.Listener] = append(unreached[p.Listener], p.Broker)
	}
	for _, p := range f.problems {
		reached := func(name string) bool { return !slices.Contains(unreached[p.Listener], name) }
		if p.Broker == group && slices.ContainsFunc(sources, reached) {
			err = errors.Join(err, fmt.Errorf("%v; correct its %s", p, routeext.NamedAddresses))
		}
	}
	return err
}

// exemptions returns the settings by which a group serves requests that source checks and refuses.
func (f *fitness) exemptions(group, source string) (list []string) {
	own, other := f.configs[group], f.configs[source]
	if other["authLogOnly"] == "true" || !checksUsers(other) {
		return nil
	}
	if own["authLogOnly"] == "true" {
		list = append(list, "authLogOnly")
	}
	entries := func(text string) []string { return strings.Fields(strings.ReplaceAll(text, ",", " ")) }
	for _, key := range []string{"authenticationWhitelist", "authorizationWhitelist"} {
		for _, entry := range entries(own[key]) {
			checked := key == "authenticationWhitelist" || checksRules(other)
			if checked && !slices.Contains(entries(other[key]), entry) {
				list = append(list, fmt.Sprintf("%q from %s", entry, key))
			}
		}
	}
	return list
}

func (t *tool) readFitness(ctx context.Context, masters []adminclient.Broker) (f fitness, _ error) {
	_, listeners, err := t.client.Listeners(ctx)
	if err != nil {
		return f, err
	}
	f = fitness{configs: map[string]map[string]string{}, problems: listeners.Problems}
	for _, m := range masters {
		if f.configs[m.Name], err = t.client.BrokerConfig(ctx, m.Addr); err != nil {
			return f, fmt.Errorf("read %s: %w", m.Name, err)
		}
	}
	return f, nil
}
