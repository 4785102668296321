package clustercmd

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func (d *daily) call(group string, rc code.Request, h header.Appender, data string) *remoting.Reply {
	d.t.Helper()
	return d.As("root", "root-secret").OK(d.groups[group].Addr, rc, h, []byte(data))
}

// order sends a message to T whose key and id are its name, and returns its position in the log.
func (d *daily) order(group, name, tag string) int64 {
	h := testcluster.Send("T", 0, message.PropKeys, name, message.PropUniqueKey, "id-"+name, message.PropTags, tag)
	id, _ := d.call(group, code.SendMessage, h, "body-"+name).Ext("msgId")
	_, position, err := message.ParseID(id)
	check.NoError(d.t, err)
	return position
}

// fail returns a new message of T for a retry, or gives it up if the level is negative.
func (d *daily) fail(group, name string, level int32) {
	h := &header.ConsumerSendMsgBackRequest{Group: "G", Offset: d.order(group, name, "x"), DelayLevel: level}
	d.call(group, code.ConsumerSendMsgBack, h, "")
}

func (d *daily) commit(group string, offset int64) {
	d.call(group, code.UpdateConsumerOffset, testcluster.Commit("G", "T", 0, offset), "")
}

func (d *daily) subscribe(client, model, kind, filter string) {
	d.call("a", code.HeartBeat, nil, fmt.Sprintf(`{"clientID":%q,"consumerDataSet":[{"groupName":"G",`+
		`"consumeType":"CONSUME_PASSIVELY","messageModel":%q,"subscriptionDataSet":[{"topic":"T",`+
		`"expressionType":%q,"subString":%q,"subVersion":%d}]}]}`, client, model, kind, filter, time.Now().UnixMilli()))
}

// withConsumerGroup runs a test in which G has read T, which is empty.
func withConsumerGroup(t *testing.T, test func(*daily)) {
	withTwoGroups(t, func(d *daily) {
		d.expect("topic create T -queues 1", 0)
		d.expect("topic create Other -queues 1", 0)
		d.expect("consumer create G", 0)
		d.commit("a", 0)
		d.commit("b", 0)
		test(d)
	})
}

func TestReset(t *testing.T) {
	withConsumerGroup(t, func(d *daily) {
		for _, age := range []string{"old", "new"} {
			time.Sleep(10 * time.Second)
			d.order("a", age, "x")
			d.order("b", age, "x")
		}
		d.commit("a", 2)
		const reset = "consumer reset G -topic T "
		d.expect(reset+"-to -5s -dry-run", 0, "would skip 1 message and repeat 1", "^a 0 2 1 0 1$", "-no-skip")
		d.expect(reset+"-to earliest -dry-run -json", 0, `^ "repeated": 2`, `"dryRun": true`)
		d.expect("consumer show G", 0, "^Lag: 2$")
		d.expect(reset+"-to -5s -no-skip", 0, "skips 0 messages and repeats 1", "has a filter", "-topic T -undo")
		d.expect("consumer show G", 0, "^Lag: 3$")
		d.expect(reset+"-undo", 0, "skips 1 message ")
		d.expect(reset+"-to latest -yes", 0, "skips 2 messages", "castor missed list G")
		d.expect(reset+"-undo -dry-run", 0, "repeat 2")
		d.expect("consumer show G", 0, "^Lag: 0$", "castor missed list G")
		d.expect("history -subject Group:G", 0, "RESET")
		for line, want := range map[string]string{
			"G -t T": "either -undo", "G -t T -to now -undo": "either -undo", "G -t T -undo -no-skip": "needs -to",
			"G -to now": "reads T", "G -t T -to +1h": "future", "G -t T -to 5": "earliest, latest",
			"g -t T -to now": "no consumer group", "G -t Othr -to now": `mean "Other"`, "G -t %LMQ%x -to now": "light",
			"G -t Other -to now": "never read", "G -t T -to now": "no message would",
			"G -t Other -undo": "nothing to undo",
		} {
			d.expect("consumer reset "+line, 1, want)
		}
		d.expect("consumer reset G -t Other -to earliest -force", 0)

		d.join("G", "c")
		d.fail("a", "retried", 10)
		d.await(reset+"-to latest -dry-run", "still delivered: 1")
		d.expect(reset+"-to latest", 0, "Members are online", "may pause", "-topic %RETRY%G -to latest")
		d.expect("consumer reset G -topic %RETRY%G -to latest -dry-run", 0)

		d.Crash(d.groups["b"])
		d.await("consumer list", "no broker of b")
		d.expect(reset+"-to earliest", 1, "nothing was changed.* b ")
		d.expect(reset+"-undo -force", 1, "nothing was changed")
		d.expect(reset+"-to earliest -dry-run", 3, "repeat 3")
		d.expect(reset+"-to earliest -force", 1, "repeats 3", "not every broker group")
		d.expect("consumer reset G -t Other -to earliest -dry-run", 1, "do not subscribe")
		d.subscribe("c", "BROADCASTING", "TAG", "*")
		d.expect(reset+"-to latest -dry-run", 1, "broadcasts")
		d.expect("upgrade finish -dry-run", 3, "no master of b")
		d.expect("upgrade finish", 1, "^a is at", "b was not reached")
	})
}

