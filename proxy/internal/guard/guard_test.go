package guard_test

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/proxy/internal/guard"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	ms        = time.Millisecond
	ownKey    = "innerClientAuthenticationCredentials"
	plainUser = "accounts:\n- {accessKey: filed, secretKey: pw, defaultTopicPerm: SUB}\n"
	withAdmin = plainUser + "- {accessKey: admin, secretKey: pw, admin: true}\n"
)

func login(w *fake.World, c auth.Credentials) (auth.Caller, error) {
	signature := auth.ParseGRPCSignature(c.SignGRPC("now"), "now")
	return w.Guard.AuthenticateGRPC("m", signature, netip.MustParseAddr(fake.ClientHost))
}

// mayRead reports whether a user is let in and may consume a topic.
func mayRead(w *fake.World, user, topic string) bool {
	caller, err := login(w, fake.Login(user))
	return err == nil && w.Guard.Allows(&caller, auth.Topic(topic), auth.Sub)
}

// watch reports whether a connection of a user that consumes t has been ended.
func watch(w *fake.World, user string) *atomic.Bool {
	ended, caller := new(atomic.Bool), check.Must(login(w, fake.Login(user)))
	w.Guard.Watches.Open(func() { ended.Store(true) }).Add(w.Guard.Checker, &caller, auth.Topic("t"), auth.Sub)
	return ended
}

// withFile adds a file of RocketMQ 4 accounts to keys.
func withFile(t *testing.T, text string, keys fake.Keys) fake.Keys {
	keys["aclEnable"], keys["rocketmqHome"], keys["aclFilePath"] = "true", t.TempDir(), "acl.yml"
	check.NoError(t, os.WriteFile(filepath.Join(keys["rocketmqHome"], "acl.yml"), []byte(text), 0o600))
	return keys
}

func TestNewRefusesKeysThatGiveNoUsers(t *testing.T) {
	for _, c := range []struct {
		keys fake.Keys
		want string
	}{
		{nil, "<nil>"},
		{fake.Guarded(nil), "<nil>"},
		{withFile(t, plainUser, fake.Keys{}), "<nil>"},
		{fake.Guarded(fake.Keys{ownKey: "", "initAuthenticationUser": `{"username":"u","password":"p"}`}), "<nil>"},
		{fake.Guarded(fake.Keys{ownKey: ""}), "the proxy needs " + ownKey},
		{fake.Keys{ownKey: "{"}, ownKey + " or initAuthenticationUser"},
		{withFile(t, "", fake.Keys{}), "cannot start without valid ACL files, because of aclEnable"},
	} {
		_, err := guard.New(fake.Config(c.keys), zap.NewNop())
		check.Equal(t, fmt.Sprint(c.keys, err), strings.HasPrefix(fmt.Sprint(err), c.want), true)
	}
}

func TestAProxyWithoutChecksSignsAsItsClients(t *testing.T) {
	fake.Run(t, fake.Keys{ownKey: fake.Guarded(nil)[ownKey]}, func(w *fake.World) {
		w.A.One(code.AuthListUser, "AccessKey=inner")
		check.Equal(w, "identifies", w.Guard.Identifies() && !w.Guard.Enabled(), true)
		caller := auth.Caller{User: check.Must(w.Guard.User("owner")), Verified: true}
		check.Equal(w, "signer", w.Guard.SignerFor(&caller, false), caller.User.Credentials())
	})
}

func TestUsersAreNotCopiedWithoutCredentials(t *testing.T) {
	for _, keys := range []fake.Keys{{}, withFile(t, withAdmin, fake.Keys{})} {
		fake.Run(t, keys, func(w *fake.World) {
			w.Takes(0, func() { check.Equal(w, "outdated", w.Guard.Outdated(w.Context(), guard.Version{}), false) })
			check.Equal(w, "owner", check.Must(w.Guard.User("owner")), nil)
			w.A.Count(code.AuthListUser, 0)
		})
	}
}

func TestARevocationArrivesWithinASecond(t *testing.T) {
	fake.Run(t, fake.Guarded(nil), func(w *fake.World) {
		w.A.One(code.AuthListUser, "AccessKey=inner")
		check.Equal(w, "a foreign topic", mayRead(w, "owner", "other"), false)
		owner, reader := watch(w, "owner"), watch(w, "reader")
		w.SetUsers("reader Sub Topic:t", "owner Pub Topic:t")
		w.Pass(time.Second - 1)
		check.Equal(w, "before the reload", mayRead(w, "owner", "t"), true)
		w.Pass(1)
		check.Equal(w, "after the reload", mayRead(w, "owner", "t"), false)
		check.Equal(w, "ended", fmt.Sprint(owner.Load(), reader.Load()), "true false")
	})
}

