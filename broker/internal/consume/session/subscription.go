package session

import (
	"hash/maphash"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/message/filter"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
)

// Expression types.
const (
	TypeTag = "TAG"
	TypeSQL = "SQL92"
)

// IsTag reports whether an expression type selects messages by tag, which is the default.
func IsTag(expressionType string) bool { return expressionType == "" || expressionType == TypeTag }

// Subscription is a compiled subscription to one topic. It is immutable.
type Subscription struct {
	Data *body.SubscriptionData
	// Tags is set for a TAG expression, and nil otherwise.
	Tags *filter.Tags
	// Err is set if the expression does not compile.
	Err error

	expr *filter.Expr
}

// MatchAll is the subscription "*".
var MatchAll = func() *Subscription {
	all, _ := filter.ParseTags("*")
	return &Subscription{Data: &body.SubscriptionData{SubString: "*", ExpressionType: TypeTag}, Tags: all}
}()

// Filter returns the store filter of a subscription whose Err is nil. SQL92 expressions apply to
// retry topics only with filterSupportRetry.
func (s *Subscription) Filter(topic string, c *conf.Broker) store.Filter {
	switch {
	case s.Tags != nil && s.Tags.All():
		return store.Filter{}
	case s.Tags != nil:
		return store.Filter{Tags: s.Tags.MatchCode}
	case message.IsRetryTopic(topic) && !c.FilterSupportRetry:
		return store.Filter{}
	}
	return store.Filter{Props: func(p message.Props) bool { return s.expr.Match(p) }, Cost: s.expr.Cost}
}

// Cost is store.Filter.Cost, and 0 for a subscription by tag.
func (s *Subscription) Cost(propertyBytes int) int {
	if s.expr == nil {
		return 0
	}
	return s.expr.Cost(propertyBytes)
}

// Match applies Filter to the properties of a message.
func (s *Subscription) Match(topic string, c *conf.Broker, p message.Props) bool {
	if s.Tags != nil {
		return s.Tags.All() || s.Tags.MatchCode(int64(filter.HashCode(p.Lookup(message.PropTags))))
	}
	f := s.Filter(topic, c)
	return f.Props == nil || f.Props(p)
}

// ParseSubscription compiles the expression that a request carries. Unlike in Java, an invalid
// SQL92 expression is an error instead of matching every message.
func (r *Registry) ParseSubscription(topic, text, expressionType string, version int64) (*Subscription, error) {
	isWildcard := text == "*" || text == ""
	if IsTag(expressionType) && isWildcard {
		return MatchAll, nil
	}
	s := r.compile(&body.SubscriptionData{
		Topic: strings.Clone(topic), SubString: strings.Clone(text),
		ExpressionType: keptType(expressionType), SubVersion: version,
	})
	return s, s.Err
}

// CheckSubscription returns an error if the broker cannot filter by an SQL92 subscription.
func (r *Registry) CheckSubscription(d *body.SubscriptionData) error {
	if d == nil || IsTag(d.ExpressionType) {
		return nil
	}
	if !r.deps.Config().EnablePropertyFilter {
		return code.New(code.SystemError,
			"The broker does not support consumer to filter message by %s", d.ExpressionType)
	}
	if err := r.compile(d).Err; err != nil {
		return code.New(code.SubscriptionParseFailed, "%v", err)
	}
	return nil
}

func (r *Registry) compile(d *body.SubscriptionData) *Subscription {
	s := &Subscription{Data: d}
	if !IsTag(d.ExpressionType) {
		s.expr, s.Err = r.filters.Compile(d.SubString)
		return s
	}
	s.Tags, s.Err = filter.ParseTags(d.SubString)
	if s.Err != nil {
		s.Tags = &filter.Tags{}
	}
	return s
}

// covers reports whether s is known to take every message that o takes, except those for which the
// evaluation of an SQL92 expression fails. filter.Expr.Covers says what can be known of those.
func (s *Subscription) covers(o *Subscription) bool {
	switch {
	case s.Err != nil || o.Err != nil:
		return s.Err == nil || o.Err != nil
	case s.Tags != nil && s.Tags.All():
		return true
	case s.Tags == nil && o.Tags == nil:
		return s.sameText(o) || s.expr.Covers(o.expr)
	case s.Tags == nil || o.Tags == nil: // A list of tags is not compared with an SQL92 expression.
		return false
	}
	return !o.Tags.All() && !slices.ContainsFunc(o.Tags.Names(), func(name string) bool {
		_, found := slices.BinarySearch(s.Tags.Names(), name)
		return !found
	})
}

// widerThan reports whether s takes every message that o takes, and more. s may be nil.
func (s *Subscription) widerThan(o *Subscription) bool {
	return s != nil && s.covers(o) && !o.covers(s)
}

// isNewerPeerOf reports whether neither is wider than the other, and s has the later version.
func (s *Subscription) isNewerPeerOf(o *Subscription) bool {
	return s.covers(o) == o.covers(s) && s.Data.SubVersion > o.Data.SubVersion
}

func (s *Subscription) sameText(o *Subscription) bool {
	return strings.TrimSpace(s.Data.SubString) == strings.TrimSpace(o.Data.SubString)
}

// mayPass reports whether s may reject a message that o takes.
func (s *Subscription) mayPass(o *Subscription) bool {
	if s.expr != nil && o.expr != nil {
		return !s.sameText(o)
	}
	return !s.covers(o)
}

// digest is the same for all sets of subscriptions that select the same messages by the same means.
// It leaves out the usual retry topics, and is noTopics if nothing else is subscribed to.
func digest(subscriptions map[string]*Subscription) (sum uint64) {
	skipsRetryTopics := hasUsualRetryTopics(subscriptions)
	for topic, s := range subscriptions {
		if skipsRetryTopics && message.IsRetryTopic(topic) {
			continue
		}
		text := TypeSQL + strings.TrimSpace(s.Data.SubString)
		if s.Tags != nil && s.Err == nil {
			text = strconv.FormatBool(s.Tags.All()) + strings.Join(s.Tags.Names(), "\x00")
		}
		sum += maphash.String(expressionSeed, topic+"\x00"+text)
	}
	return sum
}

// hasUsualRetryTopics reports whether a member subscribes to few retry topics, and without a filter.
// Clients add one such subscription by themselves.
func hasUsualRetryTopics(subscriptions map[string]*Subscription) bool {
	n := 0
	for topic, s := range subscriptions {
		if !message.IsRetryTopic(topic) {
			continue
		}
		n++
		if n > maxUsualRetryTopics || !s.SameFilter(MatchAll) {
			return false
		}
	}
	return true
}

// User returns the name of the member's user, or "".
func (m *Member) User() string { return m.owner.User }
