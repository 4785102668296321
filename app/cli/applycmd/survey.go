package applycmd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/app/admin/static"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// survey is what a cluster has, as far as a file can describe it.
type survey struct {
	roster  *adminclient.Roster
	cluster string
	caller  auth.Credentials // They sign the requests of the tool.
	groups  []*brokerGroup   // Sorted by name.
	static  map[string]static.Topic
	holds   map[string]string // The command that holds the sends of each topic.
	notes   []string

	orderLists  map[string]string // By topic.
	unevenLists map[string]bool   // The topics whose list some name server lacks, or has with another value.

	questions planner.Questions
	// hadRetries reports whether a message was ever stored in the retry topic of a consumer group.
	hadRetries func(g *brokerGroup, name string) bool
}

// brokerGroup is what the master of one broker group has told.
type brokerGroup struct {
	planner.Group
	reserved *adminext.ReservedUsers // It is nil if the broker does not tell.
	noQuotas bool                    // It is Apache's.
}

func groupKey(name string) adminclient.Key {
	return adminclient.Key{Kind: adminclient.KindGroup, Name: name}
}
func userKey(name string) adminclient.Key {
	return adminclient.Key{Kind: adminclient.KindUser, Name: name}
}

// survey reads all broker groups, and fails unless each has told the given kinds of settings.
func (t *tool) survey(ctx context.Context, kinds []adminclient.Kind) (*survey, error) {
	roster, err := t.roster(ctx)
	if err != nil {
		return nil, err
	}
	s := &survey{
		roster: roster, cluster: roster.Brokers[0].Cluster, caller: t.client.Credentials,
		static:    map[string]static.Topic{},
		questions: planner.Ask(ctx, t.client),
		hadRetries: func(g *brokerGroup, name string) bool {
			end, err := t.client.MaxOffset(ctx, g.Queue(message.RetryPrefix+name, 0))
			return err == nil && end > 0
		},
	}
	all := t.client.ReadSettings(ctx, roster.Masters())
	for _, settings := range all {
		g, err := t.surveyGroup(ctx, s, settings, kinds)
		if err != nil {
			return nil, fmt.Errorf("read the settings of %s: %w", settings.Name, err)
		}
		s.groups = append(s.groups, g)
	}
	topics, err := static.TopicsIn(all)
	if err != nil {
		return nil, err
	}
	for _, topic := range topics {
		s.static[topic.Name] = topic
	}
	s.holds, err = t.client.Holds(ctx)
	if err != nil {
		return nil, err
	}
	return s, t.readOrderLists(ctx, s)
}

// roster finds the cluster, and fails if one of its broker groups has no master.
func (t *tool) roster(ctx context.Context) (*adminclient.Roster, error) {
	r, err := t.client.Roster(ctx, t.cluster)
	if err != nil {
		return nil, err
	}
	if clusters := adminclient.Clusters(r.Brokers); len(clusters) > 1 {
		return nil, fmt.Errorf("the name servers know the clusters %q; choose one with -cluster", clusters)
	}
	if err := adminclient.ForEach(r.Missing, adminclient.Broker.Masterless); err != nil {
		return nil, fmt.Errorf("the command needs every broker group: %w", err)
	}
	return r, r.RequireAll(adminclient.PerGroup) // It fails for an unknown cluster.
}

func (t *tool) surveyGroup(
	ctx context.Context, s *survey, settings *adminclient.Settings, kinds []adminclient.Kind,
) (*brokerGroup, error) {
	g := &brokerGroup{Group: planner.Group{Settings: settings}}
	err := g.ReadState(ctx, t.client)
	if err != nil {
		return nil, err
	}
	for _, kind := range kinds {
		// Apache's brokers refuse to list users unless they check them.
		isAccess := kind == adminclient.KindUser || kind == adminclient.KindRules
		optional := !g.Castor && g.Config["authenticationEnabled"] != "true" &&
			isAccess
		if err := g.Unread[kind]; adminclient.Code(err) != 0 && optional {
			s.notes = append(s.notes, fmt.Sprintf("%s does not check users, and lists no %s: %v", g.Name, kind, err))
		} else if err != nil {
			return nil, fmt.Errorf("%s: %w", kind, err)
		}
	}
	if slices.Contains(kinds, adminclient.KindUser) && g.Unread[adminclient.KindUser] == nil && g.Castor {
		g.reserved, err = t.client.ReservedUsers(ctx, g.Addr)
		if err != nil {
			return nil, err
		}
	}
	if slices.Contains(kinds, adminclient.KindQuota) {
		_, err = t.client.Quotas(ctx, g.Addr, "")
		g.noQuotas = adminclient.Code(err) == code.RequestCodeNotSupported
	}
	maps.DeleteFunc(g.Values, g.isOutside)
	for key, value := range g.Values {
		if acl, ok := value.(body.AclInfo); ok {
			g.Values[key] = aclOf(key.Name, rulesOf(acl))
		}
	}
	return g, nil
}

