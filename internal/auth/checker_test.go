package auth

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/probe"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	aclPath = "/home/conf/plain_acl.yml"
	aclText = `globalWhiteRemoteAddresses: [10.0.9.*]
accounts: [{accessKey: filed, secretKey: pw, whiteRemoteAddress: 10.0.8.*, topicPerms: [T=PUB]}]`
)

var (
	both            = conf.Auth{AuthenticationEnabled: true, AuthorizationEnabled: true}
	withFiles       = conf.Auth{AclEnable: true}
	errLookup       = errors.New("the users are unknown")
	whiteForAll     = netip.MustParseAddr("10.0.9.1")
	whiteForAccount = netip.MustParseAddr("10.0.8.1")
)

// fixture is a checker whose users all have the password "pw".
type fixture struct {
	*Checker
	users     map[string]*User
	lookupErr error
	clock     *clock.Manual
	fs        *vfs.Mem
	logs      *observer.ObservedLogs
}

func newFixture(t *testing.T, cfg conf.Auth) *fixture {
	policy := policyOf(t, "Custom Allow Pub Topic:T", "Custom Deny Pub Topic:D", "Custom Allow Pub Topic:N 10.0.0.0/24")
	f := &fixture{clock: clock.NewManual(time.UnixMilli(5000)), fs: filesOf(t, aclPath, aclText)}
	f.users = map[string]*User{
		"app":  {Name: "app", Secret: NewSecret("pw"), Policy: policy},
		"root": {Name: "root", Secret: NewSecret("pw"), Super: true},
		"off":  {Name: "off", Secret: NewSecret("pw"), Super: true, Disabled: true, Policy: policy},
		"lost": {Name: "lost"},
	}
	core, logs := observer.New(zap.InfoLevel)
	cfg.AclFilePath = "conf/plain_acl.yml"
	f.logs, f.Checker = logs, check.Must(NewChecker(Options{
		Config: cfg, Home: "/home", FS: f.fs, Clock: f.clock, Log: zap.New(core),
		Lookup: func(name string) (*User, error) { return f.users[name], f.lookupErr },
	}))
	return f
}

func (f *fixture) call(name, password string, source netip.Addr) (Caller, error) {
	return f.AuthenticateGRPC("Send", ParseGRPCSignature(Credentials{name, password}.SignGRPC("now"), "now"), source)
}

func (f *fixture) caller(name string) *Caller {
	caller := check.Must(f.call(name, "pw", local))
	return &caller
}

func (f *fixture) logged(text string) int { return f.logs.FilterMessageSnippet(text).Len() }

// expectError checks that err contains the text, or is nil if the text is empty.
func expectError(t *testing.T, err error, text string) {
	t.Helper()
	if (err == nil) != (text == "") || err != nil && !strings.Contains(err.Error(), text) {
		t.Errorf("got the error %v, want %q", err, text)
	}
}

func TestSettings(t *testing.T) {
	for _, c := range []struct {
		cfg                    conf.Auth
		enabled, authenticates bool
		warnings               int
	}{
		{conf.Auth{}, false, false, 0}, {both, true, true, 0}, {withFiles, true, true, 0},
		{conf.Auth{AuthenticationEnabled: true}, true, true, 0},
		{conf.Auth{AuthorizationEnabled: true}, true, false, 1},
	} {
		f := newFixture(t, c.cfg)
		check.Equal(t, "enabled", f.Enabled(), c.enabled)
		check.Equal(t, "authenticates", f.Authenticates(), c.authenticates)
		check.Equal(t, "warnings", f.logs.FilterLevelExact(zap.WarnLevel).Len(), c.warnings)
		check.Equal(t, "names the files", f.logs.FilterMessage("ACL files read").Len() == 1, c.cfg.AclEnable)
	}
	_, err := NewChecker(Options{
		Config: withFiles, Home: "/home", FS: filesOf(t), Clock: clock.Real{}, Log: zap.NewNop(),
	})
	expectError(t, err, "aclEnable: this server has no ACL file")
}

