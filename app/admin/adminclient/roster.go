package adminclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// sideQueryTimeout bounds a question to a server that a command does not need otherwise.
const sideQueryTimeout = 2 * time.Second

// Roster lists the broker groups of some clusters, including those that are down.
type Roster struct {
	// Brokers has the registered brokers as BrokersIn lists them, without the names of standbys.
	Brokers []Broker
	// Missing has one broker for each group without a master. It is a replica, or has no address if no
	// broker of the group is registered. Its cluster is empty if no server has told it.
	Missing []Broker

	clusters []string // Empty for all.
	info     *body.ClusterInfo
	inside   bool                                // The name server gives the main addresses.
	reports  map[string]*adminext.Reconciliation // By the name of the group that has answered.
}

// Roster finds the broker groups of the given clusters, or of all. These are the registered groups,
// those that a name server or a controller remembers, and the members that a master reports, unless
// they are retired. Only one name server has to answer.
func (c *Client) Roster(ctx context.Context, clusters ...string) (*Roster, error) {
	r, err := c.registeredGroups(ctx, clusters)
	if err != nil {
		return nil, err
	}
	cfg := c.Config
	cfg.Timeout = sideQueryTimeout
	impatient := New(cfg)
	var elsewhere, controlled, members []Broker
	cluster.Parallel([]func(){
		func() { elsewhere = impatient.groupsOfNameServers(ctx) },
		func() { controlled = impatient.groupsOfControllers(ctx, r) },
		func() { r.reports, members = c.groupsOfMasters(ctx, r.Masters()) },
	}, func(_ int, ask func()) { ask() })
	r.add(slices.Concat(elsewhere, members, controlled))
	if len(r.Stopped()) > 0 {
		retired, _ := impatient.KVTable(ctx, routeext.RetiredNamespace) // Without an answer, none counts as retired.
		r.Missing = slices.DeleteFunc(r.Missing, func(b Broker) bool {
			_, isRetired := retired[b.Name]
			return isRetired && b.Addr == ""
		})
	}
	return r, nil
}

// TopicRoster is Roster for the clusters in a topic's route, or for all if the topic has no route.
func (c *Client) TopicRoster(ctx context.Context, topic string) (*Roster, error) {
	brokers, err := c.TopicBrokers(ctx, topic)
	if err != nil && Code(err) != code.TopicNotExist {
		return nil, err
	}
	return c.Roster(ctx, Clusters(brokers)...)
}

// registeredGroups starts a roster with what one name server knows.
func (c *Client) registeredGroups(ctx context.Context, clusters []string) (_ *Roster, err error) {
	var health routeext.Health
	var listeners routeext.Listeners
	r := &Roster{clusters: slices.DeleteFunc(slices.Clone(clusters), func(name string) bool { return name == "" })}
	r.info, err = c.ClusterInfoWith(ctx,
		map[string]any{routeext.HealthField: &health, routeext.ListenersField: &listeners})
	if err != nil {
		return nil, err
	}
	r.inside = listeners.Asked == ""
	r.Brokers = slices.DeleteFunc(WithoutStandbys(BrokersIn(r.info, "")), func(b Broker) bool { return !r.covers(b) })
	r.Missing = slices.DeleteFunc(OnePerName(r.Brokers), func(b Broker) bool { return b.ID == 0 })
	r.add(departedBrokers(health))
	return r, nil
}

// covers reports whether a broker may belong to one of the roster's clusters.
func (r *Roster) covers(b Broker) bool {
	return len(r.clusters) == 0 || b.Cluster == "" || slices.Contains(r.clusters, b.Cluster)
}

// add takes note of the groups that are not registered. The first mention of a name counts.
func (r *Roster) add(known []Broker) {
	for _, b := range known {
		if len(r.info.BrokerAddrTable[b.Name].BrokerAddrs) > 0 || !r.covers(b) {
			continue
		}
		if i := IndexOf(r.Missing, b.Name); i >= 0 {
			old := &r.Missing[i]
			old.Cluster = cmp.Or(old.Cluster, b.Cluster)
			old.Addr = cmp.Or(old.Addr, b.Addr)
		} else {
			r.Missing = append(r.Missing, Broker{Cluster: b.Cluster, Name: b.Name, ID: unregistered, Addr: b.Addr})
		}
	}
	slices.SortFunc(r.Missing, func(a, b Broker) int { return cmp.Compare(a.Name, b.Name) })
}

func departedBrokers(health routeext.Health) (list []Broker) {
	for _, d := range health.Departed {
		list = append(list, Broker{Cluster: d.Cluster, Name: d.Name})
	}
	return list
}

