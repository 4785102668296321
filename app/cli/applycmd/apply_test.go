package applycmd

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/body"
)

const (
	applied   = "is applied."
	unchanged = "needs no change."
	nothing   = "topics: {}\nconsumerGroups: {}\nusers: {}\nquotas: {}\n"
)

const sample = `
topics:
  Orders: {queues: 2, order: true, attributes: {message.type: FIFO}}
  Audit:
    placement:
      b: {queues: 1}
consumerGroups:
  billing:
    retryMaxTimes: 5
    readBans: [Audit]
    requestModes:
      Orders: {mode: POP}
users:
  shop:
    passwordEnv: PW
    rules:
      - {resource: "topic:Orders", actions: [sub, pub], decision: allow}
quotas:
  user:shop: {messagesIn: 100}
`

const sampleExport = `topics:
  Audit:
    placement:
      b: {queues: 1, perm: 6, order: false}
  Orders:
    attributes:
      message.type: FIFO
    placement:
      a: {queues: 2, perm: 6, order: true}
      b: {queues: 2, perm: 6, order: true}
    orderList: "a:2;b:2"
consumerGroups:
  billing:
    retryMaxTimes: 5
    readBans: [Audit]
    requestModes:
      Orders: {mode: POP}
users:
  inner:
    passwordEnv: CASTOR_PASSWORD_INNER
    super: true
  root:
    passwordEnv: CASTOR_PASSWORD_ROOT
    super: true
  shop:
    passwordEnv: CASTOR_PASSWORD_SHOP
    rules:
      - {resource: "Topic:Orders", actions: [Pub, Sub], decision: Allow}
quotas:
  "User:shop":
    messagesIn: 100
`

func TestApplyAsksAndCanBeRepeated(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, nil)
		empty, path := f.export(), f.save("c.yaml", sample)
		f.apply(sample, "-dry-run", `+ topic "Audit": readQueueNums 1, writeQueueNums 1 (on b)`, `+ user "shop"`,
			"dry run")
		expect(t, f.run(ApplyCommand, "no\n", "-f", path), "Changes in", "failed: nothing was changed")
		expect(t, f.run(ApplyCommand, "", "-f", path), "failed: nothing was changed")
		check.Equal(t, "the cluster", f.export(), empty)
		expect(t, f.run(ApplyCommand, "yes\n", "-f", path), applied)
		f.apply(sample, "-prune", unchanged)

		check.NoError(t, f.client.PutGroup(t.Context(), f.brokers["a"].Addr, new(defaultGroup("castor-mirror-X-T"))))
		check.NoError(t, f.client.PutTopic(t.Context(), f.brokers["a"].Addr, new(adminclient.NewTopic("%DLQ%billing"))))
		check.Equal(t, "the export", f.export(), sampleExport)
		check.Equal(t, "the output with -o", f.export("-o", path), "")
		check.Equal(t, "the file", string(check.Must(os.ReadFile(path))), sampleExport)
		expect(t, f.export("-o", f.dir), "no regular file")
		f.apply(sampleExport, "-prune", unchanged)
		f.apply("topics: {Audit: {perm: 4}}", "", `~ topic "Audit": perm 6 -> 4 (on b)`, "!+ topic", applied)
		f.apply("topics: {Audit: {attributes: {reserve.time: 7}}}", "", `attributes.reserve.time (hours) "7"`, applied)
		f.apply("topics: {Audit: {attributes: {reserve.time: 2d}}}", "", `reserve.time (hours) "7" -> "48"`, applied)
	})
}