func TestAuthentication(t *testing.T) {
	exempt := func(list string) conf.Auth {
		return conf.Auth{AuthenticationEnabled: true, AuthenticationWhitelist: list}
	}
	for _, c := range []struct {
		cfg            conf.Auth
		name, password string
		source         netip.Addr
		verified       bool
		refusal        string
	}{
		{both, "app", "pw", local, true, ""},
		{both, "app", "other", local, false, "NO_PERMISSION: check signature failed."},
		{both, "", "", local, false, "username cannot be null."},
		{both, "filed", "pw", local, false, "User:filed is not found."},
		{both, "off", "pw", local, false, "User:off is disabled."},
		{both, "lost", "", local, false, "check signature failed."},
		{conf.Auth{}, "app", "other", local, false, ""},
		{exempt("11, 310,Send"), "", "", local, false, ""},
		{exempt("11,Receive"), "", "", local, false, "cannot be null"},
		{withFiles, "filed", "pw", local, true, ""},
		{withFiles, "filed", "other", local, false, "check signature failed."},
		{withFiles, "filed", "other", whiteForAccount, false, ""},
		{withFiles, "app", "other", whiteForAccount, false, "check signature failed."},
		{withFiles, "", "", whiteForAll, false, ""},
		{withFiles, "", "", netip.MustParseAddr("::ffff:10.0.9.1"), false, ""},
	} {
		f := newFixture(t, c.cfg)
		cmd := received(t, Credentials{c.name, c.password}.Sign(nil, []byte("x")), "x")
		caller, err := f.Authenticate(cmd, c.source)
		expectError(t, err, c.refusal)
		check.Equal(t, "verified", caller.Verified, c.verified)
		caller, err = f.call(c.name, c.password, c.source)
		expectError(t, err, c.refusal)
		check.Equal(t, "verified over gRPC", caller.Verified, c.verified)
		check.Equal(t, "refusals are counted", f.Audit.Unauthenticated.Load() == 2, c.refusal != "")
	}

	f := newFixture(t, both)
	_, err := f.AuthenticateGRPC("Send", ParseGRPCSignature(Credentials{"app", "pw"}.SignGRPC(""), ""), local)
	expectError(t, err, "check signature failed")
	_, err = f.AuthenticateGRPC("Send",
		ParseGRPCSignature(Credentials{"app/region", "pw"}.SignGRPC("now"), "now"), local)
	expectError(t, err, "")
	_, err = f.AuthenticateGRPC("Send", ParseGRPCSignature(Credentials{"app", "pw"}.SignGRPC("now")+"z", "now"), local)
	expectError(t, err, "check signature failed")
	f.lookupErr = errLookup
	for name, want := range map[string]error{
		"": nil, strings.Repeat("n", maxNameLen): errLookup, strings.Repeat("n", maxNameLen+1): nil,
	} {
		_, err = f.User(name)
		check.Equal(t, "error of the lookup", err, want)
	}
	_, err = f.call("nobody", "pw", local)
	check.Equal(t, "error without users", err, errLookup)
}

func TestAuthorization(t *testing.T) {
	unsigned := conf.Auth{AuthorizationEnabled: true}
	exempt := conf.Auth{AuthorizationEnabled: true, AuthorizationWhitelist: "Send"}
	const noRule, denied, noSignature = "no matched policies.", "the decision is deny.", "needs a user's signature"
	for _, c := range []struct {
		cfg                   conf.Auth
		name, password, topic string
		source                netip.Addr
		plain, signed         string // the refusals of Authorize and AuthorizeSigned
	}{
		{both, "app", "pw", "T", local, "", ""},
		{both, "app", "pw", "D", local, denied, denied},
		{both, "app", "pw", "X", local, "User:app has no permission to access Topic:X from 10.0.0.1, no", noRule},
		{both, "app", "pw", "N", local, "", ""},
		{both, "app", "pw", "N", whiteForAll, noRule, noRule},
		{both, "root", "pw", "X", local, "", ""},
		{conf.Auth{}, "app", "pw", "X", local, "", noRule},
		{conf.Auth{}, "root", "other", "X", local, "", noSignature},
		{exempt, "app", "pw", "X", local, "", noRule},
		{unsigned, "", "", "T", local, noRule, noSignature},
		{unsigned, "off", "pw", "T", local, noRule, noSignature},
		{withFiles, "", "", "X", whiteForAll, "", noSignature},
		{withFiles, "filed", "pw", "X", local, denied, denied},
	} {
		f := newFixture(t, c.cfg)
		caller := check.Must(f.call(c.name, c.password, c.source))
		expectError(t, f.Authorize(&caller, Topic(c.topic), Pub), c.plain)
		check.Equal(t, "refusal is counted", f.Audit.Unauthorized.Load() == 1, c.plain != "")
		expectError(t, f.AuthorizeSigned(&caller, Topic(c.topic), Pub), c.signed)
		check.Equal(t, "super", caller.IsSuper(), c.name == "root" && c.password == "pw")
	}
}

