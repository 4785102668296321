package clustercmd

import (
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/serverconf"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcert"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

var withUsers = testcluster.Keys{
	"authenticationEnabled": "true", "authorizationEnabled": "true", "autoCreateTopicEnable": "false",
	"initAuthenticationUser":               `{"username":"root","password":"root-secret"}`,
	"innerClientAuthenticationCredentials": `{"accessKey":"inner","secretKey":"inner-secret"}`,
}

// daily is a shell whose commands sign as a user.
type daily struct {
	*shell
	groups map[string]*testcluster.Server
}

// withTwoGroups runs a test in virtual time, with the protected broker groups a and b.
func withTwoGroups(t *testing.T, test func(*daily)) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		d := &daily{start(t, testcluster.Options{Keys: withUsers, FixedPorts: true}), map[string]*testcluster.Server{}}
		for _, name := range []string{"a", "b"} {
			d.groups[name] = d.AddBroker(testcluster.Keys{"brokerName": name})
			d.AwaitRoute(name)
		}
		d.signAs("root", "root-secret")
		test(d)
	})
}

func (d *daily) signAs(user, password string) {
	d.env["ROCKETMQ_ACCESS_KEY"], d.env["ROCKETMQ_SECRET_KEY"] = user, password
}

func (d *daily) admin() *adminclient.Client {
	return adminclient.New(adminclient.Config{
		NameServers: []string{d.Names}, Transport: d.Transport,
		Credentials: auth.Credentials{AccessKey: "root", SecretKey: "root-secret"},
	})
}

func (d *daily) try(line, input string) (exit int, printed string) {
	var out output
	env := d.toolEnv(strings.NewReader(input), &out, &out)
	host := cli.Command{Name: "host", Sub: []cli.Command{HostListCommand(env)}}
	site := cli.Command{Name: "site", Sub: []cli.Command{SiteResendCommand(env)}}
	program := &cli.Command{Name: "castor", Sub: append(Commands(env), host, site)}
	return program.Main(d.t.Context(), strings.Fields(line), &out, &out), out.String()
}

// expect runs a line, of which the part after " < " is the input. The output must match the
// patterns, in which a blank stands for several, unless they begin with "!".
func (d *daily) expect(line string, wantExit int, patterns ...string) string {
	d.t.Helper()
	line, input, _ := strings.Cut(line, " < ")
	exit, printed := d.try(line, input)
	for _, pattern := range append(patterns, "!CODE:", "!-secret") {
		pattern, absent := strings.CutPrefix(pattern, "!")
		if regexp.MustCompile("(?m)"+strings.ReplaceAll(pattern, " ", " +")).MatchString(printed) == absent {
			d.t.Errorf("%s: the match of %q should be %v in\n%s", line, pattern, !absent, printed)
		}
	}
	if exit != wantExit {
		d.t.Errorf("%s: exit code %d, want %d:\n%s", line, exit, wantExit, printed)
	}
	return printed
}

func (d *daily) await(line, pattern string) {
	d.t.Helper()
	check.Until(d.t, line+" prints "+pattern, func() (any, bool) {
		_, printed := d.try(line, "")
		return printed, regexp.MustCompile("(?m)" + strings.ReplaceAll(pattern, " ", " +")).MatchString(printed)
	})
}

func (d *daily) send(group, topic string, queue int32) {
	d.As("root", "root-secret").OK(d.groups[group].Addr, code.SendMessage, testcluster.Send(topic, queue), []byte("x"))
}

func (d *daily) join(group, clientID string) {
	beat := check.Must(json.Marshal(map[string]any{"clientID": clientID, "consumerDataSet": []map[string]any{{
		"groupName": group, "consumeType": "CONSUME_PASSIVELY", "messageModel": "CLUSTERING",
		"subscriptionDataSet": []map[string]string{{"topic": "T", "subString": "*"}},
	}}}))
	d.As("root", "root-secret").OK(d.groups["a"].Addr, code.HeartBeat, nil, beat)
}