func TestOnlyPruneRemoves(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, nil)
		f.apply(sample, "", applied)
		const bare = "topics: {Orders: , Audit: }\nconsumerGroups: {billing: {retryMaxTimes: 5}}\n" +
			"users: {shop: }\nquotas:"
		f.apply(bare, "", `"message.type"`, `"Topic:Orders"`, "read ban", "request mode", `"messagesIn"`, unchanged)
		f.apply("topics: {Audit: {attributes: {deletion.protection: true}}}", "", applied)
		f.apply(nothing, "", `topic "Orders"`, unchanged)
		f.apply(nothing, "-prune", "failed: nothing was changed", "c.yaml:1: the topic Audit is protected")
		f.apply(bare, "-prune", applied)
		expect(t, f.export(), "!FIFO", "!rules", "!readBans", "!requestModes", "!messagesIn", "shop", "Audit")
		f.apply("topics: {Orders: }", "-prune", `- topic "Audit", which loses all its messages`,
			"!billing", "!shop", applied)

		mirror := defaultGroup("castor-mirror-X-T")
		check.NoError(t, f.client.PutGroup(t.Context(), f.brokers["a"].Addr, &mirror))
		f.apply(nothing, "-prune", `"root" stays, because this command`, `"inner" stays, because the servers`, applied)
		expect(t, f.export(), "topics: {}\nconsumerGroups: {}\n", "!shop", "root:", "inner:")
		groups := check.Must(f.client.UserGroups(t.Context(), f.brokers["a"].Addr)).SubscriptionGroupTable
		check.Equal(t, "the mirror's state", groups[mirror.GroupName].GroupName, mirror.GroupName)
	})
}

func TestUsersOfACLFilesAreLeftAlone(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "plain_acl.yml")
		check.NoError(t, os.WriteFile(path, []byte("accounts:\n- {accessKey: legacy, secretKey: legacy-secret}\n"),
			0o600))
		f := start(t, testcluster.Keys{"aclEnable": "true", "aclFilePath": path})
		check.Equal(t, "the users", len(check.Must(f.client.Users(t.Context(), f.brokers["a"].Addr, "legacy"))), 1)
		expect(t, f.export(), "root:", "!legacy")
		f.apply(nothing, "-prune", unchanged)
		f.apply("users:\n  legacy: {passwordEnv: PW}", "", "c.yaml:2: ", "ACL file")
	})
}

func TestSuperUsersStayIfABrokerDoesNotTellItsOwn(t *testing.T) {
	g := planner.Group{Settings: &adminclient.Settings{Values: map[adminclient.Key]any{
		userKey("boss"): body.UserInfo{UserType: "Super"}, userKey("shop"): body.UserInfo{UserType: "Normal"},
	}}}
	s := &survey{groups: []*brokerGroup{{Group: g}}}
	p := check.Must(newPlan(s, decode("c.yaml", []byte(nothing)), true))
	check.Equal(t, "deletions", fmt.Sprint(p.deletions), `[user "shop"]`)
}

func TestPasswords(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, nil)
		password := func() string {
			return check.Must(f.client.User(t.Context(), f.brokers["b"].Addr, "shop")).Password
		}
		shop := body.UserInfo{Username: "shop", Password: "old-secret"}
		check.NoError(t, f.client.CreateUser(t.Context(), f.brokers["a"].Addr, shop))
		f.apply("users: {shop: {passwordEnv: UNSET, disabled: true}}", "", applied)
		check.Equal(t, "after an unset variable", password(), "old-secret")
		f.save("pw", "\xef\xbb\xbfnew-secret\r\n")
		f.apply("users: {shop: {passwordFile: pw}}", "", "a new password", applied)
		check.Equal(t, "from a file", password(), "new-secret")
		f.apply("users: {shop: {passwordFile: pw}}", "", unchanged)

		// A user that is not super cannot compare passwords.
		const ops = `users: {ops: {passwordEnv: PW, rules: [{resource: "*", actions: [All], decision: Allow}]}`
		f.apply(ops+"}", "", applied)
		f.env["ROCKETMQ_ACCESS_KEY"], f.env["ROCKETMQ_SECRET_KEY"] = "ops", f.env["PW"]
		f.apply(ops+", shop: {passwordEnv: PW}}", "", "set again", `!  user "ops"`, applied)
		check.Equal(t, "from a variable", password(), f.env["PW"])
		f.apply(ops+", shop: {super: true}}", "", "c.yaml:1: ", "only a super user")
		f.apply("users: {ops: }", "-prune", "c.yaml:1: ", "this command needs them")
		f.apply("users: {ops: {passwordFile: pw}}", "", "c.yaml:1: ", "must not change")
	})
}

