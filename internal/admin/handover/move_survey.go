package handover

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/admin/adminclient"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/nearest"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// sampleSize is the number of each queue's last messages from which a plan learns who sends what.
const sampleSize = 32

// apacheProxyTopic exists where Apache's proxy runs in cluster mode (ProxyConfig).
const apacheProxyTopic = "DefaultHeartBeatSyncerTopic"

// moveSurvey is the cluster before a move.
type moveSurvey struct {
	groups            map[string]*brokerGroup // The targets, and those that have one of the topics.
	topics            []*topicUse
	holds, orderLists map[string]string
	fitness           Fitness
	// apacheNames has the name servers of Apache, each with its orderMessageEnable.
	apacheNames    map[string]bool
	hasApacheProxy bool
}

// brokerGroup is one side of a move.
type brokerGroup struct {
	*adminclient.Settings
	adminclient.BrokerState
	permission  int32 // What brokerPermission, wipeWritePerm and a retirement leave to it.
	followers   []adminclient.Broker
	serverUser  string   // The user as which Castor's servers sign.
	hasAccounts bool     // Its users are those of plain_acl.yml, which no request of ours changes.
	whitelisted []string // The addresses that need no account.
}

func (g *brokerGroup) isApache4() bool {
	return !g.IsCastor && strings.HasPrefix(g.ApacheVersion, "4.")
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
	// These are of the sample.
	properties map[string]bool
	largest    int
}

func (m *move) survey(ctx context.Context) (s *moveSurvey, err error) {
	s = &moveSurvey{groups: map[string]*brokerGroup{}, apacheNames: map[string]bool{}}
	if err := m.surveyNameServers(ctx, s); err != nil {
		return nil, err
	}
	roster, err := m.Client.Roster(ctx)
	if err != nil {
		return nil, err
	}
	masters, err := m.involved(ctx, s, roster)
	if err != nil {
		return nil, err
	}
	if err := m.Client.ForEachNameServer(func(addr string) error { // Each must show every change.
		known, err := m.nameServer(addr).Masters(ctx)
		for _, b := range masters {
			if err == nil && known[b.Name] == "" {
				err = fmt.Errorf("%s is not registered with the name server %s; add that to its namesrvAddr",
					b.Name, addr)
			}
		}
		return err
	}); err != nil {
		return nil, err
	}
	s.fitness, err = m.ReadFitness(ctx, masters)
	if err != nil {
		return nil, err
	}
	for _, settings := range m.Client.ReadSettings(ctx, masters) {
		s.groups[settings.Name], err = m.surveyGroup(ctx, settings, roster)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", settings.Name, err)
		}
	}
	for _, use := range s.topics {
		if err := m.surveyClients(ctx, s, use); err != nil {
			return nil, fmt.Errorf("find the clients of %q: %w", use.name, err)
		}
	}
	return s, nil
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
	s.holds, err = m.Client.Holds(ctx)
	if err != nil {
		return err
	}
	s.orderLists, err = m.Client.KVTable(ctx, adminclient.OrderNamespace)
	if err != nil {
		return err
	}
	_, err = m.Client.Route(ctx, apacheProxyTopic)
	s.hasApacheProxy = adminclient.Code(err) != code.TopicNotExist
	return m.Client.ForEachNameServer(func(addr string) error {
		var health json.RawMessage
		_, err := m.Client.At(addr).ClusterInfoWith(ctx, map[string]any{routeext.HealthField: &health})
		if err != nil || health != nil {
			return err
		}
		config, err := m.Client.NameServerConfig(ctx, addr)
		s.apacheNames[addr] = config["orderMessageEnable"] == "true"
		return err
	})
}

// involved returns the masters of the targets and of the broker groups that have one of the topics.
func (m *move) involved(ctx context.Context, s *moveSurvey, r *adminclient.Roster) ([]adminclient.Broker, error) {
	known := adminclient.Names(r.Groups())
	for _, name := range m.To {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("there is no broker group %q%s", name, nearest.Hint(name, known))
		}
	}
	names := slices.Concat(m.To, adminclient.Names(r.Stopped())) // The topics of a stopped group are unknown.
	for _, use := range s.topics {
		routes, err := m.Routes(ctx, use.name)
		if err != nil {
			return nil, err
		}
		isWritten := false
		for _, route := range routes {
			for _, q := range route.QueueDatas {
				names = append(names, strings.TrimSuffix(q.BrokerName, routeext.StandbySuffix))
				isWritten = isWritten || IsWritable(q.Perm)
			}
		}
		// Apache's name server forgets a group that is down.
		if use.last.Unfinished() {
			names = slices.Concat(names, use.last.From, use.last.To)
		} else if !isWritten && len(routes[0].QueueDatas) > 0 {
			names = append(names, use.last.To...)
		}
	}
	masters := slices.DeleteFunc(r.Masters(), func(b adminclient.Broker) bool {
		return !slices.Contains(names, b.Name) || slices.Contains(m.Without, b.Name)
	})
	for _, name := range names {
		switch {
		case adminclient.IndexOf(masters, name) >= 0 || slices.Contains(m.Without, name):
		case slices.Contains(m.To, name):
			return nil, fmt.Errorf("%s has no master", name)
		default:
			return nil, fmt.Errorf("%s has no master; start it, or give -without %[1]s", name)
		}
	}
	for _, name := range m.Without {
		if !slices.Contains(names, name) {
			return nil, fmt.Errorf("-without: %q takes no part in this move", name)
		}
		i := adminclient.IndexOf(r.Masters(), name)
		if m.plan == nil && i >= 0 && m.Client.Answers(ctx, r.Masters()[i].Addr) == nil {
			return nil, fmt.Errorf("-without: %s is running", name)
		}
	}
	return masters, nil
}

