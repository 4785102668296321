package access

import (
	"slices"
	"strings"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
)

// Owners decides what a user may do with a message whose owner rocketmq.OwnerOf has told. It judges the user
// of a brokerapi.Call, which is the client's also where a proxy has signed the request as a super user.
// It is safe for concurrent use. A nil Owners restricts nobody.
type Owners struct {
	Access *Service
	// IsGroup reports whether a consumer group exists.
	IsGroup func(name string) bool
}

// Restricts reports whether rules apply to a user. They do to one that only a proxy knows. A client without
// a user has passed no check, or has been exempted from all.
func (o *Owners) Restricts(user string) bool {
	if o == nil || user == "" || o.Access.LogsOnly() {
		return false
	}
	caller := o.caller(user)
	if caller.User == nil {
		return true
	}
	return !caller.IsAdmin() && !o.Access.Unrestricted(&caller)
}

func (o *Owners) caller(user string) auth.Caller {
	u, _ := o.Access.User(user) // A broker's lookup does not fail.
	return auth.Caller{User: u, Verified: u != nil}
}

// callerOf is caller with the address from which a call comes.
func (o *Owners) callerOf(call *brokerapi.Call) auth.Caller {
	caller := o.caller(call.User)
	caller.Source = call.Peer.Addr().Unmap()
	return caller
}

// MayDecide reports whether a user may learn of a transaction and end it, or recall a timer. owner is
// the limits.Owner key of its sender. The messages of a deleted user pass to the other producers of their
// topic, because an application changes its password by moving to a second user.
func (o *Owners) MayDecide(user, owner string) bool {
	if !o.Restricts(user) || keyOf(user) == owner {
		return true
	}
	return !o.Access.hasUserWithKey(owner)
}

func keyOf(user string) string { return limits.Owner{User: user}.Key() }

// IsForeign reports whether the rules of a caller's user deny it the messages of a topic.
func (o *Owners) IsForeign(call *brokerapi.Call, topic string) bool {
	if !o.Restricts(call.User) {
		return false
	}
	caller := o.callerOf(call)
	return caller.User != nil && !o.Access.Allows(&caller, auth.Topic(topic), auth.Sub)
}

// Retries returns a test for the messages of a topic that the caller may read, or nil if it may read all.
// A group's retry topic can also hold the POP retries of a group with a shorter name, for example if it
// was created on another broker group. Retries allocates only if such a group exists.
func (o *Owners) Retries(call *brokerapi.Call, topic string) func(message.Props) bool {
	if !message.IsRetryTopic(topic) || !o.MayBeShared(topic) || !o.Restricts(call.User) {
		return nil
	}
	caller := o.callerOf(call)
	topic = strings.Clone(topic)
	named := rocketmq.GroupOfRetryTopic(topic)
	return func(props message.Props) bool {
		group := rocketmq.OwnerOf(topic, props, "").Group
		return group == named || o.Access.Allows(&caller, auth.Group(group), auth.Sub|auth.Get)
	}
}

// MayBeShared reports whether a group exists that can have a topic as a POP retry topic of the first
// naming scheme.
func (o *Owners) MayBeShared(retryTopic string) bool {
	if o == nil {
		return false
	}
	name := rocketmq.GroupOfRetryTopic(retryTopic)
	for i := range len(name) {
		if name[i] == '_' && o.IsGroup(name[:i]) {
			return true
		}
	}
	return false
}

// hasUserWithKey reports whether a user exists that has a limits.Owner key.
func (s *Service) hasUserWithKey(key string) bool {
	if name, ok := s.namesByKey.Load(key); ok {
		u, _ := s.User(name.(string)) // A broker's lookup does not fail.
		return u != nil
	}
	users := s.Users()
	i := slices.IndexFunc(users, func(u *auth.User) bool { return keyOf(u.Name) == key })
	if i >= 0 {
		s.namesByKey.Store(strings.Clone(key), users[i].Name)
	}
	return i >= 0
}
