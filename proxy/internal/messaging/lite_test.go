package messaging

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	syncLite     = "SyncLiteSubscription"
	liteConsumer = `settings{client_type:LITE_PUSH_CONSUMER subscription{$G subscriptions{$T}}}`
	control      = code.LiteSubscriptionCtl
	popLite      = code.PopLiteMessage
)

// runLite makes t a parent on the broker a, and g its group with a quota of 10.
func runLite(t *testing.T, keys fake.Keys, test func(*client)) {
	t.Helper()
	run(t, keys, func(c *client) {
		c.SetTopic("t", "LITE", fake.Queues("a", 2, 2))
		for _, s := range []*fake.Server{c.A, c.B} {
			s.On(code.GetSubscriptionGroupConfig, fake.Answer(nil, `{"retryMaxTimes":2,"consumeMessageOrderly":true,`+
				`"attributes":{"lite.bind.topic":"t","lite.sub.client.quota":"10"}}`))
			s.On(change, changed)
		}
		test(c)
	})
}

// widen adds the broker b to the parent.
func (c *client) widen() {
	c.SetTopic("t", "LITE", fake.Queues("a", 2, 2), fake.Queues("b", 2, 2))
	c.Pass(6 * time.Second)
}

// liteRecord has an offset in a lite topic, and 50 more in its parent's queue.
func liteRecord(name string, offset int64, props ...string) string {
	return record(offset+50, append(props, "__LITE_TOPIC", name,
		"INNER_MULTI_DISPATCH", "%LMQ%x,%LMQ%$other$z,%LMQ%$t$"+name,
		"INNER_MULTI_QUEUE_OFFSET", fmt.Sprint("9,8,", offset))...)
}

func liteHandle(name string, offset int64) string {
	return fmt.Sprintf("0 5 60000 999 0 a 0 %d %d %s", offset, 100*(offset+50), name)
}

func poppedLite(counts string, records ...string) fake.Handler {
	fields := fake.Fields{"popTime": "5", "invisibleTime": "60000", "reviveQid": "999", "orderCountInfo": counts}
	return fake.Answer(fields, strings.Join(records, ""))
}

// liteChange takes a broker's only change of subscriptions, as text.
func liteChange(s *fake.Server) string {
	d := decode[body.LiteSubscriptionCtlRequestBody](s.One(control).Body).SubscriptionSet[0]
	return fmt.Sprint(d.Action, " ", d.ClientID, " ", d.Group, " ", d.Topic, " ", d.LiteTopicSet, " ", d.OffsetOption)
}

func TestALiteTopicKeepsItsQueueWhileAGroupHasNoMaster(t *testing.T) {
	runLite(t, nil, func(c *client) {
		c.widen()
		c.SetBroker("a", "", c.A.Addr)
		c.Pass(6 * time.Second)
		for _, s := range []*fake.Server{c.A, c.B} {
			s.On(code.SendMessageV2, fake.Answer(fake.Fields{"msgId": "1", "queueId": "0", "queueOffset": "0"}, ""))
		}
		for _, name := range strings.Fields("A_1 b-2 c d e f g " + strings.Repeat("x", 64)) {
			c.expect(mqv2.Code_OK, "SendMessage",
				`messages{$T body:"x" system_properties{message_id:"id" lite_topic:"`+name+`"}}`)
			index := rocketmq.QueueOfGroup(name, 4)
			sent := []*fake.Server{c.A, c.B}[index/2].One(code.SendMessageV2, fmt.Sprint("e=", index%2))
			check.Equal(c, "property", string(message.Props(sent.Fields["i"]).Lookup("__LITE_TOPIC")), name)
		}
		c.expect(mqv2.Code_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE, "SendMessage", "$M")
	})
}

func TestALiteConsumerHasItsSettingsAndOneAssignmentForEachGroup(t *testing.T) {
	runLite(t, fake.Keys{"maxLiteTopicSize": "7"}, func(c *client) {
		sub := c.open("Telemetry", liteConsumer).command().GetSettings().GetSubscription()
		check.Equal(c, "limits", fmt.Sprint(sub.GetLiteSubscriptionQuota(), sub.GetMaxLiteTopicSize()), "10 7")
		check.Equal(c, "model", c.heartbeat().ConsumerDataSet[0].MessageModel, body.LiteSelective)
		c.expect(mqv2.Code_ILLEGAL_CONSUMER_GROUP, "Telemetry", consumer)
		c.expect(mqv2.Code_ILLEGAL_TOPIC, "Telemetry", strings.Replace(liteConsumer, "$T", `topic{name:"wide"}`, 1))

		list := c.open("QueryAssignment", "$T $G").next().(*mqv2.QueryAssignmentResponse).Assignments
		check.Equal(c, "assignments", fmt.Sprint(len(list), list[0].MessageQueue.Id), "1 -1")
		route := c.open("QueryRoute", "$T").next().(*mqv2.QueryRouteResponse)
		check.Equal(c, "types", fmt.Sprint(route.MessageQueues[0].AcceptMessageTypes), "[LITE]")
	})
}

