package access

import (
	"context"
	"net/netip"
	"sync/atomic"
	"testing"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
)

func TestBadConfigurationIsRefused(t *testing.T) {
	migrate, keyed := conf.Auth{MigrateAuthFromV1Enabled: true}, conf.Auth{AuthKeyPath: keyPath}
	for _, c := range []struct {
		cfg   conf.Auth
		files map[string]string
		want  string
	}{
		{keyed, map[string]string{keyPath: "# none\n"}, "authKeyPath: the key file has no key"},
		{keyed, map[string]string{keyPath: oldKey + "\n" + oldKey[1:]}, "line 2: a key must have at least 32"},
		{keyed, map[string]string{keyPath: oldKey + " x"}, "line 1: "},
		{keyed, map[string]string{keyPath: oldKey + "\x7f"}, "line 1: "},
		{conf.Auth{InitAuthenticationUser: "root"}, nil, "initAuthenticationUser: want a JSON"},
		{conf.Auth{InitAuthenticationUser: `{"username":" a","password":"b"}`}, nil, "User: a username"},
		{conf.Auth{InitAuthenticationUser: `{"username":"a","password":"******"}`}, nil, "blank or masked"},
		{conf.Auth{InnerClientAuthenticationCredentials: "{}"}, nil, "innerClientAuthenticationCredentials: "},
		{conf.Auth{AclEnable: true}, nil, "aclEnable: this server has no ACL file"},
		{conf.Auth{AclEnable: true, MigrateAuthFromV1Enabled: true}, map[string]string{aclPath: aclText}, "would hide"},
		{migrate, map[string]string{aclPath: "accounts: 1"}, "migrateAuthFromV1Enabled: " + aclPath},
	} {
		_, err := open(t, c.cfg, c.files)
		expectError(t, err, c.want)
	}
	check.Equal(t, "warnings", check.Must(open(t, migrate, nil)).logged("nothing to migrate"), 1)
}

func TestConfiguredUsersAreValidWithoutAMaster(t *testing.T) {
	const filed = " filed:filed-pw,Topic:RMQ_SYS_TRACE_TOPIC,Group:*,Topic:*"
	boss, again := `{"username":"boss","password":"first"}`, `{"username":"boss","password":"second"}`
	for _, c := range []struct {
		cfg  conf.Auth
		want string
	}{
		{
			conf.Auth{InitAuthenticationUser: rootJSON, InnerClientAuthenticationCredentials: innerJSON},
			"inner:inner-pw,super root:root-pw,super",
		},
		{
			conf.Auth{
				InitAuthenticationUser: boss, InnerClientAuthenticationCredentials: again,
			},
			"boss:first,super",
		},
		{conf.Auth{InitAuthenticationUser: boss, AclEnable: true}, "boss:first,super" + filed},
		{conf.Auth{InitAuthenticationUser: boss, MigrateAuthFromV1Enabled: true}, "boss:first,super" + filed},
	} {
		f := check.Must(open(t, c.cfg, map[string]string{aclPath: aclText}))
		users := f.Users()
		check.Equal(t, "users", describe(users), c.want)
		for _, u := range users {
			check.Equal(t, "the user that requests get", check.Must(f.User(u.Name)), u)
			check.Equal(t, "defined in a file", u.File() != "", c.cfg.AclEnable && u.Name == "filed")
		}
	}
}

func TestLeftOverAclEnableOnlyWarns(t *testing.T) {
	for _, files := range []map[string]string{nil, {aclPath: aclText}} {
		cfg := conf.Auth{AuthenticationEnabled: true, AclEnable: true, MigrateAuthFromV1Enabled: files != nil}
		f := check.Must(open(t, cfg, files))
		check.Equal(t, "warnings", f.logged("aclEnable is ignored"), 1)
		check.Equal(t, "authenticates without the files", f.Authenticates() && f.Files == nil, true)
	}
	broken := map[string]string{aclPath: "accounts: 1"}
	_, err := open(t, conf.Auth{AuthenticationEnabled: true, AclEnable: true}, broken)
	expectError(t, err, "aclEnable: "+aclPath)
}

