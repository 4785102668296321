package auth

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/castor-mq/castor/remoting/body"
)

// Scope identifies the rules that an update replaces: those of one policy type and pattern.
type Scope struct {
	fallback bool // The policy type is Default.
	prefix   bool // The name is a prefix, which may be empty.
	resource Resource
}

// ParseScope reads a policy type, which defaults to Custom, and a pattern: *, Type:*, Type:prefix*
// or Type:name.
func ParseScope(policyType, pattern string) (s Scope, err error) {
	if indexFold([]string{"", "Custom", "Default"}, policyType) < 0 {
		return s, fmt.Errorf("the policy type %.40q is neither Custom nor Default", policyType)
	}
	s.fallback = strings.EqualFold(strings.TrimSpace(policyType), "Default")
	s.prefix = strings.TrimSpace(pattern) == "*"
	if s.prefix {
		return s, nil
	}
	s.resource, err = splitResource(pattern)
	if err != nil {
		return s, err
	}
	s.resource.Name, s.prefix = strings.CutSuffix(s.resource.Name, "*")
	if strings.Contains(s.resource.Name, "*") {
		return s, fmt.Errorf("the resource %q has a * before its end", pattern)
	}
	return s, nil
}

func (s Scope) policyType() string {
	if s.fallback {
		return "Default"
	}
	return "Custom"
}

func (s Scope) pattern() string {
	switch {
	case s.resource.kind == anyKind:
		return "*"
	case s.prefix:
		return s.resource.String() + "*"
	}
	return s.resource.String()
}

// String returns the policy type and the pattern, separated by a space.
func (s Scope) String() string { return s.policyType() + " " + s.pattern() }

// Rule allows or denies actions on the resources of a scope.
type Rule struct {
	scope   Scope
	actions Action
	allow   bool
	sources []netip.Prefix // Empty means any address.
}

// ParseRules reads the policies of an ACL. It refuses every word that it does not know.
func ParseRules(policies []body.PolicyInfo) (rules []*Rule, err error) {
	for _, p := range policies {
		for _, entry := range p.Entries {
			r, err := parseRule(p.PolicyType, entry)
			if err != nil {
				return nil, err
			}
			rules = append(rules, r)
		}
	}
	return rules, nil
}

func parseRule(policyType string, e body.PolicyEntryInfo) (_ *Rule, err error) {
	decision := indexFold([]string{"Allow", "Deny"}, e.Decision)
	if decision < 0 {
		return nil, fmt.Errorf("the decision %.40q is neither Allow nor Deny", e.Decision)
	}
	r := &Rule{allow: decision == 0}
	r.scope, err = ParseScope(policyType, e.Resource)
	if err != nil {
		return nil, err
	}
	r.actions, err = ParseActions(e.Actions)
	if err != nil {
		return nil, err
	}
	for _, text := range e.SourceIps {
		network, ok := parseNetwork(strings.TrimSpace(text))
		if !ok {
			return nil, fmt.Errorf("the source %.60q is neither an IP address nor a CIDR network", text)
		}
		r.sources = append(r.sources, network)
	}
	return r, nil
}

func parseNetwork(text string) (netip.Prefix, bool) {
	if addr, err := netip.ParseAddr(text); err == nil {
		return netip.PrefixFrom(addr.Unmap(), addr.Unmap().BitLen()), true
	}
	network, err := netip.ParsePrefix(text)
	return network, err == nil && !network.Addr().Is4In6()
}

// applies reports whether the rule covers a request in its scope. An unknown source could be any
// address, so it is covered by every denial and by no restricted grant.
func (r *Rule) applies(actions Action, source netip.Addr) bool {
	switch {
	case r.actions&actions == 0:
		return false
	case len(r.sources) == 0:
		return true
	case !source.IsValid():
		return !r.allow
	}
	return slices.ContainsFunc(r.sources, func(network netip.Prefix) bool { return network.Contains(source) })
}

// Allows reports whether r, which may be nil, is a grant.
func (r *Rule) Allows() bool { return r != nil && r.allow }

func (r *Rule) info() body.PolicyEntryInfo {
	e := body.PolicyEntryInfo{Resource: r.scope.pattern(), Actions: r.actions.Names(), Decision: "Deny"}
	if r.allow {
		e.Decision = "Allow"
	}
	for _, network := range r.sources {
		text := network.String()
		if network.IsSingleIP() {
			text = network.Addr().String()
		}
		e.SourceIps = append(e.SourceIps, text)
	}
	return e
}

// String describes the rule for explanations and the audit log.
func (r *Rule) String() string {
	e := r.info()
	text := fmt.Sprintf("%s rule: %s %s on %s", r.scope.policyType(), e.Decision, r.actions, e.Resource)
	if len(e.SourceIps) > 0 {
		text += " from " + strings.Join(e.SourceIps, ",")
	}
	return text
}
