package auth

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/header"
)

var local = netip.MustParseAddr("10.0.0.1")

func received(t testing.TB, h header.Appender, payload string) *remoting.Command {
	c := new(remoting.Command)
	if err := c.Parse(remoting.AppendCommand(nil, &remoting.Command{Code: 310}, h, []byte(payload))[4:]); err != nil {
		t.Fatal(err)
	}
	return c
}

func plus(h header.Appender, key, value string) fields {
	list, _ := flatten(h)
	return append(list, field{[]byte(key), []byte(value)})
}

func TestSignatures(t *testing.T) {
	const payload = `{"password":"pw","userType":"Normal","username":"other"}`
	admin, secret := Credentials{"admin", "admin-secret"}, NewSecret("admin-secret")
	signed := admin.Sign(plus(nil, "username", "other"), []byte(payload))
	if got := Field(received(t, signed, ""), signatureField); got != "JWbWru3wdtlpv/LjBXx3gKeKykw=" {
		t.Errorf("the signature %s is not that of the Java client", got)
	}
	for added, want := range map[string]bool{
		"castorHop": true, "castorPollSlice": true, "_UNIQUE_KEY_QUERY": true, "SecurityToken": true,
		"topic": false, "username": false, "AccessKey": false, "Signature": false,
	} {
		if secret.Signed(received(t, plus(signed, added, "x"), payload)) != want {
			t.Errorf("with %s added, want valid = %t", added, want)
		}
	}
	if secret.Signed(received(t, signed, payload+" ")) || NewSecret("").Signed(received(t, signed, payload)) {
		t.Error("another body or an empty secret was accepted")
	}
}

// policyOf reads rules of the form "type decision action resource [source...]".
func policyOf(t testing.TB, lines ...string) *Policy {
	var policies []body.PolicyInfo
	for _, line := range lines {
		w := strings.Fields(line)
		e := body.PolicyEntryInfo{Decision: w[1], Actions: w[2:3], Resource: w[3], SourceIps: w[4:]}
		policies = append(policies, body.PolicyInfo{PolicyType: w[0], Entries: []body.PolicyEntryInfo{e}})
	}
	rules, err := ParseRules(policies)
	if err != nil {
		t.Fatal(err)
	}
	return new(Policy).With(rules)
}

func TestPrecedence(t *testing.T) {
	order := []string{
		"Custom Deny Pub Topic:abc 10.0.0.0/8", "Custom Allow All Topic:abc", "Custom Deny Pub Topic:ab*",
		"Custom Allow Pub Topic:a*", "Custom Deny Pub Topic:*", "Custom Allow Pub *", "Default Deny Pub Topic:abc",
		"Default Allow Pub *",
	}
	lines := []string{"Custom Allow Sub Topic:abc", "Custom Allow Pub Group:abc", "Custom Allow Pub Topic:abc ::1"}
	if r := policyOf(t, lines...).Decide(Topic("abc"), Pub, local); r != nil {
		t.Errorf("decided by %s", r)
	}
	for i := len(order) - 1; i >= 0; i-- {
		lines = append(lines, order[i])
		p := policyOf(t, lines...)
		if r := p.Decide(Topic("abc"), Pub, local); r != p.rules[len(lines)-1] {
			t.Errorf("decided by %v, want %s", r, order[i])
		}
	}
	if !policyOf(t, lines...).Decide(Topic("abc"), Describe, local).Allows() {
		t.Error("a consumer that may not publish cannot describe its topic")
	}
}

