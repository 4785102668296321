// Package convert validates the messages of the gRPC protocol and translates between them and the
// broker's formats. It does no I/O.
package convert

import (
	"cmp"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/message/filter"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/remoting/body"
)

const (
	maxTopicLen      = 127
	maxGroupLen      = 120
	maxGroupTopicLen = 255
)

// CheckTopic validates the name of a topic. As in Apache's proxy, namespaces are ignored.
func CheckTopic(topic *mqv2.Resource) error {
	name := topic.GetName()
	limit := maxTopicLen
	if rocketmq.IsGroupTopic(name) {
		limit = maxGroupTopicLen
	}
	if len(topic.GetResourceNamespace()) > maxGroupTopicLen { // Responses repeat it.
		return mqv2.Code_ILLEGAL_TOPIC.Errorf("the namespace is longer than %d bytes", maxGroupTopicLen)
	}
	if rocketmq.TopicIs(name, rocketmq.NoGRPC) {
		return mqv2.Code_ILLEGAL_TOPIC.Errorf("cannot access system topic %.200q", name)
	}
	return checkName(mqv2.Code_ILLEGAL_TOPIC, "topic", name, limit)
}

// CheckGroup validates the name of a consumer group.
func CheckGroup(group *mqv2.Resource) error {
	if strings.HasPrefix(group.GetName(), rocketmq.SystemGroupPrefix) {
		return mqv2.Code_ILLEGAL_CONSUMER_GROUP.Errorf("cannot use system consumer group %.200q", group.GetName())
	}
	return checkName(mqv2.Code_ILLEGAL_CONSUMER_GROUP, "group", group.GetName(), maxGroupLen)
}

// CheckNames validates a topic and a consumer group.
func CheckNames(topic, group *mqv2.Resource) error {
	return cmp.Or(CheckTopic(topic), CheckGroup(group))
}

// checkName has the words of Java's Validators, which differ a little between the two kinds.
func checkName(failure mqv2.Code, kind, name string, limit int) error {
	subject := "The specified topic"
	tooLong := " is longer than topic max length %[2]d."
	if kind == "group" {
		subject = "the specified group"
		tooLong = "[%.200[1]s] is longer than group max length: %[2]d."
	}
	switch {
	case strings.TrimSpace(name) == "":
		return failure.Errorf("%s is blank", subject)
	case len(name) > limit:
		return failure.Errorf(subject+tooLong, name, limit)
	case strings.ContainsFunc(name, rocketmq.IllegalInName):
		return failure.Errorf("%s[%s] contains illegal characters, allowing only ^[%%|a-zA-Z0-9_-]+$", subject, name)
	}
	return nil
}

// Filter is a validated filter expression, in the broker's terms.
type Filter struct {
	Type, Expression string
	tags             *filter.Tags // Nil for SQL.
}

// ParseFilter validates an expression. A missing one selects all messages.
func ParseFilter(e *mqv2.FilterExpression) (f Filter, err error) {
	if e.GetType() == mqv2.FilterType_SQL {
		f = Filter{Type: "SQL92", Expression: e.GetExpression()}
		_, err = filter.Compile(f.Expression)
	} else {
		f = Filter{Type: "TAG", Expression: cmp.Or(e.GetExpression(), "*")}
		f.tags, err = filter.ParseTags(f.Expression)
	}
	if err != nil {
		return f, mqv2.Code_ILLEGAL_FILTER_EXPRESSION.Errorf("expression format is not correct: %v", err)
	}
	return f, nil
}

// Accepts checks the tag of a message that a broker has selected, since brokers compare hashes.
func (f Filter) Accepts(v *message.View) bool {
	return f.tags == nil || f.tags.All() ||
		slices.Contains(f.tags.Names(), string(v.Properties().Lookup(message.PropTags)))
}

// Subscription returns the filter as it appears in a heartbeat.
func (f Filter) Subscription(topic string, version int64) body.SubscriptionData {
	data := body.SubscriptionData{Topic: topic, ExpressionType: f.Type, SubString: f.Expression, SubVersion: version}
	if f.tags != nil {
		data.TagsSet = f.tags.Names()
		data.CodeSet = f.tags.Codes()
	}
	return data
}

// IsSQL reports whether only a broker can apply the filter.
func (f Filter) IsSQL() bool { return f.tags == nil }
