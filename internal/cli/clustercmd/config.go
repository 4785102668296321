package clustercmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/admin/adminclient"
	"github.com/castor-mq/castor/internal/admin/status"
	"github.com/castor-mq/castor/internal/base/nearest"
	"github.com/castor-mq/castor/internal/cli"
	"github.com/castor-mq/castor/internal/format"
)

func configCommand(env cli.Env) cli.Command {
	return cli.Command{Name: "config", Brief: "get and set the settings of the running brokers", Sub: []cli.Command{
		subcommand(env, defineConfigGet, cli.Command{
			Name: "config get", Operands: "[SETTING]...", Brief: "show some settings of the brokers, or all",
			Details: "A setting has a row for each of its values. The exit code is 3 if a broker has not answered.",
			Example: "castor config get fileReservedTime\ncastor config get -json",
		}),
		subcommand(env, defineConfigSet, cli.Command{
			Name: "config set", Operands: "SETTING=VALUE...", Brief: "change settings of the brokers",
			Details: "The exit code is 1 if nothing has changed, or if a broker is left without the change.\n" +
				"Proxies follow maxMessageSize and timerMaxDelaySec. Their other settings change in their files.",
			Example: "castor config set fileReservedTime=30d\n" +
				"castor config set diskMaxUsedSpaceRatio=85 -address mq1:10911",
		}),
	}}
}

// replica is a broker whose settings a command concerns.
type replica struct {
	status.ReplicaStatus
	group string
	// shares means that the master passes the settings of the broker group on to this replica.
	shares bool
}

// replicaSet has the selected brokers. Those that answer begin with the masters.
type replicaSet struct {
	running, absent []replica
	masterless      []error // One for each selected broker group whose master does not answer.
	oneAddress      bool
}

// replicaFlags adds the flags that select brokers, and returns the function that finds those.
func replicaFlags(flags *flag.FlagSet) func(context.Context, *tool) (*replicaSet, error) {
	group := flags.String("broker", "", "only the broker group with this `brokername`")
	addr := flags.String("address", "", "only the broker at this `address`")
	return func(ctx context.Context, t *tool) (*replicaSet, error) {
		r, err := t.roster(ctx)
		if err != nil {
			return nil, err
		}
		s, err := status.Read(ctx, t.client, status.Options{Cluster: t.cluster, WithoutAlerts: true})
		if err != nil {
			return nil, err
		}
		names := adminclient.Names(r.Groups())
		if *group != "" && !slices.Contains(names, *group) {
			return nil, fmt.Errorf("there is no broker group %q%s", *group, nearest.Hint(*group, names))
		} else if *group != "" {
			names = []string{*group}
		}
		set := selectReplicas(s, names, *addr)
		switch {
		case len(set.running) > 0:
			return set, nil
		case s.Refused:
			return nil, errors.New(s.Problems[0].Text)
		case len(set.absent) > 0:
			return nil, set.absent[0].failure()
		case *addr != "":
			return nil, fmt.Errorf("no broker has the address %q; castor status lists them", *addr)
		}
		return nil, errors.Join(set.masterless...)
	}
}

// selectReplicas finds the brokers of some groups, or only the one at addr unless that is empty.
func selectReplicas(s *status.Status, names []string, addr string) *replicaSet {
	set := &replicaSet{oneAddress: addr != ""}
	for _, name := range names {
		hasMaster := false
		for _, r := range replicasOf(s, name) {
			if r.Master && r.Error == "" {
				hasMaster = true
			}
			switch {
			case addr != "" && r.Addr != addr:
			case r.Error != "":
				set.absent = append(set.absent, r)
			case r.Master:
				set.running = slices.Insert(set.running, 0, r)
			default:
				set.running = append(set.running, r)
			}
		}
		if !hasMaster && addr == "" {
			set.masterless = append(set.masterless, fmt.Errorf("%s has no master that answers", name))
		}
	}
	return set
}

// replicasOf includes the brokers of a group that only the name servers remember.
func replicasOf(s *status.Status, name string) (list []replica) {
	shares := false
	for _, g := range s.Groups {
		if g.Name != name {
			continue
		}
		shares = g.FormatLevel >= int64(format.Level4)
		for _, r := range g.Replicas {
			if !r.Stale {
				list = append(list, replica{r, name, shares})
			}
		}
	}
	for _, h := range s.Hosts {
		for _, p := range h.Parts {
			if p.Group == name && !slices.ContainsFunc(list, func(r replica) bool { return r.Addr == p.Addr }) {
				list = append(list, replica{status.ReplicaStatus{Addr: p.Addr, Error: p.Detail}, name, shares})
			}
		}
	}
	return list
}