func TestASubscriptionReachesEveryGroup(t *testing.T) {
	runLite(t, nil, func(c *client) {
		c.widen()
		for text, want := range map[string]string{
			"":                           "PARTIAL_ADD me g t [x] <nil>",
			"offset_option{policy:MAX}":  "PARTIAL_ADD me g t [x] &{POLICY 2}",
			"offset_option{offset:3}":    "PARTIAL_ADD me g t [x] &{OFFSET 3}",
			"offset_option{tail_n:4}":    "PARTIAL_ADD me g t [x] &{TAIL_N 4}",
			"offset_option{timestamp:5}": "PARTIAL_ADD me g t [x] &{TIMESTAMP 5}",
			"action:PARTIAL_REMOVE":      "PARTIAL_REMOVE me g t [x] <nil>",
			"action:COMPLETE_ADD":        "COMPLETE_ADD me g t [x] <nil>",
		} {
			c.expect(mqv2.Code_OK, syncLite, `$T $G lite_topic_set:"x" `+text)
			check.Equal(c, "on a", liteChange(c.A), want)
			check.Equal(c, "on b", liteChange(c.B), want)
		}
		c.B.On(control, fake.Refuse(code.LiteSubscriptionQuotaExceeded))
		c.expect(mqv2.Code_LITE_SUBSCRIPTION_QUOTA_EXCEEDED, syncLite, `$T $G lite_topic_set:"x"`)
	})
}

func TestRefusedSubscriptions(t *testing.T) {
	names := func(n int) string { return "$T $G action:COMPLETE_ADD " + strings.Repeat(`lite_topic_set:"x" `, n) }
	runLite(t, nil, func(c *client) {
		for text, want := range map[string]mqv2.Code{
			"$G":                             mqv2.Code_ILLEGAL_TOPIC,
			`$G topic{name:"wide"}`:          mqv2.Code_ILLEGAL_TOPIC,
			`$G topic{name:"none"}`:          mqv2.Code_TOPIC_NOT_FOUND,
			`$T $G lite_topic_set:"a$b"`:     mqv2.Code_ILLEGAL_LITE_TOPIC,
			`$T $G lite_topic_set:""`:        mqv2.Code_ILLEGAL_LITE_TOPIC,
			"$T $G action:9":                 mqv2.Code_BAD_REQUEST,
			"$T $G offset_option{}":          mqv2.Code_BAD_REQUEST,
			"$T $G offset_option{policy:9}":  mqv2.Code_BAD_REQUEST,
			"$T $G offset_option{tail_n:-1}": mqv2.Code_BAD_REQUEST,
			names(311):                       mqv2.Code_LITE_SUBSCRIPTION_QUOTA_EXCEEDED,
		} {
			c.expect(want, syncLite, text)
		}
		c.A.Count(control, 0)
		c.expect(mqv2.Code_OK, syncLite, names(310))
		c.A.On(code.GetSubscriptionGroupConfig, fake.Refuse(code.SubscriptionGroupNotExist))
		c.expect(mqv2.Code_ILLEGAL_CONSUMER_GROUP, syncLite, `$T group{name:"none"}`)
	})
}

func TestEachUserHasARateOfSubscriptions(t *testing.T) {
	runLite(t, fake.Guarded(fake.Keys{"maxSyncLiteSubscriptionRate": "2"}), func(c *client) {
		for range 2 {
			c.as("owner").expect(mqv2.Code_OK, syncLite, "$T $G")
			c.as("owner").expect(mqv2.Code_OK, syncLite, "$T $G")
			c.as("owner").expect(mqv2.Code_TOO_MANY_REQUESTS, syncLite, "$T $G")
			c.as("owner").expect(mqv2.Code_OK, syncLite, "$T $G action:COMPLETE_ADD")
			c.as("reader").expect(mqv2.Code_OK, syncLite, "$T $G")
			c.Pass(time.Second)
		}
	})
}

