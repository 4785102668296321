package auth

import (
	"net/netip"
	"slices"
	"sync"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
)

// Policy is the immutable set of one user's rules. A nil Policy is empty.
type Policy struct {
	rules []*Rule // Oldest first.

	indexed       sync.Once // The first decision builds the fields below.
	byScope       map[Scope][]*Rule
	prefixLengths []int // Distinct and descending.
	hasSources    bool
}

// Len returns the number of rules.
func (p *Policy) Len() int { return len(p.list()) }

func (p *Policy) list() []*Rule {
	if p == nil {
		return nil
	}
	return p.rules
}

// With returns a policy in which the given rules replace those of the same scopes.
func (p *Policy) With(rules []*Rule) *Policy {
	if len(rules) == 0 {
		return p
	}
	replaced := make(map[Scope]bool, len(rules))
	for _, r := range rules {
		replaced[r.scope] = true
	}
	kept := slices.DeleteFunc(slices.Clone(p.list()), func(r *Rule) bool { return replaced[r.scope] })
	return &Policy{rules: append(kept, rules...)}
}

// Without returns a policy that lacks the rules of a scope.
func (p *Policy) Without(s Scope) *Policy {
	return &Policy{rules: slices.DeleteFunc(slices.Clone(p.list()), func(r *Rule) bool { return r.scope == s })}
}

// Info is the inverse of ParseRules.
func (p *Policy) Info() (policies []body.PolicyInfo) {
	for _, policyType := range []string{"Custom", "Default"} {
		info := body.PolicyInfo{PolicyType: policyType}
		for _, r := range p.list() {
			if r.scope.policyType() == policyType {
				info.Entries = append(info.Entries, r.info())
			}
		}
		if len(info.Entries) > 0 {
			policies = append(policies, info)
		}
	}
	return policies
}

func (p *Policy) buildIndex() {
	p.byScope = make(map[Scope][]*Rule, len(p.rules))
	for _, r := range p.rules {
		p.byScope[r.scope] = append(p.byScope[r.scope], r)
		p.hasSources = p.hasSources || len(r.sources) > 0
		if n := len(r.scope.resource.Name); r.scope.prefix && !slices.Contains(p.prefixLengths, n) {
			p.prefixLengths = append(p.prefixLengths, n)
		}
	}
	slices.SortFunc(p.prefixLengths, func(a, b int) int { return b - a })
}

// DependsOnSource reports whether any rule is limited to some addresses.
func (p *Policy) DependsOnSource() bool {
	if p == nil {
		return false
	}
	p.indexed.Do(p.buildIndex)
	return p.hasSources
}

// Decide returns the rule that decides a request, or nil if none applies. Custom rules precede
// Default rules. Within each, the order is the exact name, prefixes from the longest, Type:* and *.
// The cost depends on the length of the name, not on the number of rules.
func (p *Policy) Decide(res Resource, actions Action, source netip.Addr) *Rule {
	if p == nil {
		return nil
	}
	if actions == Describe {
		for _, action := range [...]Action{Sub, Pub, Get} {
			if r := p.Decide(res, action, source); r.Allows() {
				return r
			}
		}
	}
	p.indexed.Do(p.buildIndex)
	if r := p.search(false, res, actions, source); r != nil {
		return r
	}
	return p.search(true, res, actions, source)
}

func (p *Policy) search(fallback bool, res Resource, actions Action, source netip.Addr) *Rule {
	if r := p.match(Scope{fallback, false, res}, actions, source); r != nil {
		return r
	}
	if actions&Sub != 0 && res.kind == topicKind && rocketmq.TopicIs(res.Name, rocketmq.Staging) {
		return nil // A wildcard would expose the pending messages of denied topics.
	}
	for _, n := range p.prefixLengths {
		if n > len(res.Name) {
			continue
		}
		if r := p.match(Scope{fallback, true, Resource{res.kind, res.Name[:n]}}, actions, source); r != nil {
			return r
		}
	}
	return p.match(Scope{fallback: fallback, prefix: true}, actions, source)
}

// match returns a rule of one scope that applies, preferring a denial.
func (p *Policy) match(s Scope, actions Action, source netip.Addr) (found *Rule) {
	for _, r := range p.byScope[s] {
		deniesGrant := found.Allows() && !r.allow
		preferred := found == nil || deniesGrant
		if preferred && r.applies(actions, source) {
			found = r
		}
	}
	return found
}
