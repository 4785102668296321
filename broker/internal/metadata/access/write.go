package access

import (
	"maps"
	"slices"
	"sync"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/state"
)

// batch is a definition.Batch that remembers its changes.
type batch struct {
	*definition.Batch
	changes []change
}

// admissions has what the limits have let pass, and what may not be applied yet. An entry lasts as long as
// the claim on its subject.
type admissions struct {
	mu     sync.Mutex
	users  map[string]*auth.User // Each is the user after its change.
	quotas map[string]bool       // It has the subjects.
}

func (a *admissions) forget(subjects []definition.ID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, id := range subjects {
		if id.Kind == definition.Quota {
			delete(a.quotas, id.Name)
		} else {
			delete(a.users, id.Name)
		}
	}
}

func userID(name string) []definition.ID { return []definition.ID{{Kind: definition.User, Name: name}} }

// quotaID returns the name of a valid subject's entries.
func quotaID(subject string) definition.ID {
	i, name, _ := schema.ParseQuotaSubject(subject)
	return definition.ID{Kind: definition.Quota, Name: schema.QuotaSubjects[i] + ":" + name}
}

// write runs plan on a state that reflects all earlier changes of some subjects, and waits until its batch
// is applied. Changes of other subjects share that wait.
func (s *Service) write(t *journal.Term, subjects []definition.ID, plan func(*batch) error) (err error) {
	defer s.claims.Take(subjects...)()
	defer s.admitted.forget(subjects)
	var b batch
	b.Batch, err = s.definitions.Begin(t)
	if err == nil {
		err = plan(&b)
	}
	if err != nil || b.IsEmpty() {
		return err
	}
	if err := b.Commit(); err != nil {
		return err
	}
	for i := range b.changes {
		s.recordRemoval(&b.changes[i])
	}
	return nil
}

// recordRemoval records an applied change if it has deleted something.
func (s *Service) recordRemoval(c *change) {
	switch {
	case c.Op == opDelete:
		s.Removals.Record("user", removal.Command, "user deleted", zap.String("user", c.Username))
	case c.Op == opRevoke:
		s.Removals.Record("rules", removal.Command, "ACLs of a user deleted",
			zap.String("user", c.Username), zap.String("resource", c.Resource))
	case c.Op == opQuota && slices.Contains(slices.Collect(maps.Values(c.Quota.Limits)), 0):
		s.Removals.Record("quota", removal.Command, "quota deleted", zap.String("subject", c.Quota.Subject))
	}
}

// put adds changes to a batch, with the entries that describe them, which may be nil.
func (s *Service) put(b *batch, f *definition.Family, changes ...change) error {
	stored, err := s.sealed(changes)
	if err != nil {
		return err
	}
	var ops []state.Change
	for _, c := range stored {
		ops = append(ops, state.UserOp(string(c.encode())))
	}
	b.Put(f, ops...)
	b.changes = append(b.changes, changes...)
	return nil
}
