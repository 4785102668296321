package handover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/cluster/closing"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// apacheProxyTopic exists where Apache's proxy runs in cluster mode (ProxyConfig).
const apacheProxyTopic = "DefaultHeartBeatSyncerTopic"

// moveSurvey is the cluster before a move.
type moveSurvey struct {
	groups          map[string]*brokerGroup // The targets, and those that have one of the topics.
	topics          []*topicUse
	masters         map[string]string // The address for each registered broker group.
	orders          map[string]planner.Order
	addressProblems []routeext.AddressProblem
	// These are the name servers' tables.
	holds, orderLists, closings, retired, drained map[string]string
	// apacheNames has the name servers of Apache, each with its orderMessageEnable.
	apacheNames    map[string]bool
	absentNames    []string // The name servers that the move leaves out.
	hasApacheProxy bool
	failures       map[string]*failure // By broker group. A move changes nothing there.
}

// brokerGroup is one side of a move.
type brokerGroup struct {
	*adminclient.Settings
	adminclient.BrokerState
	isApache4   bool
	permission  int32 // What brokerPermission, wipeWritePerm and a retirement leave to it.
	followers   []adminclient.Broker
	serverUser  string              // The user as which Castor's servers sign.
	hasAccounts bool                // Its users are those of plain_acl.yml, which no request of ours changes.
	pullers     map[string][]string // By topic.
	whitelisted []string            // The addresses that need no account.
}

func (g *brokerGroup) checks(what string) bool { return auth.Protection(g.Config).Has(what) != "" }

// topicUse is a topic with its clients.
type topicUse struct {
	name      string
	last      adminclient.Move
	hosts     []string // The broker groups that have it, sorted.
	readers   []reader
	deleted   []string // Consumer groups of which only offsets are left.
	producers map[string]producer
	queues    map[body.MessageQueue]body.TopicOffset
	// uncommitted has the consumer groups that have pulled it, but have committed nothing.
	uncommitted []string
	// senders has the broker groups that may take its sends, by its routes, its records and -without.
	senders []string
	// markers has the broker groups with a closing.Marker, each with whether that is in force.
	markers map[string]bool

	// These are of the sample.
	properties map[string]bool
	largest    int
}

func (m *move) survey(ctx context.Context) (*moveSurvey, error) {
	s := &moveSurvey{apacheNames: map[string]bool{}, failures: m.failures}
	s.absentNames = except(m.nameServers, m.Client.NameServers)
	if err := m.surveyNameServers(ctx, s); err != nil {
		return nil, err
	}
	names, err := m.involved(ctx, s)
	if err == nil && m.plan == nil { // A later failure may be a failover, so it is waited for.
		err = m.findFailures(ctx, s, names)
	}
	if err != nil {
		return nil, err
	}
	answering := filter(names, func(name string) bool { return !s.hasFailed(name) || s.failures[name].answers })
	healthy := slices.DeleteFunc(slices.Clone(answering), s.hasFailed)
	if len(healthy) < len(answering) { // A group that only refuses sends can tell what the clients need.
		limited, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		if full, err := m.surveyGroups(limited, *s, answering); err == nil {
			return full, nil
		}
	}
	return m.surveyGroups(ctx, *s, healthy)
}

func (s *moveSurvey) hasFailed(group string) bool { return s.failures[group] != nil }

