package messaging

import (
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/remoting/code"
)

// The Java SDK has one exception class for all bad requests, so applications match these phrases.
func TestStatusTextsBeginWithApachesPhrase(t *testing.T) {
	keys := fake.Keys{"maxMessageSize": "3", "maxUserPropertySize": "20", "userPropertyMaxNum": "1"}
	run(t, keys, func(c *client) {
		says := func(c *client, method string, phrases map[string]string) {
			for text, phrase := range phrases {
				got := c.open(method, text).next().(response).GetStatus().GetMessage()
				if !strings.HasPrefix(got, phrase) {
					t.Errorf("%s %s: %q does not begin with %q", method, text, got, phrase)
				}
			}
		}
		with := func(fields string) string {
			return `messages{$T system_properties{message_id:"id"} ` + fields + "}"
		}
		system := func(fields string) string { return sending("t", fields) }
		long := strings.Repeat("x", 128)
		c.SetTopic("closed", "", fake.Queues("a", 0, 0))
		c.SetTopic("fifo", "FIFO", fake.Queues("a", 1, 1))
		says(c, "SendMessage", map[string]string{
			"":                         "no message to send",
			"$M" + sending("wide", ""): "topic in message is not same",
			sending("", ""):            "The specified topic is blank",
			sending(long, ""):          "The specified topic is longer than topic max length 127.",
			sending("a.b", ""): "The specified topic[a.b] contains illegal characters, " +
				"allowing only ^[%|a-zA-Z0-9_-]+$",
			sending("TBW102", ""): "cannot access system topic",
			sending("closed", ""): "no writable queue",
			sending("fifo", ""): "TopicMessageType validate failed, " +
				"the expected type is FIFO, but actual type is NORMAL",
			with(""):                "message body cannot be empty",
			with(`body:"1234"`):     "message body cannot exceed the max 3",
			`messages{$T body:"x"}`: "message id cannot be empty",

			with(`body:"x" user_properties{key:"a"} user_properties{key:"b"}`): "too many user properties, max is 1",
			with(`body:"x" user_properties{key:"DELAY"}`):                      "property is used by system: DELAY",
			with(`body:"x" user_properties{key:"\n"}`): "the key of property " +
				"cannot contain control character",
			with(`body:"x" user_properties{key:"a" value:"\n"}`): "the value of property " +
				"cannot contain control character",

			system(`tag:"` + long + `"`):           "the total size of user property is too large, max is 20",
			system(`tag:" "`):                      "tag cannot be the char sequence of whitespace",
			system(`tag:"|"`):                      "tag cannot contain '|'",
			system(`tag:"a\n"`):                    "tag cannot contain control character",
			system(`keys:" "`):                     "key cannot be the char sequence of whitespace",
			system(`keys:"a\n"`):                   "key cannot contain control character",
			system(`message_group:" "`):            "message group cannot be the char sequence of whitespace",
			system(`message_group:"a\n"`):          "message group cannot contain control character",
			system(`message_group:"` + long + `"`): "message group exceed the max size 64",

			system(`delivery_timestamp{seconds:9000000000}`): "the max delay time of message " +
				"is too large, max is 86400000",
			system(`orphaned_transaction_recovery_duration{seconds:3601}`): "the max transaction recovery time of " +
				"message is too large, max is 3600",
		})
		c.A.On(code.SendMessageV2, fake.Refuse(code.FlushDiskTimeout), fake.Refuse(code.FlushSlaveTimeout),
			fake.Refuse(code.SlaveNotAvailable), fake.Refuse(code.NoPermission))
		for _, name := range []string{"FLUSH_DISK_TIMEOUT", "FLUSH_SLAVE_TIMEOUT", "SLAVE_NOT_AVAILABLE"} {
			says(c, "SendMessage", map[string]string{"$M": "send message failed, sendStatus=" + name})
		}
		says(c, "SendMessage", map[string]string{"$M": "refused"}) // The broker's remark.

		c.A.On(code.PopMessage, fake.Refuse(code.PollingFull))
		says(c, receive, map[string]string{
			"$G $Q": "polling full",
			"$Q":    "the specified group is blank",

			`$Q group{name:"` + long + `"}`: "the specified group[" + long + "] " +
				"is longer than group max length: 120.",
			`$Q group{name:"a.b"}`:                    "the specified group[a.b] contains illegal characters",
			`$Q group{name:"CID_RMQ_SYS_x"}`:          "cannot use system consumer group",
			`$G message_queue{topic{name:"closed"}}`:  "no readable queue",
			"$G $Q invisible_duration{seconds:9}":     "the invisibleTime is too small. min is 10000",
			"$G $Q invisible_duration{seconds:43201}": "the invisibleTime is too large. max is 43200000",
		})
		says(c, "QueryAssignment", map[string]string{`$G topic{name:"closed"}`: "no readable queue"})
		c.A.On(change, func(r *fake.Request) { r.Reply(code.Success, receipt.StaleRemark, nil, nil) })
		says(c, changeMethod, map[string]string{leased(handle(1)): "receipt handle is expired"})
		c.A.On(code.AckMessage, fake.Refuse(code.NoMessage))
		says(c, "AckMessage", map[string]string{
			acking(handle(1)):                    "refused",
			acking("3 5 60000 0 0 gone 1 4 400"): "cannot find broker gone",
			acking(handle(1)) + `entries{receipt_handle:"3 5 60000 0 0 b 1 4 400"}`: "MULTIPLE_RESULTS",
		})
		says(c, forward, map[string]string{leased("3 5 60000 0 0 a 1 4"): "commit log offset is empty"})
		says(c, "EndTransaction", map[string]string{
			"$T": "transaction id cannot be empty", `$T transaction_id:"x"`: "cannot found transaction data",
		})
		says(c, "Heartbeat", map[string]string{"": "cannot find client settings for this client"})
		says(c.with("x-mq-client-id", ""), "Heartbeat", map[string]string{"": "client id cannot be empty"})
		says(c, "Telemetry", map[string]string{
			`settings{subscription{$G subscriptions{$T expression{type:SQL expression:"("}}}}`: "expression " +
				"format is not correct",
		})
		c.s.Calls.Limit = 1
		c.join(producer)
		says(c, "Heartbeat", map[string]string{"": "flow limit"})
		check.Equal(c, "success", statusOf(nil).Message, mqv2.Code_OK.String())
	})
}
