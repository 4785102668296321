package clustercmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/app/admin/serverconf"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/typed"
)

// These settings tell brokers, or broker groups, apart. One value for all would break the cluster.
var (
	settingsOfOneBroker = []string{
		"brokerIP1", "brokerIP2", "namedAddresses", "listenPort", "haListenPort", "haMasterAddress", "brokerRole",
	}
	settingsOfOneGroup = []string{"groupAddress", "namedGroupAddresses"}
)

// configChange is one run of castor config set.
type configChange struct {
	*serverconf.Brokers
	keys   map[string]conf.Key
	values map[string]string

	reached  []string            // Addresses.
	report   []string            // The distinct lines, in their order.
	reporter map[string][]string // The addresses, by line.
	changed  bool
}

func defineConfigSet(flags *flag.FlagSet) func(context.Context, *tool) error {
	find := replicaFlags(flags)
	confirm := confirmFlag(flags)
	return func(ctx context.Context, t *tool) (err error) {
		c := &configChange{
			keys: serverconf.BrokerKeys(), values: map[string]string{}, reporter: map[string][]string{},
		}
		c.Brokers, err = find(ctx, t)
		if err != nil {
			return err
		}
		for _, text := range t.operands {
			if err := c.add(text); err != nil {
				return unchanged("%w", err)
			}
		}
		if err := confirm(ctx, t, c.loss); err != nil {
			return err
		}
		outcome, err := c.Update(ctx, t.client, c.values)
		if err != nil {
			return err
		}
		for _, taken := range outcome.Taken {
			c.noteTaken(taken)
		}
		err = t.Print(c.text())
		if len(c.reached) > 0 {
			c.warnOfEffects(ctx, t)
		}
		return errors.Join(err, c.verdict(outcome.Failures))
	}
}

// add checks an operand, and notes its value as a broker stores it.
func (c *configChange) add(text string) error {
	name, value, ok := strings.Cut(text, "=")
	if !ok {
		return fmt.Errorf("%q must have the form SETTING=VALUE", text)
	}
	if err := checkSetting(c.Brokers, name, c.keys); err != nil {
		return err
	}
	isOtherGroup := func(r serverconf.Broker) bool { return r.Group != c.Running[0].Group }
	all := slices.Concat(c.Running, c.Absent)
	_, twice := c.values[name]
	switch {
	case twice:
		return fmt.Errorf("%s is given twice", name)
	case slices.Contains(settingsOfOneBroker, name) && len(all) > 1:
		return fmt.Errorf("each broker has its own %s; name one with -address", name)
	case slices.Contains(settingsOfOneGroup, name) && slices.ContainsFunc(all, isOtherGroup):
		return fmt.Errorf("each broker group has its own %s; name one with -broker", name)
	}
	// The other errors of this trial depend on the brokers' other settings, and are left to them.
	_, _, err := conf.Update(conf.Default[conf.Broker](), conf.AppendProperty(nil, name, value))
	if bad, ok := errors.AsType[*conf.ValueError](err); ok {
		return fmt.Errorf("%s takes %s", name, bad.Want)
	}
	if errors.Is(err, conf.ErrDenied) {
		return fmt.Errorf("%s cannot change while a broker runs; edit the broker's file, and restart it", name)
	}
	if n, ok := typed.Number(value, c.keys[name].Unit); ok && c.keys[name].Unit != "" {
		value = strconv.FormatInt(n, 10) // Apache's brokers and earlier releases take no units.
	}
	c.values[name] = value
	return nil
}

// loss warns of a shorter retention.
func (c *configChange) loss() string {
	for _, name := range []string{"fileReservedTime", "coldStoreReservedTime"} {
		hours, err := strconv.ParseInt(c.values[name], 10, 64)
		// As an unsigned number, -1 is the longest.
		isShorter := func(r serverconf.Broker) bool { return uint64(hours) < uint64(r.State.Config.Int(name).V) }
		if err == nil && slices.ContainsFunc(c.Running, isShorter) {
			return fmt.Sprintf("%s becomes shorter. Messages older than %d hours are deleted, consumed or not.",
				name, hours)
		}
	}
	return ""
}

// noteTaken adds the lines about one broker.
func (c *configChange) noteTaken(r serverconf.Taken) {
	c.reached = append(c.reached, r.Addr)
	if r.Now == nil {
		return
	}
	for _, name := range r.Keys {
		where := r.Addr
		if r.Shares && c.keys[name].Scope == conf.GroupScope {
			where = r.Group
		}
		if before := r.State.Config[name]; before != r.Now[name] || conf.IsSecret(name) {
			c.changed = true
			line := fmt.Sprintf("%s: %s -> %s %s", name, plain(before), plain(r.Now[name]), c.keys[name].Unit)
			c.note(strings.TrimSpace(line), where)
		}
	}
	if r.Remark != "" {
		c.note(plain(r.Remark), r.Addr)
	}
}

func (c *configChange) note(line, where string) {
	if c.reporter[line] == nil {
		c.report = append(c.report, line)
	}
	c.reporter[line] = append(c.reporter[line], where)
}

func (c *configChange) text() (text string) {
	for _, line := range c.report {
		slices.Sort(c.reporter[line])
		text += fmt.Sprintf("%s (on %s)\n", line, strings.Join(c.reporter[line], ", "))
	}
	return text
}

// verdict returns nil if something has changed, and every selected broker has the values or is sure
// to get them.
func (c *configChange) verdict(failures []error) error {
	var causes []string
	for _, err := range failures {
		causes = append(causes, err.Error())
	}
	switch {
	case len(causes) > 0 && len(c.reached) == 0:
		return unchanged("%s", strings.Join(causes, "; "))
	case len(causes) > 0:
		return fmt.Errorf("the change has reached only %s, so run the command again later: %s",
			strings.Join(c.reached, ", "), strings.Join(causes, "; "))
	case !c.changed:
		return unchanged("the brokers have these values already")
	}
	return nil
}