func TestDeniedProbeIsLoggedButNotCounted(t *testing.T) {
	f := newFixture(t, both)
	expectError(t, f.Authorize(f.caller("app"), Topic(probe.Topic), Pub), "no matched policies")
	expectError(t, f.Authorize(f.caller("app"), Group(probe.Group), Sub), "no matched policies")
	check.Equal(t, "logged", f.logs.FilterMessage("request refused").Len(), 2)
	check.Equal(t, "counted", f.Audit.Unauthorized.Load(), 0)
	expectError(t, f.Authorize(f.caller("app"), Topic(probe.Topic), Delete), "no matched policies")
	check.Equal(t, "counted for another action", f.Audit.Unauthorized.Load(), 1)
}

func TestExplain(t *testing.T) {
	const rule = "Custom rule: Allow Pub on Topic:"
	for _, c := range []struct {
		cfg                 conf.Auth
		name, topic, source string
		want                Explanation
	}{
		{both, "app", "T", "", Explanation{true, rule + "T"}},
		{both, "app", "N", "10.0.0.1", Explanation{true, rule + "N from 10.0.0.0/24"}},
		{both, "app", "N", "", Explanation{false, "no rule grants Pub on Topic:N to every address"}},
		{both, "app", "N", "10.0.1.1", Explanation{false, "no rule covers Pub on Topic:N from 10.0.1.1"}},
		{both, "root", "X", "", Explanation{true, "the user is a super user"}},
		{both, "off", "T", "", Explanation{false, "User:off is disabled."}},
		{both, "lost", "T", "", Explanation{false, "check signature failed."}},
		{conf.Auth{}, "app", "T", "", Explanation{true, "authorization is off; otherwise " + rule + "T"}},
		{conf.Auth{}, "app", "X", "", Explanation{true, "authorization is off"}},
		{withFiles, "app", "X", "10.0.9.1", Explanation{true, "the address is in globalWhiteRemoteAddresses"}},
		{withFiles, "filed", "T", "", Explanation{true, rule + "T, in " + aclPath}},
	} {
		got, err := newFixture(t, c.cfg).Explain(Question{"user:" + c.name, "Topic:" + c.topic, "Pub", c.source})
		check.NoError(t, err)
		check.Equal(t, "explanation", got, c.want)
	}
	f := newFixture(t, conf.Auth{})
	f.lookupErr = errLookup
	for q, want := range map[Question]string{
		{"Role:app", "Topic:T", "Pub", ""}:     "is not User:name",
		{"User:", "Topic:T", "Pub", ""}:        "is not User:name",
		{"User:app", "T", "Pub", ""}:           "is not Topic:name",
		{"User:app", "Topic:T", "Eat", ""}:     `the action "Eat"`,
		{"User:app", "Topic:T", "All", ""}:     `the action "All"`,
		{"User:app", "Topic:T", "Pub", "host"}: "not an IP address",
		{"User:app", "Topic:T", "Pub", ""}:     errLookup.Error(),
	} {
		_, err := f.Explain(q)
		expectError(t, err, want)
	}
}

