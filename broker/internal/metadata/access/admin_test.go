package access

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

func TestLifeOfAUser(t *testing.T) {
	f := master(t, conf.Auth{}, nil)
	check.Equal(t, "has users", f.HasUsers(), false)
	f.create("app", "")
	check.Equal(t, "has users", f.HasUsers(), true)
	update := func(info body.UserInfo) error {
		info.Username = "app"
		return f.UpdateUser(ordinaryUser, info)
	}
	step := func(err error, want string) {
		t.Helper()
		check.NoError(t, err)
		f.expectUsers(want)
	}
	step(update(body.UserInfo{Password: conf.Mask, UserStatus: "disable"}), "app:app-pw,disabled")
	step(update(body.UserInfo{Password: " ", UserStatus: "enable"}), "app:app-pw")
	step(update(body.UserInfo{Password: "new"}), "app:new")
	step(f.PutRules(ordinaryUser, "app", allow("Topic:A", "Topic:B")), "app:new,Topic:A,Topic:B")
	step(f.PutRules(ordinaryUser, "app", allow("Topic:A")), "app:new,Topic:B,Topic:A")
	step(f.DeleteRules(ordinaryUser, "app", "Default", "Topic:B"), "app:new,Topic:B,Topic:A")
	step(f.DeleteRules(ordinaryUser, "app", "Custom", "Topic:B"), "app:new,Topic:A")
	step(f.DeleteRules(ordinaryUser, "app", "", ""), "app:new")
	step(f.DeleteUser(ordinaryUser, "app"), "")
	check.Equal(t, "records of ten changes and the system topics", f.records(), 11)
	step(f.DeleteUser(ordinaryUser, "app"), "")
	check.Equal(t, "records after the deletion of nobody", f.records(), 11)
}

func TestInvalidChangesAreNotStored(t *testing.T) {
	f := master(t, conf.Auth{AclEnable: true}, map[string]string{aclPath: aclText})
	f.create("app", "")
	before, users := f.records(), describe(f.Users())
	create := func(name, password, userType string) error {
		return f.CreateUser(superUser, body.UserInfo{Username: name, Password: password, UserType: userType})
	}
	brokertest.Refused(t, create(" ", "pw", ""), code.InvalidParameter, "The username is blank")
	for _, c := range []struct {
		err  error
		want string
	}{
		{create("app", "pw", ""), "The user is existed"},
		{create("new", " ", ""), "password can not be blank"},
		{create("new", conf.Mask, ""), "password can not be blank or masked"},
		{create("new", "pw", "King"), "neither Super nor Normal"},
		{create("filed", "pw", ""), "filed is defined in " + aclPath},
		{f.DeleteUser(superUser, "filed"), "edit that file"},
		{f.UpdateUser(superUser, body.UserInfo{Username: "new"}), "The user is not exist"},
		{f.PutRules(superUser, "new", allow("*")), "The subject of User:new is not exist."},
		{f.PutRules(superUser, "app", allow()), "The policies is empty."},
		{f.PutRules(superUser, "app", allow("Queue:A")), "is not Topic:name"},
		{f.DeleteRules(superUser, "new", "", ""), "The subject is not exist."},
		{f.DeleteRules(superUser, "app", "Other", "*"), "neither Custom nor Default"},
	} {
		brokertest.Refused(t, c.err, code.NoPermission, c.want)
	}
	check.Equal(t, "records", f.records(), before)
	f.expectUsers(users)
}

func TestOnlyASuperUserTouchesASuperUser(t *testing.T) {
	for name, c := range map[string]struct {
		cfg     conf.Auth
		caller  *auth.Caller
		allowed bool
	}{
		"super user":             {conf.Auth{AuthenticationEnabled: true}, superUser, true},
		"ordinary user":          {conf.Auth{AuthenticationEnabled: true}, ordinaryUser, false},
		"unsigned super user":    {conf.Auth{}, &auth.Caller{User: superUser.User, Source: remote}, false},
		"local operator":         {conf.Auth{}, &auth.Caller{Source: loopback}, true},
		"remote, checks off":     {conf.Auth{}, &auth.Caller{Source: remote}, false},
		"unknown address":        {conf.Auth{}, &auth.Caller{}, false},
		"local, authentication":  {conf.Auth{AuthenticationEnabled: true}, &auth.Caller{Source: loopback}, false},
		"local, authorization":   {conf.Auth{AuthorizationEnabled: true}, &auth.Caller{Source: loopback}, false},
		"local, configured user": {conf.Auth{InitAuthenticationUser: rootJSON}, &auth.Caller{Source: loopback}, false},
	} {
		t.Run(name, func(t *testing.T) {
			f := master(t, c.cfg, nil)
			f.create("demoted", "Super")
			f.create("deleted", "Super")
			f.create("promoted", "Normal")
			before := describe(f.Users())
			for _, err := range []error{
				f.CreateUser(c.caller, body.UserInfo{Username: "created", Password: "pw", UserType: "Super"}),
				f.UpdateUser(c.caller, body.UserInfo{Username: "promoted", UserType: "Super"}),
				f.UpdateUser(c.caller, body.UserInfo{Username: "demoted", Password: "pw"}),
				f.PutRules(c.caller, "demoted", allow("*")),
				f.UpdateUser(c.caller, body.UserInfo{Username: "demoted", UserType: "Normal"}),
				f.DeleteUser(c.caller, "deleted"),
			} {
				if c.allowed {
					check.NoError(t, err)
				} else {
					brokertest.Refused(t, err, code.SystemError, "only a super user")
				}
			}
			if c.allowed {
				before = "created:pw,super demoted:pw,* promoted:promoted-pw,super"
			}
			f.expectUsers(before)
		})
	}
}