func TestTopics(t *testing.T) {
	withTwoGroups(t, func(d *daily) {
		d.expect("topic list -json", 0, `^\[\]$`)
		d.expect("topic create Orders -queues 2 -type delay -retention 1d", 0, "on a, b")
		d.expect("topic create Orders", 1, "exists already")
		d.expect("topic create Plain", 0)
		d.expect("produce Plain < one\ntwo\nthree", 0)
		d.expect("consume Plain -group billing -count 1", 0)
		d.expect("topic list", 0, `^Orders DELAY 4 0 0 B 0.0 1d$`, `^Plain NORMAL 16 3 \d+ B .* 3d$`, "!RETRY|TBW")
		d.expect("topic show Plain", 0, "^Messages: 3$", "^b 8 8 yes yes$", "^billing 0 2$")
		d.expect("topic show Plain -json", 0, `"messages": 3`, `"retentionHours": 72`, `"lag": 2`)
		d.expect("topic show Order", 1, `no topic "Order" .did you mean "Orders"`)

		d.mqadmin("updateTopicPerm -c DefaultCluster -t Orders -p 4")
		d.expect("topic update Orders -attribute deletion.protection=true", 0)
		d.expect("topic show Orders", 0, "protection=true, message.type=DELAY, reserve.time=24$", "^a 2 2 yes no$")
		d.expect("topic delete Orders", 1, "protected")
		d.expect("topic update Orders -attribute deletion.protection= -retention 0", 0)
		d.expect("topic show Orders", 0, "^Attributes: message.type=DELAY$", "^Retention: 3d$")
		d.expect("topic delete Orders", 0)
		for line, want := range map[string]string{
			"delete Orders":                      "there is no topic",
			"update Orders -queues 4":            "there is no topic",
			"update Plain":                       "no flag says",
			"update Plain -queues 8":             "has these settings already",
			"update Plain -retention 90m":        "hours",
			"update Plain -retention 30d":        "fileReservedTime",
			"update Plain -attribute reserve=1":  `did you mean "reserve.time"`,
			"update Plain -attribute reserve":    "name=value",
			"update Plain -type FIFO -type LITE": "twice",
			"update TBW102 -queues 2":            "belongs to the brokers",
			"create New -queues 0":               "from 1 to",
			"create New -type FAST":              "FIFO",
			"create a.b":                         "letters",
			"create New -cluster Other":          "DefaultCluster",
		} {
			d.expect("topic "+line, 1, want)
		}
		d.expect("topic list", 0, "!Orders|New")
		d.expect("topic restore Orders", 0, "restored")

		d.AddBroker(testcluster.Keys{"brokerName": "c", "brokerClusterName": "Second"})
		d.AwaitRoute("c")
		d.expect("topic list", 1, "choose one with -cluster")
		d.expect("topic list -cluster Second", 0, "!Plain")
	})
}

func TestATopicWithoutATypeIsNormalAlready(t *testing.T) {
	withTwoGroups(t, func(d *daily) {
		d.expect("topic create T", 0)
		d.expect("topic update T -type NORMAL", 1, "nothing was changed", "has these settings already")
		d.expect("topic show T", 0, "^Type: NORMAL$", "!message.type")
		d.expect("topic update T -type FIFO", 0)
		d.expect("topic update T -type normal", 0)
		d.expect("topic update T -attribute message.type=", 0)
		d.expect("topic update T -type NORMAL -queues 9", 0)
		d.expect("topic update T -attribute message.type=", 0)
		d.expect("topic update T -attribute message.type=NORMAL", 0)
		d.expect("topic show T", 0, "^Attributes: message.type=NORMAL$")
	})
}

func TestDeletingWhileANameServerIsDown(t *testing.T) {
	withTwoGroups(t, func(d *daily) {
		d.env["NAMESRV_ADDR"] += ";127.0.0.1:" + d.FreePort()
		d.expect("topic create T", 0)
		d.expect("topic delete T", 0)
		d.expect("topic delete T", 1, "there is no topic")
	})
}

func TestUsersAreCompleted(t *testing.T) {
	withTwoGroups(t, func(d *daily) {
		names := d.toolEnv(nil, io.Discard, io.Discard).LookUp(d.t.Context(), "", cli.User)
		check.Equal(d.t, "the users include root", slices.Contains(names, "root"), true)
	})
}

