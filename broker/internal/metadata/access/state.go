package access

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/castor-mq/castor/broker/internal/metadata/quota"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/state"
)

// The operations of a change. docs/internals/format/users.md describes them.
const (
	opCreate = "create"
	opUpdate = "update"
	opRevoke = "revoke"
	opDelete = "delete"
	opQuota  = "quota"
)

// change is the stored form of one change of a user.
type change struct {
	Op string `json:"op"`
	body.UserInfo
	Sealed     []byte            `json:"sealed,omitempty"`
	Policies   []body.PolicyInfo `json:"policies,omitempty"`
	PolicyType string            `json:"policyType,omitempty"`
	Resource   string            `json:"resource,omitempty"`
	Quota      *adminext.Quota   `json:"quota,omitempty"`
	// Invariant: OldPassword is set only with Password, and OldSealed only with Sealed.
	OldPassword string `json:"oldPassword,omitempty"`
	OldSealed   []byte `json:"oldSealed,omitempty"`

	oldAction string // A value of adminext.OldPasswordField. The master turns it into the fields above.
}

func creation(u *auth.User) change {
	c := change{Op: opCreate, UserInfo: u.Info(), Policies: u.Policy.Info()}
	c.Password = u.Secret.Reveal()
	c.OldPassword = u.Old.Reveal()
	return c
}

func (c *change) encode() []byte {
	text, _ := json.Marshal(c) // Strings and slices always encode.
	return text
}

// entry is a stored user. A deleted user keeps an empty entry, so that the configuration of a later
// master does not create it again.
type entry struct {
	user   *auth.User
	sealed []byte // The encrypted password, or nil if it is stored in clear.
	// oldSealed is the encrypted old password, or nil. It has the same key as sealed.
	oldSealed []byte
}

// apply returns the entry after a change.
func (e entry) apply(c change, keys keyring) (entry, error) {
	switch c.Op {
	case opDelete:
		return entry{}, nil
	case opCreate:
		e = entry{user: &auth.User{Name: c.Username}}
	case opUpdate, opRevoke:
		if e.user == nil {
			return e, nil
		}
	default:
		return e, fmt.Errorf("unknown operation %.40q in a user or ACL change, which is not applied", c.Op)
	}
	u, err := e.user.Updated(c.UserInfo)
	if err != nil {
		return e, err
	}
	if len(c.Sealed) > 0 {
		e.sealed = c.Sealed
		e.oldSealed = c.OldSealed
		u.Secret = auth.NewSecret(keys.open(u.Name, c.Sealed))
		u.Old = auth.NewSecret(keys.open(u.Name, c.OldSealed))
	} else if c.Password != "" {
		e.sealed = nil
		e.oldSealed = nil
		u.Old = auth.NewSecret(c.OldPassword)
	}
	e.user = u
	u.Policy, err = c.applyToPolicy(u.Policy)
	return e, err
}

func (c *change) applyToPolicy(p *auth.Policy) (*auth.Policy, error) {
	switch {
	case c.Op != opRevoke:
		rules, err := auth.ParseRules(c.Policies)
		return p.With(rules), err
	case c.Resource == "":
		return nil, nil
	}
	scope, err := auth.ParseScope(c.PolicyType, c.Resource)
	return p.Without(scope), err
}

// State holds the replicated users and quotas. It implements projection.State.
type State struct {
	inner   *auth.Followed   // Set before the store opens. It may be nil.
	changed lifecycle.Signal // Holds a token after a change.
	quotas  quota.Table

	mu      sync.RWMutex
	keys    keyring // Without keys, sealed passwords are only kept.
	entries map[string]entry
	// firstSuper is the result of firstSuperUser, or nil after a change. It is set only under mu.
	firstSuper atomic.Pointer[auth.Credentials]
}

// NewState returns a state without users.
func NewState() *State { return &State{changed: lifecycle.NewSignal(), entries: map[string]entry{}} }

// Level implements projection.State.
func (*State) Level() format.Level { return format.Level2 }

// IgnoresPlain implements projection.Selective.
func (*State) IgnoresPlain() bool { return true }

