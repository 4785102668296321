package groupcmd

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
)

// findDifferences refuses if an heir would serve the group's clients by another definition.
func (p *retirePlan) findDifferences(s *retireSurvey) {
	var lines []string
	for _, key := range adminclient.SortedKeys(s.group.Values) {
		isAbandoned := key.Kind == adminclient.KindTopic && slices.Contains(p.want.AbandonedTopics, key.Name)
		isIgnored := key.Kind == adminclient.KindGroup && p.want.Ignores(key.Name)
		if isAbandoned || isIgnored {
			continue
		}
		for _, heir := range s.heirs {
			own, other := definitions(s.group.Values[key], heir.Values[key])
			fields := adminclient.DifferingFields([]string{s.group.Name, heir.Name}, []any{own, other})
			if len(fields) > 0 {
				lines = append(lines, adminclient.Difference{Key: key, Fields: fields}.String())
			}
		}
	}
	if len(lines) > 0 {
		p.refusals = append(p.refusals, fmt.Errorf("these definitions would be lost; set them for the whole cluster "+
			"with mqadmin, or copy them with %v:\n  %s",
			cmdline.Build("castor group add BROKERNAME -like %s", s.group.Name), strings.Join(lines, "\n  ")))
	}
}

// definitions returns what must be equal in a setting of the retiring group and in that of an heir, which
// may be nil. A default on the retiring group is no decision, so the heir may have anything in its place.
func definitions(own, heir any) (_, _ any) {
	switch own := own.(type) {
	case body.TopicConfig:
		other, has := heir.(body.TopicConfig)
		decided := maps.Clone(own.Attributes)
		kept := map[string]string{}
		maps.DeleteFunc(decided, func(name, value string) bool { return name == "message.type" && value == "NORMAL" })
		for name, value := range other.Attributes {
			if _, ok := decided[name]; ok {
				kept[name] = value
			}
		}
		if has {
			return decided, kept
		}
	case body.SubscriptionGroupConfig:
		defaults := defaultGroup(own.GroupName)
		other, has := heir.(body.SubscriptionGroupConfig)
		if !has { // It creates the consumer group when it first meets it.
			other = defaults
		}
		for _, g := range []*body.SubscriptionGroupConfig{&own, &other} { // These belong to a broker group.
			g.ConsumeEnable = defaults.ConsumeEnable
			g.BrokerID = defaults.BrokerID
			g.WhichBrokerWhenConsumeSlowly = defaults.WhichBrokerWhenConsumeSlowly
			g.SubscriptionDataSet = nil
		}
		// The defaults of mqadmin differ from those of brokers in these two.
		defaults.ConsumeBroadcastEnable = own.ConsumeBroadcastEnable
		defaults.ConsumeFromMinEnable = own.ConsumeFromMinEnable
		if adminclient.DifferingFields([]string{"", ""}, []any{own, defaults}) != nil {
			return own, other
		}
	case body.UserInfo, body.AclInfo, adminext.Quota:
		if heir != nil {
			return own, heir
		}
	}
	return nil, nil
}

func defaultGroup(name string) (g body.SubscriptionGroupConfig) {
	g.SetDefaults()
	g.GroupName = name
	return g
}
