package access

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/broker/internal/metadata/quota"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
)

// This file converts between changes of users and quotas, and entries of package definition.
//
// The head of a user holds a userDefinition. Each scope of its rules is a part, so that a grant on one
// group cannot undo a revocation on another. Each limit of a quota is a part as well.

const (
	// allRules is the part that says that a user has no rules but those that its entries decide.
	allRules = "all"
	// olderSuper is the part that says that some group has a super user of this name, which has no head yet.
	olderSuper = "super"
	// rulesPerChange keeps one change well within a record.
	rulesPerChange = 200
)

type userDefinition struct {
	UserType   string `json:"userType"`
	UserStatus string `json:"userStatus"`
	By         string `json:"by,omitempty"` // The user who has set the password.
}

// wasSetBy reports whether the caller has set the password of u, and u is no super user.
func (d userDefinition) wasSetBy(caller *auth.Caller, u *auth.User) bool {
	return d.By != "" && d.By == caller.Identity() && !u.Super
}

func decodeUser(head definition.Entry) (d userDefinition, err error) {
	if head.Exists() {
		err = json.Unmarshal([]byte(head.Value), &d)
	}
	return d, err
}

func encode(value any) string {
	text, _ := json.Marshal(value) // Strings and slices always encode.
	return string(text)
}

// rulesByScope returns the part and the value for each scope of a policy.
func rulesByScope(p *auth.Policy) map[string]string {
	lists := map[string][]body.PolicyEntryInfo{}
	for _, policy := range p.Info() {
		for _, e := range policy.Entries {
			part := policy.PolicyType + " " + e.Resource
			lists[part] = append(lists[part], e)
		}
	}
	values := map[string]string{}
	for part, list := range lists {
		values[part] = encode(list)
	}
	return values
}

// describeChange returns the entries after an operator's change, which has led to the user after.
func describeChange(b *batch, c change, after *auth.User, by string) *definition.Family {
	if c.Op == opQuota {
		f := b.Family(definition.Quota, quotaID(c.Quota.Subject).Name)
		for kind, limit := range c.Quota.Limits {
			if limit == 0 {
				f.Delete(kind, b.Stamp)
			} else {
				f.Write(kind, strconv.FormatInt(limit, 10), b.Stamp)
			}
		}
		return f
	}
	f := b.Family(definition.User, c.Username)
	switch {
	case c.Op == opDelete:
		f.Delete(definition.Head, b.Stamp)
	case c.Op == opRevoke && c.Resource == "":
		for _, p := range f.Parts() {
			if p.Part != allRules && p.Part != olderSuper {
				f.Delete(p.Part, b.Stamp)
			}
		}
		f.Write(allRules, "", b.Stamp)
	case c.Op == opRevoke:
		scope, _ := auth.ParseScope(c.PolicyType, c.Resource) // It is validated.
		f.Delete(scope.String(), b.Stamp)
	case len(c.Policies) > 0:
		rules, _ := auth.ParseRules(c.Policies)
		for part, value := range rulesByScope(new(auth.Policy).With(rules)) {
			f.Write(part, value, b.Stamp)
		}
	default:
		if former, _ := decodeUser(f.Get(definition.Head)); c.Password == "" {
			by = former.By
		}
		info := after.Info()
		f.Write(definition.Head, encode(userDefinition{info.UserType, info.UserStatus, by}), b.Stamp)
		for part, value := range rulesByScope(after.Policy) { // A group that lacks the user must not lack a denial.
			f.Suggest(part, value)
		}
	}
	return f
}

// ruleChanges returns the changes that apply the parts of a user. A new user takes all parts. Any other
// takes those that an operator has changed, and keeps the rules of which the entries say nothing.
func ruleChanges(f *definition.Family, isNew bool) (changes []change, _ error) {
	who := body.UserInfo{Username: f.Name}
	all := f.Get(allRules).Exists()
	replace := all && f.Changed(allRules)
	if replace && !isNew {
		changes = append(changes, change{Op: opRevoke, UserInfo: who})
	}
	var policies []body.PolicyInfo
	for _, p := range f.Parts() {
		policyType, resource, _ := strings.Cut(p.Part, " ")
		isApplied := !isNew && !replace && !f.Changed(p.Part)
		takesDefaults := isNew && !all
		isInForce := p.Decided() || takesDefaults
		switch {
		case p.Part == allRules || p.Part == olderSuper || isApplied:
		case p.Deleted() && !isNew && resource != "":
			changes = append(changes, change{Op: opRevoke, UserInfo: who, PolicyType: policyType, Resource: resource})
		case p.Exists() && isInForce:
			policy := body.PolicyInfo{PolicyType: policyType}
			if err := json.Unmarshal([]byte(p.Value), &policy.Entries); err != nil {
				return nil, err
			}
			policies = append(policies, policy)
		}
	}
	for list := range slices.Chunk(policies, rulesPerChange) {
		changes = append(changes, change{Op: opUpdate, UserInfo: who, Policies: list})
	}
	return changes, nil
}

