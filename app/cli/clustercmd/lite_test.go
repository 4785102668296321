package clustercmd

import (
	"regexp"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/manual"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// withLiteGroup runs a test in which G subscribes to the lite topic s of P. That has one message, on the broker
// group a, at a position in the log.
func withLiteGroup(t *testing.T, test func(d *daily, position int64)) {
	withTwoGroups(t, func(d *daily) {
		d.expect("topic create P -queues 1 -type LITE", 0)
		d.expect("consumer create G -attribute lite.bind.topic=P", 0)
		for group := range d.groups {
			d.call(group, code.LiteSubscriptionCtl, nil, `{"subscriptionSet":[{"action":"COMPLETE_ADD",`+
				`"clientId":"c","group":"G","topic":"P","liteTopicSet":["s"]}]}`)
		}
		id, _ := d.call("a", code.SendMessage, testcluster.Send("P", 0, rocketmq.PropLiteTopic, "s"), "m").Ext("msgId")
		_, position, err := message.ParseID(id)
		check.NoError(t, err)
		test(d, position)
	})
}

// followAdvice runs the command in a text that begins with some words, for the lite topic s.
func (d *daily) followAdvice(text, begin string) string {
	d.t.Helper()
	line := regexp.MustCompile("`(" + begin + "[^`]*)`").FindStringSubmatch(text)
	if line == nil {
		d.t.Fatalf("%s is not advised in:\n%s", begin, text)
	}
	words := manual.Paste(d.t, "sh", strings.ReplaceAll(line[1], "NAME", "s"))[0]
	if words[0] == "admin" {
		return d.mqadmin(strings.Join(words[1:], " "))
	}
	return d.expect(strings.Join(words, " "), 0)
}

func TestResetOfALiteGroupAdvisesCommandsThatWork(t *testing.T) {
	withLiteGroup(t, func(d *daily, _ int64) {
		var refusal string
		d.expect("consumer reset G -topic P -undo", 1, "cannot be undone; reset it to an earlier time")
		d.expect("consumer reset G -topic P -skip a/0@0", 1, "becomes a dead letter after its retries")
		for _, flags := range []string{"%LMQ%$P$s -to latest", "P -to latest"} {
			refusal = d.expect("consumer reset G -topic "+flags, 1, "castor admin resetOffsetByTime -g G -c P")
		}
		lagging := d.followAdvice(refusal, "castor admin getLiteGroupInfo")
		check.Equal(t, "s is in "+lagging, regexp.MustCompile(`(?m)\bs +1\b`).MatchString(lagging), true)
		d.followAdvice(refusal, "castor admin resetOffsetByTime")
		d.expect("consumer show G", 0, "^Lag: 0$")
	})
}

func TestResendForALiteGroupAdvisesACommandThatWorks(t *testing.T) {
	withLiteGroup(t, func(d *daily, position int64) {
		h := &header.ConsumerSendMsgBackRequest{Group: "G", Offset: position, DelayLevel: -1}
		d.call("a", code.ConsumerSendMsgBack, h, "")
		d.AwaitRoute("%DLQ%G")
		d.expect("deadletter list G", 0, "resend G -id ID -to-topic")
		d.expect("deadletter show G", 0, `resend G -id \w+ -to-topic$`)
		d.expect("deadletter resend G -all", 1, "add -to-topic")
		d.expect("deadletter resend G -all -to-topic", 0, "Resent 1 dead letter")
		d.expect("consumer show G", 0, "^Lag: 2$", "^Dead letters: 0$")
	})
}