func TestAGroupThatJoinsGetsTheSubscriptionsBeforeItsFirstPop(t *testing.T) {
	const fromB = `$G auto_renew:true message_queue{$T broker{name:"b"}}`
	runLite(t, nil, func(c *client) {
		c.join(liteConsumer)
		c.expect(mqv2.Code_OK, syncLite, `$T $G lite_topic_set:"x"`)
		c.widen()
		c.expect(mqv2.Code_OK, syncLite, `$T $G lite_topic_set:"y"`)
		c.B.Take(control)
		c.B.On(popLite, poppedLite("0", liteRecord("x", 0)))

		c.A.On(code.GetLiteClientInfo, fake.Answer(nil, `{"liteTopicCount":2,"liteTopicSet":["%LMQ%$t$x"]}`))
		c.open(receive, fromB).delivers(0)
		c.B.Count(control, 0) // An incomplete list would remove subscriptions.

		c.A.On(code.GetLiteClientInfo, fake.Hold)
		c.A.Take(code.GetLiteClientInfo)
		whole := fake.Answer(nil, `{"liteTopicCount":2,"liteTopicSet":["%LMQ%$t$x","%LMQ%$t$y"]}`)
		poll := c.open(receive, fromB)
		c.expect(mqv2.Code_OK, syncLite, `$T $G lite_topic_set:"y"`) // It overlaps the copy, which is made again.
		c.B.Take(control)
		whole(c.A.One(code.GetLiteClientInfo, "clientId=me", "group=g", "parentTopic=t"))
		check.Equal(c, "the copy", liteChange(c.B), "COMPLETE_ADD me g t [x y] <nil>")
		whole(c.A.One(code.GetLiteClientInfo))
		poll.delivers(0)
		c.B.Count(control, 1)

		c.open(receive, fromB).delivers(0)
		c.A.Count(code.GetLiteClientInfo, 0)
	})
}

func TestAGroupThatMissedAChangeGetsTheSubscriptionsAgain(t *testing.T) {
	runLite(t, nil, func(c *client) {
		c.widen()
		c.expect(mqv2.Code_OK, syncLite, `$T $G lite_topic_set:"x"`)
		c.SetTopic("t", "LITE", fake.Queues("a", 2, 2))
		c.Pass(6 * time.Second)
		c.expect(mqv2.Code_OK, syncLite, `$T $G lite_topic_set:"y"`)
		c.widen()
		c.B.Take(control)
		c.B.On(popLite, poppedLite("0", liteRecord("y", 0)))
		c.A.On(code.GetLiteClientInfo,
			fake.Answer(nil, `{"liteTopicCount":2,"liteTopicSet":["%LMQ%$t$x","%LMQ%$t$y"]}`))
		c.open(receive, `$G auto_renew:true message_queue{$T broker{name:"b"}}`).delivers(0)
		c.B.Count(control, 1)
	})
}

func TestAReceiveMakesAMemberOfAWildcardGroup(t *testing.T) {
	runLite(t, nil, func(c *client) {
		c.A.On(code.GetSubscriptionGroupConfig,
			fake.Answer(nil, `{"attributes":{"lite.bind.topic":"t","lite.sub.wildcard":"true"}}`))
		c.A.On(popLite, poppedLite("0", liteRecord("x", 0)))
		c.open(receive, "$G $Q").delivers(0)
		c.open(receive, "$G $Q").delivers(0)
		check.Equal(c, "the only change", liteChange(c.A), "COMPLETE_ADD me g t [] <nil>")
	})
}

func TestALiteSimpleConsumerBeginsAtEveryGroupInTurn(t *testing.T) {
	runLite(t, nil, func(c *client) {
		c.widen()
		c.A.On(popLite, poppedLite("0", liteRecord("x", 0)))
		c.B.On(popLite, poppedLite("0", liteRecord("y", 0)))
		c.open(receive, "$G $Q").delivers(0)
		c.open(receive, "$G $Q").delivers(0)
		c.A.Count(control, 0) // An empty set would remove the subscriptions made through another proxy.
		c.A.One(popLite)
		c.B.One(popLite)
	})
}