func (r *replica) failure() error { return fmt.Errorf("%s of %s: %s", r.Addr, r.group, r.Error) }

// brokerKeys returns the settings that Castor's brokers use, by name.
func brokerKeys() map[string]conf.Key {
	keys := map[string]conf.Key{}
	for _, k := range conf.Keys(&conf.Broker{}) {
		keys[k.Name] = k
	}
	return keys
}

// checkSetting fails for a name that has no effect on the brokers. They may be newer than this
// tool, or Apache's.
func (set *replicaSet) checkSetting(name string, keys map[string]conf.Key) error {
	if _, declared := keys[name]; declared {
		return nil
	}
	ignored := conf.Unsupported(&conf.Broker{})
	isIgnored := slices.ContainsFunc(ignored, func(k conf.JavaKey) bool { return k.Name == name })
	for _, r := range set.running {
		_, listed := r.State.Config[name]
		hasEffect := !r.State.IsCastor || !isIgnored
		if listed && hasEffect {
			return nil
		}
	}
	switch {
	case name == "maxDelayTimeMills":
		return errors.New("maxDelayTimeMills is a setting of proxies; set timerMaxDelaySec, which they follow")
	case isProxySetting(name):
		return fmt.Errorf("%s is a setting of proxies, and not of brokers; edit their files, and restart them", name)
	case isIgnored:
		return fmt.Errorf("%s is a setting of Apache RocketMQ that has no effect in Castor", name)
	case cli.IsSetting(name):
		return fmt.Errorf("%s is a setting of other servers or of clients, and not of brokers", name)
	}
	return fmt.Errorf("there is no setting %q%s", name, cli.SettingHint(name, sortedKeys(keys)))
}

// settingValue is one value of a setting, with the brokers that have it.
type settingValue struct {
	Name    string   `json:"name"`
	Value   string   `json:"value"`
	Unit    string   `json:"unit,omitempty"`
	Brokers []string `json:"brokers"`
	Proxy   string   `json:"proxy,omitempty"` // It has the value, if brokers lack the setting.
}

func defineConfigGet(flags *flag.FlagSet) func(context.Context, *tool) error {
	find := replicaFlags(flags)
	asJSON := cli.JSONFlag(flags)
	return func(ctx context.Context, t *tool) error {
		set, err := find(ctx, t)
		if err != nil {
			return err
		}
		keys := brokerKeys()
		names := t.operands
		for _, name := range names {
			if err := set.checkSetting(name, keys); err != nil && announcedSettings[name] == nil {
				return err
			}
		}
		if len(names) == 0 {
			names = sortedKeys(keys)
		}
		list := []settingValue{}
		for _, name := range names {
			values, err := t.readSetting(ctx, set, name, keys[name].Unit)
			if err != nil {
				return err
			}
			list = append(list, values...)
		}
		for _, r := range set.absent {
			t.noteGap(r.failure())
		}
		t.noteGap(errors.Join(set.masterless...))
		return t.printResult(*asJSON, list, func() string {
			rows := table{{"SETTING", "VALUE", "UNIT", "BROKERS"}}
			for _, v := range list {
				brokers := strings.Join(v.Brokers, ",")
				if len(v.Brokers) == len(set.running) && len(v.Brokers) > 1 && len(t.gaps) == 0 {
					brokers = "all"
				} else if v.Proxy != "" {
					brokers = "proxy " + v.Proxy
				}
				rows.add(v.Name, v.Value, v.Unit, brokers)
			}
			return rows.String()
		})
	}
}

// readSetting returns the values of a setting, and warns of the proxies that override it.
func (t *tool) readSetting(ctx context.Context, set *replicaSet, name, unit string) ([]settingValue, error) {
	if announcedSettings[name] != nil {
		return t.proxyValues(ctx, set, name)
	}
	var largest int64
	for _, r := range set.running {
		largest = max(largest, r.State.Config.Int(name).V)
	}
	t.warnOfProxies(ctx, set, name, largest, time.Time{})
	return set.valuesOf(name, unit), nil
}

func (set *replicaSet) valuesOf(name, unit string) (values []settingValue) {
	brokers := map[string][]string{}
	for _, r := range set.running {
		value := r.State.Config[name]
		brokers[value] = append(brokers[value], r.Addr)
	}
	for _, value := range sortedKeys(brokers) {
		values = append(values, settingValue{name, value, unit, slices.Sorted(slices.Values(brokers[value])), ""})
	}
	return values
}