func TestAnInterruptedCreationOfATopicIsFinished(t *testing.T) {
	withTwoGroups(t, func(d *daily) {
		ctx, topic := d.t.Context(), adminclient.NewTopic("Half")
		check.NoError(d.t, d.admin().PutTopic(ctx, d.groups["a"].Addr, &topic))
		d.expect("topic create Half", 1, "exists already") // Its owner may want it on one broker group.
		check.NoError(d.t, d.admin().PutTopic(ctx, d.groups["b"].Addr, new(adminclient.Placeholder(topic))))
		d.expect("topic create Half", 0, "Half on b")
		d.expect("topic create State -attribute cleanup.policy=COMPACTION -queues 1", 0)
		d.expect("topic list", 0, "^Half NORMAL 16", "^State .* compacted$")
	})
}

func TestAChangeOfQueuesLosesNoMessageAndNoOrder(t *testing.T) {
	withTwoGroups(t, func(d *daily) {
		ctx := d.t.Context()
		d.expect("topic create T -queues 2", 0)
		d.expect("consumer create billing", 0)
		d.send("a", "T", 1)
		d.expect("consume T -group billing", 0)
		d.expect("topic update T -queues 3", 0)
		offsets := check.Must(d.admin().CommittedOffsets(ctx, d.groups["b"].Addr))
		_, has := offsets[adminclient.Subscription{Group: "billing", Topic: "T"}][2]
		check.Equal(d.t, "the new queue has an offset", has, true)
		d.expect("topic update T -write-queues 4", 1, "read only 3 queues")
		d.expect("topic update T -queues 2", 0) // The third is empty.
		d.expect("topic update T -queues 1", 1, "nothing was changed", "-write-queues 1")
		d.expect("topic update T -write-queues 1", 0)
		d.expect("topic update T -queues 1 -force", 0)

		check.NoError(d.t, d.admin().PutKV(ctx, routeext.HoldNamespace, "T", "add c"))
		d.expect("topic update T -queues 4 -force", 1, "holds the sends")
		check.NoError(d.t, d.admin().DeleteKV(ctx, routeext.HoldNamespace, "T"))
		d.mqadmin("updateTopic -c DefaultCluster -t T --keep -o true")
		d.expect("topic update T -queues 4 -force", 1, "fixed list")
		d.mqadmin("updateStaticTopic -c DefaultCluster -t Static -qn 4")
		d.expect("topic update Static -queues 8", 1, "updateStaticTopic")
		d.expect("topic list", 0, "^Static NORMAL 4 ")

		d.expect("topic create Ordered -type FIFO -queues 1", 0)
		d.expect("topic update Ordered -queues 2", 0) // It has no messages.
		d.expect("produce Ordered -ordering-key k < one", 0)
		d.expect("topic update Ordered -queues 4", 1, "keys of the topic would move.*FIFO")
		d.expect("topic update Ordered -queues 4 -force", 0)
		d.expect("topic create State -attribute cleanup.policy=COMPACTION -queues 1", 0)
		d.expect("produce State -key k < one", 0)
		d.expect("topic update State -queues 2 -force", 1, "nothing was changed.*empty the topic first")
	})
}

func TestARetiringGroupGetsNoQueues(t *testing.T) {
	withTwoGroups(t, func(d *daily) {
		d.expect("topic create T", 0)
		draining := adminext.Retirement{Stage: adminext.Draining, Heirs: []string{"a"}}
		check.NoError(d.t, d.admin().SetRetirement(d.t.Context(), d.groups["b"].Addr, draining))
		d.expect("topic create New", 0, `New on a\.$`)
		d.expect("topic update T -queues 16", 1, "b is being retired")
	})
}

