package applycmd

import (
	"cmp"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/remoting/body"
)

const customPolicy = "Custom"

func rulesKey(user string) adminclient.Key {
	return adminclient.Key{Kind: adminclient.KindRules, Name: auth.SubjectPrefix + user}
}

// ownerOf returns the name in the key of a user, or of its rules.
func ownerOf(key adminclient.Key) string {
	if key.Kind == adminclient.KindRules {
		return strings.TrimPrefix(key.Name, auth.SubjectPrefix)
	}
	return key.Name
}

func (r rule) entry() body.PolicyEntryInfo {
	return body.PolicyEntryInfo{Resource: r.Resource, Actions: r.Actions, Decision: r.Decision, SourceIps: r.SourceIps}
}

// canonical returns the rule as a broker would list it. With an error, it returns the rule as it is.
func (r rule) canonical() (rule, error) {
	parsed, err := auth.ParseRules([]body.PolicyInfo{
		{PolicyType: r.PolicyType, Entries: []body.PolicyEntryInfo{r.entry()}},
	})
	if err != nil {
		return r, err
	}
	p := (*auth.Policy)(nil).With(parsed).Info()[0]
	r = ruleOf(p.PolicyType, p.Entries[0])
	slices.Sort(r.SourceIps)
	return r, nil
}

func ruleOf(policyType string, e body.PolicyEntryInfo) rule {
	if policyType == customPolicy {
		policyType = ""
	}
	return rule{e.Resource, e.Actions, e.Decision, e.SourceIps, policyType}
}

// compareScopes orders rules by what one update replaces.
func compareScopes(a, b rule) int {
	return cmp.Or(cmp.Compare(a.PolicyType, b.PolicyType), cmp.Compare(a.Resource, b.Resource))
}

func compareRules(a, b rule) int {
	return cmp.Or(compareScopes(a, b), cmp.Compare(a.Decision, b.Decision),
		slices.Compare(a.Actions, b.Actions), slices.Compare(a.SourceIps, b.SourceIps))
}

// rulesOf returns the distinct rules of an ACL, sorted. Their order decides nothing.
func rulesOf(acl body.AclInfo) (rules []rule) {
	for _, p := range acl.Policies {
		for _, e := range p.Entries {
			r, _ := ruleOf(p.PolicyType, e).canonical() // Apache's brokers store rules that Castor refuses.
			rules = append(rules, r)
		}
	}
	slices.SortFunc(rules, compareRules)
	return slices.CompactFunc(rules, func(a, b rule) bool { return compareRules(a, b) == 0 })
}

// aclOf is the inverse of rulesOf.
func aclOf(subject string, rules []rule) body.AclInfo {
	acl := body.AclInfo{Subject: subject}
	for _, r := range slices.SortedFunc(slices.Values(rules), compareRules) {
		policyType := cmp.Or(r.PolicyType, customPolicy)
		if n := len(acl.Policies); n == 0 || acl.Policies[n-1].PolicyType != policyType {
			acl.Policies = append(acl.Policies, body.PolicyInfo{PolicyType: policyType})
		}
		last := &acl.Policies[len(acl.Policies)-1]
		last.Entries = append(last.Entries, r.entry())
	}
	return acl
}
