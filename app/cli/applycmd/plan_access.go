package applycmd

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
)

func (p *plan) planUsers() {
	for _, name := range sortedKeys(p.Users) {
		at := top.in(usersSection).in(name)
		_, err := auth.User{Name: name}.Updated(body.UserInfo{Password: p.passwords[name]})
		p.check(at, userKey(name), err)
		rules := p.checkRules(at, name)
		for _, g := range p.groups {
			if g.fileDefines(name) {
				p.refuse(at, "%s is defined in an ACL file of %s; edit that file", userKey(name), g.Name)
			} else if err := g.Unread[adminclient.KindUser]; err != nil {
				p.refuse(top.in(usersSection), "%s stores no users: %v", g.Name, err)
			} else {
				p.planUser(at, g, name)
				p.planRules(at, g, name, rules)
			}
		}
	}
	for _, key := range p.keys(adminclient.KindUser) {
		if _, listed := p.Users[key.Name]; listed || p.Users == nil {
			continue
		}
		if reason := p.protection(key.Name, true); reason == "" {
			p.checkRank(top.in(usersSection), key, userOf(p.first(key).(body.UserInfo)).Super && p.prune)
			p.deleteUnlisted(key, "with its ACLs")
		} else if p.prune {
			p.remarks.add(nil, "%s stays, because %s", key, reason)
		}
	}
}

// protection returns the reason why a user must stay able to sign in, or "". With suspect, it also
// protects a user that may be the servers' own.
func (p *plan) protection(name string, suspect bool) string {
	if name == p.caller.AccessKey {
		return "this command signs as it"
	}
	for _, g := range p.groups {
		u, _ := g.Values[userKey(name)].(body.UserInfo)
		switch {
		case g.reserved != nil && g.reserved.Servers == name:
			return "the servers sign as it"
		case g.fileDefines(name):
			return "an ACL file of " + g.Name + " defines it"
		case g.reserved == nil && suspect && userOf(u).Super:
			return "it is a super user, and " + g.Name + " does not tell which super user the servers use"
		}
	}
	return ""
}

// checkRank refuses a change of a super user if the caller is known to be none.
func (p *plan) checkRank(at place, key adminclient.Key, super bool) {
	if caller, ok := p.first(userKey(p.caller.AccessKey)).(body.UserInfo); ok && super && !userOf(caller).Super {
		p.refuse(at, "%s: only a super user can create, change or delete a super user", key)
	}
}

func (p *plan) planUser(at place, g *brokerGroup, name string) {
	u := p.Users[name]
	key := userKey(name)
	have, exists := g.Values[key].(body.UserInfo)
	usual := body.UserInfo{Username: name, UserType: "Normal", UserStatus: "enable"}
	want := usual
	want.Password = p.passwords[name]
	if u.Super {
		want.UserType = "Super"
	}
	if u.Disabled {
		want.UserStatus = "disable"
	}
	if other, ok := p.first(key).(body.UserInfo); ok && want.Password == "" && !exists {
		want.Password = other.Password
	} else if want.Password == "" && other.Password != have.Password {
		p.remarks.add(nil, "%s has different passwords on the broker groups, and keeps them", key)
	}
	if want.Password == "" && !exists {
		p.refuse(at, "%s is new and needs a password: set %s", key,
			cmp.Or(u.PasswordEnv, "passwordEnv or passwordFile"))
	}
	reason := p.protection(name, false)
	changed := p.want(g, key, want, usual)
	switch {
	case !exists || want.Password == "" || want.Password == have.Password:
	case have.Password != "":
		changed = true
		p.change.Set(g.Name, key, want)
		p.changes.add(g, "~ %s: a new password", key)
	case reason == "":
		p.change.Set(g.Name, key, want)
		p.uncompared.add(g, "%s", key)
	case name != p.caller.AccessKey || want.Password != p.caller.SecretKey:
		p.refuse(at, "%s: its password cannot be compared, and must not change because %s; give none", key, reason)
	}
	if changed && exists && reason != "" {
		p.refuse(at, "%s cannot be changed here, because %s; use mqadmin updateUser", key, reason)
	}
	concernsSuper := u.Super || userOf(have).Super
	p.checkRank(at, key, p.change.Want[g.Name][key] != nil && concernsSuper)
}

