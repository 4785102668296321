package applycmd

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/static"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/remoting/body"
)

var (
	awkwardNames = []string{"true", "null", "0x10", "%", "|", "-", "1e3", "no", "007", "2026-01-01", "T", "t", "a|b%"}
	awkwardUsers = append([]string{"张三", "李四", "<<", "~", "a: b", "#x", `"q'`, "*", "a-b", "a_b", "😀", "a\u2028b"},
		awkwardNames...)
)

func pick[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

// some returns about a third of the names.
func some(r *rand.Rand, names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(string) bool { return r.IntN(3) > 0 })
}

// populate writes random settings.
func populate(f *fixture, r *rand.Rand) {
	want := map[string]map[adminclient.Key]any{"a": {}, "b": {}}
	topics := some(r, awkwardNames)
	for _, name := range topics {
		attributes := pick(r, nil, map[string]string{"message.type": "FIFO", "dedup.window.seconds": "060"},
			map[string]string{"cleanup.policy": "COMPACTION"}, map[string]string{"reserve.time": "2"})
		queues := map[string]int32{}
		for _, g := range pick(r, []string{"a"}, []string{"b"}, []string{"a", "b"}) {
			queues[g] = 1 + r.Int32N(3)
			want[g][adminclient.TopicKey(name)] = body.TopicConfig{
				TopicName: name, Attributes: attributes, WriteQueueNums: queues[g],
				ReadQueueNums: queues[g] + r.Int32N(2),
				Perm:          r.Int32N(8), Order: r.IntN(2) == 0, TopicSysFlag: r.Int32N(2),
				TopicFilterType: pick(r, "SINGLE_TAG", "MULTI_TAG"),
			}
		}
		if r.IntN(3) == 0 {
			list := adminclient.OrderList(queues)
			check.NoError(f.t, f.client.PutKV(f.t.Context(), adminclient.OrderNamespace, name, list))
		}
	}
	for _, name := range some(r, awkwardNames) {
		populateGroup(r, want, name, topics)
	}
	for _, name := range some(r, awkwardUsers) {
		populateUser(r, want, name)
	}
	for _, s := range f.client.ReadSettings(f.t.Context(), check.Must(f.client.Brokers(f.t.Context(), ""))) {
		check.NoError(f.t, f.client.WriteSettings(f.t.Context(), adminclient.Update{Have: s, Want: want[s.Name]}))
	}
	config := adminclient.NewTopic("Static")
	config.WriteQueueNums, config.Attributes = 1+r.Int32N(4), map[string]string{"message.type": "NORMAL"}
	check.Must(static.Create(f.t.Context(), f.client, config, []string{"a", "b"}))
}

func populateGroup(r *rand.Rand, want map[string]map[adminclient.Key]any, name string, topics []string) {
	c := defaultGroup(name)
	c.RetryMaxTimes, c.ConsumeMessageOrderly = pick[int32](r, 16, 0, -1), r.IntN(2) == 0
	c.Attributes = pick(r, nil, map[string]string{"member.protection": "false"})
	c.GroupRetryPolicy = pick(r, c.GroupRetryPolicy,
		body.GroupRetryPolicy{Type: body.RetryExponential,
			ExponentialRetryPolicy: &body.ExponentialRetryPolicy{Max: 9}},
		body.GroupRetryPolicy{Type: c.GroupRetryPolicy.Type, CustomizedRetryPolicy: &body.CustomizedRetryPolicy{
			Next: []int64{1, 2},
		}})
	c.SubscriptionDataSet = pick(r, nil, []body.SimpleSubscriptionData{{Topic: "T", Expression: "a || b\n"}})
	for _, g := range []string{"a", "b"} {
		c.ConsumeEnable, c.BrokerID = r.IntN(3) > 0, r.Int64N(2)
		want[g][groupKey(name)] = c
		for _, topic := range some(r, awkwardNames[:3]) {
			want[g][adminclient.Key{Kind: adminclient.KindBan, Name: name, Topic: topic}] =
				body.GroupForbidden{Group: name, Topic: topic}
		}
		for _, topic := range topics {
			if want[g][adminclient.TopicKey(topic)] != nil && r.IntN(2) == 0 {
				want[g][adminclient.Key{Kind: adminclient.KindMode, Name: name, Topic: topic}] =
					body.SetMessageRequestModeRequestBody{
						ConsumerGroup: name, Topic: topic, Mode: pick(r, body.ModePop, body.ModePull),
						PopShareQueueNum: r.Int32N(2),
					}
			}
		}
	}
}

func populateUser(r *rand.Rand, want map[string]map[adminclient.Key]any, name string) {
	values := map[adminclient.Key]any{userKey(name): body.UserInfo{
		Username: name, Password: "first-secret", UserType: pick(r, "Super", "Normal"),
		UserStatus: pick(r, "enable", "disable"),
	}}
	acl := body.AclInfo{Subject: rulesKey(name).Name}
	for range r.IntN(5) {
		acl.Policies = append(acl.Policies, body.PolicyInfo{
			PolicyType: pick(r, "Custom", "Default"), Entries: []body.PolicyEntryInfo{{
				Resource: pick(r, "*", "Topic:%*", "Group:null"), Decision: pick(r, "Allow", "Deny"),
				Actions:   pick(r, []string{"All"}, []string{"Sub", "Pub"}),
				SourceIps: pick(r, nil, []string{"::1", "10.0.0.0/8"}),
			}},
		})
		values[rulesKey(name)] = acl
	}
	if name != "*" && r.IntN(2) == 0 {
		values[adminclient.Key{Kind: adminclient.KindQuota, Name: acl.Subject}] = adminext.Quota{
			Subject: acl.Subject, Limits: map[string]int64{pick(r, adminext.QuotaKinds[:]...): 1 + r.Int64N(1<<62)},
		}
	}
	for key, value := range values {
		want["a"][key], want["b"][key] = value, value
	}
}

func TestExportSurvivesARoundTrip(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, nil)
		empty := f.export()
		seeds := uint64(5)
		if testing.Short() {
			seeds = 2
		}
		for seed := range seeds {
			t.Log("seed", seed)
			populate(f, rand.New(rand.NewPCG(seed, 0)))
			text := expect(t, f.export(), "!failed")
			f.apply(text, "-prune", unchanged, "!Not in the file")
			f.apply(expect(t, f.export("-json"), `{"`), "-prune", unchanged, "!Not in the file")
			f.apply(nothing, "-prune", applied)
			check.Equal(t, "the emptied cluster", f.export(), empty)
			f.apply(text, "", applied)
			check.Equal(t, "the second export", f.export(), text)
			f.apply(nothing, "-prune", applied)
		}
	})
}

func TestEachUserGetsItsOwnVariable(t *testing.T) {
	users, seen := map[string]user{}, map[string]bool{}
	for _, name := range awkwardUsers {
		users[name] = user{}
	}
	nameVariables(users)
	for name, u := range users {
		if seen[u.PasswordEnv] || !variableName.MatchString(u.PasswordEnv) {
			t.Errorf("%q has the variable %q", name, u.PasswordEnv)
		}
		seen[u.PasswordEnv] = true
	}
}