func TestARefusalReloadsAtMostTenTimesASecond(t *testing.T) {
	fake.Run(t, fake.Guarded(nil), func(w *fake.World) {
		version := w.Guard.Version()
		w.Takes(100*ms, func() { check.Equal(w, "outdated", w.Guard.Outdated(w.Context(), version), false) })
		w.SetUsers("new Sub Topic:t")
		w.Takes(100*ms, func() { check.Equal(w, "outdated", w.Guard.Outdated(w.Context(), version), true) })
		check.Equal(w, "granted", mayRead(w, "new", "t"), true)

		w.A.On(code.AuthListUser, fake.Hold)
		w.Takes(ms, func() { w.Guard.Outdated(w.Within(ms), version) })
		w.Takes(2*time.Second, func() { w.Guard.Outdated(w.Context(), version) })
	})
}

func TestAProxyThatIsCutOffDropsItsUsers(t *testing.T) {
	fake.Run(t, fake.Guarded(nil), func(w *fake.World) {
		w.Pass(time.Minute)
		for outage := 1; outage <= 2; outage++ {
			ended := watch(w, "owner")
			w.A.On(code.AuthListUser, fake.Refuse(code.SystemError))
			w.B.On(code.AuthListACL, fake.Refuse(code.SystemError))
			w.Pass(2 * time.Second)
			check.Equal(w, "early warnings", w.Logged("cannot read the users"), outage-1)
			w.Pass(auth.Lease - 2*time.Second)
			check.Equal(w, "warnings", w.Logged("cannot read the users"), outage)
			check.Equal(w, "let in at the end of the lease", mayRead(w, "owner", "t") && !ended.Load(), true)
			w.Pass(time.Second)
			_, err := login(w, fake.Login("owner"))
			check.Equal(w, "refused a second later", upstream.HasCode(err, code.ServiceNotAvailable), true)
			check.Equal(w, "connection ended", ended.Load(), true)
			w.B.SetUsers(fake.DefaultUsers...)
			w.Pass(time.Second)
		}
	})
}

func TestTheFirstBrokerThatKnowsAUserCounts(t *testing.T) {
	fake.Run(t, fake.Guarded(nil), func(w *fake.World) {
		w.A.SetUsers("both Sub Topic:a")
		w.B.SetUsers("both Sub Topic:b", "second Sub Topic:b")
		w.Pass(time.Second)
		check.Equal(w, "rights",
			fmt.Sprint(mayRead(w, "both", "a"), mayRead(w, "both", "b"), mayRead(w, "second", "b")), "true false true")
		w.A.On(code.AuthListUser, fake.Answer(nil, ""))
		w.A.On(code.AuthListACL, fake.Answer(nil, ""))
		w.Pass(time.Second)
		check.Equal(w, "beside a new broker", mayRead(w, "both", "b"), true)
	})
}

func TestAUserWithALostPasswordLocksOutNoOther(t *testing.T) {
	fake.Run(t, fake.Guarded(nil), func(w *fake.World) {
		const users = `[{"username":"lost"},{"username":"new","password":"pw","userType":"Super"}]`
		w.A.On(code.AuthListUser, fake.Answer(nil, users))
		w.Pass(time.Minute)
		check.Equal(w, "let in", mayRead(w, "new", "t"), true)
	})
}

func TestAFaultyListConfirmsNothing(t *testing.T) {
	for _, c := range []struct {
		rc   code.Request
		text string
	}{
		{code.AuthListUser, `[{`},
		{code.AuthListACL, `[{`},
		{code.AuthListUser, `[{"username":"u","password":"` + conf.Mask + `"}]`},
		{code.AuthListUser, `[{"username":"u"}]`},
		{code.AuthListUser, `[{"username":"u","password":"pw","userType":"King"}]`},
		{code.AuthListACL, `[{"subject":"User:u","policies":[{"entries":[{"actions":["Fly"],"resource":"*"}]}]}]`},
	} {
		fake.Run(t, fake.Guarded(nil), func(w *fake.World) {
			version := w.Guard.Version()
			w.A.On(c.rc, fake.Answer(nil, c.text))
			w.Pass(auth.Lease)
			check.Equal(w, "the users stay after "+c.text, w.Guard.Version(), version)
			w.Pass(time.Second)
			check.Equal(w, "let in after "+c.text, mayRead(w, "owner", "t"), false)
		})
	}
}

func TestAChangedFileEndsConnections(t *testing.T) {
	keys := withFile(t, plainUser, fake.Keys{})
	fake.Run(t, keys, func(w *fake.World) {
		ended, denied := watch(w, "filed"), strings.Replace(plainUser, "SUB", "DENY", 1)
		check.Equal(w, "ended early", ended.Load(), false)
		check.NoError(w, os.WriteFile(filepath.Join(keys["rocketmqHome"], "acl.yml"), []byte(denied), 0o600))
		w.Pass(2 * time.Second)
		check.Equal(w, "ended", ended.Load(), true)
	})
}

