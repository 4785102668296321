package handover

import (
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/remoting/body"
)

// planUsers gives a target the users that may use a topic on a source. It never changes a password,
// a user's type or an existing rule, because the target's other topics depend on them.
func (p *movePlan) planUsers(t *topicMove, source, target *brokerGroup) {
	if !source.checks("authentication") || !target.checks("authentication") {
		return
	}
	if slices.Contains(p.o.SkipUsers, "*") {
		p.differ("no user is copied or compared")
		return
	}
	for _, g := range []*brokerGroup{source, target} {
		if g.Unread[adminclient.KindUser] != nil {
			p.refuse("%s does not list its accounts; copy them yourself, and give -skip-users '*'", g.Name)
			return
		}
	}
	if len(source.whitelisted) > 0 && !target.hasAccounts {
		p.differ("clients at %q need no signature on %s, but need one on %s",
			source.whitelisted, source.Name, target.Name)
	}
	for _, key := range adminclient.SortedKeys(source.Values) {
		if key.Kind == adminclient.KindUser && key.Name != p.o.self && source.mayUse(key, t) {
			p.planUser(t, key, source, target)
		}
	}
	for _, key := range adminclient.SortedKeys(target.Values) {
		if key.Kind == adminclient.KindUser && target.mayUse(key, t) && !source.mayUse(key, t) {
			p.differ("%v may use %q on %s, but not on %s", key, t.name, target.Name, source.Name)
		}
	}
}

func rulesKey(user string) adminclient.Key {
	return adminclient.Key{Kind: adminclient.KindRules, Name: auth.SubjectPrefix + user}
}

func isSuper(u body.UserInfo) bool    { return strings.EqualFold(u.UserType, "Super") }
func isDisabled(u body.UserInfo) bool { return strings.EqualFold(u.UserStatus, "disable") }

// mayUse reports whether a user can be that of a topic's client.
func (g *brokerGroup) mayUse(key adminclient.Key, t *topicMove) bool {
	user, exists := g.Values[key].(body.UserInfo)
	if !exists || isDisabled(user) || key.Name == g.serverUser {
		return false
	}
	rules, _ := g.Values[rulesKey(key.Name)].(body.AclInfo)
	allows := func(e body.PolicyEntryInfo) bool {
		return strings.EqualFold(e.Decision, "Allow") && covers(e.Resource, "Topic:"+t.name)
	}
	return isSuper(user) || !g.checks("authorization") || len(keepRules(rules, allows).Policies) > 0
}

// covers reports whether the resource of a rule includes another one.
func covers(pattern, resource string) bool {
	prefix, isPrefix := strings.CutSuffix(pattern, "*")
	if isPrefix {
		return strings.HasPrefix(resource, prefix)
	}
	return pattern == resource
}

func keepRules(acl body.AclInfo, keep func(body.PolicyEntryInfo) bool) body.AclInfo {
	kept := body.AclInfo{Subject: acl.Subject}
	for _, policy := range acl.Policies {
		policy.Entries = filter(policy.Entries, keep)
		if len(policy.Entries) > 0 {
			kept.Policies = append(kept.Policies, policy)
		}
	}
	return kept
}

func (p *movePlan) planUser(t *topicMove, key adminclient.Key, source, target *brokerGroup) {
	user := source.Values[key].(body.UserInfo)
	have, exists := target.Values[key].(body.UserInfo)
	fields := adminclient.DifferingFields([]string{source.Name, target.Name}, []any{user, have})
	switch {
	case slices.Contains(p.o.SkipUsers, key.Name):
		p.differ("%v is skipped, so its clients may be refused on %s", key, target.Name)
		return
	case user.Password == "":
		p.refuse("only a super user can read the passwords on %s", source.Name)
	case exists && len(fields) > 0:
		p.refuse("%v; make them agree, or give -skip-users", adminclient.Difference{Key: key, Fields: fields})
	case !exists && target.hasAccounts:
		p.refuse("plain_acl.yml of %s lacks the %v; add it, or give -skip-users", target.Name, key)
		return
	case !exists:
		p.write(target, key, user)
	}
	if !isSuper(user) && target.checks("authorization") {
		p.planRules(t, rulesKey(key.Name), source, target)
	}
}

// planRules copies all rules of a user that has none on the target, because a heartbeat needs the
// rights for every subscription of its process. Otherwise it only compares those of the topic.
func (p *movePlan) planRules(t *topicMove, key adminclient.Key, source, target *brokerGroup) {
	want, _ := source.Values[key].(body.AclInfo)
	have, _ := target.Values[key].(body.AclInfo)
	if len(have.Policies) == 0 && len(want.Policies) > 0 && !target.hasAccounts {
		p.write(target, key, want)
		return
	}
	resources := []string{"Topic:" + t.name}
	for _, r := range t.readers {
		resources = append(resources, "Group:"+r.group)
	}
	if planned, ok := p.updates[target.Name].Want[key].(body.AclInfo); ok {
		have = planned
	}
	// A rule that names one of these resources gives no right to anything else, so it can be added.
	added := keepRules(want, func(e body.PolicyEntryInfo) bool {
		same := keepRules(have, func(old body.PolicyEntryInfo) bool { return old.Resource == e.Resource })
		return slices.Contains(resources, e.Resource) && len(same.Policies) == 0 && !target.hasAccounts
	})
	if len(added.Policies) > 0 {
		have.Policies = slices.Concat(have.Policies, added.Policies)
		p.write(target, key, have)
	}
	applies := func(e body.PolicyEntryInfo) bool {
		return slices.ContainsFunc(resources, func(resource string) bool { return covers(e.Resource, resource) })
	}
	both := []any{canonicalRules(keepRules(want, applies)), canonicalRules(keepRules(have, applies))}
	if fields := adminclient.DifferingFields([]string{source.Name, target.Name}, both); len(fields) > 0 {
		p.refuse("%v; make them agree, or give -skip-users", adminclient.Difference{Key: key, Fields: fields})
	}
}

// canonicalRules spells rules as Castor lists them.
func canonicalRules(acl body.AclInfo) body.AclInfo {
	if rules, err := auth.ParseRules(acl.Policies); err == nil {
		acl.Policies = new(auth.Policy).With(rules).Info()
	}
	return acl
}