func TestAuditCountsTheLinesThatItOmits(t *testing.T) {
	f := newFixture(t, both)
	caller := &Caller{Source: local, operation: operation{code: code.SendMessage}}
	refuse := func(n int) map[string]any {
		for range n {
			expectError(t, f.Refuse(caller, "no"), "NO_PERMISSION: no")
		}
		return f.logs.All()[f.logs.Len()-1].ContextMap()
	}
	check.Equal[any](t, "request", refuse(refusalsPerSecond + 2)["request"], "SEND_MESSAGE")
	f.clock.Advance(999 * time.Millisecond)
	check.Equal(t, "omitted at first", refuse(1)["omittedBefore"], nil)
	f.clock.Advance(time.Millisecond)
	check.Equal[any](t, "omitted", refuse(1)["omittedBefore"], int64(3))
	check.Equal(t, "omitted later", refuse(1)["omittedBefore"], nil)
	check.Equal(t, "lines", f.logs.Len(), refusalsPerSecond+2)

	f.logs.TakeAll()
	f.Audit.Changed(f.caller("app"), nil)
	f.Audit.Changed(f.caller("root"), errLookup)
	f.Audit.WarnOfSamplePasswords(f.users["app"], f.users["lost"], &User{Name: "new", Secret: NewSecret("12345678")})
	var got []any
	for _, line := range f.logs.All() {
		got = append(got, line.Message[:11], line.ContextMap()["user"], line.ContextMap()["request"])
	}
	expectPrinted(t, got, "[change made app Send change fail root Send a user has  new <nil>]")
}

func TestAGRPCSignatureIsComputedOnceForEachSecret(t *testing.T) {
	g, secret := ParseGRPCSignature(Credentials{"app", "pw"}.SignGRPC("now"), "now"), NewSecret("pw")
	check.Equal(t, "a user without a password", g.matches(nil), false)
	check.Equal(t, "the password", g.matches(secret), true)
	changed := NewSecret("new")
	check.Equal(t, "a changed password", g.matches(changed), false)
	check.Equal(t, "that password again", g.matches(changed), false)
	g.dateTime = "later" // A second computation would fail.
	check.Equal(t, "the first password again", g.matches(secret), true)
}

func TestAStatedOriginOnlyTakesRightsAway(t *testing.T) {
	const inside, outside = "10.0.0.1", "192.0.2.1"
	f := newFixture(t, conf.Auth{AclEnable: true, AuthenticationEnabled: true, AuthorizationEnabled: true})
	for _, c := range []struct {
		user, password, topic, source, origin string
		allowed                               bool
	}{
		{"app", "pw", "N", inside, "10.0.0.2", true},
		{"app", "pw", "N", inside, outside, false},
		{"app", "pw", "N", outside, inside, false},
		{"app", "pw", "N", inside, "unknown", false},
		{"app", "pw", "T", inside, "unknown", true},
		{"filed", "wrong", "T", whiteForAccount.String(), "10.0.8.2", true},
		{"filed", "wrong", "T", whiteForAccount.String(), outside, false},
		{"nobody", "pw", "D", whiteForAll.String(), "10.0.9.2", true},
		{"nobody", "pw", "D", whiteForAll.String(), outside, false},
		{"nobody", "pw", "D", outside, whiteForAll.String(), false},
	} {
		sign := Credentials{c.user, c.password}.Sign
		for from, h := range map[string]header.Appender{
			"a console": sign(plus(nil, rocketmq.OriginField, c.origin), nil),
			"a proxy":   plus(sign(nil, nil), rocketmq.HopOriginField, c.origin),
		} {
			caller, err := f.Authenticate(received(t, h, ""), netip.MustParseAddr(c.source))
			check.Equal(t, fmt.Sprint(from, c), err == nil && f.Allows(&caller, Topic(c.topic), Pub), c.allowed)
		}
	}
}

func TestOneStatedOriginDoesNotHideAnother(t *testing.T) {
	const inside, outside = "10.0.0.1", "192.0.2.1"
	f := newFixture(t, conf.Auth{AuthenticationEnabled: true, AuthorizationEnabled: true})
	for console, proxy := range map[string]string{inside: outside, outside: inside} {
		h := Credentials{"app", "pw"}.Sign(plus(nil, rocketmq.OriginField, console), nil)
		cmd := received(t, plus(h, rocketmq.HopOriginField, proxy), "")
		caller := check.Must(f.Authenticate(cmd, netip.MustParseAddr(inside)))
		check.Equal(t, "allowed with the browser at "+console, f.Allows(&caller, Topic("N"), Pub), false)
	}
}
