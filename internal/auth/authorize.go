package auth

import (
	"fmt"
	"net/netip"
	"strings"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/probe"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
)

// Unrestricted reports whether Authorize grants the caller every resource.
func (c *Checker) Unrestricted(caller *Caller) bool {
	u := caller.User
	checked := c.needs.Load().authorization.covers(caller.operation)
	isEnabledSuper := u != nil && u.Super && !u.Disabled
	return !checked || caller.Whitelisted || isEnabledSuper
}

// Allows is Authorize without an error or an audit record.
func (c *Checker) Allows(caller *Caller, res Resource, actions Action) bool {
	return c.LogsOnly() || c.grants(caller, res, actions)
}

func (c *Checker) grants(caller *Caller, res Resource, actions Action) bool {
	return c.Unrestricted(caller) || caller.decide(res, actions).Allows()
}

// Authorize checks that an authenticated caller may perform one of the actions on a resource.
func (c *Checker) Authorize(caller *Caller, res Resource, actions Action) error {
	if c.grants(caller, res, actions) {
		return nil
	}
	reason, details := caller.denial(res, actions)
	counter := &c.Audit.Unauthorized
	isProbe := res == Topic(probe.Topic) || res == Group(probe.Group)
	if isProbe && caller.Verified && actions&^(Pub|Sub) == 0 {
		counter = &c.Audit.deniedProbes
	}
	return c.fail(counter, caller, reason, details...)
}

// authorizeReply checks a reply to a request message. It is allowed for a consumer of the request's
// topic. Any other sender needs Pub on the cluster's reply topic, and on the topic that it states.
func (c *Checker) authorizeReply(caller *Caller, cmd *remoting.Command, cluster string) error {
	stated := Field(cmd, send.Topic...)
	replies := cluster + rocketmq.ReplySuffix
	to, _ := message.Props(Field(cmd, propertiesField...)).Get(message.PropReplyToClient)
	request := rocketmq.ParseReplyAddress(to).Topic
	if stated == replies && request != "" && c.grants(caller, Topic(request), Sub) {
		return nil
	}
	if err := c.Authorize(caller, Topic(stated), Pub); err != nil || stated == replies {
		return err
	}
	return c.Authorize(caller, Topic(replies), Pub)
}

// AuthorizeSigned is Authorize for requests that no setting or white list may open.
func (c *Checker) AuthorizeSigned(caller *Caller, res Resource, actions Action) error {
	switch {
	case !caller.Verified:
		return c.Refuse(caller, "this request needs a user's signature")
	case caller.AllowsSigned(res, actions):
		return nil
	}
	reason, details := caller.denial(res, actions)
	return c.Audit.refuse(&c.Audit.Unauthorized, caller, reason, details...)
}

// AllowsSigned is AuthorizeSigned without an error or an audit record.
func (c *Caller) AllowsSigned(res Resource, actions Action) bool {
	if c.IsSuper() {
		return true
	}
	return c.Verified && c.decide(res, actions).Allows()
}

// Refuse records and returns a refusal that does not come from a rule.
func (c *Checker) Refuse(caller *Caller, reason string) error {
	return c.Audit.refuse(&c.Audit.Unauthorized, caller, reason)
}

func (c *Caller) decide(res Resource, actions Action) *Rule {
	if c.User == nil || c.User.Disabled {
		return nil
	}
	rule := c.User.Policy.Decide(res, actions, c.Source)
	if rule.Allows() && c.origin.IsValid() {
		return c.User.Policy.Decide(res, actions, c.origin)
	}
	return rule
}

// denial describes why the rules do not grant a request.
func (c *Caller) denial(res Resource, actions Action) (reason string, details []zap.Field) {
	cause := "no matched policies."
	rule := zap.Skip()
	if r := c.decide(res, actions); r != nil {
		cause = "the decision is deny."
		rule = zap.Stringer("rule", r)
	}
	return fmt.Sprintf("%s%s from %s, %s", denialPrefix(c.Name()), res.String(), c.place(), cause),
		[]zap.Field{zap.String("resource", res.String()), zap.Stringer("action", actions), rule}
}

// place describes where a request comes from.
func (c *Caller) place() string {
	if c.origin.IsValid() {
		return c.origin.String() + " through " + c.Source.String()
	}
	return c.Source.String()
}

func denialPrefix(user string) string { return SubjectPrefix + user + " has no permission to access " }

// IsDenial reports whether the remark of a NO_PERMISSION comes from a user's rules, which means that
// the signature has passed. Apache's brokers tell the two cases apart by nothing but these words.
func IsDenial(remark, user string) bool { return strings.HasPrefix(remark, denialPrefix(user)) }

// Question is the body of EXPLAIN_ACL. It describes a correctly signed request.
type Question struct {
	Subject  string `json:"subject"`
	Resource string `json:"resource"`
	Action   string `json:"action"`
	SourceIP string `json:"sourceIp,omitempty"`
}

// Explanation is the answer to a Question.
type Explanation struct {
	Allowed bool   `json:"allowed"`
	Reason  string `json:"reason"`
}

// Explain says which rule or setting would decide a request.
func (c *Checker) Explain(q Question) (e Explanation, err error) {
	name, err := ParseSubject(q.Subject)
	if err != nil {
		return e, err
	}
	res, err := ParseResource(q.Resource)
	if err != nil {
		return e, err
	}
	actions, err := ParseActions([]string{q.Action})
	if err != nil || actions == All {
		return e, fmt.Errorf("the action %.40q is none of %s", q.Action, strings.Join(actionNames, ", "))
	}
	source, err := netip.ParseAddr(q.SourceIP)
	if err != nil && q.SourceIP != "" {
		return e, fmt.Errorf("the source %.60q is not an IP address", q.SourceIP)
	}
	caller, err := c.identify(Caller{Source: source}, name, func(s *Secret) bool { return s != nil })
	if reason := c.rejection(&caller, name); reason != "" || err != nil {
		return Explanation{Reason: reason}, err
	}
	return Explanation{c.grants(&caller, res, actions), c.reason(&caller, res, actions)}, nil
}

func (c *Checker) reason(caller *Caller, res Resource, actions Action) string {
	switch rule := caller.decide(res, actions); {
	case !c.needs.Load().authorization.enabled && rule != nil:
		return "authorization is off; otherwise " + rule.String()
	case !c.needs.Load().authorization.enabled:
		return "authorization is off"
	case caller.Whitelisted:
		return "the address is in globalWhiteRemoteAddresses"
	case c.Unrestricted(caller):
		return "the user is a super user"
	case rule == nil && !caller.Source.IsValid():
		return fmt.Sprintf("no rule grants %s on %s to every address", actions, res)
	case rule == nil:
		return fmt.Sprintf("no rule covers %s on %s from %s", actions, res, caller.Source)
	case caller.User.file != "":
		return rule.String() + ", in " + caller.User.file
	default:
		return rule.String()
	}
}