func TestConfiguredUserIsStoredOnce(t *testing.T) {
	f := master(t, conf.Auth{InitAuthenticationUser: rootJSON, InnerClientAuthenticationCredentials: innerJSON}, nil)
	check.Equal(t, "stored users", len(f.state.all()), 2)
	check.NoError(t, f.UpdateUser(superUser, body.UserInfo{Username: "root", Password: "new"}))
	check.NoError(t, f.DeleteUser(superUser, "inner"))
	check.Equal(t, "deleted user", check.Must(f.User("inner")), nil)
	before := f.records()
	f.promote()
	check.Equal(t, "records of a later master", f.records(), before)
	f.expectUsers("root:new,super")
}

func TestChangeStoresItsConfiguredUserFirst(t *testing.T) {
	f := check.Must(open(t, conf.Auth{InitAuthenticationUser: rootJSON}, nil))
	f.Start()
	check.NoError(t, f.UpdateUser(superUser, body.UserInfo{Username: "root", UserStatus: "disable"}))
	f.expectUsers("root:root-pw,super,disabled")
}

func TestStoredUserHidesAnAccountOfTheFiles(t *testing.T) {
	f := master(t, conf.Auth{AclEnable: true}, map[string]string{aclPath: aclText})
	check.NoError(t, f.state.Decode([]byte(`{"op":"create","username":"filed","password":"stored"}`)))
	check.NoError(t, f.UpdateUser(superUser, body.UserInfo{Username: "filed", UserStatus: "disable"}))
	check.Equal(t, "user", describe(f.Users()[1:]), "filed:stored,disabled")
}

func TestMasterWarnsWhileUsersCannotBeStored(t *testing.T) {
	f := check.Must(open(t, conf.Auth{InitAuthenticationUser: rootJSON}, nil))
	f.Connect(f.Journal, f.Definitions, f.level)
	f.Hold()
	check.NoError(t, f.Store.Promote())
	f.Term = f.Journal.NewTerm(1)
	f.Term.Start()
	check.Eventually(t, "a warning", func() bool {
		f.Store.GiveUp(0)
		return f.logged("cannot be stored yet") > 0
	})
	f.Release()
	check.Eventually(t, "the user is stored", func() bool {
		f.Clock.Advance(retryInterval)
		return len(f.state.all()) == 1
	})
	check.Equal(t, "warnings", f.logged("cannot be stored yet"), 1)
}

func TestOwnRequestsAreSigned(t *testing.T) {
	on := conf.Auth{AuthenticationEnabled: true, InitAuthenticationUser: rootJSON}
	for _, c := range []struct {
		cfg    conf.Auth
		change body.UserInfo
		want   string
	}{
		{cfg: conf.Auth{InitAuthenticationUser: rootJSON}},
		{cfg: conf.Auth{AuthenticationEnabled: true}},
		{cfg: conf.Auth{InnerClientAuthenticationCredentials: innerJSON}, want: "inner"},
		{cfg: conf.Auth{AclEnable: true, InnerClientAuthenticationCredentials: innerJSON}, want: "inner"},
		{cfg: conf.Auth{AclEnable: true}, want: "boss"},
		{cfg: conf.Auth{AclEnable: true, InitAuthenticationUser: rootJSON}, want: "root"},
		{cfg: on, change: body.UserInfo{Username: "root", Password: "new"}, want: "root"},
		{cfg: on, change: body.UserInfo{Username: "root", UserType: "Normal"}},
		{cfg: on, change: body.UserInfo{Username: "root", UserStatus: "disable"}},
	} {
		f := master(t, c.cfg, map[string]string{aclPath: aclText})
		if c.change.Username != "" {
			check.NoError(t, f.UpdateUser(superUser, c.change))
		}
		var cmd remoting.Command
		payload := []byte("x")
		check.NoError(t, cmd.Parse(remoting.AppendCommand(nil, &cmd, f.Sign(nil, payload), payload)[4:]))
		caller, _ := f.Authenticate(&cmd, remote)
		check.Equal(t, "signer", auth.Field(&cmd, "AccessKey"), c.want)
		check.Equal(t, "verified", caller.Verified, c.want != "")
	}
}

