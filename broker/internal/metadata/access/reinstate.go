package access

import (
	"fmt"
	"os"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/state"
)

// Reinstate returns the changes that make some configured users valid in a restored store. Each of
// users is a value of innerClientAuthenticationCredentials or initAuthenticationUser. keyPath may
// be empty.
func Reinstate(stored *State, keyPath string, users ...string) (changes []state.Change, _ error) {
	var keys keyring
	if keyPath != "" {
		text, err := os.ReadFile(keyPath)
		if err == nil {
			keys, err = parseKeyring(text)
		}
		if err != nil {
			return nil, fmt.Errorf("read authKeyPath: %w", err)
		}
	}
	for _, text := range users {
		user, err := auth.ParseCredentials(text)
		if err != nil {
			return nil, err
		}
		e, known := stored.get(user.AccessKey)
		wouldReveal := len(keys) == 0 && e.sealed != nil
		if !known || wouldReveal || e.admits(user, keys) { // The first master stores an unknown user.
			continue
		}
		u, err := (&auth.User{Name: user.AccessKey, Super: true}).Updated(body.UserInfo{Password: user.SecretKey})
		if err != nil {
			return nil, err
		}
		c := creation(u)
		keys.seal(&c)
		changes = append(changes, state.UserOp(string(c.encode())))
	}
	return changes, nil
}

// admits reports whether the entry is a user with these credentials.
func (e entry) admits(user auth.Credentials, keys keyring) bool {
	if e.sealed != nil {
		return keys.open(user.AccessKey, e.sealed) == user.SecretKey
	}
	return e.user != nil && e.user.Secret.Reveal() == user.SecretKey
}
