package applycmd

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
)

const defaultFilterType = "SINGLE_TAG"

// export describes a cluster. Where its broker groups disagree in a definition, it follows the group
// like and says so in a note, and without such a group it fails.
func export(s *survey, like string) (_ *document, notes []string, _ error) {
	model := s.group(like)
	if like != "" && model == nil {
		return nil, nil, fmt.Errorf("-like: the cluster has no broker group %q%s", like, hint(like, s.groupNames()))
	}
	for _, d := range s.disagreements() {
		notes = append(notes, d.String())
	}
	if len(notes) > 0 && model == nil {
		return nil, nil, errors.New("the broker groups disagree; make them agree, or name the one to follow with " +
			"-like:\n  " + printable.Text(strings.Join(notes, "\n  ")))
	}
	for i := range notes {
		notes[i] = "The broker groups disagree, and the file follows " + like + " if it can: " + notes[i]
	}
	d := &document{map[string]topic{}, map[string]consumerGroup{}, map[string]user{}, map[string]map[string]int64{}}
	for _, key := range s.keys(adminclient.Kinds...) {
		value := s.first(key)
		// A broker group may lack a topic or a consumer group without a decision against it.
		absenceCounts := key.Kind != adminclient.KindTopic && key.Kind != adminclient.KindGroup && key.Topic == ""
		if model != nil {
			if own := model.Values[key]; own != nil || absenceCounts {
				value = own
			}
		}
		s.exportSetting(d, key, value)
		if key.Kind == adminclient.KindTopic {
			notes = append(notes, s.topicNotes(key.Name)...)
		}
	}
	nameVariables(d.Users)
	return d, notes, nil
}

// disagreements compares what is meant to be the same on all broker groups.
func (s *survey) disagreements() []adminclient.Difference {
	var shared []*adminclient.Settings
	consumerGroups := s.keys(adminclient.KindGroup)
	for _, g := range s.groups {
		values := map[adminclient.Key]any{}
		for i := 0; g.CreatesGroups() && i < len(consumerGroups); i++ {
			values[consumerGroups[i]] = defaultGroup(consumerGroups[i].Name)
		}
		for key, value := range g.Values {
			switch value := value.(type) {
			case body.TopicConfig:
				values[key] = body.TopicConfig{Attributes: value.Attributes}
			case body.SubscriptionGroupConfig:
				localOf(defaultGroup("")).applyTo(&value)
				values[key] = value
			case body.UserInfo, body.AclInfo, adminext.Quota:
				values[key] = value
			}
		}
		shared = append(shared, &adminclient.Settings{Broker: g.Broker, Values: values, Unread: g.Unread})
	}
	return slices.DeleteFunc(adminclient.Compare(shared), func(d adminclient.Difference) bool {
		return d.Kind == adminclient.KindTopic && len(d.Fields) == 0
	})
}

func (s *survey) topicNotes(name string) (notes []string) {
	if s.unevenLists[name] {
		notes = append(notes, fmt.Sprintf("The name servers disagree in the queue list of %q; the file has %q",
			name, s.orderLists[name]))
	}
	if s.static[name].Unfinished {
		notes = append(notes, fmt.Sprintf("The static topic %q is being changed", name))
	}
	return notes
}

// exportSetting adds a setting, which may be nil. Users come before their rules, and consumer groups
// before their bans and modes.
func (s *survey) exportSetting(d *document, key adminclient.Key, value any) {
	switch value := value.(type) {
	case body.UserInfo:
		d.Users[key.Name] = userOf(value)
	case body.AclInfo:
		if u, ok := d.Users[ownerOf(key)]; ok {
			u.Rules = rulesOf(value)
			d.Users[ownerOf(key)] = u
		}
	case adminext.Quota:
		d.Quotas[key.Name] = value.Limits
	case body.TopicConfig:
		d.Topics[key.Name] = s.exportTopic(value)
	case body.SubscriptionGroupConfig:
		d.Groups[key.Name] = s.exportGroup(value)
	case body.GroupForbidden, body.SetMessageRequestModeRequestBody:
		c := d.Groups[key.Name]
		s.exportReading(&c, key)
		d.Groups[key.Name] = c
	}
}

func userOf(u body.UserInfo) user {
	return user{Super: strings.EqualFold(u.UserType, "Super"), Disabled: strings.EqualFold(u.UserStatus, "disable")}
}

