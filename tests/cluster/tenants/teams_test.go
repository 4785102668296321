package tenants

import (
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// The first team sends the drawn requests. The other team is an ordinary application.
const (
	firstTeamsAddress = "127.0.0.9"
	strangersAddress  = "127.0.0.10"
	otherTeamsAddress = "127.0.0.17"
	// serversNetwork holds all addresses from which the servers connect, and neither team's.
	serversNetwork = "127.0.0.0/29"

	// secret is in the body, the tag and a property of the other team's messages. The first team
	// knows everything else about them.
	secret = "S3CR3T"
)

// The names of the two teams meet. Each team has a consumer group whose retry topic is also a POP retry
// topic of the other's, and the first team may create more names that begin like the other's.
const (
	otherTopic = "ledger"
	firstTopic = otherTopic + "_own"
	// sharedTopic takes messages from both teams, and only the other team may read it.
	sharedTopic = "orders"
	// publicTopic takes messages only from the other team, and both may read it.
	publicTopic = "notices"

	firstGroup = "ads"
	pullGroup  = firstGroup + "_" + firstTopic
	// The first team has a consumer group with the name of the POP retry topic of popGroup. It may create one
	// for earlyGroup, which has used that name before.
	popGroup   = "tally"
	earlyGroup = "count"
	grpcGroup  = "report"
	twinGroup  = popGroup + "_" + otherTopic

	// The first team's requests for administration mostly name these two.
	spareTopic = otherTopic + "_0"
	spareGroup = popGroup + "_0"

	firstClient    = "ads@1"
	otherUser      = "books"
	otherClient    = "books@1"
	otherProducers = "payments"
)

// separators are the characters with which servers join names.
var separators = []string{"_", "-", "%", "|", "+", "@", "$", "#", ";", ",", " ", "/", ":", "*", "\x00", "\x01"}

// style is a kind of message. Each team has a topic for it, whose name ends with the suffix.
type style struct {
	name, suffix, topicType string
	// properties has names and values in turn. An empty value is drawn by its role.
	properties []string
	facts      facts
}

var styles = []style{
	{name: "plain", topicType: "NORMAL", facts: facts{messageType: "1"}},
	{name: "static", suffix: staticSuffix, facts: facts{messageType: "1"}},
	{
		name: "ordered", suffix: "-fifo", topicType: "FIFO", properties: []string{message.PropShardingKey, "k"},
		facts: facts{messageType: "2", shardingKey: "k"},
	},
	{name: "delayed", suffix: "-delay", topicType: "DELAY", properties: []string{message.PropDelay, "1"}},
	{
		name: "timer", suffix: "-delay", topicType: "DELAY", properties: []string{message.PropTimerDelayMs, "2000"},
		facts: facts{messageType: "3"},
	},
	{
		name: "transaction", suffix: "-tx", topicType: "TRANSACTION",
		properties: []string{message.PropTransaction, "true", message.PropProducerGroup, ""},
		facts:      facts{messageType: "4", sysFlag: "4"},
	},
	{
		name: "lite", suffix: "-lite", topicType: "LITE", properties: []string{rocketmq.PropLiteTopic, ""},
		facts: facts{messageType: "5", liteTopic: "session"},
	},
	{
		name: "priority", suffix: "-priority", topicType: "PRIORITY", properties: []string{rocketmq.PropPriority, "0"},
		facts: facts{messageType: "6", priority: "0"},
	},
	{name: "light", topicType: "NORMAL", properties: []string{message.PropMultiDispatch, ""}},
	{
		name: "request", topicType: "NORMAL",
		properties: []string{message.PropCorrelationID, "", message.PropReplyToClient, "", "TTL", "60000"},
	},
	// A consumer sends these two to its retry topic.
	{name: "retry", topicType: "NORMAL", properties: retryProperties, facts: facts{deliveries: "1"}},
	{name: "dead letter", topicType: "NORMAL", properties: retryProperties, facts: facts{deliveries: "99"}},
}

const staticSuffix = "-static"

var retryProperties = []string{message.PropRetryTopic, "", message.PropOriginMessageID, ""}

func (s *style) isRetry() bool { return s.facts[deliveries] != "" }

// groupSuffix ends the name of the consumer group that reads a style, if that needs one of its own.
func (s *style) groupSuffix() string {
	if s.topicType == "FIFO" || s.topicType == "LITE" {
		return s.suffix
	}
	return ""
}

func topicsOf(stem string) (names []string) {
	for _, s := range styles {
		names = append(names, stem+s.suffix)
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

var (
	otherTopics = append(topicsOf(otherTopic), sharedTopic, publicTopic)
	otherGroups = []string{pullGroup, popGroup, earlyGroup, grpcGroup, popGroup + "-fifo", popGroup + "-lite"}
	firstGroups = []string{firstGroup, twinGroup, firstGroup + "-fifo", firstGroup + "-lite"}
	// The first team has all rights on the names with these prefixes, apart from its own names above.
	topicPrefixes = []string{otherTopic + "_", otherTopic + "%", otherTopic + "|"}
	groupPrefixes = []string{popGroup + "_", earlyGroup + "_", pullGroup + "_", popGroup + "|"}
)

// The first team has several users.
const (
	ordinaryUser = "ads"
	// branchUser has the rights of ordinaryUser, but only from the team's address.
	branchUser = "branch"
	// senderUser may only send to sharedTopic.
	senderUser = "till"
	// insideUser has the other team's rights, but only from the servers' addresses.
	insideUser = "inside"
	// idleUser has no rights.
	idleUser = "nobody"
)

func login(user string) auth.Credentials {
	return auth.Credentials{AccessKey: user, SecretKey: user + "-example"}
}

func allow(kind string, names []string, suffix string, actions ...string) (rules []body.PolicyEntryInfo) {
	for _, name := range names {
		rules = append(rules, body.PolicyEntryInfo{Resource: kind + name + suffix, Actions: actions, Decision: "Allow"})
	}
	return rules
}

func onlyFrom(network string, rules []body.PolicyEntryInfo) []body.PolicyEntryInfo {
	rules = slices.Clone(rules)
	for i := range rules {
		rules[i].SourceIps = []string{network}
	}
	return rules
}

func rulesOfUsers() map[string][]body.PolicyEntryInfo {
	sends := allow("Topic:", []string{sharedTopic, rocketmq.TraceTopic}, "", "Pub")
	first := slices.Concat(sends,
		allow("Topic:", topicsOf(firstTopic), "", "Pub", "Sub", "Get"),
		allow("Topic:", []string{publicTopic}, "", "Sub"),
		allow("Topic:", topicPrefixes, "*", "All"),
		allow("Topic:"+rocketmq.LMQPrefix, topicPrefixes, "*", "Pub", "Sub", "Get"),
		allow("Topic:"+message.DLQPrefix, firstGroups, "", "Pub", "Sub", "Get"),
		allow("Group:", firstGroups, "", "Sub", "Get"),
		allow("Group:", groupPrefixes, "*", "All"))
	other := slices.Concat(
		allow("Topic:", otherTopics, "", "Pub", "Sub", "Get"),
		allow("Topic:", []string{rocketmq.LMQPrefix + otherTopic, message.DLQPrefix + pullGroup}, "", "Pub", "Sub"),
		allow("Topic:", []string{rocketmq.TraceTopic}, "", "Pub"),
		allow("Group:", otherGroups, "", "Sub", "Get"))
	return map[string][]body.PolicyEntryInfo{
		otherUser: other, ordinaryUser: first, branchUser: onlyFrom(firstTeamsAddress, first), senderUser: sends,
		insideUser: onlyFrom(serversNetwork, other), idleUser: nil,
	}
}

// definitions returns the topics and consumer groups of both teams with their attributes, apart from the static
// topics.
func definitions() (topics, groups map[string]map[string]string) {
	topics = map[string]map[string]string{sharedTopic: {}, publicTopic: {}, spareTopic: {}}
	groups = map[string]map[string]string{spareGroup: {}}
	for _, name := range slices.Concat(otherGroups, firstGroups) {
		groups[name] = map[string]string{}
	}
	for _, s := range styles {
		if s.topicType != "" {
			topics[firstTopic+s.suffix] = map[string]string{"+" + schema.MessageType: s.topicType}
			topics[otherTopic+s.suffix] = map[string]string{"+" + schema.MessageType: s.topicType}
		}
	}
	topics[otherTopic]["+"+schema.KeepUnread] = "true" // Such a topic remembers who has subscribed to it.
	groups[firstGroup+"-lite"]["+"+schema.LiteParent] = firstTopic + "-lite"
	groups[popGroup+"-lite"]["+"+schema.LiteParent] = otherTopic + "-lite"
	return topics, groups
}

func topicCreation(name string, attributes map[string]string) frame {
	list := body.CreateTopicListRequestBody{TopicConfigList: []body.TopicConfig{{
		TopicName: name, Attributes: attributes, ReadQueueNums: 1, WriteQueueNums: 1, Perm: 6,
		TopicFilterType: "SINGLE_TAG",
	}}}
	return frameOf(code.UpdateAndCreateTopicList, nil, fastjson.Marshal(&list))
}

func groupCreation(name string, attributes map[string]string) frame {
	var g body.SubscriptionGroupConfig
	g.SetDefaults()
	g.GroupName, g.Attributes = name, attributes
	g.ConsumeMessageOrderly = strings.HasSuffix(name, "-fifo")
	return frameOf(code.UpdateAndCreateSubscriptionGroup, nil, fastjson.Marshal(&g))
}

func (c *cluster) createTeams() {
	topics, groups := definitions()
	for _, master := range []door{atMaster, atSecondGroup} {
		for user, rules := range rulesOfUsers() {
			password := fastjson.Marshal(&body.UserInfo{Password: login(user).SecretKey})
			c.order(master, frameOf(code.AuthCreateUser, fields("username", user), password))
			if rules != nil {
				acl := &body.AclInfo{Subject: "User:" + user, Policies: []body.PolicyInfo{{Entries: rules}}}
				c.order(master, frameOf(code.AuthCreateACL, nil, fastjson.Marshal(acl)))
			}
		}
		for name, attributes := range topics {
			c.order(master, topicCreation(name, attributes))
		}
		for name, attributes := range groups {
			c.order(master, groupCreation(name, attributes))
		}
	}
	for _, stem := range []string{otherTopic, firstTopic} {
		c.await("a static topic", func() error {
			return c.castor("admin", "updateStaticTopic", "-c", ownCluster, "-t", stem+staticSuffix, "-qn", "2")
		})
	}
}

// restoreFirstTeam defines again what the first team may have deleted or changed, so that its ordinary requests
// are served. A broker refuses some of that, such as a change of a topic's type.
func (c *cluster) restoreFirstTeam() {
	topics, groups := definitions()
	for name, attributes := range topics {
		if !slices.Contains(otherTopics, name) {
			_, _ = c.ask(atMaster, topicCreation(name, attributes))
		}
	}
	for name, attributes := range groups {
		if !slices.Contains(otherGroups, name) {
			_, _ = c.ask(atMaster, groupCreation(name, attributes))
		}
	}
}

func fields(pairs ...string) header.Appender { return rocketmq.WithFields(nil, pairs...) }
