package access

import (
	"testing"

	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
)

const keep, end = adminext.KeepOldPassword, adminext.EndOldPassword

func (f *fixture) passwords(name string) string {
	u := f.lookup(name)
	return u.Secret.Reveal() + "," + u.Old.Reveal()
}

func (f *fixture) setPassword(caller *auth.Caller, password, action string) error {
	return f.UpdatePasswords(caller, body.UserInfo{Username: "app", Password: password}, action)
}

func TestWhatBecomesOfTheOldPassword(t *testing.T) {
	for _, keys := range []string{"", oldKey} {
		f := withKeys(t, keys, nil)
		f.promote()
		f.create("app", "")
		for _, c := range []struct{ password, action, want, refusal string }{
			{"", keep, "app-pw,", "only beside a new one"},
			{"b-pw", "later", "app-pw,", "no action"},
			{"app-pw", keep, "app-pw,", ""},
			{"b-pw", keep, "b-pw,app-pw", ""},
			{"b-pw", keep, "b-pw,app-pw", ""},
			{"b-pw", "", "b-pw,app-pw", ""},
			{"", "", "b-pw,app-pw", ""},
			{"c-pw", keep, "b-pw,app-pw", "two passwords already"},
			{"app-pw", keep, "app-pw,b-pw", ""},
			{"", end, "app-pw,", ""},
			{"c-pw", keep, "c-pw,app-pw", ""},
			{"d-pw", "", "d-pw,", ""},
		} {
			if err := f.setPassword(superUser, c.password, c.action); c.refusal != "" {
				expectError(t, err, c.refusal)
			} else {
				check.NoError(t, err)
			}
			check.Equal(t, c.password+" "+c.action, f.passwords("app"), c.want)
			check.Equal(t, "after a restart", withKeys(t, keys, f.state.Encode(nil)).passwords("app"), c.want)
			check.Equal(t, "a password in clear", f.storesInClear("-pw"), keys == "")
		}
	}
}

func TestAManagerCannotGuessAPasswordByKeepingIt(t *testing.T) {
	f := master(t, conf.Auth{InitAuthenticationUser: rootJSON}, nil)
	f.create("app", "")
	check.NoError(t, f.setPassword(superUser, "b-pw", keep))
	expectError(t, f.setPassword(ordinaryUser, "b-pw", keep), "two passwords already")
	check.NoError(t, f.setPassword(ordinaryUser, "", end))
	expectError(t, f.CreateUser(ordinaryUser, body.UserInfo{Username: "app", Password: "b-pw"}), "is existed")
}

func TestTwoPasswordsNeedTheNewLevel(t *testing.T) {
	f := master(t, conf.Auth{}, nil)
	f.create("app", "")
	f.level = func() format.Level { return format.Level7 }
	expectError(t, f.setPassword(superUser, "b-pw", keep), "castor upgrade finish")
	check.Equal(t, "possible", f.DescribeOldPassword("app").Possible, false)
}

func TestBothPasswordsReachAnotherBrokerGroup(t *testing.T) {
	from := master(t, conf.Auth{}, nil)
	from.create("app", "")
	check.NoError(t, from.setPassword(superUser, "b-pw", keep))
	for level, want := range map[format.Level]string{format.Level7: "b-pw,", format.Level8: "b-pw,app-pw"} {
		to := master(t, conf.Auth{}, nil)
		to.level = func() format.Level { return level }
		head := []definition.Entry{from.Definitions.Family(definition.User, "app").Get(definition.Head)}
		news := definition.News{ID: userID("app")[0], Entries: head, Password: from.Password("app")}
		check.NoError(t, to.Adopt(to.Term, []definition.News{news}))
		check.Equal(t, "passwords", to.passwords("app"), want)
	}
}

func TestAKeyIsReplacedWithoutARestart(t *testing.T) {
	f := withKeys(t, oldKey, nil)
	f.promote()
	f.create("app", "")
	check.NoError(t, f.setPassword(superUser, "b-pw", keep))
	put := func(keys string) error {
		check.NoError(t, f.FS.WriteFileAtomic(keyPath, []byte(keys)))
		return f.Reload()
	}
	expectError(t, put(newKey), "lacks the key")
	check.Must(f.storeUsers(f.Term))
	check.Equal(t, "after a wrong file", withKeys(t, oldKey, f.state.Encode(nil)).passwords("app"), "b-pw,app-pw")

	check.NoError(t, put(oldKey+"\n"+newKey))
	expectError(t, put(newKey+"\n"+oldKey), "not yet encrypted")
	check.Must(f.storeUsers(f.Term))
	check.NoError(t, f.Reload())
	check.Equal(t, "with the new key", withKeys(t, newKey, f.state.Encode(nil)).passwords("app"), "b-pw,app-pw")
	check.NoError(t, put(newKey))
}