func TestTopicWithoutQueuesGetsANote(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		start(t, nil).apply("topics: {T: {queues: 0}}", "", "takes no message", applied)
	})
}

func TestBadFileChangesNothing(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, nil)
		f.apply(`topics: {Fifo: {queues: 2, attributes: {message.type: FIFO}}, Plain: {queues: 2}, S: {staticQueues: 2},
  Table: {placement: {a: {queues: 1}}, attributes: {cleanup.policy: COMPACTION}}, Listed: {orderList: "a:8"}}`, "",
			applied)
		for _, topic := range []string{"Fifo", "Table", "Listed"} {
			f.send("a", topic, 0)
		}
		f.send("b", "Plain", 1)
		f.save("mask", "******")
		before := f.export()
		for _, c := range []struct{ section, entry, want string }{
			{"topics", "a b: {}", "illegal characters"},
			{"topics", "TBW102: {}", "belongs to the brokers"},
			{"topics", `"%RETRY%g": {}`, "belongs to the brokers"},
			{"topics", "T: {attributes: {message.typ: FIFO}}", "message.type"},
			{"topics", "T: {attributes: {message.type: fifo}}", "not in set"},
			{"topics", "T: {attributes: {message.type: MIXED}}", "enableMixedMessageType"},
			{"topics", "T: {attributes: {reserve.time: 99999}}", "fileReservedTime"},
			{"topics", "T: {attributes: {reserve.time: 1, cleanup.policy: COMPACTION}}", "a compacted topic has no"},
			{"topics", "T: {placement: {c: {}}}", `no broker group "c"`},
			{"topics", "T: {placement: {}}", "names no broker group"},
			{"topics", "T: {queues: -1}", "from 0 to"},
			{"topics", "T: {queues: 1, readQueueNums: 1}", "give queues, or"},
			{"topics", "T: {perm: 8}", "perm is"},
			{"topics", "T: {topicFilterType: X}", "SINGLE_TAG"},
			{"topics", "T: {writeQueueNums: 9}", "stranded"},
			{"topics", `T: {orderList: "a:1,b:1"}`, "not broker:queues"},
			{"topics", `T: {orderList: "a:9"}`, "only 8 write queues"},
			{"topics", "T: {staticQueues: 0}", "from 1 to"},
			{"topics", "T: {staticQueues: 1, attributes: {cleanup.policy: COMPACTION}}", "both"},
			{"topics", "S: {staticQueues: 3}", "updateStaticTopic"},
			{"topics", "S: {queues: 3}", "is static"},
			{"topics", "Plain: {staticQueues: 2}", "ordinary topic"},
			{"topics", "Plain: {attributes: {cleanup.policy: COMPACTION}}", "after the creation"},
			{"topics", "Plain: {queues: 1}", "fewer read queues on b would strand"},
			{"topics", "Plain: {placement: {a: }}", "also on b"},
			{"topics", "Fifo: {queues: 3}", "sharding keys of the topic would move"},
			{"topics", "Fifo: {placement: {a: , b: {perm: 4}}}", "sharding keys of the topic would move"},
			{"topics", "Table: {placement: {a: , b: }, attributes: {cleanup.policy: COMPACTION}}", "holds keys"},
			{"topics", `Listed: {orderList: "a:8;b:8"}`, "sharding keys of the topic would move"},
			{"consumerGroups", "a.b: {}", "illegal characters"},
			{"consumerGroups", "castor-mirror-x: {}", "belongs to a server or a tool"},
			{"consumerGroups", "g: {attributes: {priority.factor: 101}}", "not in range"},
			{"consumerGroups", "g: {retryQueueNums: -1}", "from 0 to"},
			{"consumerGroups", "g: {groupRetryPolicy: {type: LINEAR}}", "EXPONENTIAL"},
			{"consumerGroups", "g: {subscriptionDataSet: [{topic: " + strings.Repeat("x", 1<<16) + "}]}",
				"the limit is"},
			{"consumerGroups", "g: {brokerGroups: {c: }}", "no broker group"},
			{"consumerGroups", "g: {readBans: [a b]}", "illegal characters"},
			{"consumerGroups", "g: {readBans: [T, T]}", "twice"},
			{"consumerGroups", "g: {requestModes: {T: {mode: POP}}}", "no such topic"},
			{"consumerGroups", "g: {requestModes: {Plain: {mode: PUSH}}}", "PULL or POP"},
			{"consumerGroups", "g: {brokerGroups: {b: {requestModes: {Table: {mode: POP}}}}}", "b does not have"},
			{"users", `" u": {passwordEnv: PW}`, "outer spaces"},
			{"users", "u: {passwordEnv: UNSET}", "set UNSET"},
			{"users", "u: {passwordEnv: my-secret}", "name of a variable"},
			{"users", "u: {passwordFile: missing}", "no such file"},
			{"users", "u: {passwordFile: mask}", "is the mask"},
			{"users", "u: {passwordFile: mask, passwordEnv: PW}", "not both"},
			{"users", "root: {}", "this command signs as it"},
			{"users", "inner: {super: true, passwordEnv: PW}", "the servers sign as it"},
			{"users", `u: {passwordEnv: PW, rules: [{resource: "Topic:A", actions: [Send], decision: Deny}]}`,
				`"Send"`},
			{"users", `u: {passwordEnv: PW, rules: [{resource: "Topic:A;B", actions: [Pub], decision: Deny}]}`,
				"nothing"},
			{"users", `u: {passwordEnv: PW, rules: [&r {resource: "*", actions: [Pub], decision: Deny}, *r]}`,
				"already"},
			{"quotas", "shop: {messagesIn: 1}", "not User:name"},
			{"quotas", "Topic:A,B: {messagesIn: 1}", "can match nothing"},
			{"quotas", "Topic:T: {messageIn: 1}", "messagesIn"},
			{"quotas", "Topic:T: {timers: 1}", "cannot have"},
			{"quotas", "{Topic:T: {}, topic:T: {}}", "twice"},
		} {
			good := "quotas: {Topic:Good: {bytesIn: 1}}"
			if c.section == "quotas" {
				good = "consumerGroups: {good: }"
			}
			f.apply(good+"\n"+c.section+":\n  "+c.entry, "-prune", "failed: nothing was changed", "c.yaml:3: ", c.want)
		}
		check.Equal(t, "the cluster", f.export(), before)
		// These changes move no key and strand nothing.
		f.apply("topics: {Fifo: {perm: 4}, Plain: {placement: {a: {queues: 1}, b: {queues: 3}}}}", "", applied)
		f.apply("topics: {Fifo: {perm: 6}, S: {attributes: {message.type: NORMAL}}}", "", applied)
	})
}

