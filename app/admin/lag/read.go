package lag

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// answer is what one broker has said.
type answer struct {
	backlogs    []adminext.Backlog
	deadLetters map[string]adminext.DeadLetterCount
	coarse      bool
	beside      bool // It has the coarse figures of a neighbor, with its dead letters.
	err         error
	deadErr     error
	misses      []adminext.Miss
	missErr     error
}

// One returns the query for one group with all its queues.
func One(group string) adminext.BacklogQuery {
	return adminext.BacklogQuery{Groups: []string{group}, Queues: true}
}

// Read returns the groups that a query selects, in no particular order. It takes one broker of each
// name, and sends each a fixed number of requests. One without an address stands for a group that
// is down. An error means that figures are missing. A query without names leaves out the groups that
// only neighbors have.
func Read(
	ctx context.Context, c *adminclient.Client, brokers []adminclient.Broker, q adminext.BacklogQuery,
) ([]*Group, error) {
	answers := make([]answer, len(brokers))
	cluster.Parallel(brokers, func(i int, b adminclient.Broker) {
		if len(q.Groups) > 0 || !c.IsNeighbor(b) {
			answers[i] = ask(ctx, c, b, q)
		}
	})
	if len(q.Groups) == 0 && slices.ContainsFunc(brokers, c.IsNeighbor) {
		own, _ := merge(brokers, answers)
		for _, g := range own {
			q.Groups = append(q.Groups, g.Group)
		}
		cluster.Parallel(brokers, func(i int, b adminclient.Broker) {
			if len(own) > 0 && c.IsNeighbor(b) {
				answers[i] = ask(ctx, c, b, q)
			}
		})
	}
	groups, err := merge(brokers, answers)
	if c.Cluster != "" {
		absent := c.AbsentSides(ctx)
		for _, g := range groups {
			g.Absent = absent(func(topic string) bool { return slices.Contains(g.Topics, topic) })
		}
	}
	return groups, err
}

func ask(ctx context.Context, c *adminclient.Client, b adminclient.Broker, q adminext.BacklogQuery) (a answer) {
	if b.Addr == "" {
		return answer{err: b.Masterless()}
	}
	a.backlogs, a.err = c.Backlogs(ctx, b.Addr, q)
	if adminclient.Code(a.err) == code.RequestCodeNotSupported {
		a.beside = c.IsNeighbor(b)
		a.coarse = !a.beside
		a.backlogs, a.err = readOffsets(ctx, c, b, q)
	}
	if a.err == nil && !a.coarse {
		a.deadLetters, a.deadErr = c.CountDeadLetters(ctx, b, q.Groups...)
	}
	if a.err == nil && !a.coarse && !c.IsNeighbor(b) {
		var only adminext.MissQuery
		if len(q.Groups) == 1 {
			only.Group = q.Groups[0]
		}
		a.misses, a.missErr = c.Missed(ctx, b.Addr, only)
	}
	a.err = cmp.Or(a.err, b.Masterless()) // A replica may lack any number of messages.
	return a
}

func merge(brokers []adminclient.Broker, answers []answer) ([]*Group, error) {
	byName := map[string]*Group{}
	var silent []string
	var errs []error
	for i, a := range answers {
		if errs = append(errs, a.err, a.deadErr); a.err != nil {
			silent = append(silent, brokers[i].Name)
		}
		for k := range a.backlogs {
			name := a.backlogs[k].Group
			g := byName[name]
			if g == nil {
				g = &Group{}
				byName[name] = g
			}
			if a.beside {
				g.Beside = append(g.Beside, brokers[i].Name)
			}
			g.add(brokers[i], &a.backlogs[k])
			g.Coarse = g.Coarse || a.coarse
			g.DeadLetters = g.DeadLetters + a.deadLetters[name].Open
		}
		for _, m := range a.misses {
			if g := byName[m.Group]; g != nil {
				g.Misses = append(g.Misses, adminclient.BrokerMiss{Miss: m, Broker: brokers[i].Name})
			}
		}
	}
	uncounted := slices.ContainsFunc(answers, func(a answer) bool { return a.err != nil || a.deadErr != nil })
	unaccounted := slices.ContainsFunc(answers, func(a answer) bool { return a.err != nil || a.missErr != nil })
	for _, g := range byName {
		g.MoreMisses = unaccounted || g.Coarse || g.Denied
		g.Silent = silent
		if len(silent) > 0 {
			g.Rates = nil
			g.Trend = nil
		}
		mayHaveDeadLetters := uncounted || g.Coarse || g.Denied
		if g.DeadLetters == 0 && mayHaveDeadLetters {
			g.DeadLetters = Unknown
		}
	}
	return slices.Collect(maps.Values(byName)), errors.Join(errs...)
}

