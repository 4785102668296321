package adminclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// Kind is a kind of setting that each group of brokers keeps, but that is meant for the cluster.
type Kind string

// The comment of a kind names the type of its values.
const (
	KindUser  Kind = "user"           // body.UserInfo, without a password if that is masked
	KindRules Kind = "rules"          // body.AclInfo
	KindQuota Kind = "quota"          // adminext.Quota
	KindGroup Kind = "consumer group" // body.SubscriptionGroupConfig
	KindBan   Kind = "read ban"       // body.GroupForbidden
	KindTopic Kind = "topic"          // body.TopicConfig
	KindMode  Kind = "request mode"   // body.SetMessageRequestModeRequestBody
)

// Kinds lists all kinds.
var Kinds = []Kind{KindUser, KindRules, KindQuota, KindGroup, KindBan, KindTopic, KindMode}

// Key names one setting.
type Key struct {
	Kind  Kind   `json:"kind"`
	Name  string `json:"name"`
	Topic string `json:"topic,omitempty"` // Set if Name is a consumer group with a setting for one topic.
}

// String quotes the names, which are the users' text.
func (k Key) String() string {
	if k.Topic != "" {
		return fmt.Sprintf("%s %q on %q", k.Kind, k.Name, k.Topic)
	}
	return fmt.Sprintf("%s %q", k.Kind, k.Name)
}

// TopicKey returns the key of a topic's configuration.
func TopicKey(name string) Key { return Key{Kind: KindTopic, Name: name} }

// Settings are those of one group of brokers, without system topics and system groups.
type Settings struct {
	Broker
	Values map[Key]any
	Static map[string]bool // The topics that have a mapping of logical queues.
	// Offsets are the consumer groups' offsets by queue id. They count as part of KindGroup.
	Offsets map[Subscription]map[int32]int64
	// Mirrors are the consumer groups that hold a mirror's checkpoints. They are not in Values.
	Mirrors []string
	Unread  map[Kind]error // The kinds that the broker did not tell.

	Mappings map[string]body.TopicQueueMappingDetail // Those of the static topics, by topic.
}

// Topic returns the configuration of a topic.
func (s *Settings) Topic(name string) (body.TopicConfig, bool) {
	t, ok := s.Values[TopicKey(name)].(body.TopicConfig)
	return t, ok
}

// HasTopics reports whether the group has a topic of users.
func (s *Settings) HasTopics() bool {
	for key := range s.Values {
		if key.Kind == KindTopic {
			return true
		}
	}
	return false
}

// ReadSettings asks each broker for its settings and offsets, with one request for each kind.
func (c *Client) ReadSettings(ctx context.Context, brokers []Broker) []*Settings {
	all := c.ReadDefinitions(ctx, brokers)
	cluster.Parallel(all, func(_ int, s *Settings) {
		var err error
		s.Offsets, err = c.CommittedOffsets(ctx, s.Addr)
		if err != nil {
			s.Unread[KindGroup] = err
		}
	})
	return all
}

// ReadDefinitions is ReadSettings without the offsets.
func (c *Client) ReadDefinitions(ctx context.Context, brokers []Broker) []*Settings {
	readers := []struct {
		kinds []Kind
		read  func(context.Context, *Settings) error
	}{
		{[]Kind{KindTopic}, c.readTopics}, {[]Kind{KindGroup, KindBan}, c.readGroups}, {[]Kind{KindMode}, c.readModes},
		{[]Kind{KindUser}, c.readUsers}, {[]Kind{KindRules}, c.readRules}, {[]Kind{KindQuota}, c.readQuotas},
	}
	all := make([]*Settings, len(brokers))
	cluster.Parallel(brokers, func(i int, b Broker) {
		s := &Settings{Broker: b, Values: map[Key]any{}, Static: map[string]bool{}, Unread: map[Kind]error{}}
		for _, r := range readers {
			// A release that does not know the request has no such settings.
			if err := r.read(ctx, s); err != nil && Code(err) != code.RequestCodeNotSupported {
				for _, kind := range r.kinds {
					s.Unread[kind] = err
				}
			}
		}
		all[i] = s
	})
	return all
}

// ReadConsumerSettings asks a broker for its values of KindGroup, KindBan and KindMode.
func (c *Client) ReadConsumerSettings(ctx context.Context, b Broker) (*Settings, error) {
	s := &Settings{Broker: b, Values: map[Key]any{}}
	return s, errors.Join(c.readGroups(ctx, s), c.readModes(ctx, s))
}

func (c *Client) readTopics(ctx context.Context, s *Settings) error {
	all, err := c.UserTopics(ctx, s.Addr, false)
	if err != nil {
		return err
	}
	for name, t := range all.TopicConfigTable {
		if !IsSystemTopic(name, []Broker{s.Broker}) {
			s.Values[TopicKey(name)] = t
		}
	}
	s.Mappings = all.TopicQueueMappingDetailMap
	for name := range s.Mappings {
		s.Static[name] = true
	}
	return nil
}

