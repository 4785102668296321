package mqadmin

import (
	"cmp"

	"github.com/castor-mq/castor/app/admin/adminclient"
)

// Options that select brokers.
var (
	brokerOption  = opt("b", "brokerAddr", kindName, "one broker, as host:port")
	mastersOption = opt("c", "clusterName", kindName, "all masters of this cluster")
	clusterOption = opt("c", "clusterName", kindName, "all brokers of this cluster")
	routeOption   = option{
		short: "c", long: "cluster", valueKey: "route", brief: "use the route of this cluster or parent topic",
	}
	brokerOrCluster = []string{"b", "c"}
)

// selectedBrokers returns the broker of -b, or else the brokers of -c, or else all brokers.
func (t *tool) selectedBrokers() ([]adminclient.Broker, error) {
	if t.opts.has("b") {
		return []adminclient.Broker{{Addr: t.opts.text("b")}}, nil
	}
	return t.client.Brokers(t.ctx, t.opts.text("c"))
}

// forEachBroker calls f for each selected broker and continues after a failure.
func (t *tool) forEachBroker(f func(adminclient.Broker) error) error {
	brokers, err := t.selectedBrokers()
	if err != nil {
		return err
	}
	return adminclient.ForEach(brokers, f)
}

// forEachMaster is forEachBroker for the broker of -b or the masters of -c.
func (t *tool) forEachMaster(f func(adminclient.Broker) error) error {
	brokers, err := t.selectedBrokers()
	if err != nil {
		return err
	}
	return adminclient.ForEachMaster(brokers, f)
}

// topicBrokers returns the brokers of routeOption, or else those of the topic -t.
func (t *tool) topicBrokers() ([]adminclient.Broker, error) {
	return t.client.TopicBrokers(t.ctx, cmp.Or(t.opts.text(routeOption.key()), t.opts.text("t")))
}

// groupBrokers returns the broker of -b, or those of routeOption, or else those of the group.
func (t *tool) groupBrokers(group, topic string) ([]adminclient.Broker, error) {
	switch {
	case t.opts.has("b"):
		return t.selectedBrokers()
	case t.opts.text(routeOption.key()) != "":
		return t.topicBrokers()
	}
	return t.client.GroupBrokers(t.ctx, group, topic)
}

// namesBrokers reports whether an option chooses the brokers of groupBrokers.
func (t *tool) namesBrokers() bool { return t.opts.has("b") || t.opts.text(routeOption.key()) != "" }