func TestLocalOperatorIsOnLoopback(t *testing.T) {
	f := check.Must(open(t, conf.Auth{}, nil))
	for addr, want := range map[netip.Addr]bool{loopback: true, netip.IPv6Loopback(): true, remote: false, {}: false} {
		check.Equal(t, addr.String(), f.IsLocalOperator(&auth.Caller{Source: addr}), want)
	}
}

func TestRulesAreLimited(t *testing.T) {
	f := master(t, conf.Auth{}, nil)
	f.create("app", "")
	rules := slices.Repeat(check.Must(auth.ParseRules(allow("*"))), maxRules-2)
	f.state.entries["big"] = entry{user: &auth.User{Name: "big", Policy: new(auth.Policy).With(rules)}}
	f.state.entries["deleted"] = entry{}
	check.NoError(t, f.PutRules(superUser, "app", allow("Topic:A", "Topic:B")))
	check.NoError(t, f.PutRules(superUser, "app", allow("Topic:B")))
	brokertest.Refused(t, f.PutRules(superUser, "app", allow("Topic:C")), code.NoPermission, "at most 100000")

	// A group that is above the limit can still change passwords and delete rules.
	f.state.entries["more"] = f.state.entries["big"]
	check.NoError(t, f.UpdateUser(superUser, body.UserInfo{Username: "app", Password: "new"}))
	check.NoError(t, f.DeleteRules(superUser, "app", "", "Topic:A"))
	clear(f.state.entries)
}

func TestUsersAreLimited(t *testing.T) {
	f := master(t, conf.Auth{}, nil)
	for i := range maxRules - 1 {
		f.state.entries[strconv.Itoa(i)] = entry{user: ordinaryUser.User}
	}
	f.create("last", "")
	err := f.CreateUser(superUser, body.UserInfo{Username: "more", Password: "pw"})
	brokertest.Refused(t, err, code.NoPermission, "at most 100000")
	clear(f.state.entries)
}

func TestChangeNeedsAnAcceptingMaster(t *testing.T) {
	f := check.Must(open(t, conf.Auth{}, nil))
	create := func() error { return f.CreateUser(superUser, body.UserInfo{Username: "app", Password: "pw"}) }
	check.Equal(t, "on a replica", create(), brokerapi.ErrNotMaster)
	check.Equal(t, "a replica's verdict on an unknown user", f.DeleteUser(superUser, "app"), brokerapi.ErrNotMaster)
	f.Start()
	f.Term.SetDraining(true)
	check.Equal(t, "while draining", create(), brokerapi.ErrNotMaster)
	f.Term.SetDraining(false)
	f.Store.Demote(brokerapi.ErrNotMaster)
	check.Equal(t, "after the store was demoted", create(), brokerapi.ErrNotMaster)
	f.expectUsers("")
}

func TestChangeWaitsForConfirmation(t *testing.T) {
	f := master(t, conf.Auth{}, nil)
	create := func(password string) chan error {
		return inBackground(func() error {
			return f.CreateUser(superUser, body.UserInfo{Username: "app", Password: password})
		})
	}
	timeOut := func(done chan error) {
		t.Helper()
		check.Eventually(t, "the change times out", func() bool {
			f.Clock.Advance(journal.CommitTimeout)
			return len(done) > 0
		})
		expectError(t, <-done, "not confirmed")
	}
	f.Hold()
	timeOut(create("first"))
	f.expectUsers("")

	// The first change may still take effect, so no other is judged until that is known.
	timeOut(create("second"))
	third := create("third")
	check.Eventually(t, "the third change waits", func() bool { return f.Store.Waiting() == 3 })
	f.Release()
	brokertest.Refused(t, <-third, code.NoPermission, "The user is existed")
	f.expectUsers("app:first")
	check.Equal(t, "stored entries", len(f.state.all()), 1)
}

func TestASamplePasswordIsReportedAndNotLogged(t *testing.T) {
	f := master(t, conf.Auth{}, nil)
	info := body.UserInfo{Username: "app", Password: "12345678"}
	check.NoError(t, f.CreateUser(superUser, info))
	other := body.UserInfo{Username: "app", Password: "12345678", UserType: "Super"}
	expectError(t, f.CreateUser(superUser, other), "existed")
	check.NoError(t, f.DeleteUser(superUser, "app"))
	check.Equal(t, "warnings", f.logged("password of RocketMQ's samples"), 2)
	for _, line := range f.logs.All() {
		if text := fmt.Sprint(line.ContextMap()); strings.Contains(text, info.Password) {
			t.Errorf("the log has the password: %s", text)
		}
	}
}

// watch opens a connection of the user app, which publishes to the topic A.
func (f *fixture) watch(end func()) {
	signature := auth.Credentials{AccessKey: "app", SecretKey: "app-pw"}.SignGRPC("now")
	caller := check.Must(f.AuthenticateGRPC("Send", auth.ParseGRPCSignature(signature, "now"), remote))
	f.Watches.Open(end).Add(f.Checker, &caller, auth.Topic("A"), auth.Pub)
}

func TestRevocationEndsConnectionsBeforeItReturns(t *testing.T) {
	f := master(t, conf.Auth{AuthenticationEnabled: true, AuthorizationEnabled: true}, nil)
	f.create("app", "")
	check.NoError(t, f.PutRules(superUser, "app", allow("Topic:A", "Topic:B")))
	ended := false
	f.watch(func() { ended = true })
	check.NoError(t, f.DeleteRules(superUser, "app", "", "Topic:B"))
	check.Equal(t, "ended by another rule", ended, false)
	check.NoError(t, f.DeleteRules(superUser, "app", "", "Topic:A"))
	check.Equal(t, "ended", ended, true)
}