func TestLiteMessagesAreDeliveredRenewedAndAcknowledged(t *testing.T) {
	runLite(t, nil, func(c *client) {
		c.join(liteConsumer)
		c.A.On(popLite, poppedLite("0;0 qo0%7 2", liteRecord("x", 3), liteRecord("y", 7)))
		poll := c.open(receive, `$G $Q auto_renew:true batch_size:99 attempt_id:"1"`).has(mqv2.Code_OK)
		c.A.One(popLite, "clientId=me", "consumerGroup=g", "topic=t", "maxMsgNum=32",
			"invisibleTime=60000",
			"attemptId="+receipt.AttemptOf("me", "1"))
		for _, want := range []string{"LITE x 3 1 " + liteHandle("x", 3), "LITE y 7 3 " + liteHandle("y", 7)} {
			sys := poll.next().(*mqv2.ReceiveMessageResponse).GetMessage().SystemProperties
			check.Equal(c, "message", fmt.Sprintf("%v %s %d %d %s", sys.MessageType, sys.GetLiteTopic(),
				sys.GetQueueOffset(), sys.GetDeliveryAttempt(), sys.GetReceiptHandle()), want)
		}
		c.expect(mqv2.Code_OK, "AckMessage", `$T $G entries{lite_topic:"x" receipt_handle:"`+liteHandle("x", 3)+`"}`)
		c.A.One(code.AckMessage, "topic=t", "liteTopic=x", "queueId=0", "offset=3")
		for _, untilRenewal := range []time.Duration{markDelay, 35 * time.Second} {
			c.Pass(untilRenewal)
			c.A.One(change, "topic=t", "liteTopic=y", "offset=7")
		}

		c.open(changeMethod, leased(liteHandle("y", 7))+" suspend:true").is(
			`$OK receipt_handle:"0 6 7 999 0 a 0 7 5700 y"`)
		c.A.One(change, "liteTopic=y", "suspend=true")
		check.Equal(c, "leases", c.s.Leases.Used(), 0)

		c.expect(mqv2.Code_OK, "AckMessage", `$T $G entries{lite_topic:"z" receipt_handle:"0 5 6 999 0 a 0 1 9"}`)
		c.A.One(code.AckMessage, "liteTopic=z", "offset=1")
	})
}

func TestOtherTagsAndExhaustedLiteMessagesAreNotDelivered(t *testing.T) {
	runLite(t, nil, func(c *client) {
		exhausted := liteRecord("y", 2, "TAGS", "a")
		c.A.On(code.ViewMessageByID, fake.Answer(nil, exhausted))
		c.A.On(popLite, poppedLite("0;3;0",
			liteRecord("x", 1, "TAGS", "b"), exhausted, liteRecord("z", 3, "TAGS", "a")))
		c.open(receive, `$G $Q filter_expression{expression:"a"}`).delivers(3)
		c.A.One(code.ConsumerSendMsgBack, "offset=5200", "delayLevel=-1")
		acks := c.A.Count(code.AckMessage, 2)
		acks[0].Expect(c, "liteTopic=x", "offset=1")
		acks[1].Expect(c, "liteTopic=y", "offset=2")

		c.expect(invalid, forward, leased(liteHandle("x", 2)))
		c.expect(invalid, forward, leased(liteHandle("y", 3)))
		c.expect(mqv2.Code_OK, forward, leased(liteHandle("y", 2)))
	})
}

func TestRefusedLiteReceives(t *testing.T) {
	runLite(t, fake.Keys{"maxLiteRenewNumPerChannel": "1"}, func(c *client) {
		c.expect(mqv2.Code_ILLEGAL_FILTER_EXPRESSION, receive, `$G $Q filter_expression{type:SQL expression:"a > 1"}`)
		c.expect(mqv2.Code_ILLEGAL_TOPIC, receive, `$G message_queue{topic{name:"wide"} broker{name:"a"}}`)
		c.A.On(popLite, poppedLite("0", record(1)),
			poppedLite("", liteRecord("x", 1)), poppedLite("", liteRecord("y", 2)))
		c.expect(mqv2.Code_INTERNAL_SERVER_ERROR, receive, "$G $Q")
		c.open(receive, "$G $Q auto_renew:true").delivers(1)
		c.open(receive, "$G $Q auto_renew:true").delivers(2)
		c.expect(mqv2.Code_FORBIDDEN, receive, "$G $Q auto_renew:true")
	})
}

func TestAnEvictionReachesTheClient(t *testing.T) {
	runLite(t, nil, func(c *client) {
		commands := c.join(liteConsumer)
		c.expect(mqv2.Code_OK, syncLite, `$T $G lite_topic_set:"x"`)
		fields := fake.Fields{"liteTopic": "x", "consumerGroup": "g", "clientId": "me"}
		check.NoError(c, c.A.One(control).Conn.Oneway(code.NotifyUnsubscribeLite, fields, nil))
		commands.is(`notify_unsubscribe_lite_command{lite_topic:"x"}`)
	})
}

func TestOnlyATerminationRemovesTheSubscriptions(t *testing.T) {
	runLite(t, nil, func(c *client) {
		commands := c.join(liteConsumer)
		c.expect(mqv2.Code_OK, syncLite, `$T $G lite_topic_set:"x"`)
		c.A.Take(control)
		check.NoError(c, commands.CloseSend())
		c.A.Count(control, 0)
		c.expect(mqv2.Code_OK, "NotifyClientTermination", "$G")
		check.Equal(c, "the change", liteChange(c.A), "COMPLETE_REMOVE me g t [] <nil>")
	})
}
