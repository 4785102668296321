package planner

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
)

// An override is a sentence about a setting that is stored but not in force. It says what decides
// instead, and how to change that.

// Added returns the overrides that a change brings.
func Added(before, after []Sentence) []Sentence {
	return slices.DeleteFunc(slices.Clone(after), func(s Sentence) bool {
		return slices.ContainsFunc(before, func(old Sentence) bool { return old.String() == s.String() })
	})
}

func reserveHours(attributes map[string]string) int64 {
	return adminext.StatusTable(attributes).Int(schema.Reserve).V
}

// ignoresReserve reports whether a broker is Apache's, which reads reserve.time only in a plug-in
// (Java: TieredMessageStore).
func ignoresReserve(broker adminext.StatusTable) bool {
	return broker["coldStoreReservedTime"] == "" && broker["messageStorePlugIn"] == ""
}

// RetentionHours returns for how long a broker keeps a topic's messages, or -1 if there is no limit.
// Without the broker's settings, it returns the topic's own retention, if that has one.
func RetentionHours(attributes map[string]string, broker adminext.StatusTable) (hours int64, known bool) {
	own := reserveHours(attributes)
	local := broker.Int("fileReservedTime")
	cold := broker.Int("coldStoreReservedTime")
	hasCold := broker["coldStorePath"] != ""
	isColdLonger := cold.V < 0 || cold.V > local.V
	hasPlugIn := !cold.Ok && !ignoresReserve(broker)
	fits := hasCold || hasPlugIn || own <= local.V
	switch {
	case rocketmq.IsCompacted(attributes):
		return -1, true
	case !local.Ok:
		return own, own > 0
	case own > 0 && fits && !ignoresReserve(broker):
		return own, true
	case hasCold && isColdLonger:
		return cold.V, true
	}
	return local.V, true
}

// TopicOverrides returns the overrides of a topic on a broker, whose settings may be nil.
func TopicOverrides(t body.TopicConfig, broker adminext.StatusTable) []Sentence {
	list := attributeOverrides(t, broker)
	if t.WriteQueueNums > t.ReadQueueNums {
		list = append(list, say("consumers read only %d of its %d write queues; run %v",
			t.ReadQueueNums, t.WriteQueueNums,
			cmdline.Build("castor topic update %s -queues %d", t.TopicName, t.WriteQueueNums)))
	}
	return list
}

func attributeOverrides(t body.TopicConfig, broker adminext.StatusTable) (list []Sentence) {
	attributes := adminext.StatusTable(t.Attributes)
	own := reserveHours(attributes)
	switch kept, _ := RetentionHours(attributes, broker); {
	case own <= 0 || kept == own || kept < 0:
	case ignoresReserve(broker):
		list = append(list, say("the brokers ignore reserve.time, and keep messages for fileReservedTime, %d hours",
			kept))
	default:
		list = append(list, say("the brokers delete its messages after %d hours, "+
			"before its retention of %d hours ends; run %v",
			kept, own, cmdline.Build("castor config set fileReservedTime=%d", own)))
	}
	kind := attributes[schema.MessageType]
	expirationMs := attributes.Int(schema.LiteExpiration).V * time.Minute.Milliseconds()
	switch shortestMs := broker.Int("minLiteTTl").V; {
	case expirationMs <= 0:
	case kind != "LITE":
		list = append(list, say("%s has no effect without the type %s", schema.LiteExpiration, "LITE"))
	case expirationMs < shortestMs:
		list = append(list, say("the brokers keep a lite topic for %d ms, longer than lite.topic.expiration; "+
			"run %v", shortestMs, cmdline.Build("castor config set minLiteTTl=%d", expirationMs)))
	}
	if kind == "TRANSACTION" && attributes.Int(schema.DedupWindow).V > 0 {
		list = append(list, say("%s has no effect on transactional messages", schema.DedupWindow))
	}
	return list
}