// readOffsets makes backlogs from the requests that every broker knows.
func readOffsets(
	ctx context.Context, c *adminclient.Client, b adminclient.Broker, q adminext.BacklogQuery,
) (list []adminext.Backlog, _ error) {
	all, err := c.UserGroups(ctx, b.Addr)
	if err != nil {
		return nil, err
	}
	configs := all.SubscriptionGroupTable
	maps.DeleteFunc(configs, func(name string, _ body.SubscriptionGroupConfig) bool {
		return len(q.Groups) > 0 && !slices.Contains(q.Groups, name)
	})
	if len(configs) == 0 {
		return nil, nil
	}
	var names []string
	if len(q.Groups) == 1 || c.IsNeighbor(b) { // A neighbor may have many more groups than these.
		names = slices.Collect(maps.Keys(configs))
	}
	offsets, err := offsetsByGroup(ctx, c, b, names)
	refused := adminclient.Code(err) == code.NoPermission && !c.IsNeighbor(b) // That would hide all other figures.
	if err != nil && !refused {
		return nil, err
	}
	for name, config := range configs {
		backlog := backlogOf(name, offsets[name])
		backlog.Denied = refused
		backlog.Disabled = !config.ConsumeEnable
		list = append(list, backlog)
	}
	return list, nil
}

// offsetsByGroup asks for each of some groups, or without names for all at once.
func offsetsByGroup(
	ctx context.Context, c *adminclient.Client, b adminclient.Broker, names []string,
) (map[string][]body.ConsumeStats, error) {
	offsets := map[string][]body.ConsumeStats{}
	for _, name := range names {
		stats, err := c.ConsumeStats(ctx, []adminclient.Broker{b}, name, "")
		if err != nil {
			return nil, err
		}
		offsets[name] = []body.ConsumeStats{*stats}
	}
	if len(names) > 0 {
		return offsets, nil
	}
	all, err := c.GroupLags(ctx, b.Addr)
	if err != nil {
		return nil, err
	}
	for _, entry := range all.ConsumeStatsList {
		maps.Copy(offsets, entry)
	}
	return offsets, nil
}

func backlogOf(group string, offsets []body.ConsumeStats) adminext.Backlog {
	b := adminext.Backlog{Group: group, Clients: Unknown}
	for _, stats := range offsets {
		for _, mq := range adminclient.SortedQueues(stats.OffsetTable) {
			o := stats.OffsetTable[mq]
			q := adminext.QueueBacklog{
				Topic: mq.Topic, ID: mq.QueueID, Retry: message.IsRetryTopic(mq.Topic), Offset: o.ConsumerOffset,
				Lag: max(o.BrokerOffset-o.ConsumerOffset, 0), InFlight: max(o.PullOffset-o.ConsumerOffset, 0),
			}
			if q.Lag > 0 {
				q.AgeMs = adminext.UnknownAge
			}
			b.Queues = append(b.Queues, q)
			if q.Retry {
				b.Retries += q.Lag
				continue
			}
			b.Lag = b.Lag + q.Lag
			b.AgeMs = older(b.AgeMs, q.AgeMs)
			b.QueueCount = b.QueueCount + 1
			b.Topics = append(b.Topics, q.Topic)
		}
	}
	return b
}

