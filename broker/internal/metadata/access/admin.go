package access

import (
	"crypto/subtle"
	"errors"
	"slices"
	"strings"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// maxRules bounds the rules of all stored users together, and also the number of users.
const maxRules = 100_000

// CreateUser adds a user. Like the other changes, it returns once the change is confirmed.
func (s *Service) CreateUser(caller *auth.Caller, info body.UserInfo) error {
	return s.submit(caller, change{Op: opCreate, UserInfo: info})
}

// UpdateUser changes the fields that are set in info.
func (s *Service) UpdateUser(caller *auth.Caller, info body.UserInfo) error {
	return s.submit(caller, change{Op: opUpdate, UserInfo: info})
}

// UpdatePasswords is UpdateUser with a value of adminext.OldPasswordField.
func (s *Service) UpdatePasswords(caller *auth.Caller, info body.UserInfo, action string) error {
	if action == adminext.KeepOldPassword && !s.keepsOldPasswords() {
		return code.New(code.SystemError, "a user cannot have two passwords yet: %v", format.ErrUnfinished)
	}
	return s.submit(caller, change{Op: opUpdate, UserInfo: info, oldAction: action})
}

// DeleteUser deletes a user and its rules. An unknown user is not an error.
func (s *Service) DeleteUser(caller *auth.Caller, name string) error {
	return s.submit(caller, change{Op: opDelete, UserInfo: body.UserInfo{Username: name}})
}

// PutRules adds rules, which replace those of the same policy type and resource.
func (s *Service) PutRules(caller *auth.Caller, name string, policies []body.PolicyInfo) error {
	if !slices.ContainsFunc(policies, func(p body.PolicyInfo) bool { return len(p.Entries) > 0 }) {
		return code.New(code.NoPermission, "The policies is empty.")
	}
	return s.submit(caller, change{Op: opUpdate, UserInfo: body.UserInfo{Username: name}, Policies: policies})
}

// DeleteRules deletes the rules for one resource, or all rules if the resource is empty.
func (s *Service) DeleteRules(caller *auth.Caller, name, policyType, resource string) error {
	return s.submit(caller, change{
		Op: opRevoke, UserInfo: body.UserInfo{Username: name}, PolicyType: policyType, Resource: resource,
	})
}

func (s *Service) submit(caller *auth.Caller, c change) error {
	if strings.TrimSpace(c.Username) == "" {
		return code.New(code.InvalidParameter, "The username is blank")
	}
	if strings.TrimSpace(c.Password) == "" || c.Password == conf.Mask {
		c.Password = ""
	}
	term := s.journal.Accepting()
	if term == nil {
		return brokerapi.ErrNotMaster
	}
	err := s.write(term, userID(c.Username), func(b *batch) error { return s.plan(b, caller, c) })
	if errors.Is(err, brokerapi.ErrNotMaster) {
		return err
	}
	s.Watches.Recheck(s.Checker)
	if c.Password != "" {
		s.Audit.WarnOfSamplePasswords(&auth.User{Name: c.Username, Secret: auth.NewSecret(c.Password)})
	}
	return err
}

// plan validates a change by applying it to a copy, because an invalid record would stop the store.
func (s *Service) plan(b *batch, caller *auth.Caller, c change) error {
	before := s.lookup(c.Username)
	if u := s.Files.User(c.Username); u != nil && before == nil {
		return code.New(code.NoPermission, "the user %s is defined in %s; edit that file", u.Name, u.File())
	}
	if before != nil && c.Op == opCreate && s.repeats(b, caller, c, before) {
		return nil
	}
	if err := checkExistence(&c, before); err != nil {
		return err
	}
	if before == nil && c.Op == opDelete {
		// A broker group that is down may have the user, so the deletion is shared all the same. That
		// may be a super user, whom only a trusted caller may delete.
		if isValidUsername(c.Username) && s.isTrusted(caller) {
			b.Put(describeChange(b, c, nil, ""))
		}
		return nil
	}
	after, err := entry{user: before}.apply(c, nil)
	if err != nil {
		return code.New(code.NoPermission, "%v", err) // Java's code for an invalid user or rule.
	}
	wasSuper := before != nil && before.Super
	becomesSuper := after.user != nil && after.user.Super
	touchesSuper := wasSuper || becomesSuper || isOlderSuper(b.Family(definition.User, c.Username))
	if touchesSuper && !s.isTrusted(caller) {
		return code.New(code.SystemError, "only a super user can create, change or delete a super user")
	}
	adds := c.Op == opCreate || len(c.Policies) > 0
	if adds && !s.admitUser(after.user) {
		return code.New(code.NoPermission, "a broker group holds at most %d users and as many ACLs", maxRules)
	}
	stored := c
	if c.Op == opUpdate {
		stored, err = withOldPassword(c, before, s.mayCompare(b, caller, before))
		if err != nil {
			return err
		}
	}
	f := describeChange(b, c, after.user, caller.Name())
	changes := append(s.planSeed(c.Username), stored)
	if c.Op == opCreate {
		changes = append(changes, earlierSharedRules(f, after)...)
	}
	return s.put(b, f, changes...)
}

// isValidUsername reports whether a user can have a name. An empty update checks only the name.
func isValidUsername(name string) bool {
	_, err := auth.User{Name: name}.Updated(body.UserInfo{})
	return err == nil
}

// earlierSharedRules returns the changes that give a new user the rules which other broker groups
// have shared for its name. A group can share the rules of a user without the user itself, if that
// is older than the sharing. Rules that cannot be applied are left out, so that they neither fail
// the creation nor reach the log.
func earlierSharedRules(f *definition.Family, created entry) []change {
	rules, err := ruleChanges(f, true)
	if err != nil {
		return nil
	}
	if _, err := created.applyAll(rules); err != nil {
		return nil
	}
	return rules
}

// isTrusted reports whether a caller may read passwords and manage super users.
func (s *Service) isTrusted(caller *auth.Caller) bool {
	return caller.IsSuper() || s.IsLocalOperator(caller)
}

// mayCompare reports whether a caller may learn that a password is right. It may if it can read passwords, or has
// set this one.
func (s *Service) mayCompare(b *batch, caller *auth.Caller, u *auth.User) bool {
	d, _ := decodeUser(b.Family(definition.User, u.Name).Get(definition.Head))
	return s.isTrusted(caller) || d.wasSetBy(caller, u)
}

// repeats reports whether a creation asks for the user that exists. Apache's tools send it to every replica
// of every group. The answer tells whether a password is right.
func (s *Service) repeats(b *batch, caller *auth.Caller, c change, have *auth.User) bool {
	if !s.mayCompare(b, caller, have) {
		return false
	}
	want, err := entry{}.apply(c, nil)
	return err == nil && c.Password != "" && want.user.Info() == have.Info() &&
		subtle.ConstantTimeCompare([]byte(c.Password), []byte(have.Secret.Reveal())) == 1
}

// checkExistence returns Java's errors for a user that should or should not exist.
func checkExistence(c *change, u *auth.User) error {
	switch {
	case c.Op == opCreate && u != nil:
		return code.New(code.NoPermission, "The user is existed")
	case c.Op == opCreate && c.Password == "":
		return code.New(code.NoPermission, "password can not be blank or masked")
	case u != nil || c.Op == opCreate || c.Op == opDelete:
		return nil
	case c.Op == opRevoke:
		return ErrNoSubject
	case len(c.Policies) > 0:
		return code.New(code.NoPermission, "The subject of User:%.255s is not exist.", c.Username)
	}
	return code.New(code.NoPermission, "The user is not exist")
}

// ErrNoSubject is the answer to a request for the rules of an unknown user.
var ErrNoSubject error = code.New(code.NoPermission, "The subject is not exist.")

// admitUser reports whether a changed user keeps within maxRules, and then counts it.
func (s *Service) admitUser(changed *auth.User) bool {
	a := &s.admitted
	a.mu.Lock()
	defer a.mu.Unlock()
	a.users[changed.Name] = changed
	users := len(a.users)
	rules := 0
	for _, u := range a.users {
		rules += u.Policy.Len()
	}
	for name, e := range s.deps.State.all() {
		if e.user != nil && a.users[name] == nil {
			users++
			rules += e.user.Policy.Len()
		}
	}
	fits := max(users, rules) <= maxRules
	if !fits {
		delete(a.users, changed.Name)
	}
	return fits
}

// IsLocalOperator reports whether the caller may manage users without a signature. That is allowed
// from the loopback address, until authentication is switched on or a super user is configured.
func (s *Service) IsLocalOperator(caller *auth.Caller) bool {
	return !s.Enabled() && len(s.configured) == 0 && caller.Source.IsLoopback()
}
