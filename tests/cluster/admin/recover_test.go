package admin

import (
	"strings"

	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// recovery follows the recipes of docs/operate/find.md.
func recovery(c *cluster, m *member) {
	c.createTopic("invoices")
	c.createTopic("%DLQ%billing")
	for _, body := range []string{"=1+1\n", "\xff"} {
		m.call(c, code.SendMessage, &header.SendMessageRequest{
			ProducerGroup: "P", Topic: "%DLQ%billing", DefaultTopic: "TBW102", Properties: "RETRY_TOPIC\x01invoices",
		}, []byte(body))
	}
	c.until("the dead letters", "exportDeadLetters -g billing", `"body":"=1\+1\\n"}\n.*"bodyBase64":"/w=="}\n$`)
	c.must("exportDeadLetters -g billing -f $DIR/dead.jsonl", "Exported 2 of 2")
	c.refused("exportDeadLetters -g billing -f $DIR/dead.jsonl", "file exists")
	c.refused("exportDeadLetters -g billing -b 2021-01-01 -e 2020-01-01", "ends before")
	c.refused("resendDeadLetters -g billing", "the consumer group billing does not exist")
	c.must("resendDeadLetters -g billing -o true -e 2020-01-01", "Resent 0 of 0")
	c.refused("resendDeadLetters -g billing -o true",
		`to its original topic "invoices", in which the consumer group`)
	c.refused("previewResetOffset -g billing -t invoices -s 0", "no offsets")
	c.must("updateSubGroup -c DefaultCluster -g billing", "success")
	c.must("resetOffsetByTime -g billing -t invoices -s 0", "broker-a")
	if out := c.warns("resendDeadLetters -g billing -o true", "to the topic invoices"); !strings.Contains(out,
		"2 of 2") {
		c.t.Errorf("the resend printed %q", out)
	}
	c.must("dismissDeadLetters -g billing", "Dismissed 0 ") // Both have been resent.
	c.until("the resent message", "printMsg -t invoices", `=1\+1`)

	c.must("previewResetOffset -g billing -t invoices -s -1", `broker-a +0 +0 +[12] +[12] +0\n`)
	c.must("previewResetOffset -g billing -t invoices -s -1 -f false", `broker-a +0 +0 +0 +0 +0\n`)
	c.warns("skipAccumulatedMessage -g billing -t invoices", "dismissMissedMessages -g billing -t invoices")
	c.must("previewResetOffset -g billing -t invoices -s 0", `broker-a +0 +[12] +0 +0 +[12]\n`)
	missed(c)
	undone(c)
}