func TestConsumerGroups(t *testing.T) {
	withTwoGroups(t, func(d *daily) {
		d.expect("topic create T -queues 1", 0)
		d.expect("consumer create shop -ordered -retries 3", 0)
		d.expect("consumer create shop", 1, "exists already")
		d.expect("consumer list", 0, "^shop Idle 0 0 ")
		d.expect("consumer show shpo", 1, `no consumer group "shpo".*did you mean "shop"`)
		d.expect("produce T < 1\n2\n3", 0)
		d.expect("consume T -group shop -count 1", 0)
		d.expect("consumer update shop -attribute lag.alerts=false", 0)
		d.expect("consumer update shop -enabled=false", 0)
		d.expect("consumer show shop", 0, "^Lag: 2$", "^Enabled: no$", "^Ordered: yes$", "message: 3$", "alerts=false",
			"^T [ab] 0 1 2 -$", "forbid consuming")
		d.expect("consumer update shop -enabled", 0)
		for line, want := range map[string]string{
			"update shop -retries 3": "already", "update shop": "no flag says",
			"update shpo -retries 1": "did you mean",
			"delete shpo":            "did you mean", "delete TOOLS_CONSUMER": "belongs to", "create a.b": "letters",
			"update shop -ordered=maybe": "true or false",
		} {
			d.expect("consumer "+line, 1, want)
		}
		d.expect("consumer list", 0, "!shpo")

		d.join("shop", "app\u200bone")
		d.expect("consumer show shop", 0, "^Members: 1$", `^"app\\u200bone" `)
		d.expect("consumer delete shop", 1, "members online")
		d.expect("consumer delete shop -force", 0)
		d.expect("topic show %RETRY%shop", 1, "there is no topic")
		d.expect("consumer restore shop", 0, "restored")
		d.expect("consumer list -json", 0, `"lag": 2`)

		// The retries of the group shop for the topic T have the name of the retry topic of shop_T.
		d.expect("consumer create shop_T", 0)
		d.As("root", "root-secret").OK(d.groups["a"].Addr, code.UpdateAndCreateTopic,
			testcluster.NewTopic("%RETRY%shop_T", 1), nil)
		d.expect("consumer delete shop_T", 0)
		d.expect("topic show %RETRY%shop_T", 0)
	})
}

func TestARefusedDeletionOfAConsumerGroupKeepsItsTopics(t *testing.T) {
	withTwoGroups(t, func(d *daily) {
		d.expect("consumer create shop", 0)
		for _, topic := range []string{"%DLQ%shop", "%RETRY%shop"} {
			d.mqadmin("updateTopic -c DefaultCluster -t " + topic)
		}
		d.expect("user create topics -allow Topic:*=All -allow Group:*=Get -password-file - < some-secret", 0)
		d.expect("user create team -allow Group:shop=All -password-file - < some-secret", 0)

		d.signAs("topics", "some-secret")
		d.expect("consumer delete shop", 1, "no permission")
		d.expect("topic show %DLQ%shop", 0)
		d.signAs("team", "some-secret")
		d.expect("consumer delete shop", 1, "is deleted, but castor topic delete must still remove %DLQ%shop")
		d.signAs("root", "root-secret")
		d.expect("topic show %RETRY%shop", 1, "there is no topic")
		d.expect("topic delete %DLQ%shop", 0)
	})
}

func TestUsers(t *testing.T) {
	withTwoGroups(t, func(d *daily) {
		d.expect("topic create Orders", 0)
		d.expect("topic create Stock", 0)
		d.expect("consumer create shop", 0)
		printed := d.expect("user create shop -produce Orders -consume Orders,Old* -group shop", 0)
		password := regexp.MustCompile(`Password: (\S+)`).FindStringSubmatch(printed)[1]
		d.expect("user create shop", 1, "exists already", "!Password")
		d.expect("user create idle -password-file - < idle-secret", 0, "no rights yet", "!Password")
		d.expect("user show shop -json", 0, "!"+password)
		d.expect("user list", 0, "^root yes yes", "^shop no yes 3$")
		d.signAs("shop", password)
		d.expect("produce Orders < one", 0)
		d.expect("consume Orders -group shop", 0, "^one$")
		d.expect("produce Stock < one", 1, "no permission")

		d.signAs("root", "root-secret")
		d.mqadmin("createAcl -c DefaultCluster -s User:shop -r Topic:Stock -a Sub -d Allow -i 10.0.0.0/8")
		d.mqadmin("createAcl -c DefaultCluster -s User:shop -r Topic:Secret -a Pub -d Deny")
		d.expect("user update shop -produce Stock -revoke topic:Old* -allow Topic:Orders=get", 0)
		d.expect("user show shop", 0, "^Topic:Orders Pub,Sub,Get Allow anywhere$", "^Topic:Stock Sub Allow 10.0.0.0/8$",
			"^Topic:Stock Pub Allow anywhere$", "^Topic:Secret Pub Deny", "^Group:shop Sub", "!Old")
		for line, want := range map[string]string{
			"update shop -produce Stock": "already", "update shop -enabled": "already", "update shop": "no flag says",
			"update shop -revoke Topic:Old": "has no rule", "update shop -produce Secret": "a rule denies",
			"update shop -produce a;b": "match nothing", "update shop -produce ,": "names nothing",
			"update shop -allow Topic:T": "must have the form", "update shop -allow Topic:T=Eat": "action",
			"update shpo -super": `did you mean "shop"`, "show shpo": `did you mean "shop"`, "delete shpo": "no user",
			"delete root": "this command signs", "update root -super=false": "this command signs",
			"update root -enabled=false": "this command signs", "delete inner": "the servers sign",
			"update inner -password-file - < other": "the servers sign", "create x -password-file -": "no password",
			"update idle -password-file - < idle-secret": "already",
		} {
			d.expect("user "+line, 1, want)
		}
		d.expect("user update shop -enabled=false", 0)
		d.expect("user show shop", 0, "^Enabled: no$", "^Group:shop Sub")
		d.expect("user update root -password-file - < next-secret", 0, "into your profile")
		d.signAs("root", "next-secret")
		d.expect("user delete shop", 0)
		d.expect("user list", 0, "!shop")
	})
}