func TestConsumersReadNewQueuesFromTheBeginning(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, nil)
		f.apply("{topics: {T: {placement: {a: {queues: 1}}}}, consumerGroups: {g: }}", "", applied)
		f.send("a", "T", 0)
		q := adminclient.Broker{Addr: f.brokers["a"].Addr}.Queue("T", 0)
		check.NoError(t, f.client.CommitOffset(t.Context(), q, "g", 1))
		f.apply("topics: {T: {queues: 2, placement: {a: , b: }}}", "", applied)
		for group, want := range map[string]string{"a": "map[0:1 1:0]", "b": "map[0:0 1:0]"} {
			offsets := check.Must(f.client.CommittedOffsets(t.Context(), f.brokers[group].Addr))
			check.Equal(t, group, fmt.Sprint(offsets[adminclient.Subscription{Group: "g", Topic: "T"}]), want)
		}
	})
}

func TestApplyFinishesAfterAnyInterruption(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, nil)
		step := int32(1)
		if testing.Short() {
			step = 3
		}
		for requests, more := int32(1), true; more; requests += step {
			more = f.interrupt(sample, requests)
			f.apply(sample, "", "!failed")
			check.Equal(t, fmt.Sprint("after ", requests), f.export(), sampleExport)
			f.interrupt(nothing, 2*requests)
			f.apply(nothing, "-prune", "!failed")
		}
	})
}