// GroupOverrides returns the overrides of a consumer group. members is nil if no consumer is known
// to be online. The result then has what a remoting consumer would override.
func GroupOverrides(g body.SubscriptionGroupConfig, members *body.ConsumerConnection) (list []Sentence) {
	var usual body.SubscriptionGroupConfig
	usual.SetDefaults()
	if members == nil || members.ConsumeType != body.ConsumePop { // Proxies register gRPC consumers with that type.
		list = clientOverrides(g, usual, cmp.Or(members, &body.ConsumerConnection{}))
	}
	switch {
	case !schema.OrdersByKey(g.Attributes):
	case schema.Broadcasts(g.Attributes):
		list = append(list, say("%s has no effect together with %s", "order.by=key", "message.model=broadcasting"))
	case !g.ConsumeMessageOrderly:
		list = append(list, say("order.by=key gives no order by itself; run %v",
			cmdline.Build("castor consumer update %s -ordered", g.GroupName)))
	}
	if g.Attributes[schema.MessageModel] == "broadcasting" && !schema.Broadcasts(g.Attributes) {
		list = append(list, say("%s has no effect together with %s", "message.model=broadcasting", schema.LiteParent))
	}
	for _, name := range slices.Sorted(maps.Keys(g.Attributes)) {
		if strings.HasPrefix(name, "lite.sub.") && g.Attributes[schema.LiteParent] == "" {
			list = append(list, say("%s has no effect without the attribute %s", name, schema.LiteParent))
		}
	}
	if unused, kind := unusedDelays(g.GroupRetryPolicy); unused != "" {
		list = append(list, say("%s has no effect without the type %s", unused, kind))
	}
	if g.ConsumeTimeoutMinute != usual.ConsumeTimeoutMinute {
		list = append(list, say("Castor ignores consumeTimeoutMinute; "+
			"set consumeTimeout in a remoting client, or renewMaxTimeMillis on the proxies"))
	}
	return list
}

// OverridesOfGroup returns the overrides of a consumer group on all broker groups, and says where
// those have different settings for it.
func (c *Cluster) OverridesOfGroup(name string) (list []Sentence) {
	var holders []string
	var values []any
	for _, g := range c.Groups {
		if config, ok := g.Values[groupKey(name)].(body.SubscriptionGroupConfig); ok {
			list = append(list, Added(list, GroupOverrides(config, c.Members[name]))...)
			config.SubscriptionDataSet = nil // It is no setting, and has no order.
			holders = append(holders, g.Name)
			values = append(values, config)
		}
	}
	for _, line := range adminclient.DifferingFields(holders, values) {
		list = append(list, say("its settings differ between broker groups: %v", Clause(line)))
	}
	return list
}

// clientOverrides returns the settings of a consumer group that remoting consumers decide for
// themselves (Java: DefaultMQPushConsumerImpl).
func clientOverrides(g, usual body.SubscriptionGroupConfig, members *body.ConsumerConnection) (list []Sentence) {
	pushes := members.ConsumeType == body.ConsumePassively
	broadcasts := members.MessageModel == body.Broadcasting
	switch {
	case broadcasts:
		list = append(list, say("its members broadcast over remoting, and make none of the %d retries",
			g.RetryMaxTimes))
	case g.RetryQueueNums == 0:
		list = append(list, say("with retryQueueNums=0, a message that a remoting consumer fails gets no retry"))
	case pushes || g.RetryMaxTimes != usual.RetryMaxTimes:
		list = append(list, say("the limit of %d retries applies to gRPC consumers; a remoting push consumer "+
			"uses its own maxReconsumeTimes, 16 by default, so set that in the application", g.RetryMaxTimes))
	}
	policy := g.GroupRetryPolicy
	hasDelays := policy.Type == body.RetryExponential || policy.CustomizedRetryPolicy != nil
	if pushes && hasDelays {
		list = append(list, say("groupRetryPolicy applies to gRPC consumers; "+
			"its remoting members retry after the delays of the brokers' messageDelayLevel"))
	}
	if pushes && g.ConsumeMessageOrderly {
		list = append(list, say("its remoting members keep the order only if the application has an orderly listener"))
	}
	if schema.Broadcasts(g.Attributes) && !broadcasts {
		list = append(list, say("message.model=broadcasting applies to gRPC push and simple consumers; "+
			"remoting consumers divide the messages, unless the application sets the model BROADCASTING"))
	}
	return list
}

// unusedDelays returns the field of a retry policy that its type does not read, and the type that would.
func unusedDelays(p body.GroupRetryPolicy) (field string, kind body.GroupRetryPolicyType) {
	switch exponential := p.Type == body.RetryExponential; {
	case exponential && p.ExponentialRetryPolicy == nil && p.CustomizedRetryPolicy != nil:
		return "customizedRetryPolicy", body.RetryCustomized
	case !exponential && p.CustomizedRetryPolicy == nil && p.ExponentialRetryPolicy != nil:
		return "exponentialRetryPolicy", body.RetryExponential
	}
	return "", ""
}
