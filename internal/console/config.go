package console

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/admin/adminclient"
	"github.com/castor-mq/castor/internal/admin/status"
)

// ownKey matches the keys that name a server's own place, and so are expected to differ.
var ownKey = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`Port$|SelfId$|^storePath|` +
		`(controllerStore|LogStore|configStore|Config|ConfigDir|File|[cC]ert|[kK]ey)Paths?$|` +
		`^broker(IP\d|Id|Name|Role|Zone|ElectionPriority)$|^(haMaster|bind)Address$|` +
		`^(rocketmqHome|namedListeners|metricsPromExporterHost)$`)
})

// serverConfig is the configuration of one server.
type serverConfig struct {
	name   string
	values map[string]string
}

// variation says how the values of a key relate, from the most remarkable to the least.
type variation int

const (
	differing variation = iota
	changed
	perServer
	asDefault
)

var variationBadges = map[variation]cell{
	differing: badge(caution, "Differs"), changed: badge(neutral, "Changed"), perServer: badge(neutral, "Per server"),
	asDefault: {Label: "Default"},
}

// setting is one key on all servers of a kind.
type setting struct {
	key, fallback string
	variation     variation
	servers       map[string][]string // By value.
}

// compareConfigs returns the keys that Castor declares, and others whose values differ, with the
// most remarkable first. No secret is in the result.
func compareConfigs(defaults conf.Component, servers []serverConfig) (list []setting) {
	var keys []string
	for _, k := range conf.Keys(defaults) {
		keys = append(keys, k.Name)
	}
	fallbacks := conf.Values(defaults, keys)
	for _, server := range servers {
		keys = slices.AppendSeq(keys, maps.Keys(server.values))
		slices.Sort(keys)
		keys = slices.Compact(keys)
	}
	for _, key := range keys {
		fallback, declared := fallbacks[key]
		s := setting{key: key, fallback: fallback, variation: asDefault, servers: map[string][]string{}}
		for _, server := range servers {
			// A server leaves out some empty values, and the keys that its release does not have.
			isEmptyByDefault := declared && fallback == ""
			if value, has := server.values[key]; has || isEmptyByDefault {
				value = masked(key, value)
				s.servers[value] = append(s.servers[value], server.name)
			}
		}
		isUniformAndUnknown := len(s.servers) == 1 && !declared
		switch isDefault := len(s.servers) == 1 && s.servers[fallback] != nil; {
		case len(s.servers) == 0 || isUniformAndUnknown:
			continue
		case !isDefault && ownKey().MatchString(key):
			s.variation = perServer
		case len(s.servers) > 1:
			s.variation = differing
		case !isDefault:
			s.variation = changed
		}
		list = append(list, s)
	}
	slices.SortStableFunc(list, func(a, b setting) int { return cmp.Compare(a.variation, b.variation) })
	return list
}

func showConfiguration(r *request) error {
	r.Title = r.T("Versions and configuration")
	report, states, err := r.readCluster()
	if report == nil {
		return err
	}
	r.addVersions(report, states)
	var defaults conf.Component
	var servers []serverConfig
	var addrs []string
	read := r.admin.NameServerConfig
	switch r.text("of") {
	case "":
		defaults = conf.Default[conf.Broker]()
		for _, s := range states {
			if s.Config != nil {
				servers = append(servers, serverConfig{s.title(), s.Config})
			}
		}
	case "namesrv":
		defaults = conf.Default[conf.Namesrv]()
		addrs = r.admin.NameServers
	case "controller":
		defaults = conf.Default[conf.Controller]()
		read = r.admin.ControllerConfig
		for _, q := range report.Quorums {
			addrs = append(addrs, q.Addrs()...)
		}
	default:
		return r.errorf("There is no kind of server %s.", abbreviate(r.text("of")))
	}
	ask := func(addr string) (map[string]string, error) { return read(r.ctx, addr) }
	for addr, values := range gather(r, addrs, ask) {
		servers = append(servers, serverConfig{addr, values})
	}
	total := len(addrs)
	if r.text("of") == "" {
		total = len(states)
		r.noteProxyOverrides(servers)
	}
	r.addSettings(compareConfigs(defaults, servers), total)
	return nil
}

func (r *request) addSettings(settings []setting, servers int) {
	t := newTable("Setting", "State", "Value", "Servers", "Castor's default")
	shown := func(value string) cell { return toCell(cmp.Or(value, "–")) }
	// A search covers every key.
	limit := cmp.Or(map[string]variation{"own": perServer, "all": asDefault}[r.text("show")], changed)
	for _, s := range settings {
		isHidden := r.text("q") == "" && s.variation > limit
		if !r.matches(s.key) || isHidden {
			continue
		}
		for _, value := range slices.Sorted(maps.Keys(s.servers)) {
			where := prose(strings.Join(s.servers[value], ", "))
			if len(s.servers[value]) == servers {
				where = cell{Label: "All"}
			}
			t.add(s.key, variationBadges[s.variation], shown(value), where, shown(s.fallback))
		}
	}
	t.Rows = paged(r, t, "page", t.Rows)
	r.add(block{Heading: r.T("Settings"), Table: t, Form: getForm("Filter",
		choice("Servers", "of", r.text("of"),
			option{"", "Brokers"}, option{"namesrv", "Name servers"}, option{"controller", "Controllers"}),
		r.listChoice("Settings", "show", option{"", "Differing and changed"},
			option{"own", "Also ports, paths and names"}, option{"all", "All"}),
		r.textField("Name contains", "q"))})
}

func (r *request) addVersions(report *status.Status, states []*brokerState) {
	t := newTable("Server", "Role", "Version", "Format level", "Started")
	versions := map[string]bool{}
	add := func(name string, role label, version string, level, started cell) {
		shown := unknownCell()
		if version != "" {
			shown = toCell(r.sentence(version))
			versions[version] = true
		}
		t.add(name, cell{Label: role}, shown, level, started)
	}
	for _, s := range states {
		role := label("Replica")
		level := countCell(s.FormatLevel.Ok, s.FormatLevel.V)
		started := unknownCell()
		if s.replica.Master {
			role = "Master"
		}
		if s.Table != nil {
			started = timeCell(s.BootMs)
		}
		add(fmt.Sprint(s.title(), " · ", s.Addr), role, s.replica.Version, level, started)
	}
	none := toCell("–")
	for _, q := range report.Quorums {
		for _, m := range q.Members {
			add(m.Addr, "Controller", m.Version, none, none)
		}
	}
	for _, n := range report.NameServers {
		add(n.Addr, "Name server", n.Version, none, none)
	}
	delete(versions, adminclient.VersionUnknown)
	if len(versions) > 1 {
		r.notify(caution, "The servers run different versions.", "")
	}
	for _, g := range report.Groups {
		if g.FormatLevelBlocked != "" {
			r.notify(caution, "A format level cannot rise.", g.Name+": "+r.sentence(g.FormatLevelBlocked))
		}
	}
	r.addTable("Versions", "servers", t)
}
