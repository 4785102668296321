package kubecmd

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/cluster"
)

// settings has the values of a server's keys, in the form in which the server reports them.
type settings = map[string]string

// wanted is the release after the change. A set is a broker group, or one of the other roles.
type wanted struct {
	cluster                           string
	groups                            map[string]int // The number of replicas, by name.
	controllers, nameServers, proxies uint
	files                             map[string]string   // By set.
	settings                          map[string]settings // By set, for the files that load.
	pods                              map[string]*podSpec // By set, if the chart has given them.
	proxy                             *conf.Proxy
	lastFolder                        string // It has the record of the last upgrade, from which the next two come.
	lastSettings                      map[string]settings
	lastPods                          map[string]*podSpec
	verifies                          bool     // This process trusts only the wanted authority.
	sameVariables                     []string // The sets whose pods have the variables of this process.
	exec                              string   // It precedes the commands of Castor.
}

func (w *wanted) define(flags *flag.FlagSet) {
	w.files = map[string]string{}
	flags.StringVar(&w.cluster, "cluster", "", "the `name` of the cluster")
	flags.Func("groups", "the broker groups, as `NAME=REPLICAS,...`", func(text string) (err error) {
		w.groups, err = parseGroups(text)
		return err
	})
	flags.UintVar(&w.controllers, "controllers", 0, "the `number` of controllers")
	flags.UintVar(&w.nameServers, "namesrvs", 0, "the `number` of name servers")
	flags.UintVar(&w.proxies, "proxies", 0, "the `number` of proxies")
	flags.StringVar(&w.exec, "exec", "", "the `words` to print before each command of Castor")
	flags.StringVar(&w.lastFolder, "last", "", "the `folder` with the chart's record of the last upgrade")
	flags.BoolVar(&w.verifies, "verifies", false, "this process trusts only the authority of the wanted certificate")
	cli.ListFlag(flags, "env", "a `set` whose pods have this process's variables", func(set string) error {
		w.sameVariables = append(w.sameVariables, set)
		return nil
	})
	cli.ListFlag(flags, "config", "the file of a broker group, namesrv, controller or proxy, as `SET=FILE`",
		func(text string) error {
			set, file, _ := strings.Cut(text, "=")
			if file == "" || w.files[set] != "" {
				return errors.New("want SET=FILE, once for each set")
			}
			w.files[set] = file
			return nil
		})
}

func parseGroups(text string) (map[string]int, error) {
	groups := map[string]int{}
	for item := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' }) {
		name, count, _ := strings.Cut(strings.TrimSpace(item), "=")
		n, err := strconv.ParseUint(count, 10, 16)
		if _, repeated := groups[name]; err != nil || name == "" || repeated {
			return nil, errors.New("want NAME=REPLICAS, once for each broker group")
		}
		groups[name] = int(n)
	}
	return groups, nil
}

// checkFlags fails if a part of the wanted state is missing, which would look like its removal.
func (w *wanted) checkFlags(flags *flag.FlagSet) error {
	given := map[string]bool{}
	flags.Visit(func(f *flag.Flag) { given[f.Name] = true })
	for _, name := range []string{"cluster", "groups", "controllers", "namesrvs", "proxies"} {
		if !given[name] {
			return fmt.Errorf("-%s is missing", name)
		}
	}
	roles := []string{status.PartNameServer, status.PartController, status.PartProxy}
	for set := range w.files {
		if _, isGroup := w.groups[set]; !isGroup && !slices.Contains(roles, set) {
			return fmt.Errorf("-config names %q, which is neither a role nor one of -groups", set)
		}
	}
	return nil
}

// load reads the files as their servers would, and refuses those that would stop a start.
func (w *wanted) load(v *verdict, getenv func(string) string) {
	w.settings = map[string]settings{}
	w.pods = map[string]*podSpec{}
	for _, set := range slices.Sorted(maps.Keys(w.files)) {
		p, err := readPod(w.files[set] + ".pod")
		w.pods[set] = p
		if err != nil {
			v.refuse("the pod of %s is unknown: %v.", set, err)
		}
		lookup := w.variablesOf(set, getenv)
		switch file := w.files[set]; set {
		case status.PartNameServer:
			_, w.settings[set], err = loadFile[conf.Namesrv](v, file, lookup, nil)
		case status.PartController: // Each pod adds its own id.
			id := settings{"controllerDLegerSelfId": "n0"}
			_, w.settings[set], err = loadFile[conf.Controller](v, file, lookup, id)
		case status.PartProxy:
			w.proxy, w.settings[set], err = loadFile[conf.Proxy](v, file, lookup, nil)
		default:
			_, w.settings[set], err = loadFile[conf.Broker](v, file, lookup, nil)
		}
		if err != nil {
			v.refuse("%s would not start: %s. Correct its config.", set, strings.ReplaceAll(err.Error(), "\n", "; "))
		}
	}
}