// surveyGroups returns a copy of a survey with what some broker groups tell.
func (m *move) surveyGroups(ctx context.Context, s moveSurvey, names []string) (*moveSurvey, error) {
	if err := m.checkRegistered(ctx, names...); err != nil {
		return nil, err
	}
	info, listeners, err := m.Client.Listeners(ctx)
	if err != nil {
		return nil, err
	}
	s.addressProblems = listeners.Problems
	brokers := adminclient.BrokersIn(info, "")
	var masters []adminclient.Broker
	for _, name := range names {
		group := info.BrokerAddrTable[name]
		masters = append(masters, adminclient.Broker{Cluster: group.Cluster, Name: name, Addr: group.BrokerAddrs[0]})
	}
	s.groups = map[string]*brokerGroup{}
	query := planner.OrderQuery{
		Groups: m.Client.ReadSettings(ctx, masters), Topics: m.Topics, Named: m.Ordered, Keyed: map[string]bool{},
	}
	for _, settings := range query.Groups {
		s.groups[settings.Name], err = m.surveyGroup(ctx, &s, settings, brokers)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", settings.Name, err)
		}
	}
	s.topics = slices.Clone(s.topics)
	for i := range s.topics {
		use := *s.topics[i]
		if err := m.surveyClients(ctx, &s, &use); err != nil {
			return nil, fmt.Errorf("find the clients of %q: %w", use.name, err)
		}
		query.Keyed[use.name] = use.properties[message.PropShardingKey]
		s.topics[i] = &use
	}
	if m.isHurried() {
		query.Timeout = time.Second
	}
	s.orders = query.Read(ctx, m.Client)
	return &s, nil
}

// isHurried reports whether sends may be failing while the survey runs.
func (m *move) isHurried() bool { return m.plan == nil && len(m.failures) > 0 }

// checkRegistered fails unless every name server knows the masters, because each must show every change.
func (m *move) checkRegistered(ctx context.Context, groups ...string) error {
	return m.Client.ForEachNameServer(func(addr string) error {
		known, err := m.nameServer(addr).Masters(ctx)
		for _, name := range groups {
			if err == nil && known[name] == "" {
				err = fmt.Errorf("%s is not registered with the name server %s; check its namesrvAddr, "+
					"or wait 30 s if that server has just returned", name, addr)
			}
		}
		return err
	})
}

func (m *move) surveyNameServers(ctx context.Context, s *moveSurvey) error {
	moves, err := m.Client.Moves(ctx, m.Topics...)
	if errors.Is(err, adminclient.ErrDamagedMove) {
		return err
	} else if err != nil {
		return fmt.Errorf("%w; start that name server, or name it in -without", err)
	}
	for _, name := range m.Topics {
		s.topics = append(s.topics, &topicUse{
			name: name, last: moves[name], producers: map[string]producer{}, properties: map[string]bool{},
		})
	}
	for namespace, table := range map[string]*map[string]string{
		routeext.HoldNamespace: &s.holds, adminclient.OrderNamespace: &s.orderLists, closing.Namespace: &s.closings,
		routeext.RetiredNamespace: &s.retired, adminclient.DrainNamespace: &s.drained,
	} {
		*table, err = m.Client.KVTable(ctx, namespace)
		if err != nil {
			return err
		}
	}
	s.masters, err = m.Client.Masters(ctx)
	if err != nil {
		return err
	}
	_, err = m.Client.Route(ctx, apacheProxyTopic)
	s.hasApacheProxy = adminclient.Code(err) != code.TopicNotExist
	apache, err := m.apacheNameServers(ctx)
	return cmp.Or(err, adminclient.ForEach(apache, func(addr string) error {
		config, err := m.Client.NameServerConfig(ctx, addr)
		s.apacheNames[addr] = config["orderMessageEnable"] == "true"
		return err
	}))
}

// involved returns the targets and the broker groups that have one of the topics. Apache's name server forgets
// a group that is down, so the records count as well as the routes.
func (m *move) involved(ctx context.Context, s *moveSurvey) ([]string, error) {
	markers := closing.Parse(s.closings)
	names := m.To
	for _, use := range s.topics {
		routes, err := m.Routes(ctx, use.name)
		if err != nil {
			return nil, err
		}
		use.markers = map[string]bool{}
		for _, n := range markers {
			if n.Topic == use.name {
				use.markers[n.Group] = slices.ContainsFunc(routes, n.InForce)
			}
		}
		use.senders = sortedSet(sendersOf(routes, use.last), slices.Collect(maps.Keys(use.markers)))
		use.senders = slices.DeleteFunc(use.senders, func(name string) bool {
			return s.retired[name] != "" && !slices.Contains(hostsIn(routes, Options{}), name)
		})
		if use.last.Stage == 0 { // Nothing else says whether a group that is down has the topic.
			use.senders = sortedSet(use.senders, except(m.Failed, slices.Collect(maps.Keys(s.masters))))
		}
		names = sortedSet(names, use.senders, hostsIn(routes, Options{}))
	}
	return names, nil
}

