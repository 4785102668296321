package clustercmd

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/remoting/body"
)

const customPolicy, allowDecision = "Custom", "Allow"

// rightsChange is what a command line grants to a user, and what it revokes. The resources are
// spelled as brokers list them.
type rightsChange struct {
	granted []body.PolicyEntryInfo
	revoked []string
}

// grantFlags adds the flags that grant rights.
func grantFlags(flags *flag.FlagSet) *rightsChange {
	c := &rightsChange{}
	add := func(name, prefix, action, usage string) {
		cli.ListFlag(flags, name, usage, func(list string) error {
			names := cli.SplitList(list, ",")
			if len(names) == 0 {
				return errors.New("the list of topics or consumer groups names nothing")
			}
			for _, name := range names {
				if err := c.grant(prefix+name, action); err != nil {
					return err
				}
			}
			return nil
		})
	}
	add("produce", "Topic:", "Pub", "let it send to this `topic`")
	add("consume", "Topic:", "Sub", "let it consume this `topic`")
	add("group", "Group:", "Sub", "let it consume as this consumer `group`")
	cli.ListFlag(flags, "allow", "any other right as `resource=actions`, such as 'Topic:shop*=Create,Get'",
		func(text string) error {
			resource, actions, ok := strings.Cut(text, "=")
			if !ok {
				return errors.New("a right must have the form TYPE:NAME=ACTIONS, where TYPE is Topic, Group or Cluster")
			}
			return c.grant(resource, cli.SplitList(actions, ",")...)
		})
	return c
}

// allowance returns a rule as a broker would list it.
func allowance(resource string, actions ...string) (body.PolicyEntryInfo, error) {
	entry := body.PolicyEntryInfo{Resource: resource, Actions: actions, Decision: allowDecision}
	rules, err := auth.ParseRules([]body.PolicyInfo{{PolicyType: customPolicy, Entries: []body.PolicyEntryInfo{entry}}})
	if err != nil {
		return entry, err
	}
	return (*auth.Policy)(nil).With(rules).Info()[0].Entries[0], nil
}

func (c *rightsChange) grant(resource string, actions ...string) error {
	entry, err := allowance(resource, actions...)
	c.granted = append(c.granted, entry)
	return cmp.Or(err, cli.CheckResource(resource))
}

func (c *rightsChange) revoke(resource string) error {
	entry, err := allowance(resource, "All")
	c.revoked = append(c.revoked, entry.Resource)
	return err
}

// applyTo returns an ACL without the rules of the revoked resources, and with the granted actions.
// It leaves denials, and rules for some addresses, as they are.
func (c *rightsChange) applyTo(old body.AclInfo) body.AclInfo {
	acl := body.AclInfo{Subject: old.Subject}
	var custom []body.PolicyEntryInfo
	for _, p := range old.Policies {
		p.Entries = slices.DeleteFunc(slices.Clone(p.Entries), func(e body.PolicyEntryInfo) bool {
			return slices.Contains(c.revoked, e.Resource)
		})
		if p.PolicyType == customPolicy {
			custom = p.Entries
		} else if len(p.Entries) > 0 {
			acl.Policies = append(acl.Policies, p)
		}
	}
	for _, grant := range c.granted {
		i := slices.IndexFunc(custom, func(e body.PolicyEntryInfo) bool {
			return e.Resource == grant.Resource && e.Decision == allowDecision && len(e.SourceIps) == 0
		})
		if i < 0 {
			custom = append(custom, grant)
			continue
		}
		// An action that only Apache's brokers know makes this fail, and the list stays as it is
		// joined.
		custom[i], _ = allowance(grant.Resource, slices.Concat(custom[i].Actions, grant.Actions)...)
	}
	if len(custom) > 0 {
		acl.Policies = slices.Insert(acl.Policies, 0, body.PolicyInfo{PolicyType: customPolicy, Entries: custom})
	}
	return acl
}

func resourcesOf(entries []body.PolicyEntryInfo) (resources []string) {
	for _, e := range entries {
		resources = append(resources, e.Resource)
	}
	return resources
}

// hasRules reports whether an ACL has a rule for exactly this resource.
func hasRules(acl body.AclInfo, resource string) bool {
	return slices.ContainsFunc(acl.Policies, func(p body.PolicyInfo) bool {
		return slices.ContainsFunc(p.Entries, func(e body.PolicyEntryInfo) bool { return e.Resource == resource })
	})
}

// deniedGrant returns a granted resource for which a denial of the ACL covers a granted action, or
// "".
func (c *rightsChange) deniedGrant(acl body.AclInfo) string {
	for _, grant := range c.granted {
		wanted, _ := auth.ParseActions(grant.Actions) // grant has checked them.
		for _, p := range acl.Policies {
			for _, e := range p.Entries {
				denied, _ := auth.ParseActions(e.Actions)
				deniesEveryone := e.Decision != allowDecision && len(e.SourceIps) == 0 && p.PolicyType == customPolicy
				if deniesEveryone && e.Resource == grant.Resource && denied&wanted != 0 {
					return grant.Resource
				}
			}
		}
	}
	return ""
}

// remaining says what other rules of an ACL still allow on the revoked resources.
func (c *rightsChange) remaining(acl body.AclInfo) (lines []string) {
	for _, resource := range c.revoked {
		for _, rule := range rulesOf(acl) {
			overlaps := covers(rule.Resource, resource) || covers(resource, rule.Resource)
			isGranted := slices.Contains(resourcesOf(c.granted), rule.Resource)
			if overlaps && !isGranted && rule.Decision == allowDecision {
				lines = append(lines, fmt.Sprintf("its rule for %q also applies to %q, and still allows %s; "+
					"-revoke %[1]q removes it",
					rule.Resource, resource, strings.Join(rule.Actions, ",")))
			}
		}
	}
	return lines
}

// covers reports whether a pattern matches all that another one does.
func covers(pattern, other string) bool {
	prefix, isPrefix := strings.CutSuffix(pattern, "*")
	return isPrefix && strings.HasPrefix(other, prefix)
}

// rulesOf returns the rules of all policies of an ACL.
func rulesOf(acl body.AclInfo) (rules []userRule) {
	for _, p := range acl.Policies {
		for _, e := range p.Entries {
			rules = append(rules, userRule{e.Resource, e.Actions, e.Decision, e.SourceIps, p.PolicyType})
		}
	}
	return rules
}

// ruleNotes says why a user's rules do not have the effect that they seem to have.
func ruleNotes(super bool, rules []userRule) notes {
	subscribes := func(kind string) bool {
		return slices.ContainsFunc(rules, func(rule userRule) bool {
			actions, _ := auth.ParseActions(rule.Actions) // An unknown action allows nothing.
			isOfKind := rule.Resource == "*" || strings.HasPrefix(rule.Resource, kind)
			return isOfKind && rule.Decision == allowDecision && actions&auth.Sub != 0
		})
	}
	switch {
	case super && len(rules) > 0:
		return notes{"a super user may do everything, whatever its rules say; update it with -super=false"}
	case subscribes("Topic:") && !subscribes("Group:"):
		return notes{"the user cannot consume without a consumer group; castor user update -group gives it one"}
	case subscribes("Group:") && !subscribes("Topic:"):
		return notes{"the user cannot consume without a topic; castor user update -consume gives it one"}
	}
	return nil
}