// isOutside reports whether a setting is none that a file describes.
func (g *brokerGroup) isOutside(key adminclient.Key, value any) bool {
	switch key.Kind {
	case adminclient.KindUser, adminclient.KindRules:
		return g.fileDefines(ownerOf(key))
	case adminclient.KindGroup, adminclient.KindBan:
		return isSystemGroup(key.Name)
	case adminclient.KindMode: // It outlives its consumer group, and cannot be deleted.
		if isSystemGroup(key.Name) || g.Values[groupKey(key.Name)] == nil || !g.Knows(key) {
			return true
		}
		return value.(body.SetMessageRequestModeRequestBody).Mode == body.ModePull && g.defaultMode() == body.ModePull
	}
	return false
}

func (g *brokerGroup) fileDefines(name string) bool {
	return g.reserved != nil && slices.Contains(g.reserved.Files, name)
}

func (g *brokerGroup) defaultMode() body.MessageRequestMode {
	return cmp.Or(body.MessageRequestMode(g.Config["defaultMessageRequestMode"]), body.ModePull)
}

// retryOwner is schema.RetryOwner on this broker group.
func (g *brokerGroup) retryOwner(name string) string {
	return schema.RetryOwner(name, func(group, topic string) bool {
		return g.Values[groupKey(group)] != nil && g.Values[adminclient.TopicKey(topic)] != nil
	})
}

func isSystemGroup(name string) bool {
	return rocketmq.IsSystemGroup(name) || strings.HasPrefix(name, adminext.MirrorStatePrefix)
}

// readOrderLists asks each name server, because an interrupted run may have written to only some.
func (t *tool) readOrderLists(ctx context.Context, s *survey) (err error) {
	s.orderLists, err = t.client.KVTable(ctx, adminclient.OrderNamespace)
	if err != nil {
		return err
	}
	s.unevenLists = map[string]bool{}
	for _, addr := range t.client.NameServers {
		cfg := t.client.Config
		cfg.NameServers = []string{addr}
		own, err := adminclient.New(cfg).KVTable(ctx, adminclient.OrderNamespace)
		if err != nil {
			s.notes = append(s.notes, fmt.Sprintf("the name server %s did not tell its queue lists: %v", addr, err))
			continue
		}
		for topic, list := range s.orderLists {
			s.unevenLists[topic] = s.unevenLists[topic] || own[topic] != list
		}
	}
	return nil
}

// group returns the broker group of a name, or nil.
func (s *survey) group(name string) *brokerGroup {
	if i := slices.IndexFunc(s.groups, func(g *brokerGroup) bool { return g.Name == name }); i >= 0 {
		return s.groups[i]
	}
	return nil
}

func (s *survey) groupNames() (names []string) {
	for _, g := range s.groups {
		names = append(names, g.Name)
	}
	return names
}

// first returns a setting of the first broker group that has it, or nil.
func (s *survey) first(key adminclient.Key) any {
	for _, g := range s.groups {
		if value := g.Values[key]; value != nil {
			return value
		}
	}
	return nil
}

// keys returns the sorted keys of some kinds that any broker group has.
func (s *survey) keys(kinds ...adminclient.Kind) []adminclient.Key {
	keys := map[adminclient.Key]bool{}
	for _, g := range s.groups {
		for key := range g.Values {
			if slices.Contains(kinds, key.Kind) {
				keys[key] = true
			}
		}
	}
	return adminclient.SortedKeys(keys)
}