// groupsOfNameServers asks every name server, because one that has restarted knows less than the others.
func (c *Client) groupsOfNameServers(ctx context.Context) []Broker {
	if len(c.NameServers) == 1 {
		return nil
	}
	lists := make([][]Broker, len(c.NameServers))
	cluster.Parallel(c.NameServers, func(i int, addr string) {
		var health routeext.Health
		info, err := c.At(addr).ClusterInfoWith(ctx, map[string]any{routeext.HealthField: &health})
		if err == nil {
			lists[i] = append(WithoutStandbys(BrokersIn(info, "")), departedBrokers(health)...)
		}
	})
	return slices.Concat(lists...)
}

// groupsOfControllers asks the leaders of the quorums that the registered brokers name.
func (c *Client) groupsOfControllers(ctx context.Context, r *Roster) (list []Broker) {
	if !r.inside {
		return nil
	}
	brokers := OnePerName(r.Brokers)
	seeds := make([][]string, len(brokers))
	cluster.Parallel(brokers, func(i int, b Broker) {
		state, _ := c.SkimBroker(ctx, b.Addr)
		seeds[i] = cluster.SplitAddrs(state.ControllerList())
	})
	clusters := r.clusters
	if len(clusters) == 0 {
		clusters = append(Clusters(brokers), "")
	}
	for _, controller := range c.SurveyControllers(ctx, slices.Concat(seeds...)) {
		if controller.Err != nil || !controller.IsLeader {
			continue
		}
		for _, name := range clusters {
			all := rocketmq.WithFields(nil, "allGroupsOf", cmp.Or(name, "*"))
			req := request{Code: code.ControllerGetSyncStateData, Header: all, Body: []byte("[]")}
			if info, err := cluster.Body[body.BrokerReplicasInfo](c.Call(ctx, controller.Addr, req)); err == nil {
				for group := range info.ReplicasInfoTable {
					list = append(list, Broker{Cluster: name, Name: group})
				}
			}
		}
	}
	return list
}

// groupsOfMasters returns the reports of the masters that answer, and the members that they name.
func (c *Client) groupsOfMasters(
	ctx context.Context, masters []Broker,
) (reports map[string]*adminext.Reconciliation, members []Broker) {
	answers := make([]*adminext.Reconciliation, len(masters))
	cluster.Parallel(masters, func(i int, b Broker) { answers[i], _ = c.Reconciliation(ctx, b.Addr) })
	reports = map[string]*adminext.Reconciliation{}
	for i, b := range masters {
		if answers[i] == nil {
			continue
		}
		reports[b.Name] = answers[i]
		for _, peer := range answers[i].Peers {
			if peer.Member {
				members = append(members, Broker{Cluster: b.Cluster, Name: peer.Name})
			}
		}
	}
	return reports, members
}

// Masters returns the registered masters.
func (r *Roster) Masters() []Broker {
	return slices.DeleteFunc(OnePerName(r.Brokers), func(b Broker) bool { return b.ID != 0 })
}

// Groups returns one broker for each group: the masters, and then the missing ones.
func (r *Roster) Groups() []Broker { return append(r.Masters(), r.Missing...) }

// Stopped returns the missing groups of which no broker is registered.
func (r *Roster) Stopped() []Broker {
	return slices.DeleteFunc(slices.Clone(r.Missing), func(b Broker) bool { return b.Addr != "" })
}

// checkNotEmpty fails if nobody knows a group.
func (r *Roster) checkNotEmpty() error {
	if len(r.Brokers)+len(r.Missing) > 0 {
		return nil
	}
	if len(r.clusters) == 0 {
		return errors.New("the name server knows no broker")
	}
	return fmt.Errorf("the name server knows no broker of a cluster %q, but the clusters %q",
		r.clusters[0], slices.Sorted(maps.Keys(r.info.ClusterAddrTable)))
}

// ForgetGroup makes the name servers forget the brokers that have left a group. If none of its brokers
// is registered, the group counts as retired until one is, and the other groups drop it as a member.
// It reports whether it has found such a group.
func (c *Client) ForgetGroup(ctx context.Context, name string) (gone bool, _ error) {
	r, err := c.Roster(ctx)
	if err != nil {
		return false, err
	}
	if i := IndexOf(r.Stopped(), name); i >= 0 {
		gone = true
		home := r.Stopped()[i].Cluster
		masters := slices.DeleteFunc(r.Masters(), func(b Broker) bool { return home != "" && b.Cluster != home })
		// This comes first, because a retired group would not be found again after a failure.
		if err := ForEach(masters, func(b Broker) error { return c.ForgetBrokerGroup(ctx, b.Addr, name) }); err != nil {
			return true, err
		}
		if err := c.PutKV(ctx, routeext.RetiredNamespace, name, cmp.Or(home, "unknown")); err != nil {
			return true, err
		}
	}
	return gone, c.DeleteKV(ctx, routeext.DepartedNamespace, name)
}
