package access

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/state"
)

const retryInterval = time.Second

// RunMaster implements journal.MasterService.
func (s *Service) RunMaster(ctx context.Context, t *journal.Term) error {
	return t.Run(ctx, journal.Job{
		Log:     s.deps.Log.Warn,
		Failure: "a user is valid but cannot be stored yet for the broker group's replicas; retrying",
		Step:    func(context.Context) (time.Duration, error) { return s.storeUsers(t) },
	})
}

// storeUsers stores the configured users, and encrypts all passwords with the first key.
func (s *Service) storeUsers(t *journal.Term) (pause time.Duration, _ error) {
	for _, u := range s.Users() {
		err := s.write(t, func(b *definition.Batch) error {
			s.put(b, nil, slices.Concat(s.planSeed(u.Name), s.planReseal(u.Name))...)
			return nil
		})
		if err != nil {
			return retryInterval, fmt.Errorf("store the user %q: %w", u.Name, err)
		}
	}
	return journal.Idle, nil
}

// planSeed creates a configured user that was never stored.
func (s *Service) planSeed(name string) []change {
	if _, known := s.deps.State.get(name); known || s.configured[name] == nil {
		return nil
	}
	return []change{creation(s.configured[name])}
}

// planReseal stores a password again if the first key does not protect it.
func (s *Service) planReseal(name string) []change {
	e, _ := s.deps.State.get(name)
	keys := s.deps.State.keys
	if len(keys) == 0 || e.user == nil || e.user.Secret == nil || keys[:1].open(name, e.sealed) != "" {
		return nil
	}
	return []change{{Op: opUpdate, UserInfo: body.UserInfo{Username: name, Password: e.user.Secret.Reveal()}}}
}

// write runs plan on a state that reflects all earlier changes, and waits until its batch is applied.
func (s *Service) write(t *journal.Term, plan func(*definition.Batch) error) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	defer func() { s.planned = nil }()
	b, err := s.definitions.Begin(t)
	if err == nil {
		err = plan(b)
	}
	if err != nil || b.IsEmpty() {
		return err
	}
	if err := b.Commit(); err != nil {
		return err
	}
	for i := range s.planned {
		s.recordRemoval(&s.planned[i])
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
func (s *Service) put(b *definition.Batch, f *definition.Family, changes ...change) {
	var ops []state.Change
	for _, c := range changes {
		s.deps.State.keys.seal(&c)
		ops = append(ops, state.UserOp(string(c.encode())))
	}
	b.Put(f, ops...)
	s.planned = append(s.planned, changes...)
}
