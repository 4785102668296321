package planner

import (
	"cmp"
	"context"
	"fmt"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// ReadTopic asks one broker of each group for a topic. A failure is in the Unread of its group.
// missing has the broker groups without a master.
func ReadTopic(
	ctx context.Context, client *adminclient.Client, brokers, missing []adminclient.Broker, name string,
) *Cluster {
	c, silent := read(ctx, client, brokers, missing, func(g *Group) error {
		config, err := client.TopicMapping(ctx, g.Addr, name)
		if err == nil {
			g.Values[adminclient.TopicKey(name)] = config.TopicConfig
			g.Static[name] = config.MappingDetail != nil
		} else if adminclient.Code(err) == code.TopicNotExist {
			return nil
		}
		return err
	})
	if len(silent) == 0 || len(brokers) == 1 {
		return c
	}
	routed, err := client.TopicBrokers(ctx, name)
	routeUnknown := err != nil && adminclient.Code(err) != code.TopicNotExist
	for _, group := range silent {
		if routeUnknown || adminclient.IndexOf(routed, group) >= 0 {
			c.Hidden = group
		}
	}
	return c
}

// ReadTopics is ReadTopic for all topics of users and consumer groups.
func ReadTopics(ctx context.Context, client *adminclient.Client, brokers, missing []adminclient.Broker) *Cluster {
	c, silent := read(ctx, client, brokers, missing, func(g *Group) error {
		all, err := client.UserTopics(ctx, g.Addr, true)
		if err != nil {
			return err
		}
		for name, config := range all.TopicConfigTable {
			g.Values[adminclient.TopicKey(name)] = config
		}
		for name := range all.TopicQueueMappingDetailMap {
			g.Static[name] = true
		}
		return nil
	})
	c.Hidden = cmp.Or(silent...)
	return c
}

// read also names the broker groups that have not answered.
func read(
	ctx context.Context, client *adminclient.Client, brokers, missing []adminclient.Broker, ask func(*Group) error,
) (_ *Cluster, silent []string) {
	c := &Cluster{Missing: map[string]error{}, Questions: Ask(ctx, client)}
	for _, b := range missing {
		c.Missing[b.Name] = b.Masterless()
	}
	for _, b := range brokers {
		c.Add(b, nil)
	}
	cluster.Parallel(c.Groups, func(_ int, g *Group) { g.Unread[adminclient.KindTopic] = ask(g) })
	for _, g := range c.Groups {
		if err := g.Unread[adminclient.KindTopic]; err != nil && adminclient.Code(err) == 0 {
			c.Missing[g.Name] = fmt.Errorf("%s does not answer", g.Name)
			silent = append(silent, g.Name)
		}
	}
	return c, silent
}

// Ask returns the Questions that a client answers.
func Ask(ctx context.Context, client *adminclient.Client) (ask Questions) {
	ask.orders = func(q OrderQuery) map[string]Order { return q.Read(ctx, client) }
	ask.checkOwn = func(topic string) error { return client.CheckOwnTopic(ctx, topic) }
	ask.HasMessages = func(g *Group, topic string, first int32) (bool, error) {
		stats, err := client.TopicStats(ctx, []adminclient.Broker{g.Broker}, topic)
		if err != nil {
			return false, err
		}
		for q, offsets := range stats.OffsetTable {
			if q.QueueID >= first && offsets.MaxOffset > offsets.MinOffset {
				return true, nil
			}
		}
		return false, nil
	}
	return ask
}

// ReadState asks a broker for its settings, its software and its retirement.
func (g *Group) ReadState(ctx context.Context, client *adminclient.Client) error {
	info, err := client.ReadBroker(ctx, g.Addr)
	if err != nil {
		return err
	}
	g.Config = info.Config
	g.Castor = info.IsCastor
	g.Apache = !info.IsCastor
	g.Retiring = info.Retirement != ""
	return nil
}

// ReadStates calls ReadState for each master that has not told its state yet.
func (c *Cluster) ReadStates(ctx context.Context, client *adminclient.Client) {
	cluster.Parallel(c.Groups, func(_ int, g *Group) {
		if g.Config == nil && c.Missing[g.Name] == nil {
			g.Config = adminext.StatusTable{}
			_ = g.ReadState(ctx, client) // Not every user may ask. The broker then judges the change itself.
		}
	})
}

// ReadAndPlan is Plan for a result of ReadTopic or ReadTopics. It first reads what else the change
// depends on. A plain new topic needs nothing, so its creator needs no right on the cluster.
func (c *Cluster) ReadAndPlan(ctx context.Context, client *adminclient.Client, change Change) *Plan {
	var changesQueues, changesPerm, dependsOnSettings bool
	for _, g := range c.Groups {
		for key, value := range change.Want[g.Name] {
			have, _ := g.Topic(key.Name)
			want, _ := value.(body.TopicConfig)
			if c.HasTopic(key.Name) {
				changesQueues = changesQueues || !sameQueues(have, want)
				changesPerm = changesPerm || have.Perm != want.Perm
			}
			changed := adminclient.AttributeChanges(have.Attributes, want.Attributes)
			dependsOnSettings = dependsOnSettings || changed["+"+schema.MessageType] == "MIXED" ||
				changed["+"+schema.Reserve] != "" || changed["+"+schema.LiteExpiration] != ""
		}
	}
	if changesQueues || changesPerm || dependsOnSettings {
		c.ReadStates(ctx, client)
	}
	mayCloseOneGroup := changesPerm && len(c.Groups) > 1
	if changesQueues || mayCloseOneGroup {
		c.UseUnknown = c.readConsumers(ctx, client)
	}
	if changesQueues || changesPerm {
		c.UseUnknown = cmp.Or(c.UseUnknown, c.readRecords(ctx, client))
	}
	c.ReadNamedGroups(ctx, client, change)
	return c.Plan(change)
}

// ReadNamedGroups reads the consumer groups if a topic of a change names some.
func (c *Cluster) ReadNamedGroups(ctx context.Context, client *adminclient.Client, change Change) {
	for _, g := range c.Groups {
		for _, value := range change.Want[g.Name] {
			if topic, _ := value.(body.TopicConfig); schema.KeptFor(topic.Attributes) != nil {
				g.Unread[adminclient.KindGroup] = c.readConsumers(ctx, client)
				return
			}
		}
	}
}

// readConsumers reads the consumer groups and their offsets.
func (c *Cluster) readConsumers(ctx context.Context, client *adminclient.Client) error {
	errs := make([]error, len(c.Groups))
	cluster.Parallel(c.Groups, func(i int, g *Group) {
		if c.Missing[g.Name] != nil {
			return
		}
		consumers, err := client.UserGroups(ctx, g.Addr)
		if err == nil {
			g.addConsumers(consumers.SubscriptionGroupTable)
			g.Offsets, err = client.CommittedOffsets(ctx, g.Addr)
		}
		errs[i] = err
	})
	return cmp.Or(errs...)
}

// readRecords reads the name servers' records about topics.
func (c *Cluster) readRecords(ctx context.Context, client *adminclient.Client) (err error) {
	if len(client.NameServers) == 0 { // mqadmin needs none for a single broker.
		return nil
	}
	c.Holds, err = client.Holds(ctx)
	if err == nil {
		c.OrderLists, err = client.KVTable(ctx, adminclient.OrderNamespace)
	}
	if adminclient.Code(err) == code.RequestCodeNotSupported { // Such a server has no records.
		return nil
	}
	return err
}

// ReadMembers asks the brokers for the members of a consumer group.
func (c *Cluster) ReadMembers(ctx context.Context, client *adminclient.Client, name string) {
	var brokers []adminclient.Broker
	for _, g := range c.Groups {
		if g.Values[groupKey(name)] != nil {
			brokers = append(brokers, g.Broker)
		}
	}
	members, _ := client.Consumers(ctx, brokers, name) // Without them, the overrides cover any kind of consumer.
	c.Members = map[string]*body.ConsumerConnection{name: members}
}