func TestMissingGroupFailsBothCommands(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, nil)
		f.Crash(f.brokers["b"])
		check.Eventually(t, "b has left", func() bool {
			return len(check.Must(f.client.Brokers(t.Context(), ""))) == 1
		})
		expect(t, f.export(), "failed: ", "no broker of b", "!topics")
		f.apply(sample, "", "failed: ", "no broker of b")
		check.Equal(t, "users", len(check.Must(f.client.Users(t.Context(), f.brokers["a"].Addr, "shop"))), 0)
	})
}

func TestExportNamesDisagreements(t *testing.T) {
	group := func(name string, values map[adminclient.Key]any) *brokerGroup {
		return &brokerGroup{Group: planner.Group{
			Settings: &adminclient.Settings{Broker: adminclient.Broker{Name: name}, Values: values},
			Config:   map[string]string{"autoCreateSubscriptionGroup": "true"},
		}}
	}
	fifo, orderly := adminclient.NewTopic("T"), defaultGroup("g")
	fifo.Attributes, orderly.ConsumeMessageOrderly = map[string]string{"message.type": "FIFO"}, true
	a := map[adminclient.Key]any{
		adminclient.TopicKey("T"): adminclient.NewTopic("T"), groupKey("met"): defaultGroup("met"),
	}
	s := &survey{groups: []*brokerGroup{group("a", a), group("b", map[adminclient.Key]any{})}}
	d, _, err := export(s, "")
	check.NoError(t, err)
	p := check.Must(newPlan(s, decode("c.yaml", check.Must(encode(d))), true))
	check.Equal(t, "changes for a group that only a has met", p.changes.text("", 2), "")

	a[userKey("gone")] = body.UserInfo{Username: "gone"}
	s.groups[1].Values = map[adminclient.Key]any{adminclient.TopicKey("T"): fifo, groupKey("g"): orderly}
	_, _, err = export(s, "")
	expect(t, fmt.Sprint(err), "-like", `"gone": not on b`, `"FIFO" on b`, "consumeMessageOrderly is false on a")
	_, _, err = export(s, "c")
	expect(t, fmt.Sprint(err), `no broker group "c"`)
	d, notes, err := export(s, "b")
	check.NoError(t, err)
	check.Equal(t, "notes", len(notes), 3)
	expect(t, string(check.Must(encode(d))), "FIFO", "consumeMessageOrderly: true", "met", "!gone")
}

func TestHeldTopicAndRetiringGroupKeepTheirQueues(t *testing.T) {
	group := func(name string, retiring bool) *brokerGroup {
		return &brokerGroup{noQuotas: true, Group: planner.Group{Retiring: retiring, Settings: &adminclient.Settings{
			Broker: adminclient.Broker{Name: name},
			Values: map[adminclient.Key]any{adminclient.TopicKey("H"): adminclient.NewTopic("H")},
		}}}
	}
	s := &survey{groups: []*brokerGroup{group("a", false), group("b", true)}, holds: map[string]string{"H": "add c"}}
	for text, want := range map[string]string{
		"topics: {H: {queues: 9}}": "castor group add c holds", "topics: {T: {placement: {b: }}}": "being retired",
		"quotas: {Topic:T: {bytesIn: 1}}": "stores no quotas",
	} {
		_, err := newPlan(s, decode("c.yaml", []byte(text)), false)
		expect(t, fmt.Sprint(err), want)
	}
	p := check.Must(newPlan(s, decode("c.yaml", []byte("topics: {T: }")), false))
	expect(t, p.changes.text("", 2), "(on a)")
}

// asking is a terminal at which something happens while the question is shown.
type asking func()

func (meanwhile asking) Write(p []byte) (int, error) {
	if strings.Contains(string(p), "[y/n]") {
		meanwhile()
	}
	return len(p), nil
}