// loadLast reads the record of the wanted sets. A file that has stopped a start binds nothing.
func (w *wanted) loadLast() {
	last := &wanted{files: map[string]string{}}
	for set := range w.files {
		if w.lastFolder != "" {
			last.files[set] = filepath.Join(w.lastFolder, set)
		}
	}
	last.load(&verdict{}, nil)
	w.lastSettings = last.settings
	w.lastPods = last.pods
	var size, delay int64
	for group := range w.groups {
		size = max(size, number(w.settings[group], "maxMessageSize"))
		delay = max(delay, number(w.settings[group], "timerMaxDelaySec")*time.Second.Milliseconds())
		if w.settings[group]["namesrvAddr"] == w.settings[status.PartProxy]["namesrvAddr"] {
			delete(last.settings[status.PartProxy], "namesrvAddr") // A proxy may always follow the brokers.
		}
	}
	for _, release := range []*wanted{w, last} {
		if release.proxy != nil {
			setProxyLimits(release.settings[status.PartProxy], release.proxy.Following(int32(size), delay), size, delay)
		}
	}
}

// setProxyLimits replaces a proxy's limits with those that clients meet behind brokers with these ones.
func setProxyLimits(values settings, l conf.ProxyLimits, size, delayMs int64) {
	values["maxMessageSize"] = fmt.Sprint(min(int64(l.MaxMessageSize), size))
	values["maxDelayTimeMills"] = fmt.Sprint(min(l.MaxDelayMs, delayMs))
	for _, key := range []string{"maxMessageGroupSize", "maxInvisibleTimeMills"} {
		if values[key] == "0" { // It sets no limit.
			values[key] = "-1"
		}
	}
}

// placeholderZone stands for the zone that each pod may learn from its node.
const placeholderZone = "zone-of-the-node"

// variablesOf returns the variables that override a set's file, as far as they are known.
func (w *wanted) variablesOf(set string, getenv func(string) string) func(string) (string, bool) {
	var known settings
	if p := w.pods[set]; p != nil {
		known, _ = p.variables()
	}
	return func(name string) (string, bool) {
		hasSettings := strings.HasPrefix(name, "ROCKETMQ_") || strings.Contains(name, "JAVA_")
		switch {
		case name == "ROCKETMQ_ZONE":
			return placeholderZone, true
		case hasSettings && slices.Contains(w.sameVariables, set):
			return getenv(name), getenv(name) != ""
		case hasSettings, name == "NAMESRV_ADDR":
			return known[name], known[name] != ""
		}
		return "", false
	}
}

func loadFile[T any, P conf.Of[T]](
	v *verdict, file string, lookup func(string) (string, bool), overrides settings,
) (*T, settings, error) {
	c, report, err := conf.LoadTolerant[T, P](file, overrides, lookup)
	if err != nil {
		return nil, nil, err
	}
	for _, f := range report.Findings {
		if f.Source == file {
			v.note("%v", f)
		}
	}
	var names []string
	for _, k := range conf.Keys(P(c)) {
		names = append(names, k.Name)
	}
	return c, conf.Values(P(c), names), nil
}

// controllerAddrs returns the controllers that the wanted broker groups use.
func (w *wanted) controllerAddrs() (addrs []string) {
	for name := range w.groups {
		addrs = append(addrs, cluster.SplitAddrs(w.settings[name]["controllerAddr"])...)
	}
	for _, values := range w.lastSettings { // The cluster runs there, whatever the change names.
		addrs = append(addrs, cluster.SplitAddrs(values["controllerAddr"])...)
	}
	peers, _ := conf.Peers(w.settings[status.PartController][peersKey]) // Loading has checked them.
	for _, p := range peers {
		addrs = append(addrs, p.Addr)
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}