func TestWhoSignsForAClient(t *testing.T) {
	const listed = "globalWhiteRemoteAddresses: [" + fake.ClientHost + "]\n"
	forged := auth.Credentials{AccessKey: "owner", SecretKey: "wrong"}
	for name, c := range map[string]struct {
		keys         fake.Keys
		client, want auth.Credentials
	}{
		"a user":            {fake.Guarded(nil), fake.Login("owner"), fake.Login("owner")},
		"rules by address":  {fake.Guarded(nil), fake.Login("local"), fake.Login("inner")},
		"an exempt request": {fake.Guarded(fake.Keys{"authenticationWhitelist": "m"}), forged, fake.Login("inner")},
		"no authentication": {
			fake.Guarded(fake.Keys{"authenticationEnabled": "false"}), forged, auth.Credentials{AccessKey: "owner"},
		},
		"no authorization": {
			fake.Guarded(fake.Keys{"authorizationEnabled": "false"}), fake.Login("local"), fake.Login("local"),
		},
		"a listed address": {
			withFile(t, listed+withAdmin, fake.Guarded(nil)), fake.Login("owner"), fake.Login("inner"),
		},
		"a file and own keys":  {withFile(t, withAdmin, fake.Guarded(nil)), fake.Login("filed"), fake.Login("inner")},
		"a file with an admin": {withFile(t, withAdmin, fake.Keys{}), fake.Login("filed"), fake.Login("admin")},
		"a file alone":         {withFile(t, plainUser, fake.Keys{}), fake.Login("filed"), fake.Login("filed")},
	} {
		fake.Run(t, c.keys, func(w *fake.World) {
			w.SetUsers("owner Sub Topic:t", "local Sub Topic:t@"+fake.ClientHost, "filed Sub Topic:t")
			w.Pass(time.Second)
			caller := check.Must(login(w, c.client))
			check.Equal(w, name, w.Guard.SignerFor(&caller, false), c.want)
		})
	}
}

func TestTheToolsFileSignsForAllClients(t *testing.T) {
	home := t.TempDir()
	check.NoError(t, os.Mkdir(filepath.Join(home, "conf"), 0o700))
	check.NoError(t, os.WriteFile(filepath.Join(home, "conf/tools.yml"), []byte("accessKey: a\nsecretKey: s\n"), 0o600))
	keys := func() fake.Keys { return fake.Keys{"rocketmqHome": home, "enableAclRpcHookForClusterMode": "true"} }
	g := check.Must(guard.New(fake.Config(keys()), zap.NewNop()))
	check.Equal(t, "signer", g.SignerFor(&auth.Caller{}, false), auth.Credentials{AccessKey: "a", SecretKey: "s"})
	g = check.Must(guard.New(fake.Config(fake.Guarded(keys())), zap.NewNop()))
	check.Equal(t, "the signer of a proxy that checks", g.SignerFor(&auth.Caller{}, false).AccessKey, "inner")
}

func TestTheWaitForTheFirstUsersIsBounded(t *testing.T) {
	fake.Run(t, fake.Guarded(nil), func(w *fake.World) {
		w.Takes(0, func() { w.Guard.AwaitUsers(w.Context()) })
		w.A.On(code.AuthListUser, fake.Refuse(code.NoPermission))
		w.B.On(code.AuthListUser, fake.Refuse(code.NoPermission))
		w.Pass(time.Minute)
		w.Takes(3*time.Second, func() { w.Guard.AwaitUsers(w.Context()) })
	})
	fake.Run(t, nil, func(w *fake.World) { w.Takes(0, func() { w.Guard.AwaitUsers(w.Context()) }) })
}

func TestTroubleEndsAsSoonAsABrokerListsTheUsers(t *testing.T) {
	fake.Run(t, fake.Guarded(nil), func(w *fake.World) {
		w.A.On(code.AuthListUser, fake.Refuse(code.NoPermission))
		w.B.On(code.AuthListUser, fake.Refuse(code.NoPermission))
		w.Pass(time.Minute)
		check.Equal(t, "trouble", w.Guard.Trouble(w.Context()) != nil, true)
		w.A.On(code.AuthListUser, fake.Answer(nil, ""))
		check.NoError(t, w.Guard.Trouble(w.Context()))
	})
}

func TestAMemberSignsAsEveryCallerThatTheBrokersKnow(t *testing.T) {
	const listed = "globalWhiteRemoteAddresses: [" + fake.ClientHost + "]\n"
	for name, c := range map[string]struct {
		keys               fake.Keys
		known, user, signs string
	}{
		"rules by address":          {fake.Guarded(nil), "local Sub Topic:t@" + fake.ClientHost, "local", "local"},
		"a file that brokers have":  {withFile(t, withAdmin, fake.Guarded(nil)), "filed Sub Topic:t", "filed", "filed"},
		"a file of the proxy alone": {withFile(t, withAdmin, fake.Guarded(nil)), "owner Sub Topic:t", "filed", "inner"},
		"no list of users":          {withFile(t, withAdmin, fake.Keys{}), "filed Sub Topic:t", "filed", "admin"},
		"a listed address": {
			withFile(t, listed+withAdmin, fake.Guarded(nil)), "owner Sub Topic:t", "owner", "inner",
		},
	} {
		fake.Run(t, c.keys, func(w *fake.World) {
			w.SetUsers(c.known)
			w.Pass(time.Second)
			caller := check.Must(login(w, fake.Login(c.user)))
			check.Equal(w, name, w.Guard.SignerFor(&caller, true), fake.Login(c.signs))
		})
	}
}
