package access

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/remoting/body"
)

const retryInterval = time.Second

// RunMaster implements journal.MasterService.
func (s *Service) RunMaster(ctx context.Context, t *journal.Term) error {
	return t.Run(ctx, journal.Job{
		Log:     s.deps.Log.Warn,
		Failure: "a user is valid but cannot be stored yet for the broker group's replicas; retrying",
		Step:    func(context.Context) (time.Duration, error) { return s.storeUsers(t) },
		Wake:    s.newKeys,
	})
}

// storeUsers stores the configured users, and encrypts all passwords with the first key. It is repeated
// while that has to wait, and then looks at no stored user.
func (s *Service) storeUsers(t *journal.Term) (pause time.Duration, _ error) {
	mustWait := s.lacksKey() || s.postponesEncryption()
	for _, name := range slices.Sorted(maps.Keys(s.configured)) {
		if err := s.store(t, name, s.planSeed); err != nil {
			return retryInterval, err
		}
	}
	if mustWait {
		return retryInterval, nil
	}
	for _, name := range slices.Sorted(maps.Keys(s.deps.State.all())) {
		if err := s.store(t, name, s.planReseal); err != nil {
			return retryInterval, err
		}
	}
	return journal.Idle, nil
}

// store writes the changes that plan returns for a user, if there are any.
func (s *Service) store(t *journal.Term, name string, plan func(name string) []change) error {
	err := s.write(t, userID(name), func(b *batch) error { return s.put(b, nil, plan(name)...) })
	if err != nil {
		return fmt.Errorf("store the user %q: %w", name, err)
	}
	return nil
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
	keys := s.deps.State.keyring()
	if len(keys) == 0 || e.user == nil || e.user.Secret == nil || keys[:1].open(name, e.sealed) != "" {
		return nil
	}
	who := body.UserInfo{Username: name, Password: e.user.Secret.Reveal()}
	return []change{{Op: opUpdate, UserInfo: who, OldPassword: e.user.Old.Reveal()}}
}