func TestAUserWithFewRights(t *testing.T) {
	withTwoGroups(t, func(d *daily) {
		d.expect("topic create app1 -queues 1", 0)
		d.expect("topic create Other", 0)
		d.expect("consumer create app", 0)
		d.expect("consumer create other", 0)
		d.expect("user create app -produce app* -consume app* -group app -password-file - < app-secret", 0)
		d.expect("user create team -allow Topic:app*=All -allow Group:app*=All -password-file - < team-secret", 0)

		d.signAs("app", "app-secret")
		d.expect("produce app1 < one", 0)
		d.expect("topic list", 0, `^app1 \? \? 1 \d+ B .* \?$`, "!Other", "warning: the settings cannot be shown")
		d.expect("topic show app1", 0, "^Messages: 1$", `^Retention: \?$`, "!No consumer group")
		d.expect("topic show Other", 1, "may see", "!Messages")
		d.expect("consumer list", 0, `^app Idle 0 0 `, "!other")
		d.expect("consumer show app -json", 0, `"lag": 0`, `"members": 0`)
		for _, line := range []string{
			"topic create app2", "topic update app1 -retention 1h", "topic delete app1", "consumer create app2",
			"consumer update app -retries 1", "consumer delete app", "user list", "user create x", "config get",
			"config set fileReservedTime=1",
		} {
			d.expect(line, 1, "permission", "!Password")
		}
		d.expect("host list", 3, "unknown", "!^\\S+ up ")

		d.signAs("team", "team-secret")
		d.expect("topic create app2 -retention 2h", 0)
		d.expect("topic update app2 -type FIFO", 0)
		d.expect("topic update app2 -queues 9", 1, "nothing was changed.*permission")
		d.expect("topic list", 0, "^app2 FIFO 16 0 0 B 0.0 2h$", `^app1 NORMAL 2 .* \?$`)
		d.expect("consumer create app2", 0)
		d.expect("consumer update app2 -ordered", 0)
		d.expect("consumer delete app2", 0)
		d.expect("topic delete app2", 0)

		d.signAs("app", "wrong")
		for _, line := range []string{"topic list", "consumer list", "user list", "config get", "topic show app1"} {
			d.expect(line, 1, "!NAME")
		}
	})
}

