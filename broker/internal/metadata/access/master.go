package access

import (
	"context"
	"fmt"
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
	})
}

// storeUsers stores the configured users, and encrypts all passwords with the first key.
func (s *Service) storeUsers(t *journal.Term) (pause time.Duration, _ error) {
	pause = journal.Idle
	if s.lacksKey() || s.postponesEncryption() {
		pause = retryInterval
	}
	for _, u := range s.Users() {
		err := s.write(t, userID(u.Name), func(b *batch) error {
			return s.put(b, nil, slices.Concat(s.planSeed(u.Name), s.planReseal(u.Name))...)
		})
		if err != nil {
			return retryInterval, fmt.Errorf("store the user %q: %w", u.Name, err)
		}
	}
	return pause, nil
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
	if s.postponesEncryption() {
		return nil
	}
	return []change{{Op: opUpdate, UserInfo: body.UserInfo{Username: name, Password: e.user.Secret.Reveal()}}}
}