func (m *move) surveyGroup(
	ctx context.Context, settings *adminclient.Settings, r *adminclient.Roster,
) (g *brokerGroup, err error) {
	g = &brokerGroup{Settings: settings}
	g.BrokerState, err = m.readState(ctx, g.Broker)
	unread := g.Unread
	err = cmp.Or(err, unread[adminclient.KindTopic], unread[adminclient.KindGroup], unread[adminclient.KindMode])
	if err != nil {
		return nil, err
	}
	drained, err := m.Client.KVTable(ctx, adminclient.DrainNamespace)
	g.permission = int32(g.Config.Int("brokerPermission").V)
	if _, isDrained := drained[g.Name]; isDrained || g.Retirement != "" {
		g.permission &^= rocketmq.PermWrite
	}
	g.followers = slices.DeleteFunc(slices.Clone(r.Brokers), func(b adminclient.Broker) bool {
		return b.Name != g.Name || b.ID == 0
	})
	g.hasAccounts = !g.IsCastor && auth.Protection(g.Config).Has("authentication") == "aclEnable"
	switch {
	case err != nil || !g.checks("authentication"):
		return g, err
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

// readState asks a broker of Apache only once, and patiently, because it scans its whole timer wheel
// for the answer (TimerWheel.getAllNum).
func (m *move) readState(ctx context.Context, b adminclient.Broker) (adminclient.BrokerState, error) {
	if m.plan != nil && m.plan.groups[b.Name] != nil && !m.plan.groups[b.Name].IsCastor {
		return m.plan.groups[b.Name].BrokerState, nil
	}
	patient := m.Client.Config
	patient.Timeout = 30 * time.Second
	return adminclient.New(patient).ReadBroker(ctx, b.Addr)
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
	var names []string
	for _, name := range slices.Sorted(maps.Keys(s.groups)) {
		g := s.groups[name]
		if _, has := g.Topic(use.name); !has {
			continue
		}
		use.hosts = append(use.hosts, name)
		brokers = append(brokers, g.Broker)
		names = append(names, recordedReaders(g.Settings, use.name)...)
	}
	stats, err := m.Client.TopicStats(ctx, brokers, use.name)
	if err != nil {
		return err
	}
	use.queues = stats.OffsetTable
	for _, name := range use.hosts {
		if err := m.sample(ctx, s.groups[name], use); err != nil {
			return err
		}
	}
	subscribers, err := m.Client.TopicGroups(ctx, brokers, use.name)
	if err != nil {
		return err
	}
	broadcasts := map[string]bool{}
	for _, name := range append(names, subscribers...) {
		plain, hasSuffix := strings.CutSuffix(name, "@broadcast")
		broadcasts[plain] = broadcasts[plain] || hasSuffix
	}
	for _, name := range slices.Sorted(maps.Keys(broadcasts)) {
		if !slices.ContainsFunc(use.hosts, func(host string) bool { return s.groups[host].hasGroup(name) }) {
			use.deleted = append(use.deleted, name)
			continue
		}
		r, err := m.readMembers(ctx, brokers, name, use.name)
		if err != nil {
			return err
		}
		if len(r.members) == 0 {
			r.broadcasts = broadcasts[name]
		}
		use.readers = append(use.readers, r)
	}
	return nil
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
	for q, stored := range use.queues {
		if q.BrokerName != g.Name || stored.MaxOffset == stored.MinOffset || q.QueueID >= config.ReadQueueNums {
			continue
		}
		found, err := m.Client.Pull(ctx, g.Queue(use.name, q.QueueID), adminclient.PullOptions{
			Offset: max(stored.MinOffset, stored.MaxOffset-sampleSize), Limit: sampleSize,
		})
		if err != nil {
			return err
		}
		for _, msg := range found.Messages {
			p, isConnected := byAddr[msg.Record.BornHost().String()]
			if !isConnected {
				p.ClientAddr = msg.Record.BornHost().Addr().String()
			}
			use.producers[cmp.Or(p.ClientID, p.ClientAddr)] = p
			use.largest = max(use.largest, msg.Record.Size())
			for name := range msg.Properties {
				use.properties[name] = true
			}
		}
	}
	return nil
}