func (s *survey) exportTopic(c body.TopicConfig) topic {
	t := topic{OrderList: s.orderLists[c.TopicName]}
	if len(c.Attributes) > 0 {
		t.Attributes = c.Attributes
	}
	if static, ok := s.static[c.TopicName]; ok {
		t.StaticQueues = new(int32(len(static.Layout.Queues)))
		uniform := true
		for _, stored := range static.Layout.Stored {
			uniform = uniform && stored.Perm == c.Perm && stored.Order == c.Order
		}
		if uniform {
			t.Perm = &c.Perm
			t.Order = &c.Order
		}
		return t
	}
	t.Placement = map[string]placement{}
	for _, g := range s.groups {
		if own, ok := g.Topic(c.TopicName); ok {
			t.Placement[g.Name] = placementOf(own)
		}
	}
	return t
}

func placementOf(c body.TopicConfig) placement {
	p := placement{Queues: &c.ReadQueueNums, Perm: &c.Perm, Order: &c.Order}
	if c.ReadQueueNums != c.WriteQueueNums {
		p.Queues = nil
		p.ReadQueues = &c.ReadQueueNums
		p.WriteQueues = &c.WriteQueueNums
	}
	p.FilterType = unless(c.TopicFilterType, defaultFilterType)
	p.SysFlag = unless(c.TopicSysFlag, 0)
	return p
}

// unless returns a pointer to a value, or nil if it is the usual one.
func unless[T comparable](value, usual T) *T {
	if value == usual {
		return nil
	}
	return &value
}

func defaultGroup(name string) (c body.SubscriptionGroupConfig) {
	c.SetDefaults()
	c.GroupName = name
	return c
}

func localOf(c body.SubscriptionGroupConfig) localGroup {
	return localGroup{ConsumeEnable: &c.ConsumeEnable, BrokerID: &c.BrokerID, WhenSlow: &c.WhichBrokerWhenConsumeSlowly}
}

func (l localGroup) applyTo(c *body.SubscriptionGroupConfig) {
	set(&c.ConsumeEnable, l.ConsumeEnable)
	set(&c.BrokerID, l.BrokerID)
	set(&c.WhichBrokerWhenConsumeSlowly, l.WhenSlow)
}

func (s *survey) exportGroup(config body.SubscriptionGroupConfig) consumerGroup {
	c := consumerGroup{SubscriptionGroupConfig: config}
	usual := defaultGroup("")
	if len(c.Attributes) == 0 {
		c.Attributes = nil
	}
	if len(c.SubscriptionDataSet) == 0 {
		c.SubscriptionDataSet = nil
	}
	own := make([]body.SubscriptionGroupConfig, len(s.groups))
	for i, g := range s.groups {
		var ok bool
		own[i], ok = g.Values[groupKey(c.GroupName)].(body.SubscriptionGroupConfig)
		if !ok {
			own[i] = usual
		}
		if own[i].ConsumeEnable != config.ConsumeEnable || own[i].BrokerID != config.BrokerID ||
			own[i].WhichBrokerWhenConsumeSlowly != config.WhichBrokerWhenConsumeSlowly {
			localOf(usual).applyTo(&c.SubscriptionGroupConfig)
		}
	}
	for i, g := range s.groups {
		l := localGroup{
			ConsumeEnable: unless(own[i].ConsumeEnable, c.ConsumeEnable), BrokerID: unless(own[i].BrokerID, c.BrokerID),
			WhenSlow: unless(own[i].WhichBrokerWhenConsumeSlowly, c.WhichBrokerWhenConsumeSlowly),
		}
		if l.ConsumeEnable != nil || l.BrokerID != nil || l.WhenSlow != nil {
			c.BrokerGroups = with(c.BrokerGroups, g.Name, l)
		}
	}
	return c
}

// exportReading adds a ban or a mode, once if all the broker groups that it concerns have the same.
func (s *survey) exportReading(c *consumerGroup, key adminclient.Key) {
	first := s.first(key)
	if !slices.ContainsFunc(s.groups, func(g *brokerGroup) bool {
		isConcerned := key.Kind == adminclient.KindBan || g.Knows(key)
		return g.Values[key] != first && isConcerned
	}) {
		c.add(first)
		return
	}
	for _, g := range s.groups {
		if l := c.BrokerGroups[g.Name]; g.Values[key] != nil {
			l.add(g.Values[key])
			c.BrokerGroups = with(c.BrokerGroups, g.Name, l)
		}
	}
}

func (r *reading) add(value any) {
	switch value := value.(type) {
	case body.GroupForbidden:
		r.Bans = append(r.Bans, value.Topic)
	case body.SetMessageRequestModeRequestBody:
		r.Modes = with(r.Modes, value.Topic, mode{value.Mode, value.PopShareQueueNum})
	}
}

// with sets a value in a table, which may be nil.
func with[V any](table map[string]V, key string, value V) map[string]V {
	if table == nil {
		table = map[string]V{}
	}
	table[key] = value
	return table
}