func TestABrokerGroupThatIsDown(t *testing.T) {
	withTwoGroups(t, func(d *daily) {
		d.expect("topic create T -queues 1", 0)
		d.expect("topic create Old", 0)
		d.expect("consumer create billing", 0)
		d.expect("consumer create old", 0)
		d.send("a", "T", 0)
		time.Sleep(time.Minute) // The broker groups exchange their definitions.
		d.Crash(d.groups["b"])
		d.await("topic list", "no broker of b is running")

		d.expect("topic list", 3, "^T NORMAL >=1 >=1 ")
		d.expect("topic show T -json", 3, `"incomplete": true`)
		d.expect("topic show Elsewhere", 3, "may exist")
		d.expect("consumer list", 3, `^billing Unknown \? \? `)
		d.expect("consumer show billing", 3, `^Lag: \?$`)
		d.expect("user list", 3, "^root ")
		d.expect("config get fileReservedTime", 3, "^fileReservedTime 72 h", "!all$")
		d.expect("host list", 0, `broker \(down\)`, "!^\\S+ up ")
		for _, line := range []string{
			"topic create New", "topic update T -queues 2", "consumer update billing -enabled=false",
			"topic delete Nope",
		} {
			d.expect(line, 1, "nothing was changed", "no broker of b is running")
		}
		d.expect("topic list", 3, "!New")
		for _, line := range []string{
			"user create shop -produce T", "consumer update billing -retries 2", "topic delete Old",
			"consumer delete old",
		} {
			d.expect(line, 0, "b will take the change over")
		}
		d.expect("config set fileReservedTime=100", 1, `72 -> 100 h \(on a\)`, "reached only", "b has no master")
		d.expect("config set fileReservedTime=101 -broker a", 0)
		d.expect("config set fileReservedTime=101 -broker b", 1)

		d.Restart(d.groups["b"])
		d.await("config get fileReservedTime", "(?s)101 h.*72 h")
		d.expect("config set fileReservedTime=101", 0, `72 -> 101 h \(on b\)`)
		d.await("topic list", "^T NORMAL 2 ")
		d.Crash(d.groups["a"])
		d.await("user show shop", "^Topic:T Pub")
		d.expect("consumer show billing", 3, "message: 2$")
		d.Crash(d.groups["b"])
		d.await("topic list", "no broker of b is running")
		d.expect("topic list", 1, "!NAME")
	})
}

func TestSettings(t *testing.T) {
	withTwoGroups(t, func(d *daily) {
		d.expect("config set fileReservedTime=30d maxMessageSize=1MB", 0, `72 -> 720 h \(on a, b\)`, "-> 1048576 B")
		d.expect("config get fileReservedTime maxMessageSize", 0, "^fileReservedTime 720 h all$")
		d.expect("config get -json", 0, `"name": "flushDiskType"`)
		d.expect("config get retention", 1, `did you mean "fileReservedTime"`)
		for operands, want := range map[string]string{
			"retention=30d":                         `no setting "retention" \(did you mean "fileReservedTime"\?\)`,
			"fileReservedTime=1 nonsense=1":         `no setting "nonsense"$`,
			"fileReservedTime=720":                  "already",
			"fileReservedTime=90m":                  "takes a whole number of hours",
			"fileReservedTime":                      "SETTING=VALUE",
			"fileReservedTime=1 fileReservedTime=2": "twice",
			"sendMessageThreadPoolNums=3":           "no effect in Castor",
			"orderMessageEnable=true":               "not of brokers",
			"storePathRootDir=/tmp":                 "edit the broker's file",
			"brokerName=c":                          "brokerName",
			"brokerIP1=127.0.0.1":                   "-address",
			"groupAddress=127.0.0.1:1":              "-broker",
			"fileReservedTime=1 -broker c":          "no broker group",
			"fileReservedTime=1 -address h:1":       "no broker has the address",
		} {
			d.expect("config set "+operands, 1, want, "!->", "!update:1")
		}
		d.expect("config get fileReservedTime", 0, "720 h all$")
		d.expect("config set diskMaxUsedSpaceRatio=80 -address "+d.groups["a"].Addr, 0)
		d.expect("config get diskMaxUsedSpaceRatio", 0, "75 % "+d.groups["b"].Addr, "80 % "+d.groups["a"].Addr)
	})
}

func TestMqadminWarnsOfASettingThatNobodyKnows(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		s := start(t, testcluster.Options{Controllers: 1, Brokers: 1})
		s.mqadmin("updateSubGroup -c DefaultCluster -g shop")
		for line, want := range map[string]string{
			"updateBrokerConfig -c DefaultCluster -k retention -v 30":         `did you mean "fileReservedTime"`,
			"updateNamesrvConfig -k nonsense -v 30":                           `no setting "nonsense"`,
			"updateControllerConfig -k nonsense -v 30 -a " + s.Controllers[0]: `no setting "nonsense"`,
		} {
			var out, errs strings.Builder
			exit := s.runMqadmin(line, &out, &errs)
			if exit != 0 || !strings.Contains(errs.String(), want) || !strings.Contains(out.String(), "success") {
				t.Errorf("%s: exit code %d: %s%s", line, exit, &out, &errs)
			}
		}
		var out strings.Builder
		check.Equal(t, "for an unknown group", s.runMqadmin("consumerProgress -g shpo", &out, &out), 1)
		check.Equal(t, out.String(), strings.Contains(out.String(), `does not exist (did you mean "shop"?)`), true)
		// Scripts for Apache RocketMQ set its keys.
		s.mqadmin("updateBrokerConfig -c DefaultCluster -k sendMessageThreadPoolNums -v 3")
		s.mqadmin("updateBrokerConfig -c DefaultCluster -k orderMessageEnable -v true")
	})
}