func (c *Client) readGroups(ctx context.Context, s *Settings) error {
	all, err := c.UserGroups(ctx, s.Addr)
	if err != nil {
		return err
	}
	for name, g := range all.SubscriptionGroupTable {
		if strings.HasPrefix(name, adminext.MirrorStatePrefix) {
			s.Mirrors = append(s.Mirrors, name)
			continue
		}
		SortSubscriptions(g.SubscriptionDataSet)
		s.Values[Key{Kind: KindGroup, Name: name}] = g
		for topic, bits := range all.ForbiddenTable[name] {
			if bits&rocketmq.PermRead != 0 {
				s.Values[Key{KindBan, name, topic}] = body.GroupForbidden{Group: name, Topic: topic}
			}
		}
	}
	return nil
}

// SortSubscriptions gives the set of a consumer group's subscriptions the order that it has in Settings.
func SortSubscriptions(set []body.SimpleSubscriptionData) {
	slices.SortFunc(set, func(a, b body.SimpleSubscriptionData) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Expression, b.Expression))
	})
}

func (c *Client) readModes(ctx context.Context, s *Settings) error {
	req := request{Code: code.GetAllMessageRequestMode}
	return readPages(c, c.pageCall(ctx, s.Addr, req), func(page *body.MessageRequestModeSerializeWrapper) {
		for topic, groups := range page.MessageRequestModeMap {
			for group, mode := range groups {
				s.Values[Key{KindMode, group, topic}] = mode
			}
		}
	})
}

func (c *Client) readUsers(ctx context.Context, s *Settings) error {
	users, err := c.Users(ctx, s.Addr, "")
	for _, u := range users {
		if u.Password == conf.Mask {
			u.Password = ""
		}
		s.Values[Key{Kind: KindUser, Name: u.Username}] = u
	}
	return err
}

func (c *Client) readRules(ctx context.Context, s *Settings) error {
	list, err := c.ACLs(ctx, s.Addr, "", "")
	for _, acl := range list {
		s.Values[Key{Kind: KindRules, Name: acl.Subject}] = acl
	}
	return err
}

func (c *Client) readQuotas(ctx context.Context, s *Settings) error {
	list, err := c.Quotas(ctx, s.Addr, "")
	for _, use := range list {
		key := Key{Kind: KindQuota, Name: use.Subject}
		if s.Values[key] == nil {
			s.Values[key] = adminext.Quota{Subject: use.Subject, Limits: map[string]int64{}}
		}
		s.Values[key].(adminext.Quota).Limits[use.Kind] = use.Limit
	}
	return err
}

// ForbidReading bars a consumer group from a topic on a broker.
func (c *Client) ForbidReading(ctx context.Context, addr, group, topic string) error {
	return c.putBan(ctx, addr, body.GroupForbidden{Group: group, Topic: topic})
}

func (c *Client) putBan(ctx context.Context, addr string, ban body.GroupForbidden) error {
	h := &header.UpdateGroupForbiddenRequest{Group: ban.Group, Topic: ban.Topic, Readable: header.Some(ban.Readable)}
	return c.Do(ctx, addr, request{Code: code.UpdateAndGetGroupForbidden, Header: h})
}

// Subscription is a consumer group's use of a topic.
type Subscription struct{ Group, Topic string }

// CommittedOffsets returns all offsets of a broker by queue id.
func (c *Client) CommittedOffsets(ctx context.Context, addr string) (map[Subscription]map[int32]int64, error) {
	req := request{Code: code.GetAllConsumerOffset, Timeout: statsTimeout}
	offsets := map[Subscription]map[int32]int64{}
	err := readPages(c, c.pageCall(ctx, addr, req), func(page *body.ConsumerOffsetSerializeWrapper) {
		for key, queues := range page.OffsetTable {
			topic, group, _ := strings.Cut(key, "@")
			offsets[Subscription{group, topic}] = queues
		}
	})
	if err != nil {
		return nil, err
	}
	return offsets, nil
}

// AttributeChanges returns the changes, in the form of PutTopic, that turn have into want.
func AttributeChanges(have, want map[string]string) map[string]string {
	changes := map[string]string{}
	for name := range have {
		if _, stays := want[name]; !stays {
			changes["-"+name] = ""
		}
	}
	for name, value := range want {
		if old, ok := have[name]; !ok || old != value {
			changes["+"+name] = value
		}
	}
	return changes
}

// SortedKeys returns the keys of a table in the order of Kinds, and then by name.
func SortedKeys[V any](table map[Key]V) []Key {
	return slices.SortedFunc(maps.Keys(table), func(a, b Key) int {
		if a.Kind != b.Kind {
			return slices.Index(Kinds, a.Kind) - slices.Index(Kinds, b.Kind)
		}
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Topic, b.Topic))
	})
}