func TestResetCountsWhatAGroupHasPopped(t *testing.T) {
	withConsumerGroup(t, func(d *daily) {
		pop := func(invisible time.Duration) {
			d.call("a", code.PopMessage, &header.PopMessageRequest{
				ConsumerGroup: "G", Topic: "T", QueueID: -1, MaxMsgNums: 2, InvisibleTime: invisible.Milliseconds(),
				BornTime: time.Now().UnixMilli(), PollTime: 2500,
			}, "")
		}
		for i := range 5 {
			d.order("a", fmt.Sprint(i), "x")
		}
		pop(time.Hour)
		pop(5 * time.Second)
		d.await("consumer reset G -t T -to latest -dry-run", `skip 3 messages.*\n.*skipped too: 2`)
		d.expect("consumer reset G -t T -to -1h -dry-run", 0, "skip 0 messages and repeat 2", "still delivered: 2")
		d.expect("consumer reset G -t T -to latest", 0, "!still delivered")
		d.expect("consumer show G -json", 0, `^ "lag": 0`, `"retries": 0`, `"missedMessages": 5`)
		d.expect("missed resend G -tags *", 0, "Resent 5 missed")
		pop(time.Hour)
	})
}

func TestDeadLetterThatTheClientCannotTake(t *testing.T) {
	withConsumerGroup(t, func(d *daily) {
		h := &header.ConsumerSendMsgBackRequest{Group: "G", Offset: d.order("a", "a1", "x"), DelayLevel: -1}
		d.call("a", code.ConsumerSendMsgBack, rocketmq.WithFields(h, rocketmq.UndeliverableField, "true"), "")
		d.await("deadletter show G", "Client cannot take it: .*limit of size")
	})
}

func TestDeadLetters(t *testing.T) {
	withConsumerGroup(t, func(d *daily) {
		d.expect("deadletter list G -json", 0, `^\[\]$`)
		for _, name := range []string{"a1", "b2", "a3", "a4\x1b"} {
			time.Sleep(time.Second)
			d.fail(name[:1], name, -1)
		}
		d.await("deadletter list G", `(?s)id-a1 \S+ T a1 open 1 Client gave up.*id-b2.*id-a3`)
		d.expect("deadletter list G -where body='body-b2'", 0, "id-b2", "!id-a1")
		d.expect("deadletter resend G -where body.x=1", 1, "not searched", "no open")
		d.expect("deadletter dismiss G -where=", 1, "empty")
		d.expect("deadletter list", 0, "^G 4 0$")
		d.expect("deadletter list G -count 2", 0, "newest 2 of 4", "id-a3", "!id-b2", "!\x1b")
		d.expect("deadletter show G", 0, "^Body: body-a1$", "No trace", "resend G -id id-a1$", "!\x1b")
		d.expect("find a1", 0, "castor deadletter show G -id id-a1")
		d.expect("consumer show G", 0, "castor deadletter list G")
		d.expect("status -no-probes", 0, "`castor deadletter resend G -all`", "!mqadmin")
		d.expect("consumer update G -retries 0", 0)
		d.call("a", code.SendMessage, testcluster.Send("Other", 0, message.PropKeys, "id-a1"), strings.NewReplacer(
			" ", "\x01", ";", "\x02").Replace("SubAfter r id-a1 7 false k 2 1 G;SubAfter r id-a1 9 false k 1 1 H;"))
		d.expect("deadletter show G -key a1 -trace-topic Other", 0,
			"No retry left", "exception after 7", "!timeout")
		for line, want := range map[string]string{
			"resend G": "give -all", "dismiss G -all -key a1": "give -all", "resend G -id id-a1 -id x": `"x" was not`,
			"resend G -topic Other": "no open dead letter", "list H": "no consumer group", "list -key k": "name the",
			"list G -count 0": "at least 1", "show G -key k": "no dead letter", "resend G -id=": "empty",
			"dismiss G -until 1h": "no open", "list G -from x": "not a time",
		} {
			d.expect("deadletter "+line, 1, want)
		}
		d.expect("deadletter resend G -all -dry-run", 0, "would resend 4 dead letters")
		d.expect("deadletter resend G -id id-a3", 0, "Resent 1 dead letter to G")
		d.await("consume %RETRY%G", `\Abody-a3\n\z`)
		d.expect("deadletter resend G -id id-a3", 1, "no open")
		d.expect("deadletter dismiss G -key b2 -json", 0, `"done": 1`)
		d.expect("deadletter list G -handled", 0, "a3 resent", "b2 dismissed", "a1 open")
		d.expect("deadletter export G", 0, "body-a1", "!body-a3")
		d.expect("deadletter resend G -key b2 -handled -to-topic", 0)
		d.expect("consume T", 0, "(?s)body-b2.*body-b2")

		d.Crash(d.groups["b"])
		d.await("consumer list", "no broker of b")
		d.expect("deadletter list G", 3, "id-a1")
		d.expect("deadletter show G -id id-b2", 3, "no broker of b")
		d.expect("deadletter resend G -id id-a1", 0)
		d.expect("deadletter dismiss G -all", 1, "Dismissed 1", "not every broker group")
	})
}

