package serverconf

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/conf"
)

// Outcome is what an update has done.
type Outcome struct {
	// Taken has the brokers that have taken their values.
	Taken []Taken
	// Failures says why a selected broker neither has the values nor is sure to get them, or why its
	// settings could not be read afterwards.
	Failures []error
}

// Taken is an update on one broker.
type Taken struct {
	Broker                   // Its settings are those from before the update.
	Keys   []string          // The sorted keys that it was sent.
	Now    map[string]string // Its settings afterwards, or nil if it has not shown them.
	Remark string
}

// Update gives values to the brokers. If the first fails, no other is asked, because the values
// may be wrong.
func (set *Brokers) Update(
	ctx context.Context, client *adminclient.Client, values map[string]string,
) (*Outcome, error) {
	keys := BrokerKeys()
	// ownValues leaves out what a broker gets from its master.
	ownValues := func(b Broker) map[string]string {
		own := maps.Clone(values)
		if !b.Master && b.Shares && !set.oneAddress {
			maps.DeleteFunc(own, func(name, _ string) bool { return keys[name].Scope == conf.GroupScope })
		}
		return own
	}
	o := &Outcome{}
	for _, b := range set.Running {
		if err := o.send(ctx, client, b, ownValues(b)); err != nil && len(o.Taken) == 0 {
			return nil, fmt.Errorf("%w; no other broker was asked", err)
		} else if err != nil {
			o.Failures = append(o.Failures, err)
		}
	}
	o.Failures = append(o.Failures, set.Masterless...)
	for _, b := range set.Absent {
		if len(ownValues(b)) > 0 {
			o.Failures = append(o.Failures, b.Failure())
		}
	}
	return o, nil
}

// send changes one broker, and reads back what that has done.
func (o *Outcome) send(ctx context.Context, client *adminclient.Client, b Broker, values map[string]string) error {
	if len(values) == 0 {
		return nil
	}
	remark, err := client.UpdateBrokerSettings(ctx, b.Addr, values)
	if err != nil {
		return err
	}
	now, err := client.BrokerConfig(ctx, b.Addr)
	o.Taken = append(o.Taken, Taken{b, slices.Sorted(maps.Keys(values)), now, remark})
	if err != nil {
		return fmt.Errorf("%s has taken the change, but does not show its settings: %w", b.Addr, err)
	}
	return nil
}