// checkRules returns a user's rules as a broker would list them.
func (p *plan) checkRules(at place, name string) (rules []rule) {
	acl, _ := p.first(rulesKey(name)).(body.AclInfo)
	stored := rulesOf(acl)
	seen := map[string]bool{}
	for i, written := range p.Users[name].Rules {
		r, err := written.canonical()
		if _, has := slices.BinarySearchFunc(stored, r, compareRules); !has {
			p.check(at.in("rules").in(i), userKey(name), cmp.Or(err, cli.CheckResource(r.Resource)))
		}
		if seen[fmt.Sprint(r)] {
			p.refuse(at.in("rules").in(i), "%s has this ACL already", userKey(name))
		}
		seen[fmt.Sprint(r)] = true
		rules = append(rules, r)
	}
	slices.SortFunc(rules, compareRules)
	return rules
}

func (p *plan) planRules(at place, g *brokerGroup, name string, listed []rule) {
	key := rulesKey(name)
	have, _ := g.Values[key].(body.AclInfo)
	all := slices.Clone(listed)
	for _, r := range rulesOf(have) {
		_, replaced := slices.BinarySearchFunc(listed, r, compareScopes)
		if !replaced && !p.removes(g, fmt.Sprintf("%s: %q", key, r.Resource)) {
			all = append(all, r)
		}
	}
	if len(all)+len(have.Policies) == 0 || !p.want(g, key, aclOf(key.Name, all), body.AclInfo{}) {
		return
	}
	if name == p.caller.AccessKey && !p.Users[name].Super {
		p.refuse(at.in("rules"), "%s cannot be changed here, because this command needs them; use another user", key)
	}
	p.checkRank(at.in("rules"), key, p.Users[name].Super)
}

func (p *plan) planQuotas() {
	listed := map[adminclient.Key]bool{}
	for _, subject := range sortedKeys(p.Quotas) {
		at := top.in(quotasSection).in(subject)
		limits := p.Quotas[subject]
		i, name, err := schema.ParseQuotaSubject(subject)
		key := adminclient.Key{Kind: adminclient.KindQuota, Name: schema.QuotaSubjects[i] + ":" + name}
		if err == nil && p.first(key) == nil {
			err = cli.CheckResource(subject)
		}
		if !p.check(at, "quota", err) {
			continue
		}
		if listed[key] {
			p.refuse(at, "%s is listed twice", key)
		}
		for kind, limit := range limits {
			if !slices.Contains(adminext.QuotaKinds[:], kind) {
				p.refuse(at.in(kind), "there is no quota %q%s", clip(kind), hint(kind, adminext.QuotaKinds[:]))
				continue
			}
			p.check(at.in(kind), "quota",
				schema.ValidateQuota(adminext.Quota{Subject: key.Name, Limits: map[string]int64{kind: limit}}))
		}
		listed[key] = true
		p.planQuota(key, limits)
	}
	for _, key := range p.keys(adminclient.KindQuota) {
		if p.Quotas != nil && !listed[key] {
			p.planQuota(key, nil)
		}
	}
}

func (p *plan) planQuota(key adminclient.Key, limits map[string]int64) {
	for _, g := range p.groups {
		have, _ := g.Values[key].(adminext.Quota)
		want := adminext.Quota{Subject: key.Name, Limits: merge(p, g, key, have.Limits, limits)}
		maps.DeleteFunc(want.Limits, func(_ string, limit int64) bool { return limit == 0 })
		if len(have.Limits)+len(want.Limits) > 0 && p.want(g, key, want, adminext.Quota{Subject: key.Name}) &&
			g.noQuotas {
			p.refuse(top.in(quotasSection), "%s stores no quotas: it is Apache's", g.Name)
		}
	}
}