func TestALetterThatAConsumerHasWrittenIsNotResentToItsTopic(t *testing.T) {
	withConsumerGroup(t, func(d *daily) {
		d.fail("a", "a1", -1)
		forged := testcluster.Send("%DLQ%G", 0, message.PropRetryTopic, "T", "CASTOR_CLAIMED", "true")
		d.call("a", code.SendMessage, forged, "planted")
		d.await("deadletter list", "^G 2 0$")
		d.expect("deadletter resend G -all -to-topic", 1, "written the dead letter itself")
		d.expect("consume T", 0, "(?s)body-a1.*body-a1", "!planted")
		d.expect("deadletter resend G -all", 0, "Resent 1 dead letter to G")
		d.await("consume %RETRY%G -json", "CASTOR_CLAIMED")
	})
}

func TestMissedMessages(t *testing.T) {
	withConsumerGroup(t, func(d *daily) {
		skip := func() {
			d.order("a", "wanted", "paid")
			d.order("a", "unwanted", "open")
			d.expect("consumer reset G -t T -to latest", 0)
		}
		skip()
		d.expect("missed list", 0, "^G T a 0 0-1 2 reset", "castor missed resend")
		for line, want := range map[string]string{
			"resend G": "filter is unknown", "resend G -tags a,b": "separate tags",
			"resend G -tags x": "passes the filter",
			"dismiss":          "give -all", "dismiss G -all": "leave it out", "dismiss *": "no consumer group",
			"list G -t Othr": "no topic", "dismiss G -t Other": "no missed message",
		} {
			d.expect("missed "+line, 1, want)
		}
		d.subscribe("c", "CLUSTERING", "SQL92", "TAGS = 'paid'")
		d.expect("missed resend G -tags * -dry-run", 0, "would resend 2")
		d.expect("missed resend G", 0, "Resent 1 missed message")
		d.await("consume %RETRY%G", `\Abody-wanted\n\z`)
		d.expect("missed list G -json", 0, `^\[\]$`)

		skip()
		d.mqadmin("emptyTopic -c DefaultCluster -t T")
		skip()
		d.expect("missed resend G", 0, "2 missed messages cannot be read", "Resent 1", "stay listed")
		d.subscribe("other", "CLUSTERING", "TAG", "open")
		d.await("missed resend G -dry-run", "different filters")
		d.expect("missed dismiss G -dry-run", 0, "would dismiss 4")
		d.expect("missed dismiss -all", 0, "Dismissed 4")
		d.expect("missed list", 0, "!reset")
	})
}

func TestAConsumerSeesOnlyItsOwnLag(t *testing.T) {
	withConsumerGroup(t, func(d *daily) {
		d.order("a", "1", "x")
		d.expect("consumer create foreign", 0)
		d.expect("consumer reset G -t Other -to earliest -force", 0)
		d.expect("consumer reset foreign -t Other -to earliest -force", 0)
		d.send("a", "Other", 0)
		d.expect("consumer reset G -t Other -to latest", 0)
		d.expect("consumer reset foreign -t Other -to latest", 0)
		d.expect("user create app -consume T -group G -password-file - < app-secret", 0)

		d.signAs("app", "app-secret")
		d.expect("consumer list", 0, "^G No consumer 0 1 ", "!foreign|Other")
		d.expect("consumer show G", 0, "^Lag: 1$", `^T a 0 0 1 \?$`, "!Other|could not be counted")
		d.expect("missed list", 0, "^G .hidden. ", "!foreign|Other")
		d.expect("missed list G -t Other", 0, "!hidden")
		d.expect("consumer show foreign", 1, "may see")
		for _, line := range []string{"consumer reset G -t T -to latest", "missed dismiss G", "quota list"} {
			d.expect(line, 1, "permission")
		}
		d.signAs("root", "root-secret")
		d.expect("user deny app -right Group:G=Get", 0)
		d.signAs("app", "app-secret")
		d.expect("consumer list", 0, `^G Unknown \? \?`)
	})
}

