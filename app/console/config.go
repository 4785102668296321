package console

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/serverconf"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/conf"
)

var variationBadges = map[serverconf.Variation]cell{
	serverconf.Differing: badge(caution, "Differs"), serverconf.Changed: badge(neutral, "Changed"),
	serverconf.PerServer: badge(neutral, "Per server"), serverconf.AsDefault: {Label: "Default"},
	serverconf.Pending: badge(caution, "Waits for a restart"),
}

func showConfiguration(r *request) error {
	r.Title = r.T("Versions and configuration")
	report, states, err := r.readCluster()
	if report == nil {
		return err
	}
	r.addVersions(report, states)
	var defaults conf.Component
	var servers []serverconf.Server
	var addrs []string
	read := r.admin.NameServerConfig
	switch r.text("of") {
	case "":
		defaults = conf.Default[conf.Broker]()
		for _, s := range states {
			if s.Config != nil {
				servers = append(servers, serverconf.Server{Name: s.title(), Values: s.Config})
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
		servers = append(servers, serverconf.Server{Name: addr, Values: values})
	}
	total := len(addrs)
	if r.text("of") == "" {
		total = len(states)
		r.noteProxyOverrides(servers)
	}
	r.addSettings(serverconf.Compare(defaults, servers), unitsOf(defaults), total)
	return nil
}

func (r *request) addSettings(settings []serverconf.Setting, units map[string]string, servers int) {
	t := newTable("Setting", "State", "Value", "Servers", "Castor's default")
	// A search covers every key.
	limits := map[string]serverconf.Variation{"own": serverconf.PerServer, "all": serverconf.AsDefault}
	limit := cmp.Or(limits[r.text("show")], serverconf.Changed)
	for _, s := range settings {
		isHidden := r.text("q") == "" && s.Variation > limit
		if !r.matches(s.Key) || isHidden {
			continue
		}
		shown := func(value string) cell { return r.settingCell(value, units[s.Key]) }
		for _, value := range slices.Sorted(maps.Keys(s.Servers)) {
			where := strings.Join(s.Servers[value], ", ")
			if len(s.Servers[value]) == servers {
				where = r.T("All")
			}
			state := variationBadges[s.Variation]
			if waiting := s.AwaitingRestart[value]; len(waiting) > 0 {
				where = r.T("%s (after a restart of %s)", where, strings.Join(waiting, ", "))
			} else if s.Variation == serverconf.Pending {
				state = variationBadges[serverconf.Differing]
			}
			t.add(s.Key, state, shown(value), prose(where), shown(s.Default))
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
		if g.HeartbeatElection != "" {
			r.notify(caution, "A broker group elects as Apache RocketMQ does, until you replace these servers.",
				g.Name+": "+g.HeartbeatElection)
		}
	}
	r.addTable("Versions", "servers", t)
}