// Refine reads the ages and the number of clients where a broker has given only offsets.
func (g *Group) Refine(ctx context.Context, c *adminclient.Client) error {
	if g.IsDetailed() || g.Denied {
		return nil
	}
	members, err := g.connections(ctx, c)
	if err != nil {
		return err
	}
	g.Clients = len(members.ConnectionSet)
	g.Broadcast = members.MessageModel == body.Broadcasting
	ages := map[body.MessageQueue]int64{} // The id -1 stands for all queues of a topic.
	oldestMs := g.knownAgeMs
	late := 0
	for i := range g.Queues {
		q := &g.Queues[i]
		all := body.MessageQueue{Topic: q.Topic, BrokerName: q.Broker, QueueID: -1}
		if _, asked := ages[all]; q.AgeMs == adminext.UnknownAge && !asked {
			k := adminclient.IndexOf(g.Brokers, q.Broker)
			part, err := c.LagAges(ctx, g.Brokers[k].Addr, g.Group, q.Topic)
			if err != nil {
				return err
			}
			ages[all] = adminext.UnknownAge
			for mq, age := range part {
				mq.BrokerName = q.Broker
				ages[mq], ages[all] = age.Milliseconds(), max(ages[all], age.Milliseconds())
			}
		}
		all.QueueID = q.ID
		if age, ok := ages[all]; ok && q.AgeMs == adminext.UnknownAge {
			q.AgeMs = age
			if age >= adminext.LateMs && !q.Retry {
				late++
			}
		}
		if !q.Retry {
			oldestMs = older(oldestMs, q.AgeMs)
		}
	}
	g.AgeMs = oldestMs
	g.LateQueues = g.LateQueues + late
	if late > 0 { // The rates of the other brokers would not explain this lag.
		g.Rates = nil
	}
	return nil
}

// connections returns an empty set for a group that is offline.
func (g *Group) connections(ctx context.Context, c *adminclient.Client) (*body.ConsumerConnection, error) {
	members, err := c.Consumers(ctx, g.Brokers, g.Group)
	if adminclient.Code(err) == code.ConsumerNotOnline {
		return &body.ConsumerConnection{}, nil
	}
	return members, err
}

// ReadClients asks each consumer which queues it holds. The group must come from the query One.
// Clients that do not answer before ctx ends are listed without their state.
func (g *Group) ReadClients(ctx context.Context, c *adminclient.Client) error {
	members, err := g.connections(ctx, c)
	if err != nil {
		return err
	}
	infos := make([]*body.ConsumerRunningInfo, len(members.ConnectionSet))
	cluster.Parallel(members.ConnectionSet, func(i int, m body.Connection) {
		infos[i], _ = c.RunningInfo(ctx, g.Brokers, g.Group, m.ClientID, false) // Many clients cannot answer.
	})
	g.assign(members, infos)
	return nil
}