func TestAMistypedNameGetsARemark(t *testing.T) {
	withConsumerGroup(t, func(d *daily) {
		const remark = `"Topic:t" does not exist .did you mean "T"`
		for _, line := range []string{
			"user create app -produce t", "user update app -consume t", "user check app -produce t",
			"user deny app -produce t", "deadletter list G -topic t", "history -subject Topic:t", "quota list Topic:t",
		} {
			d.expect(line, 0, remark)
		}
		d.expect("user update app -group g,G", 0, `"Group:g" does not`, `!"Group:G"`)
		d.expect("user update app -produce x* -allow Cluster:c=Get", 0, "!does not exist")
		d.expect("history -user rot", 0, `mean "root"`)
		d.expect("deadletter list G -key a -key b", 0, "-key is repeated")
		var stdout, stderr output
		exit := d.runMqadmin("createAcl -c DefaultCluster -s User:app -r Topic:t -a Get -d Deny", &stdout, &stderr)
		check.Equal(t, stderr.String(), exit == 0 && strings.Contains(stderr.String(), "does not exist"), true)
	})
}

func TestQuotasDenialsAndUpgrades(t *testing.T) {
	withConsumerGroup(t, func(d *daily) {
		d.expect("quota set topic:T messagesIn=5 bytesIn=1MB", 0, "!warning")
		d.expect("quota set Topic:T2 bytesIn=1", 0, "does not exist")
		d.expect("quota set Topic:T messagesIn=0", 0)
		d.expect("quota list Topic:T", 0, "^Topic:T bytesIn b 1.0 MiB", "!T2|messagesIn")
		d.expect("quota delete Topic:T2", 0)
		d.expect("quota list -json", 0, `"limit": 1048576`, "!T2")

		d.expect("user create app -produce *,Other -password-file - < app-secret", 0)
		d.expect("user deny app -produce T -consume T", 0, "!warning")
		d.expect("user deny app -produce O* -source 192.0.2.0/24", 0, `"Topic:Other" still allows`)
		d.expect("user check app -produce T,O2 -source 192.0.2.1", 1, "^Topic:T Pub b no", "^Topic:O2 Pub a no")
		d.signAs("app", "app-secret")
		d.expect("produce T < x", 1, "permission")
		d.signAs("root", "root-secret")
		d.expect("user deny app -produce T -lift", 0)
		d.expect("user deny app -produce O* -source 192.0.2.0/24 -lift", 0)
		d.expect("user deny app -produce Other", 0)
		d.expect("user deny app -produce Other -lift", 0)
		d.expect("user show app", 0, "^Topic:T Sub Deny", "^Topic:Other Pub Allow", "!Pub Deny")
		d.expect("user check app -produce T -json", 0, `"allowed": true`)
		for line, want := range map[string]string{
			"quota set Topic:T bytesIn=1MB": "already", "quota set T bytesIn=1": "User:name",
			"quota set Topic:T byteIn=1": `mean "bytesIn"`, "quota set Topic:T timers=1": "cannot have",
			"quota set Topic:T bytesIn": "whole number", "quota set Topic:T messagesIn=-1": "negative",
			"quota set Topic:T bytesIn=1 bytesIn=2": "twice", "quota set Topic:a,b bytesIn=1": "match nothing",
			"quota delete Group:G": "no quota", "user deny app": "name a right", "user deny ap -group G": "no user",
			"user deny root -group G": "super user", "user deny app -consume T": "already",
			"user deny app -group G -lift": "no such denial", "user deny app -group G -source x": `"x"`,
			"user check app -produce T*": "pattern", "upgrade finish -cluster X": "no broker",
		} {
			d.expect(line, 1, want)
		}
		d.expect("upgrade finish -dry-run", 0, "below it: none")
		d.expect("upgrade finish -yes", 0, "^b is at format level", "is finished")
	})
}

func FuzzOperandsOfResetsAndQuotas(f *testing.F) {
	for _, seed := range []string{"-2h", "1969-12-31T23:59:59.999Z", "bytesIn=9999999999TB", "timers=-1"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		ms, err := parseTarget(text, time.Now(), time.UTC)
		if err == nil && ms < 0 && !slices.Contains([]string{"latest", "now"}, strings.ToLower(text)) {
			t.Errorf("%q skips all messages", text)
		}
		limits, err := parseQuota("User:u", []string{text})
		for _, limit := range limits {
			check.Equal(t, text, err == nil && limit < 0, false)
		}
	})
}