// userChanges merges news of a user, and returns the changes that apply them to local, which may be nil.
func userChanges(f *definition.Family, n definition.News, local *auth.User) (changes []change, _ error) {
	before := f.Get(definition.Head)
	f.Merge(n.Entries...)
	head := f.Get(definition.Head)
	who := body.UserInfo{Username: f.Name}
	if head.Deleted() && f.Changed(definition.Head) {
		return []change{{Op: opDelete, UserInfo: who}}, nil
	}
	isNew := local == nil || head.Ends(before)
	if f.Changed(definition.Head) {
		d, err := decodeUser(head)
		if err != nil || n.Password == "" {
			return nil, errors.Join(err, errors.New("the user has no password or type"))
		}
		who.UserType = d.UserType
		who.UserStatus = d.UserStatus
		changes = []change{{Op: opUpdate, UserInfo: who}}
		changes[0].setPasswords(n.Password)
		if isNew {
			changes[0].Op = opCreate
		}
	} else if local == nil {
		return nil, nil
	}
	rules, err := ruleChanges(f, isNew)
	return append(changes, rules...), err
}

// quotaChanges merges news of a quota, and returns the change that applies them.
func quotaChanges(f *definition.Family, n definition.News) ([]change, error) {
	f.Merge(n.Entries...)
	q := adminext.Quota{Subject: f.Name, Limits: map[string]int64{}}
	for _, p := range f.Parts() {
		if f.Changed(p.Part) {
			limit, err := strconv.ParseInt(p.Value, 10, 64)
			if err != nil && p.Exists() {
				return nil, err
			}
			q.Limits[p.Part] = limit
		}
	}
	if len(q.Limits) == 0 {
		return nil, nil
	}
	return []change{{Op: opQuota, Quota: &q}}, quota.Validate(q)
}

// Describe tells the other groups the names of the super users from before format level 4. A group that
// lacks such a user would otherwise let any administrator replace it everywhere.
func (s *Service) Describe(term *journal.Term) error {
	var supers []definition.ID
	for _, u := range s.Users() {
		if u.Super && s.configured[u.Name] == nil && u.File() == "" {
			supers = append(supers, userID(u.Name)...)
		}
	}
	return s.write(term, supers, func(b *batch) error {
		for _, id := range supers {
			if f := b.Family(id.Kind, id.Name); f.Get(definition.Head).Generation == 0 {
				f.Suggest(olderSuper, "")
				b.Put(f)
			}
		}
		return nil
	})
}

// isOlderSuper reports whether Describe has named a user that nobody has written since.
func isOlderSuper(f *definition.Family) bool {
	return f.Get(olderSuper).Exists() && f.Get(definition.Head).Generation == 0
}

// Adopt merges the news of other broker groups about users or quotas, and applies them. An error for
// which definition.ConcernsOneName holds has kept no other name from being adopted.
func (s *Service) Adopt(term *journal.Term, news []definition.News) error {
	var subjects []definition.ID
	for _, n := range news {
		subjects = append(subjects, n.ID)
	}
	var skipped error
	err := s.write(term, subjects, func(b *batch) error {
		for _, n := range news {
			f := b.Family(n.Kind, n.Name)
			changes, err := s.planNews(f, n)
			reason := definition.ErrMalformed
			if err == nil {
				reason = definition.ErrPostponed // It fails only for lack of the key.
				err = s.put(b, f, changes...)
			}
			if err != nil && skipped == nil {
				skipped = fmt.Errorf("%w (%.255q): %w", reason, n.Name, err)
			}
		}
		return nil
	})
	s.Watches.Recheck(s.Checker)
	if err != nil {
		return err
	}
	return skipped
}

func (s *Service) planNews(f *definition.Family, n definition.News) ([]change, error) {
	if n.Kind == definition.Quota {
		return quotaChanges(f, n)
	}
	e := entry{user: s.lookup(n.Name)}
	changes, err := userChanges(f, n, e.user)
	if err != nil || len(changes) == 0 {
		return nil, err
	}
	if !s.keepsOldPasswords() {
		changes[0].OldPassword = ""
	}
	_, err = e.applyAll(changes)
	return append(s.planSeed(n.Name), changes...), err
}

// applyAll applies changes to a copy. A master calls it before it writes them, because an invalid record
// would stop the store.
func (e entry) applyAll(changes []change) (entry, error) {
	var err error
	for i := 0; err == nil && i < len(changes); i++ {
		e, err = e.apply(changes[i], nil)
	}
	return e, err
}

// Inner returns the credentials of innerClientAuthenticationCredentials, which may be empty.
func (s *Service) Inner() auth.Credentials { return s.inner.Credentials() }
