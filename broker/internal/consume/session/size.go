package session

import (
	"cmp"
	"strings"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/message/filter"
	"github.com/castor-mq/castor/remoting/body"
)

// A membership is charged for the texts of its subscriptions. What a heartbeat holds beside those is
// dropped when it is decoded. Members with equal filters share their subscriptions, so the texts of
// equal filters must also have about the same length.

const (
	// maxTypeLen bounds an expression type. Any but TAG is taken for SQL92.
	maxTypeLen = 32
	// maxPadding is by how much an expression may exceed twice the length of its shortest form.
	maxPadding = 64
)

// memberBytes estimates the memory of a membership without subscriptions.
func memberBytes(group, clientID string) int { return 768 + 2*len(group) + len(clientID) }

// subscriptionBytes estimates the memory of a subscription. Tags are kept as text, as names and as hashes.
func subscriptionBytes(d *body.SubscriptionData) int { return 256 + len(d.Topic) + 8*len(d.SubString) }

// statedBytes returns the charge for the subscriptions of a heartbeat. previous is the member that
// sends it, or nil. It keeps those of its subscriptions that have no later version in the list.
func statedBytes(list []body.SubscriptionData, previous *Member) (n int) {
	previous = cmp.Or(previous, &Member{})
	for i := range list {
		d := &list[i]
		size := subscriptionBytes(d)
		if old := previous.subscriptions[d.Topic]; old != nil && old.Data.SubVersion >= d.SubVersion {
			size = max(size, subscriptionBytes(old.Data))
		}
		n += size
	}
	return n
}

// keptBytes is the sum of subscriptionBytes over compiled subscriptions.
func keptBytes(subscriptions map[string]*Subscription) (n int) {
	for _, s := range subscriptions {
		n += subscriptionBytes(s.Data)
	}
	return n
}

// heartbeatBytes estimates the memory of a decoded heartbeat, in the terms of its memberships.
func heartbeatBytes(d *body.HeartbeatData) (n int) {
	for i := range d.ConsumerDataSet {
		g := &d.ConsumerDataSet[i]
		n += memberBytes(g.GroupName, d.ClientID) + statedBytes(g.SubscriptionDataSet, nil)
	}
	for _, p := range d.ProducerDataSet {
		n += memberBytes(p.GroupName, d.ClientID)
	}
	return n
}

// trimSubscriptions returns a client's subscriptions without what the broker does not need. It leaves
// out those whose topic is too long to exist.
func trimSubscriptions(list []body.SubscriptionData) (trimmed []body.SubscriptionData) {
	for _, d := range list {
		if len(d.Topic) <= meta.MaxNameLen {
			trimmed = append(trimmed, trimSubscription(d))
		}
	}
	return trimmed
}

// trimSubscription takes the lists of tags and of their hashes from the expression. Only tools read them.
func trimSubscription(d body.SubscriptionData) body.SubscriptionData {
	listsTags := len(d.TagsSet) > 0
	listsCodes := len(d.CodeSet) > 0
	d.TagsSet = nil
	d.CodeSet = nil
	d.ExpressionType = keptType(d.ExpressionType)
	if !IsTag(d.ExpressionType) {
		d.SubString = withoutPadding(d.SubString, strings.TrimSpace(d.SubString))
		return d
	}
	tags, err := filter.ParseTags(d.SubString)
	if err != nil || tags.All() {
		return d
	}
	// The space keeps an empty list and a tag named "*" from selecting all messages.
	d.SubString = withoutPadding(d.SubString, strings.Join(tags.Names(), "||")+" ")
	if listsTags {
		for _, name := range tags.Names() {
			d.TagsSet = append(d.TagsSet, strings.Clone(name))
		}
	}
	if listsCodes {
		d.CodeSet = append(d.CodeSet, tags.Codes()...)
	}
	return d
}

// withoutPadding returns a client's expression, or its shortest form if the client's is much longer.
func withoutPadding(expression, shortest string) string {
	if len(expression) > 2*len(shortest)+maxPadding {
		return strings.Clone(shortest)
	}
	return expression
}

// keptType returns a copy of an expression type that has the same meaning and a bounded length.
func keptType(expressionType string) string {
	if len(expressionType) > maxTypeLen {
		return TypeSQL
	}
	return strings.Clone(expressionType)
}