func TestApplyLooksAgainAfterItsQuestionAndAtTheEnd(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, nil)
		path := f.save("asked.yaml", "topics: {T: }")
		env := cli.Env{Getenv: f.getenv, Net: f.Net, Stdin: strings.NewReader("yes\n"), Stderr: io.Discard}
		var printed strings.Builder
		meanwhile := asking(sync.OnceFunc(func() { f.apply("topics: {Late: }", "", applied) }))
		env.Stdout = io.MultiWriter(&printed, meanwhile)
		err := ApplyCommand(env).Run(t.Context(), []string{"-prune", "-f", path})
		expect(t, fmt.Sprint(err), "not confirmed")
		expect(t, printed.String(), "Late", "The cluster has changed since the question")
		expect(t, f.export(), "Late:", "!  T:")

		cfg := f.client.Config
		cfg.Transport = forgetting{cfg.Transport, f.brokers["b"].Addr}
		lossy := &tool{Env: env, client: adminclient.New(cfg)}
		err = lossy.apply(t.Context(), decode("c.yaml", []byte("topics: {Late: {perm: 4}}")), applyOptions{yes: true})
		expect(t, fmt.Sprint(err), "these differences remain", "perm 6 -> 4 (on b)", "run the command again")
	})
}

// The POP retries of the group a in the topic b are in the topic that is named like the retry topic of a_b.
func TestRetriesOfAnotherGroupAreNeitherTakenNorPruned(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, nil)
		const retries, owner = "%RETRY%shop_Orders", "topics: {Orders: }\nconsumerGroups:\n  shop:\n"
		f.apply(owner+"  shop_Orders:", "", applied)
		check.NoError(t, f.client.PutTopic(t.Context(), f.brokers["b"].Addr, new(adminclient.NewTopic(retries))))
		f.send("b", retries, 0)
		f.apply(owner, "-prune", `- consumer group "shop_Orders"`, applied)
		q := adminclient.Broker{Addr: f.brokers["b"].Addr}.Queue(retries, 0)
		check.Equal(t, "retries", check.Must(f.client.MaxOffset(t.Context(), q)), 1)
		f.apply(owner+"  shop_Orders:", "", "failed: nothing was changed", "c.yaml:4: ", `retries of "shop"`)
	})
}

func TestPlanRefusesWhatTheStateOfAGroupForbids(t *testing.T) {
	table := adminclient.NewTopic("Table")
	table.Attributes = map[string]string{"cleanup.policy": "COMPACTION"}
	for _, c := range []struct {
		g          planner.Group
		text, want string
	}{
		{planner.Group{Apache: true}, "T: {attributes: {deletion.protection: true}}", "needs Castor on a"},
		{planner.Group{Apache: true}, "T: {attributes: {deletion.protection: false}}", "<nil>"},
		{planner.Group{Retiring: true}, "Table: {attributes: {message.type: NORMAL}}", "being retired"},
		{planner.Group{}, `Listed: {queues: 2, orderList: "a:8"}`, "only 2 write queues"},
		{planner.Group{}, "Listed: {queues: 2}", "only 2 write queues"},
	} {
		c.g.Settings = &adminclient.Settings{Broker: adminclient.Broker{Name: "a"}, Values: map[adminclient.Key]any{
			adminclient.TopicKey("Table"): table, adminclient.TopicKey("Listed"): adminclient.NewTopic("Listed"),
		}}
		s := &survey{groups: []*brokerGroup{{Group: c.g}}, orderLists: map[string]string{"Listed": "a:8"}}
		s.questions.HasMessages = func(*planner.Group, string, int32) (bool, error) { return false, nil }
		_, err := newPlan(s, decode("c.yaml", []byte("topics: {"+c.text+"}")), false)
		expect(t, fmt.Sprint(c.text, ": ", err), c.want)
	}
}

func TestApplyNamesTheReadersOfATopic(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, nil)
		const topics = "topics: {Invoices: {attributes: {keep.for: 'billing, audti'}}}\n"
		f.apply(topics+"consumerGroups: {billing: {}}", "", "for audti, but", "!for billing, but", applied)
		f.apply(topics, "", unchanged)
		f.apply(expect(t, f.export(), "billing;audti"), "", unchanged)
		f.apply("topics: {Orders: {attributes: {keep.for: billing}}}", "", "!no such", applied)
	})
}
