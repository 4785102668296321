package access

import (
	"bytes"
	"testing"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/state"
)

// withKeys returns a replica that has a key file, unless keys is empty, and has loaded a snapshot.
func withKeys(t *testing.T, keys string, snapshot []byte) *fixture {
	var cfg conf.Auth
	if keys != "" {
		cfg.AuthKeyPath = keyPath
	}
	f := check.Must(open(t, cfg, map[string]string{keyPath: keys}))
	check.NoError(t, f.state.Decode(snapshot))
	return f
}

func TestSnapshotKeepsUsersAndDeletions(t *testing.T) {
	f := master(t, conf.Auth{}, nil)
	f.create("b", "Super")
	f.create("a", "")
	f.create("root", "")
	check.NoError(t, f.PutRules(superUser, "a", allow("Topic:A")))
	check.NoError(t, f.UpdateUser(superUser, body.UserInfo{Username: "a", UserStatus: "disable"}))
	check.NoError(t, f.DeleteUser(superUser, "root"))
	snapshot := f.state.Encode(nil)

	other := check.Must(open(t, conf.Auth{InitAuthenticationUser: rootJSON}, nil))
	check.NoError(t, other.state.Decode(snapshot))
	for text, want := range map[string]string{
		`{`: "decode a change",
		`{"op":"rename","username":"a"}`: `change the user "a": unknown operation "rename" ` +
			"in a user or ACL change, which is not applied",
		`{"op":"create","username":" a "}`: "a username has",
	} {
		expectError(t, other.state.Decode([]byte(text)), want)
	}
	other.expectUsers("a:a-pw,disabled,Topic:A b:b-pw,super")
	check.Equal(t, "snapshot", string(other.state.Encode(nil)), string(snapshot))
	check.Equal(t, "undecryptable users", other.Undecryptable(), 0)
}

func TestOnlyStateRecordsChangeUsers(t *testing.T) {
	f := master(t, conf.Auth{}, nil)
	op := state.Append(nil, state.UserOp(`{"op":"create","username":"app","password":"pw"}`))
	apply := func(phy int64) bool { return check.Must(NewState().Apply(phy, f.Record(phy))) }
	f.PutTopic("T", 1)
	check.Equal(t, "changed by topics", apply(0), false)
	check.Equal(t, "changed by a message", apply(f.Put("T", 0, string(op))), false)
	f.expectUsers("")
	phy := f.Store.Log.Appended()
	f.create("app", "")
	check.Equal(t, "changed by a creation", apply(phy), true)
}

func TestPasswordsAreStoredEncrypted(t *testing.T) {
	f := withKeys(t, check.UTF16("# The first key encrypts.\n\n "+newKey+"\r\n"+oldKey), nil)
	f.Start()
	phy := f.Store.Log.Appended()
	f.create("app", "")
	check.NoError(t, f.PutRules(superUser, "app", allow("*")))
	f.expectUsers("app:app-pw,*")
	snapshot := f.state.Encode(nil)
	check.Equal(t, "password in the log", bytes.Contains(f.Record(phy).Body(), []byte("app-pw")), false)
	check.Equal(t, "password in the snapshot", bytes.Contains(snapshot, []byte("app-pw")), false)

	withKeys(t, oldKey+"\n"+newKey, snapshot).expectUsers("app:app-pw,*")
	withKeys(t, newKey, bytes.Replace(snapshot, []byte(`"app"`), []byte(`"other"`), 1)).expectUsers("other:,*")
	for _, keys := range []string{oldKey, ""} {
		lacking := withKeys(t, keys, snapshot)
		lacking.expectUsers("app:,*")
		check.Equal(t, "undecryptable users", lacking.Undecryptable(), 1)
		check.Equal(t, "changes of a password that is unknown", len(lacking.planReseal("app")), 0)
		check.Equal(t, "snapshot without the key", string(lacking.state.Encode(nil)), string(snapshot))

		lacking.Start()
		check.NoError(t, lacking.UpdateUser(superUser, body.UserInfo{Username: "app", Password: "new"}))
		withKeys(t, keys, lacking.state.Encode(nil)).expectUsers("app:new,*")
	}
}

func TestMasterEncryptsWithTheFirstKey(t *testing.T) {
	snapshot := []byte(`{"op":"create","username":"app","password":"pw"}`)
	check.Equal(t, "changes without a key", len(withKeys(t, "", snapshot).planReseal("app")), 0)
	for _, c := range []struct{ first, rest string }{{oldKey, ""}, {newKey, oldKey}} {
		f := withKeys(t, c.first+"\n"+c.rest, snapshot)
		f.promote()
		check.Equal(t, "stored as before", bytes.Equal(f.state.Encode(nil), snapshot), false)
		check.Equal(t, "further changes", len(f.planReseal("app"))+len(f.planReseal("unknown")), 0)
		snapshot = f.state.Encode(nil)
		withKeys(t, c.first, snapshot).expectUsers("app:pw")
	}
}

func TestUndecryptableUsersAreReportedOnce(t *testing.T) {
	f := withKeys(t, oldKey, []byte(`{"op":"create","username":"app","sealed":"AAAA"}`))
	f.run()
	for range 3 { // Run has handled a signal by the time that it takes the next one.
		f.state.changed <- struct{}{}
	}
	check.Equal(t, "reports", f.logged("no key in authKeyPath"), 1)
}
