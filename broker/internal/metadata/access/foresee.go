package access

import (
	"maps"

	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/internal/auth"
)

// foreseen is a user as another broker group has it, on a replica that has no master to store the change.
type foreseen struct {
	user *auth.User // It is nil if the user is deleted.
	sum  uint64     // The digest of the user's stored entries. Once that changes, the stored user counts again.
}

// Foresee applies news of users in memory, until the log brings them. Without it, a replica that returns
// without its master would serve a user whom an operator has deleted.
func (s *Service) Foresee(news []definition.News) {
	s.foreseeing.Lock()
	users := map[string]foreseen{}
	if former := s.foreseen.Load(); former != nil {
		maps.Copy(users, *former)
	}
	changed := false
	for _, n := range news {
		if n.Kind != definition.User {
			continue
		}
		sum := s.definitions.Table.Sum(n.ID)
		e := entry{user: s.lookup(n.Name)}
		changes, err := userChanges(s.definitions.Family(n.Kind, n.Name), n, e.user)
		if err == nil {
			e, err = e.applyAll(changes)
		}
		if err == nil {
			users[n.Name] = foreseen{e.user, sum}
			changed = true
		}
	}
	if changed {
		s.foreseen.Store(&users)
	}
	s.foreseeing.Unlock()
	if changed {
		s.Watches.Recheck(s.Checker)
	}
}

// current returns a user as clients meet it, or nil.
func (s *Service) current(name string) *auth.User {
	if users := s.foreseen.Load(); users != nil {
		id := definition.ID{Kind: definition.User, Name: name}
		if f, ok := (*users)[name]; ok && f.sum == s.definitions.Table.Sum(id) {
			return f.user
		}
	}
	return s.lookup(name)
}