// Apply implements projection.State.
func (s *State) Apply(_ int64, v *message.View) (changed bool, err error) {
	if string(v.Topic()) != state.Topic {
		return false, nil
	}
	if !state.StartsWith(v.Body(), state.KindUserOp) && !state.StartsWith(v.Body(), state.KindDefinitionOp) {
		return false, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	err = state.Each(v.Body(), func(c state.Change) error {
		if c.Kind != state.KindUserOp {
			return nil
		}
		changed = true
		return s.replay(s.entries, &s.quotas, []byte(c.Data))
	})
	if changed {
		s.signal()
	}
	return changed, err
}

func (s *State) replay(entries map[string]entry, quotas *quota.Table, text []byte) error {
	var c change
	if err := json.Unmarshal(text, &c); err != nil {
		return fmt.Errorf("the store cannot apply its saved users and ACLs: decode a change of a user: %w", err)
	}
	if c.Op == opQuota && c.Quota != nil {
		return quotas.Set(*c.Quota)
	}
	e, err := entries[c.Username].apply(c, s.keys)
	if err != nil {
		return fmt.Errorf("change the user %.255q: %w", c.Username, err)
	}
	if e.user != nil || c.Op == opDelete {
		entries[c.Username] = s.withInnerPassword(e)
	}
	return nil
}

// withInnerPassword gives the inner user its configured password if no key decrypts the stored one.
// The servers then still work together, and their tools can set new passwords.
func (s *State) withInnerPassword(e entry) entry {
	if e.user == nil || e.user.Secret != nil || s.inner == nil {
		return e
	}
	if inner := s.inner.Credentials(); e.user.Name == inner.AccessKey {
		return e.withPasswords(inner.SecretKey, "")
	}
	return e
}

func (e entry) withPasswords(password, old string) entry {
	u := *e.user
	u.Secret = auth.NewSecret(password)
	u.Old = auth.NewSecret(old)
	e.user = &u
	return e
}

// setKeys also decrypts the passwords that were applied without the keys. It refuses keys that cannot decrypt all
// that the present ones can, because the master would otherwise encrypt every password with a file that was put
// there by mistake.
func (s *State) setKeys(keys keyring) error {
	defer s.signal()
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, e := range s.entries {
		if s.keys.open(name, e.sealed) != "" && keys.open(name, e.sealed) == "" {
			return fmt.Errorf("the file lacks the key with which the password of %.255q is encrypted", name)
		}
	}
	s.keys = keys
	for name, e := range s.entries {
		if password := keys.open(name, e.sealed); password != "" {
			s.entries[name] = e.withPasswords(password, keys.open(name, e.oldSealed))
		}
	}
	return nil
}

func (s *State) keyring() keyring {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.keys
}

// isInClear reports whether there are users, and none has an encrypted password.
func (s *State) isInClear() (hasUsers bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, e := range s.entries {
		if e.sealed != nil {
			return false
		}
		hasUsers = hasUsers || e.user != nil
	}
	return hasUsers
}

// Encode implements projection.State.
func (s *State) Encode(dst []byte) []byte {
	entries := s.all()
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		e := entries[name]
		c := change{Op: opDelete, UserInfo: body.UserInfo{Username: name}}
		if e.user != nil {
			c = creation(e.user)
		}
		if e.sealed != nil {
			c.Password = ""
			c.OldPassword = ""
			c.Sealed = e.sealed
			c.OldSealed = e.oldSealed
		}
		dst = append(append(dst, c.encode()...), '\n')
	}
	for _, q := range s.quotas.All() {
		dst = append(append(dst, (&change{Op: opQuota, Quota: &q}).encode()...), '\n')
	}
	return dst
}

// Decode implements projection.State.
func (s *State) Decode(data []byte) error {
	entries := map[string]entry{}
	quotas := new(quota.Table)
	s.mu.Lock()
	defer s.mu.Unlock()
	for line := range bytes.Lines(data) {
		if err := s.replay(entries, quotas, line); err != nil {
			return err
		}
	}
	defer s.signal()
	s.entries = entries
	s.quotas.Replace(quotas)
	return nil
}

// firstSuperUser returns the usable super user with the lowest name, or none. Only the first call after a
// change walks through the users.
func (s *State) firstSuperUser() (first auth.Credentials) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if known := s.firstSuper.Load(); known != nil {
		return *known
	}
	for name, e := range s.entries {
		comesFirst := first.AccessKey == "" || name < first.AccessKey
		if comesFirst && isUsableSuper(e.user) {
			first = e.user.Credentials()
		}
	}
	s.firstSuper.Store(new(first))
	return first
}

func (s *State) signal() {
	s.firstSuper.Store(nil)
	s.changed.Send()
}

func (s *State) get(name string) (e entry, known bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	e, known = s.entries[name]
	return e, known
}

func (s *State) all() map[string]entry {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return maps.Clone(s.entries)
}