// AskLate replaces the first groups whose clients can explain their lag by fuller accounts, so that a list has
// the verdict of a group's own page. It asks only a few groups, and does not wait long for them.
func AskLate(ctx context.Context, c *adminclient.Client, groups []*Group) {
	const maxAsked, timeout = 10, 500 * time.Millisecond
	var chosen []int
	for i, g := range groups {
		isLate := g.Clients > 0 && g.LateQueues > 0
		isFullyKnown := g.IsDetailed() && len(g.Silent) == 0
		if isLate && isFullyKnown && len(chosen) < maxAsked {
			chosen = append(chosen, i)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	cluster.Parallel(chosen, func(_, i int) {
		full, err := Read(ctx, c, groups[i].Brokers, One(groups[i].Group))
		if err == nil && len(full) == 1 && full[0].ReadClients(ctx, c) == nil {
			full[0].Alerts = groups[i].Alerts
			full[0].AlertsWithheld = groups[i].AlertsWithheld
			full[0].GiveUps = groups[i].GiveUps
			groups[i] = full[0]
		}
	})
}

// assign takes the clients' reports, which may be nil, in the order of their connections.
func (g *Group) assign(members *body.ConsumerConnection, infos []*body.ConsumerRunningInfo) {
	holders := map[body.MessageQueue][]int{}
	subscriptions := map[string]bool{}
	g.Members = make([]Member, len(infos))
	for i, info := range infos {
		c := members.ConnectionSet[i]
		m := &g.Members[i]
		*m = (Member{ID: c.ClientID, Addr: c.ClientAddr, Language: c.Language})
		if info == nil {
			continue
		}
		m.Reported = true
		m.Subscriptions = describeSubscriptions(info)
		subscriptions[m.Subscriptions] = true
		for q, state := range info.MqTable {
			if !state.Dropped {
				holders[q] = append(holders[q], i)
			}
		}
		for q := range info.MqPopTable {
			holders[q] = append(holders[q], i)
		}
		for _, status := range info.StatusTable {
			m.ConsumeMs = max(m.ConsumeMs, status.ConsumeRT)
		}
	}
	static := map[string]bool{}
	for q := range holders {
		static[q.Topic] = static[q.Topic] || strings.HasPrefix(q.BrokerName, cluster.StaticBrokerPrefix)
	}
	// A broker that reports more than offsets has judged the subscriptions itself.
	if g.Coarse && len(subscriptions) > 1 {
		g.Disagree = true
	}
	listsAllQueues := len(infos) == 0 || len(holders) > 0 || members.ConsumeType == body.ConsumePassively
	mayHaveUnlisted := len(g.Silent) > 0 || g.IsConsuming()
	mayHaveOthers := len(infos) == 0 && mayHaveUnlisted
	g.Assigned = !slices.Contains(infos, nil) && listsAllQueues && !mayHaveOthers
	for i := range g.Queues {
		q := &g.Queues[i]
		q.Logical = static[q.Topic]
		_, original := receipt.SplitTopic(g.Group, q.Topic)
		alone := holders[body.MessageQueue{Topic: q.Topic, BrokerName: q.Broker, QueueID: q.ID}]
		shared := holders[body.MessageQueue{Topic: original, BrokerName: q.Broker, QueueID: -1}]
		for _, k := range slices.Compact(slices.Concat(alone, shared)) {
			q.Owners = append(q.Owners, g.Members[k].ID)
		}
		if len(q.Owners) == 1 && !q.Retry {
			m := &g.Members[slices.Concat(alone, shared)[0]]
			m.Queues = m.Queues + 1
			m.Lag = m.Lag + q.Lag
		}
	}
}

func describeSubscriptions(info *body.ConsumerRunningInfo) string {
	var parts []string
	for _, s := range info.SubscriptionSet {
		expression := cmp.Or(s.SubString, "*")
		if len(s.TagsSet) > 0 {
			expression = strings.Join(slices.Sorted(slices.Values(s.TagsSet)), " || ")
		}
		if !message.IsRetryTopic(s.Topic) {
			parts = append(parts, s.Topic+": "+expression)
		}
	}
	slices.Sort(parts)
	return strings.Join(parts, "; ")
}

// ReadReset returns the queues of a topic whose consumers have not followed a reset, and whether any consumer is
// online. awaiting is nil if a broker does not tell.
func ReadReset(
	ctx context.Context, c *adminclient.Client, brokers []adminclient.Broker, group, topic string,
) (awaiting, ignoring []string, online bool) {
	var g Group
	for _, b := range brokers {
		list, _ := c.Backlogs(ctx, b.Addr, One(group))
		if len(list) == 0 || !list[0].TracksResets || b.Static {
			return nil, nil, false
		}
		g.add(b, &list[0])
	}
	g.Queues = slices.DeleteFunc(g.Queues, func(q Queue) bool { return q.Topic != topic })
	awaiting, ignoring = g.unfollowedResets()
	return awaiting, ignoring, g.Clients > 0
}