func TestABrokerWhoseFilesNameNoUserSignsAsASuperUserOfItsLog(t *testing.T) {
	f := master(t, conf.Auth{AuthenticationEnabled: true}, nil)
	signer := func() string {
		var cmd remoting.Command
		check.NoError(t, cmd.Parse(remoting.AppendCommand(nil, &cmd, f.Sign(nil, nil), nil)[4:]))
		caller, _ := f.Authenticate(&cmd, remote)
		check.Equal(t, "the user that the broker proves", f.Server().AccessKey, caller.Identity())
		return caller.Identity()
	}
	f.create("app", "")
	check.Equal(t, "signer without a super user", signer(), "")
	f.create("second", "Super")
	check.Equal(t, "signer", signer(), "second")
	f.create("first", "Super")
	check.Equal(t, "signer of two", signer(), "first")
	check.NoError(t, f.DeleteUser(superUser, "first"))
	check.Equal(t, "signer after a deletion", signer(), "second")
}

func TestRunWarnsAtTheStart(t *testing.T) {
	files := map[string]string{aclPath: "accounts: [{accessKey: filed, secretKey: '12345678'}]"}
	sample := `{"username":"root","password":"12345678"}`
	for _, c := range []struct {
		cfg              conf.Auth
		noUsers, samples int
	}{
		{conf.Auth{}, 0, 0},
		{conf.Auth{AuthenticationEnabled: true}, 1, 0},
		{conf.Auth{AuthenticationEnabled: true, InitAuthenticationUser: sample}, 0, 1},
		{conf.Auth{AclEnable: true}, 0, 1},
	} {
		f := check.Must(open(t, c.cfg, files))
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		check.NoError(t, f.Run(ctx))
		check.Equal(t, "warnings of no users", f.logged("no users yet"), c.noUsers)
		check.Equal(t, "warnings of sample passwords", f.logged("samples"), c.samples)
	}
}

func TestReplicatedChangesEndConnections(t *testing.T) {
	for name, revoke := range map[string]func(*fixture) error{
		"record": func(f *fixture) error {
			return f.write(f.Term, userID("app"), func(b *batch) error {
				check.NoError(t, f.put(b, nil, change{Op: opDelete, UserInfo: body.UserInfo{Username: "app"}}))
				return nil
			})
		},
		"snapshot": func(f *fixture) error { return f.state.Decode(nil) },
	} {
		f := master(t, conf.Auth{AuthenticationEnabled: true}, nil)
		f.create("app", "")
		var ended atomic.Bool
		f.watch(func() { ended.Store(true) })
		<-f.state.changed
		f.run()
		check.NoError(t, revoke(f))
		check.Eventually(t, "the "+name+" ends the connection", ended.Load)
	}
}

func TestEditOfTheFilesEndsConnections(t *testing.T) {
	text := "accounts: [{accessKey: app, secretKey: app-pw, defaultTopicPerm: PUB}]"
	f := check.Must(open(t, conf.Auth{AclEnable: true}, map[string]string{aclPath: text}))
	var ended atomic.Bool
	f.watch(func() { ended.Store(true) })
	<-f.state.changed
	f.run()
	check.NoError(t, f.FS.WriteFileAtomic(aclPath, []byte(aclText)))
	check.Eventually(t, "the connection ends", func() bool {
		f.Clock.Advance(retryInterval)
		return ended.Load()
	})
}

func TestControllerHosts(t *testing.T) {
	for _, c := range []struct{ authenticates, controlled bool }{{true, true}, {true, false}, {false, true}} {
		f := check.Must(open(t, conf.Auth{AuthenticationEnabled: c.authenticates}, nil))
		f.Configure(func(cfg *conf.Broker) {
			cfg.EnableControllerMode, cfg.ControllerAddr = c.controlled, "127.0.0.2:9878; [::1]:9878"
		})
		known := func(addr string) bool { return f.IsControllerHost(netip.MustParseAddr(addr)) }
		check.Equal(t, "known before it is resolved", known("127.0.0.2"), false)
		if !c.authenticates || !c.controlled {
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			f.resolveControllers(ctx)
			check.Equal(t, "hosts that nobody needs", f.controllers.Load(), nil)
			continue
		}
		f.run()
		check.Eventually(t, "both are known", func() bool { return known("127.0.0.2") && known("::1") })
		check.Equal(t, "another host is known", known("127.0.0.3"), false)
		f.Configure(func(cfg *conf.Broker) { cfg.ControllerAddr = "127.0.0.3:9878" })
		check.Eventually(t, "the new address replaces the old", func() bool {
			f.Clock.Advance(resolveInterval)
			return known("127.0.0.3") && !known("127.0.0.2")
		})
	}
}