// sendersOf returns the broker groups that take a topic's sends, or would if they were running.
func sendersOf(routes []*body.TopicRouteData, last adminclient.Move) (names []string) {
	for _, route := range routes {
		for _, q := range route.QueueDatas {
			if IsWritable(q.Perm) && !strings.HasSuffix(q.BrokerName, routeext.StandbySuffix) {
				names = append(names, q.BrokerName)
			}
		}
	}
	if last.Unfinished() {
		return slices.Concat(names, last.From, last.Back, last.To)
	}
	return append(names, last.To...)
}

func (m *move) surveyGroup(
	ctx context.Context, s *moveSurvey, settings *adminclient.Settings, brokers []adminclient.Broker,
) (g *brokerGroup, err error) {
	g = &brokerGroup{Settings: settings}
	g.BrokerState, err = m.Client.SkimBroker(ctx, g.Addr)
	unread := g.Unread
	err = cmp.Or(err, unread[adminclient.KindTopic], unread[adminclient.KindGroup], unread[adminclient.KindMode])
	if err == nil && !g.IsCastor {
		g.pullers, err = m.Client.Pullers(ctx, g.Addr)
	}
	if err != nil {
		return nil, err
	}
	g.isApache4 = !g.IsCastor && g.Config["enableControllerMode"] == "" // That setting is new in release 5.
	g.permission = int32(g.Config.Int("brokerPermission").V)
	if _, isDrained := s.drained[g.Name]; isDrained || g.Retirement != "" {
		g.permission &^= rocketmq.PermWrite
	}
	g.followers = filter(brokers, func(b adminclient.Broker) bool { return b.Name == g.Name && b.ID != 0 })
	g.hasAccounts = !g.IsCastor && auth.Protection(g.Config).Has("authentication") == "aclEnable"
	switch {
	case !g.checks("authentication"):
		return g, nil
	case g.hasAccounts:
		return g, g.takeAccounts(m.Client.Accounts(ctx, g.Addr))
	case g.IsCastor:
		reserved, err := m.Client.ReservedUsers(ctx, g.Addr)
		if err != nil {
			return nil, err
		} else if reserved != nil {
			g.serverUser = reserved.Servers
		}
	}
	if g.checks("authorization") {
		err = unread[adminclient.KindRules]
	}
	return g, errors.Join(err, unread[adminclient.KindUser])
}

func (g *brokerGroup) takeAccounts(accounts *auth.Accounts, err error) error {
	if adminclient.Code(err) == code.RequestCodeNotSupported {
		g.Unread[adminclient.KindUser] = err
		return nil
	} else if err != nil {
		return err
	}
	for _, u := range accounts.Users {
		g.Values[adminclient.Key{Kind: adminclient.KindUser, Name: u.Username}] = u
	}
	for _, acl := range accounts.Rules {
		g.Values[adminclient.Key{Kind: adminclient.KindRules, Name: acl.Subject}] = acl
	}
	g.whitelisted = accounts.Whitelisted
	return nil
}