func TestALowerRetentionIsALoss(t *testing.T) {
	r := serverconf.Broker{}
	r.State.Config = map[string]string{"fileReservedTime": "72", "coldStoreReservedTime": "-1"}
	for setting, want := range map[[2]string]bool{
		{"fileReservedTime", "71"}: true, {"fileReservedTime", "73"}: false, {"coldStoreReservedTime", "9999"}: true,
		{"maxMessageSize", "1"}: false,
	} {
		c := configChange{Brokers: &serverconf.Brokers{Running: []serverconf.Broker{r}}}
		c.values = map[string]string{setting[0]: setting[1]}
		check.Equal(t, fmt.Sprint(setting), c.loss() != "", want)
	}
}

func TestARevocationOfAllRulesLeavesNoPolicy(t *testing.T) {
	var grant, revoke rightsChange
	check.NoError(t, grant.grant("Topic:T", "Pub"))
	check.NoError(t, revoke.revoke("Topic:T"))
	check.Equal(t, "policies", len(revoke.applyTo(grant.applyTo(body.AclInfo{})).Policies), 0)
}

// The network in virtual time has no TLS.
func TestDailyWorkOnThreeReplicasWithTLS(t *testing.T) {
	tls := testcert.Keys(t, time.Now().AddDate(1, 0, 0))
	secret := testcluster.SecretFile(t)
	d := &daily{shell: start(t, testcluster.Options{
		Controllers: 1, Brokers: 3, SecretFile: secret, NamesKeys: tls, Keys: testcluster.Merge(withUsers, tls),
	})}
	d.signAs("root", "root-secret")
	d.env[conf.Variable("tls.enable")], d.env[cluster.SecretVariable] = "true", secret
	d.env[conf.Variable("tls.client.trustCertPath")] = tls["tls.server.certPath"]
	d.expect("topic create Orders", 0)
	d.expect("consumer create shop", 0)
	d.expect("user create shop -produce Orders -consume Orders -group shop -password-file - < shop-secret", 0)
	d.expect("config set fileReservedTime=30d diskMaxUsedSpaceRatio=90", 0, `720 h \(on broker-a\)`, `90 % \(on .*,.*,`)
	d.await("config get fileReservedTime diskMaxUsedSpaceRatio", "720 h all\n.*90 % all")
	d.await("host list", " up master - namesrv,controller,broker,broker,broker -$")

	d.signAs("shop", "shop-secret")
	delete(d.env, cluster.SecretVariable)
	d.expect("produce Orders < one", 0)
	d.expect("consume Orders -group shop", 0, "^one$")
	d.expect("topic show Orders", 0, "^Messages: 1$")

	d.signAs("root", "root-secret")
	d.expect("host list", 3, `controller \(unknown\)`, "does not accept|cluster secret")
	d.expect("topic delete Orders", 0) // The name server refuses a tool without the secret.
	d.env[cluster.SecretVariable] = secret
	master := d.AwaitMaster("")
	for _, b := range d.Brokers {
		if b.Addr != master {
			d.Crash(b)
			break
		}
	}
	d.await("host list", `degraded master .* broker \(down\)$`)
	d.expect("config set diskMaxUsedSpaceRatio=91", 1, "90 -> 91", "reached only")
	d.expect("config set fileReservedTime=31d", 0)
}

func TestCreateAdoptsAnAutomaticConsumerGroup(t *testing.T) {
	withTwoGroups(t, func(d *daily) {
		d.expect("topic create T -queues 1", 0)
		d.expect("produce T < first", 0)
		d.expect("consume T -group mailer -count 1", 0, "first")
		d.expect("consumer create mailer -attribute alerts.lagging=false", 0, "Adopted")
		d.expect("consumer create mailer", 1, "exists already")
		d.expect("produce T < second", 0)
		d.expect("consume T -group mailer -count 1", 0, "second", "!first")
	})
}
