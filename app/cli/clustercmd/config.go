package clustercmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/serverconf"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/nearest"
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

// replicaFlags adds the flags that select brokers, and returns the function that finds those.
func replicaFlags(flags *flag.FlagSet) func(context.Context, *tool) (*serverconf.Brokers, error) {
	group := flags.String("broker", "", "only the broker group with this `brokername`")
	addr := flags.String("address", "", "only the broker at this `address`")
	return func(ctx context.Context, t *tool) (*serverconf.Brokers, error) {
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
		set := serverconf.SelectBrokers(s, names, *addr)
		switch {
		case len(set.Running) > 0:
			return set, nil
		case s.Refused:
			return nil, errors.New(s.Problems[0].Text)
		case len(set.Absent) > 0:
			return nil, set.Absent[0].Failure()
		case *addr != "":
			return nil, fmt.Errorf("no broker has the address %q; castor status lists them", *addr)
		}
		return nil, errors.Join(set.Masterless...)
	}
}

// checkSetting fails for a name that has no effect on the brokers. They may be newer than this
// tool, or Apache's.
func checkSetting(set *serverconf.Brokers, name string, keys map[string]conf.Key) error {
	if _, declared := keys[name]; declared {
		return nil
	}
	ignored := conf.Unsupported(&conf.Broker{})
	isIgnored := slices.ContainsFunc(ignored, func(k conf.JavaKey) bool { return k.Name == name })
	for _, r := range set.Running {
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
	// AwaitsRestart has those of Brokers on which the value is in force only after a restart.
	AwaitsRestart []string `json:"awaitsRestart,omitempty"`
}

func defineConfigGet(flags *flag.FlagSet) func(context.Context, *tool) error {
	find := replicaFlags(flags)
	asJSON := cli.JSONFlag(flags)
	return func(ctx context.Context, t *tool) error {
		set, err := find(ctx, t)
		if err != nil {
			return err
		}
		keys := serverconf.BrokerKeys()
		names := t.operands
		for _, name := range names {
			if err := checkSetting(set, name, keys); err != nil && announcedSettings[name] == nil {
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
		for _, r := range set.Absent {
			t.noteGap(r.Failure())
		}
		t.noteGap(errors.Join(set.Masterless...))
		return t.printResult(*asJSON, list, func() string {
			rows := table{{"SETTING", "VALUE", "UNIT", "BROKERS"}}
			for _, v := range list {
				brokers := strings.Join(v.Brokers, ",")
				if len(v.Brokers) == len(set.Running) && len(v.Brokers) > 1 && len(t.gaps) == 0 {
					brokers = "all"
				} else if v.Proxy != "" {
					brokers = "proxy " + v.Proxy
				}
				if len(v.AwaitsRestart) > 0 {
					brokers += " (after a restart of " + strings.Join(v.AwaitsRestart, ",") + ")"
				}
				rows.add(v.Name, v.Value, v.Unit, brokers)
			}
			return rows.String()
		})
	}
}

// readSetting returns the values of a setting, and warns of the proxies that override it.
func (t *tool) readSetting(
	ctx context.Context, set *serverconf.Brokers, name, unit string,
) ([]settingValue, error) {
	if announcedSettings[name] != nil {
		return t.proxyValues(ctx, set, name)
	}
	servers := set.Servers()
	t.warnOfProxies(ctx, set, name, serverconf.Largest(servers, name), time.Time{})
	var values []settingValue
	brokers := serverconf.ByValue(servers, name)
	for _, value := range sortedKeys(brokers) {
		values = append(values, settingValue{
			Name: name, Value: value, Unit: unit, Brokers: slices.Sorted(slices.Values(brokers[value])),
			AwaitsRestart: slices.Sorted(slices.Values(serverconf.AwaitingRestart(servers, name, value))),
		})
	}
	return values, nil
}