func (m *move) surveyClients(ctx context.Context, s *moveSurvey, use *topicUse) error {
	var brokers []adminclient.Broker
	var names, pullers []string
	for _, name := range slices.Sorted(maps.Keys(s.groups)) {
		g := s.groups[name]
		if _, has := g.Topic(use.name); !has {
			continue
		}
		use.hosts = append(use.hosts, name)
		brokers = append(brokers, g.Broker)
		report, err := m.Client.Readers(ctx, g.Addr, use.name)
		if err != nil {
			return err
		}
		names = slices.Concat(names, report.Groups, recordedReaders(g.Settings, use.name))
		pullers = slices.Concat(pullers, report.Pulling, g.pullers[use.name])
		if err := m.sample(ctx, g, use); err != nil {
			return err
		}
	}
	stats, err := m.Client.TopicStats(ctx, brokers, use.name)
	if err != nil {
		return err
	}
	use.queues = stats.OffsetTable
	read := m.readMembers
	if m.isHurried() {
		read = m.listMembers
	}
	broadcasts := map[string]bool{}
	for _, name := range slices.Concat(names, pullers) {
		plain, hasSuffix := strings.CutSuffix(name, "@broadcast")
		broadcasts[plain] = broadcasts[plain] || hasSuffix
	}
	for _, name := range slices.Sorted(maps.Keys(broadcasts)) {
		if !slices.ContainsFunc(use.hosts, func(host string) bool { return s.groups[host].hasGroup(name) }) {
			use.deleted = append(use.deleted, name)
			continue
		}
		r, err := read(ctx, brokers, name, use.name)
		if err != nil {
			return err
		}
		if len(r.members) == 0 {
			r.broadcasts = broadcasts[name]
		}
		if !r.broadcasts && !s.hasCommitted(name, use.name) && slices.Contains(pullers, name) {
			use.uncommitted = append(use.uncommitted, name)
		}
		// A first offset would make a hold wait for a reader that never commits.
		r.onlyPulls = !slices.Contains(names, name)
		use.readers = append(use.readers, r)
	}
	return nil
}

// hasCommitted does not count an offset of 0, which a move may have written.
func (s *moveSurvey) hasCommitted(group, topic string) bool {
	for _, g := range s.groups {
		for _, offset := range g.Offsets[adminclient.Subscription{Group: group, Topic: topic}] {
			if offset > 0 {
				return true
			}
		}
	}
	return false
}

func groupKey(name string) adminclient.Key {
	return adminclient.Key{Kind: adminclient.KindGroup, Name: name}
}

func (g *brokerGroup) hasGroup(name string) bool {
	return g.Values[groupKey(name)] != nil || slices.Contains(g.Mirrors, name)
}

// recordedReaders returns the consumer groups that have an offset or a setting for a topic.
func recordedReaders(g *adminclient.Settings, topic string) (names []string) {
	for sub := range g.Offsets {
		if sub.Topic == topic {
			names = append(names, sub.Group)
		}
	}
	for key, value := range g.Values {
		config, _ := value.(body.SubscriptionGroupConfig)
		declares := slices.ContainsFunc(config.SubscriptionDataSet, func(s body.SimpleSubscriptionData) bool {
			return s.Topic == topic
		})
		if key.Topic == topic || declares {
			names = append(names, key.Name)
		}
	}
	return names
}

// sample reads the last messages of a topic. A broker does not record which producers send to it,
// but each message has the address of its connection.
func (m *move) sample(ctx context.Context, g *brokerGroup, use *topicUse) error {
	config, _ := g.Topic(use.name)
	if config.Perm&g.permission&rocketmq.PermReadWrite != rocketmq.PermReadWrite || g.Static[use.name] {
		return nil
	}
	if w := m.Client.TopicWaiting(ctx, []adminclient.Broker{g.Broker}, use.name); w != nil && w.Timers > 0 {
		use.properties[message.PropTimerOutMs] = true
	}
	connected, err := m.readProducers(ctx, g.Addr)
	if err != nil {
		return err
	}
	byAddr := map[string]producer{}
	for _, p := range connected {
		byAddr[p.ClientAddr] = p
	}
	return m.Client.Sample(ctx, g.Broker, config, func(msg *adminclient.Message) {
		p, isConnected := byAddr[msg.Record.BornHost().String()]
		if !isConnected {
			p.ClientAddr = msg.Record.BornHost().Addr().String()
		}
		use.producers[cmp.Or(p.ClientID, p.ClientAddr)] = p
		use.largest = max(use.largest, msg.Record.Size())
		for name := range msg.Properties {
			use.properties[name] = true
		}
	})
}