func checkerOf(t testing.TB, p *Policy, log *zap.Logger) *Checker {
	users := map[string]*User{
		"app": {Name: "app", Secret: NewSecret("hunter2"), Policy: p},
		"off": {Name: "off", Secret: NewSecret("hunter2"), Super: true, Disabled: true},
	}
	c, err := NewChecker(Options{
		Config: conf.Auth{AuthenticationEnabled: true, AuthorizationEnabled: true}, Clock: stoppedClock{}, Log: log,
		Lookup: func(name string) (*User, error) { return users[name], nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

type stoppedClock struct{ clock.Real }

func (stoppedClock) NowMs() int64 { return 1000 }

func TestRefusalsAreAuditedWithoutSecrets(t *testing.T) {
	core, logs := observer.New(zap.InfoLevel)
	c := checkerOf(t, policyOf(t, "Custom Deny Pub Topic:T*"), zap.New(core))
	for credentials, want := range map[Credentials]string{
		{}: "cannot be null", {"eve", "x"}: "not found", {"off", "hunter2"}: "disabled",
		{"app", "x"}: "check signature failed", {"app", "hunter2"}: "Topic:T1 from 10.0.0.1, the decision is deny",
	} {
		caller, err := c.AuthenticateGRPC("Send", ParseGRPCSignature(credentials.SignGRPC("date"), "date"), local)
		if err == nil {
			err = c.Authorize(&caller, Topic("T1"), Pub)
		}
		line := fmt.Sprint(logs.All()[logs.Len()-1].ContextMap())
		if err == nil || !strings.Contains(line, want) || strings.Contains(line, "hunter2") {
			t.Errorf("%s: %v, logged as %s", credentials, err, line)
		}
	}
	for range 1000 {
		_, _ = c.AuthenticateGRPC("Send", ParseGRPCSignature("", ""), local)
	}
	flooded := logs.Len()
	if flooded != refusalsPerSecond+1 || c.Audit.Unauthenticated.Load() != 1004 {
		t.Errorf("%d lines for %d refusals", flooded, c.Audit.Unauthenticated.Load())
	}
	_, _ = c.AuthenticateGRPC("Send", ParseGRPCSignature("", ""), netip.MustParseAddr("10.0.0.2"))
	if logs.Len() != flooded+1 {
		t.Error("the refusals of one address hide that of another")
	}
	e, err := c.Explain(Question{Subject: "User:app", Resource: "Topic:T1", Action: "pub"})
	if err != nil || e != (Explanation{false, "Custom rule: Deny Pub on Topic:T*"}) {
		t.Errorf("explained as %v, %v", e, err)
	}
}

func TestAddressPatterns(t *testing.T) {
	for pattern, addrs := range map[string][2]string{ // One address inside, and one outside.
		"*": {"::1", ""}, "10.0.0.1": {"10.0.0.1", "10.0.0.10"}, "10.0.*": {"10.0.9.9", "10.1.0.0"},
		"10.0.1-9.*": {"10.0.9.255", "10.0.10.0"}, "10.0.0.{1,3}": {"10.0.0.3", "10.0.0.2"},
		"10.0.0.1, 10.0.0.5": {"10.0.0.5", "10.0.0.2"}, "fd00:1:*": {"fd00:1:2::3", "10.0.0.1"},
	} {
		list, err := parseAddresses(pattern)
		outside, _ := netip.ParseAddr(addrs[1])
		if err != nil || !list.contains(netip.MustParseAddr(addrs[0])) || list.contains(outside) {
			t.Errorf("%s: %v, %v", pattern, list, err)
		}
	}
	for _, pattern := range []string{"10.*.0.1", "10.0.0", "10.0.0.9-1", "host", "10.0.0.{}"} {
		if _, err := parseAddresses(pattern); err == nil {
			t.Errorf("%s was accepted", pattern)
		}
	}
}

const plainSample = `accounts:
  - accessKey: app
    secretKey: 0012345
    whiteRemoteAddress:
    defaultTopicPerm: SUB
    topicPerms: [A=DENY, B=PUB, "C = PUB | SUB", "*=PUB"]
    groupPerms: [G=SUB]
dataVersion: [{counter: 1}]
`

func TestPlainAccounts(t *testing.T) {
	rules := plainRules{users: map[string]*User{}}
	if err := rules.add("f", []byte("\ufeff"+strings.ReplaceAll(plainSample, "\n", "\r\n"))); err != nil {
		t.Fatal(err)
	}
	u := rules.users["app"]
	if u.Secret.Reveal() != "0012345" {
		t.Errorf("the secret was read as %q", u.Secret.Reveal())
	}
	for topic, want := range map[string]Action{
		"A": 0, "B": Pub, "C": Pub | Sub, "D": Sub, "%RETRY%G": Sub, "%RETRY%H": 0, rocketmq.TraceTopic: Pub | Sub,
	} {
		for _, action := range []Action{Pub, Sub, Sub | Get, Delete} {
			if got := u.Policy.Decide(Topic(topic), action, local).Allows(); got != (want&action != 0) {
				t.Errorf("%s on %s: allowed = %t", action, topic, got)
			}
		}
	}
	for _, text := range []string{
		"accounts: [hunter2]", "accounts: [{secretKey: *hunter2}]", "accounts: [{secretKey:hunter2}]",
		"accounts: [{accessKey: a}]", strings.Replace(plainSample, "topicPerms", "topicPerm", 1),
		plainSample + "---\n" + plainSample,
	} {
		if err := rules.add("f", []byte(text)); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// FuzzPlainFile checks that every accepted account can be migrated to a stored user.
func FuzzPlainFile(f *testing.F) {
	f.Add(plainSample + "globalWhiteRemoteAddresses: ['10.0.1-9.*', '::{1,2}']")
	f.Fuzz(func(t *testing.T, text string) {
		parseAuthorization(text)
		rules := plainRules{users: map[string]*User{}}
		_ = rules.add("f", []byte(text))
		for _, u := range rules.users {
			if parsed, err := ParseRules(u.Policy.Info()); err != nil || len(parsed) != u.Policy.Len() {
				t.Errorf("%d of %d rules were read back: %v", len(parsed), u.Policy.Len(), err)
			}
		}
	})
}

func BenchmarkAdmitSend(b *testing.B) {
	payload := strings.Repeat("x", 1024)
	h := &header.SendMessageRequestV2{ProducerGroup: "P", Topic: "team7-orders"}
	cmd := received(b, Credentials{"app", "hunter2"}.Sign(h, []byte(payload)), payload)
	for _, count := range []int{10, 10_000} {
		var lines []string
		for i := range count {
			lines = append(lines, fmt.Sprintf("Custom Allow Pub Topic:team%d-*", i))
		}
		c := checkerOf(b, policyOf(b, lines...), zap.NewNop())
		b.Run(fmt.Sprintf("rules=%d", count), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if caller, err := c.Authenticate(cmd, local); err != nil || !c.Allows(&caller, Topic(h.Topic), Pub) {
					b.Fatal("refused: ", err)
				}
			}
		})
	}
}
