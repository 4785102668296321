package access

import (
	"context"
	"net/netip"
	"path"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/projection"
)

const (
	keyPath = "/home/keys"
	aclPath = "/home/conf/plain_acl.yml"
	oldKey  = "0123456789abcdef0123456789abcdef"
	newKey  = "!fedcba9876543210fedcba987654321~"

	rootJSON  = `{"username":"root","password":"root-pw"}`
	innerJSON = `{"accessKey":"inner","secretKey":"inner-pw"}`
	aclText   = "accounts:\n- {accessKey: filed, secretKey: filed-pw, defaultTopicPerm: PUB}\n" +
		"- {accessKey: boss, secretKey: boss-pw, admin: true}\n"
)

var (
	loopback, remote = netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("192.0.2.1")

	superUser    = &auth.Caller{User: &auth.User{Name: "su", Super: true}, Verified: true, Source: remote}
	ordinaryUser = &auth.Caller{User: &auth.User{Name: "ops"}, Verified: true, Source: remote}
)

type fixture struct {
	*brokertest.Broker
	*Service
	t     *testing.T
	state *State
	logs  *observer.ObservedLogs
}

// open returns the service of a replica. files holds texts by path.
func open(t *testing.T, cfg conf.Auth, files map[string]string) (*fixture, error) {
	f := &fixture{t: t, state: NewState()}
	f.Broker = brokertest.New(t, nil, projection.InMemory("users", f.state))
	cfg.AclFilePath = "conf/plain_acl.yml"
	f.Configure(func(c *conf.Broker) { c.Auth, c.RocketmqHome = cfg, "/home" })
	for name, text := range files {
		check.NoError(t, f.FS.MkdirAll(path.Dir(name)))
		check.NoError(t, f.FS.WriteFileAtomic(name, []byte(text)))
	}
	core, logs := observer.New(zap.InfoLevel)
	s, err := New(Deps{Config: f.Config, Clock: f.Clock, FS: f.FS, Log: zap.New(core), State: f.state})
	if f.Service, f.logs = s, logs; err == nil {
		// Unlike Connect, this starts no goroutine.
		s.journal, s.definitions = f.Journal, f.Definitions
		s.level = func() format.Level { return format.Current }
	}
	return f, err
}

// master returns the service of a master that has stored its configured users.
func master(t *testing.T, cfg conf.Auth, files map[string]string) *fixture {
	f := check.Must(open(t, cfg, files))
	f.promote()
	return f
}

// promote begins a term, and does the work of RunMaster.
func (f *fixture) promote() {
	f.Start()
	check.Must(f.storeUsers(f.Term))
}

// run runs the service until the test ends.
func (f *fixture) run() {
	ctx, cancel := context.WithCancel(context.Background())
	done := inBackground(func() error { return f.Run(ctx) })
	f.t.Cleanup(func() {
		cancel()
		check.NoError(f.t, <-done)
	})
}

func inBackground(f func() error) chan error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	return done
}

func (f *fixture) create(name, userType string) {
	f.t.Helper()
	info := body.UserInfo{Username: name, Password: name + "-pw", UserType: userType}
	check.NoError(f.t, f.CreateUser(superUser, info))
}

func (f *fixture) logged(text string) int { return f.logs.FilterMessageSnippet(text).Len() }

func (f *fixture) records() int64 { return f.Store.Stats().Put.Load() }

// describe lists each user as name:password, followed by its traits and the resources of its rules.
func describe(users []*auth.User) string {
	var list []string
	for _, u := range users {
		text := u.Name + ":" + u.Secret.Reveal()
		if u.Super {
			text += ",super"
		}
		if u.Disabled {
			text += ",disabled"
		}
		for _, p := range u.Policy.Info() {
			for _, e := range p.Entries {
				text += "," + e.Resource
			}
		}
		list = append(list, text)
	}
	return strings.Join(list, " ")
}

func (f *fixture) expectUsers(want string) {
	f.t.Helper()
	check.Equal(f.t, "users", describe(f.Users()), want)
}

// allow returns rules that grant Pub on the resources.
func allow(resources ...string) []body.PolicyInfo {
	var p body.PolicyInfo
	for _, res := range resources {
		p.Entries = append(p.Entries, body.PolicyEntryInfo{Resource: res, Actions: []string{"Pub"}, Decision: "Allow"})
	}
	return []body.PolicyInfo{p}
}

func expectError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got the error %v, want %q", err, text)
	}
}
