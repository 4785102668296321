package access

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
)

func (f *fixture) storesInClear(password string) bool {
	return bytes.Contains(f.state.Encode(nil), []byte(password))
}

func TestALostKeyCostsOnlyThePasswords(t *testing.T) {
	cfg := conf.Auth{
		AuthKeyPath: keyPath, InitAuthenticationUser: rootJSON, InnerClientAuthenticationCredentials: innerJSON,
	}
	before := master(t, cfg, map[string]string{keyPath: oldKey})
	before.create("app", "")
	before.create("gone", "")

	f := check.Must(open(t, cfg, nil))
	check.NoError(t, f.state.Decode(before.state.Encode(nil)))
	f.promote()
	f.expectUsers("app: gone: inner:inner-pw,super root:,super")
	change := body.UserInfo{Username: "app", Password: "new-pw"}
	expectError(t, f.UpdateUser(superUser, change), "authKeyPath is missing")
	check.NoError(t, f.DeleteUser(superUser, "gone"))
	check.NoError(t, f.PutRules(superUser, "app", allow("*")))

	check.NoError(t, f.FS.MkdirAll("/home"))
	check.NoError(t, f.FS.WriteFileAtomic(keyPath, []byte(newKey)))
	check.NoError(t, f.loadKeys())
	check.NoError(t, f.UpdateUser(superUser, change))
	check.Must(f.storeUsers(f.Term))
	withKeys(t, newKey, f.state.Encode(nil)).expectUsers("app:new-pw,* inner:inner-pw,super root:,super")
	check.Equal(t, "password in clear", f.storesInClear("-pw"), false)
}

func TestAKeyThatComesLateIsUsed(t *testing.T) {
	before := withKeys(t, oldKey, nil)
	before.Start()
	before.create("app", "")

	f := check.Must(open(t, conf.Auth{ProvidedKeyPath: keyPath, InitAuthenticationUser: rootJSON}, nil))
	check.NoError(t, f.state.Decode(before.state.Encode(nil)))
	f.Start()
	_, err := f.storeUsers(f.Term)
	expectError(t, err, conf.KeyVariable+" is missing")
	check.Equal(t, "password in clear", f.storesInClear("-pw"), false)

	check.NoError(t, f.FS.MkdirAll("/home"))
	check.NoError(t, f.FS.WriteFileAtomic(keyPath, []byte(oldKey)))
	f.run()
	for f.lacksKey() {
		f.Clock.Advance(retryInterval)
	}
	check.Must(f.storeUsers(f.Term))
	withKeys(t, oldKey, f.state.Encode(nil)).expectUsers("app:app-pw root:root-pw,super")
	f.expectUsers("app:app-pw root:root-pw,super")
}

func TestAnOwnKeyTakesOverFromTheProvidedOne(t *testing.T) {
	const provided = "/home/provided"
	files := map[string]string{provided: oldKey, keyPath: newKey}
	before := master(t, conf.Auth{ProvidedKeyPath: provided, InitAuthenticationUser: rootJSON}, files)
	f := check.Must(open(t, conf.Auth{ProvidedKeyPath: provided, AuthKeyPath: keyPath}, files))
	check.NoError(t, f.state.Decode(before.state.Encode(nil)))
	f.promote()
	withKeys(t, newKey, f.state.Encode(nil)).expectUsers("root:root-pw,super")
}

func TestEncryptionBeginsWhenTheUpgradeIsFinished(t *testing.T) {
	level := format.Level7
	upgraded := func(snapshot []byte) *fixture {
		f := withKeys(t, oldKey, snapshot)
		f.level = func() format.Level { return level }
		f.promote()
		f.create("new", "")
		return f
	}
	check.Equal(t, "a first password is in clear", upgraded(nil).storesInClear("-pw"), false)

	f := upgraded([]byte(`{"op":"create","username":"app","password":"app-pw"}`))
	withKeys(t, "", f.state.Encode(nil)).expectUsers("app:app-pw new:new-pw") // A replica of 0.8.0 has no key.
	check.Equal(t, "pause", check.Must(f.storeUsers(f.Term)), retryInterval)

	level = format.Level8
	check.Equal(t, "pause", check.Must(f.storeUsers(f.Term)), journal.Idle)
	check.Equal(t, "password in clear", f.storesInClear("-pw"), false)
	f.expectUsers("app:app-pw new:new-pw")
}

func TestWaitingForAnUpgradeCostsNothingForEachUser(t *testing.T) {
	checksWith := func(users int) (checks int) {
		var snapshot []byte
		for i := range users {
			snapshot = fmt.Appendf(snapshot, `{"op":"create","username":"u%d","password":"pw"}`+"\n", i)
		}
		f := withKeys(t, oldKey, snapshot)
		f.level = func() format.Level {
			checks++ // A walk through all users follows.
			return format.Level7
		}
		f.promote()
		return checks
	}
	check.Equal(t, "checks with many users", checksWith(50), checksWith(1))
}

func TestNewsOfAUserWaitForAMissingKey(t *testing.T) {
	f := master(t, conf.Auth{AuthKeyPath: keyPath}, nil)
	news := func() []definition.News {
		family := check.Must(f.Definitions.Begin(f.Term)).Family(definition.User, "app")
		family.Write(definition.Head, encode(userDefinition{UserType: "Normal"}), definition.Stamp{Ms: 1, Writer: "b"})
		head := []definition.Entry{family.Get(definition.Head)}
		return []definition.News{{ID: userID("app")[0], Entries: head, Password: "app-pw"}}
	}
	err := f.Adopt(f.Term, news())
	expectError(t, err, "authKeyPath is missing")
	check.Equal(t, "malformed", errors.Is(err, definition.ErrMalformed), false)
	check.Equal(t, "it concerns one name", definition.ConcernsOneName(err), true)

	check.NoError(t, f.FS.MkdirAll("/home"))
	check.NoError(t, f.FS.WriteFileAtomic(keyPath, []byte(oldKey)))
	check.NoError(t, f.loadKeys())
	check.NoError(t, f.Adopt(f.Term, news()))
	f.expectUsers("app:app-pw")
}
