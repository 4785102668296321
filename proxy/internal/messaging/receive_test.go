package messaging

import (
	"bytes"
	"compress/zlib"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	receive = "ReceiveMessage"
	change  = code.ChangeMessageInvisibleTime
)

func TestAPushConsumerThatOrdersByKeyGetsOneMessageAtATime(t *testing.T) {
	run(t, nil, func(c *client) {
		c.A.On(code.GetSubscriptionGroupConfig,
			fake.Answer(nil, `{"retryMaxTimes":2,"consumeMessageOrderly":true,"attributes":{"order.by":"key"}}`))
		c.A.On(code.PopMessage, popped(record(3)))
		for text, want := range map[string]string{"auto_renew:true": "maxMsgNums=1", "": "maxMsgNums=32"} {
			c.open(receive, "$G $Q batch_size:32 "+text).delivers(3)
			c.A.One(code.PopMessage, want, "order=true")
		}
	})
}

func TestReceiveAsksForWhatTheClientWants(t *testing.T) {
	run(t, nil, func(c *client) {
		c.A.On(code.PopMessage, popped(record(3), record(4)))
		for text, fields := range map[string]string{
			"batch_size:31": "consumerGroup=g topic=t queueId=-1 initMode=1 maxMsgNums=31 invisibleTime=60000 " +
				"pollTime=20000 expType=TAG exp=*",
			`batch_size:33 attempt_id:"try"`:                "maxMsgNums=32 attemptId=try",
			`filter_expression{type:SQL expression:"a>1"}`:  "expType=SQL92 exp=a>1",
			"invisible_duration{seconds:10}":                "invisibleTime=10000",
			"invisible_duration{seconds:43200}":             "invisibleTime=43200000",
			"invisible_duration{seconds:1} auto_renew:true": "invisibleTime=60000",
			"long_polling_timeout{seconds:1}":               "pollTime=5000",
			"long_polling_timeout{seconds:7}":               "pollTime=7000",
			"long_polling_timeout{seconds:21}":              "pollTime=20000",
		} {
			last := c.open(receive, "$G $Q "+text).delivers(3, 4).(*mqv2.ReceiveMessageResponse)
			check.Equal(c, "timestamp", last.GetDeliveryTimestamp().AsTime().Equal(time.Now()), true)
			c.A.One(code.PopMessage, strings.Fields(fields)...)
		}
		limited, _ := c.within(5 * time.Second)
		m := limited.open(receive, "$G $Q").has(mqv2.Code_OK).next().(*mqv2.ReceiveMessageResponse).GetMessage()
		check.Equal(c, "handle", m.SystemProperties.GetReceiptHandle(), handle(3))
		c.A.One(code.PopMessage, "pollTime=4500")
		c.A.Count(change, 0)
	})
}

func TestRefusedReceives(t *testing.T) {
	run(t, nil, func(c *client) {
		c.SetTopic("closed", "", fake.Queues("a", 0, 1))
		for text, want := range map[string]mqv2.Code{
			"$Q invisible_duration{seconds:9 nanos:999000000}":   mqv2.Code_ILLEGAL_INVISIBLE_TIME,
			"$Q invisible_duration{seconds:43200 nanos:1000000}": mqv2.Code_ILLEGAL_INVISIBLE_TIME,
			`$Q filter_expression{type:SQL expression:"("}`:      mqv2.Code_ILLEGAL_FILTER_EXPRESSION,
			`message_queue{topic{name:"missing"}}`:               mqv2.Code_TOPIC_NOT_FOUND,
			`message_queue{topic{name:"closed"}}`:                mqv2.Code_FORBIDDEN,
		} {
			c.expect(want, receive, "$G "+text)
		}
		c.A.On(code.GetSubscriptionGroupConfig, fake.Refuse(code.SubscriptionGroupNotExist), fake.Answer(nil, "{}"))
		c.expect(mqv2.Code_CONSUMER_GROUP_NOT_FOUND, receive, "$G $Q")
		c.A.Count(code.PopMessage, 0)

		c.A.On(code.PopMessage, fake.Refuse(code.NoPermission), popped("damaged"))
		c.expect(mqv2.Code_FORBIDDEN, receive, "$G $Q")
		c.expect(mqv2.Code_INTERNAL_SERVER_ERROR, receive, "$G $Q")
	})
}

func TestReceiveChoosesAReadableBroker(t *testing.T) {
	run(t, nil, func(c *client) {
		c.A.On(code.PopMessage, popped(record(1)))
		c.B.On(code.PopMessage, popped(record(1)))
		for broker, onA := range map[string]int{"a": 4, "b": 0, "gone": 2} {
			for range 4 {
				c.open(receive, `$G message_queue{topic{name:"wide"} broker{name:"`+broker+`"}}`).delivers(1)
			}
			c.A.Count(code.PopMessage, onA)
			c.B.Count(code.PopMessage, 4-onA)
		}
	})
}

func TestAPollIsRepeatedForItsRemainingTime(t *testing.T) {
	run(t, nil, func(c *client) {
		c.A.On(code.PopMessage, fake.Hold)
		poll := c.open(receive, "$G $Q")
		c.Pass(19890 * ms)
		fake.Refuse(code.PollingTimeout)(c.A.One(code.PopMessage))
		c.Pass(10 * ms)
		fake.Refuse(code.PollingTimeout)(c.A.One(code.PopMessage, "pollTime=100", "castorWaited=19900"))
		c.Takes(10*ms, func() { poll.has(mqv2.Code_MESSAGE_NOT_FOUND) })
		c.Takes(30*time.Second, func() { c.expect(mqv2.Code_PROXY_TIMEOUT, receive, "$G $Q") })
	})
}

func TestAPollWithAFormerFilterIsNotRepeated(t *testing.T) {
	run(t, nil, func(c *client) {
		c.A.On(code.PopMessage, fake.Refuse(code.PullNotFound))
		poll := c.open(receive, `$G message_queue{topic{name:"wide"} broker{name:"a"}}`)
		poll.has(mqv2.Code_MESSAGE_NOT_FOUND)
		c.A.Count(code.PopMessage, 1)
		c.B.Count(code.PopMessage, 0)
	})
}

func TestMessagesOfAnAbandonedPollAreGivenBack(t *testing.T) {
	run(t, nil, func(c *client) {
		c.A.On(code.PopMessage, fake.Hold)
		limited, cancel := c.within(time.Minute)
		limited.open(receive, "$G $Q")
		cancel()
		popped(record(3), record(4))(c.A.One(code.PopMessage))
		for _, r := range c.A.Count(change, 2) {
			r.Expect(c, "invisibleTime=0", "suspend=true")
		}
	})
}

func TestAMessageGetsExactlyItsAttempts(t *testing.T) {
	run(t, nil, func(c *client) { // The group has two retries.
		retried := func(topic string, times int32) string {
			return fake.Record(message.Draft{Topic: topic, QueueID: 1, ReconsumeTimes: times}, int64(times))
		}
		c.A.On(code.PopMessage, popped(retried("t", 3), retried("t", 2)))
		c.A.On(code.ViewMessageByID, fake.Answer(nil, retried("t", 3)))
		c.open(receive, "$G $Q").delivers(2)
		c.A.One(code.ConsumerSendMsgBack, "offset=300", "delayLevel=-1", "group=g", "castorRetried=true")
		c.A.One(code.AckMessage, "offset=3")

		c.A.On(code.ConsumerSendMsgBack, fake.Refuse(code.SystemBusy))
		c.open(receive, "$G $Q").delivers(2)
		c.A.On(code.PopMessage, popped(retried("t", 3)))
		c.expect(mqv2.Code_TOO_MANY_REQUESTS, receive, "$G $Q")
		c.A.Count(code.AckMessage, 0)

		c.SetTopic("%DLQ%g", "", fake.Queues("a", 2, 2))
		c.A.On(code.PopMessage, popped(retried("%DLQ%g", 3)))
		c.open(receive, `$G message_queue{topic{name:"%DLQ%g"}}`).delivers(3)
	})
}

func TestAMessageWithAnotherTagIsAcknowledged(t *testing.T) {
	run(t, nil, func(c *client) {
		c.A.On(code.PopMessage, popped(record(1, "TAGS", "BB")), popped(record(2, "TAGS", "Aa")))
		c.open(receive, `$G $Q filter_expression{expression:"Aa"}`).delivers(2)
		c.A.One(code.AckMessage, "offset=1")
	})
}

func TestUnreadDeliveriesAreBounded(t *testing.T) {
	run(t, fake.Keys{"maxMessageSize": "200000"}, func(c *client) {
		for _, d := range []message.Draft{
			{}, {SysFlag: message.FlagCompressed}, {SysFlag: message.FlagCompressed, Body: make([]byte, 200)},
		} {
			d.Topic = "t"
			r := fake.Record(d, 1)
			size := 2 * len(r)
			if d.SysFlag != 0 {
				size += min(1000*len(r), 200_000)
			}
			c.A.On(code.PopMessage, popped(r, r))
			taken := int(c.s.Unread.Limit) - size
			c.s.Unread.Take(owner, taken)
			c.open(receive, "$G $Q").delivers(1, 1)
			c.s.Unread.Take(owner, 1)
			c.expect(mqv2.Code_TOO_MANY_REQUESTS, receive, "$G $Q")
			c.s.Unread.Release(owner, taken+1)
			c.A.Count(change, 2)
		}
	})
}

func TestAClientThatDoesNotReadIsClosed(t *testing.T) {
	big := fake.Record(message.Draft{Topic: "t", Body: make([]byte, 200_000)}, 1)
	run(t, fake.Keys{"proxyBufferBytes": fmt.Sprint(4 * 3 * len(big))}, func(c *client) {
		c.A.On(code.PopMessage, popped(big, big, big))
		slow := c.open(receive, "$G $Q").has(mqv2.Code_OK)
		c.expect(mqv2.Code_TOO_MANY_REQUESTS, receive, "$G $Q")
		c.A.Count(code.PopMessage, 1)
		c.Pass(20 * time.Second)
		slow.next()
		c.Pass(30*time.Second - 1)
		c.A.Count(change, 0)
		c.Pass(1)
		c.A.Count(change, 3)
		check.Equal(c, "outcome", status.Code(slow.end()), codes.Unavailable)
	})
}

func TestADeliveryCountsUntilItsEndIsWritten(t *testing.T) {
	// gRPC writes 64 KiB of it, and queues the rest without blocking.
	r := fake.Record(message.Draft{Topic: "t", Body: make([]byte, 70_000)}, 1)
	run(t, fake.Keys{"proxyBufferBytes": fmt.Sprint(4 * 3 * len(r))}, func(c *client) {
		unread := func(want int) {
			c.Helper()
			c.Pass(0)
			check.Equal(c, "unread bytes", c.s.Unread.Used(), int64(want*len(r)))
		}
		c.A.On(code.PopMessage, popped(r))
		impatient, cancel := c.within(time.Minute)
		read, stalled := c.open(receive, "$G $Q"), c.open(receive, "$G $Q")
		impatient.open(receive, "$G $Q")
		unread(3)
		c.expect(mqv2.Code_TOO_MANY_REQUESTS, receive, "$G $Q")

		read.delivers(1)
		unread(2)
		c.A.Count(change, 0)
		cancel()
		unread(1)
		c.A.Count(change, 1)
		c.Pass(slowReaderTimeout) // gRPC frees no buffer of a closed connection.
		unread(0)
		c.A.Count(change, 1)
		check.Equal(c, "outcome", status.Code(stalled.has(mqv2.Code_OK).end()), codes.Unavailable)
	})
}

func TestAQueuedDeliveryCountsWithItsRealExpansion(t *testing.T) {
	var packed bytes.Buffer
	w := check.Must(zlib.NewWriterLevel(&packed, zlib.NoCompression))
	check.Must(w.Write(make([]byte, 70_000)))
	check.NoError(t, w.Close())
	r := fake.Record(message.Draft{Topic: "t", SysFlag: message.FlagCompressed, Body: packed.Bytes()}, 1)
	run(t, nil, func(c *client) {
		c.A.On(code.PopMessage, popped(r))
		slow := c.open(receive, "$G $Q")
		check.Equal(c, "unread bytes", c.s.Unread.Used(), int64(len(r)+70_000))
		slow.delivers(1)
	})
}

func TestPull(t *testing.T) {
	run(t, nil, func(c *client) {
		pulled := func(rc code.Response, body string) fake.Handler {
			fields := fake.Fields{
				"suggestWhichBrokerId": "0", "nextBeginOffset": "9", "minOffset": "0", "maxOffset": "10",
			}
			return func(r *fake.Request) { r.Reply(rc, "", fields, remoting.Bytes(body)) }
		}
		pull := func(text string, offsets ...int64) {
			c.Helper()
			last := c.open("PullMessage", "$G $Q "+text).delivers(offsets...)
			check.Equal(c, "next offset", last.(*mqv2.PullMessageResponse).GetNextOffset(), 9)
		}
		c.A.On(code.PullMessage, pulled(code.Success, record(1, "TAGS", "BB")+record(2, "TAGS", "Aa")),
			pulled(code.PullNotFound, ""), pulled(code.PullRetryImmediately, ""),
			pulled(code.PullOffsetMoved, ""), pulled(code.Success, "damaged"), fake.Hold)
		pull(`offset:1 batch_size:5 filter_expression{expression:"Aa"}`, 2)
		c.A.One(code.PullMessage, "consumerGroup=g", "topic=t", "queueId=1", "queueOffset=1", "maxMsgNums=5",
			"sysFlag=6", "subscription=Aa", "suspendTimeoutMillis=20000")
		pull("")
		pull("")
		c.expect(mqv2.Code_ILLEGAL_OFFSET, "PullMessage", "$G $Q")
		c.expect(mqv2.Code_INTERNAL_SERVER_ERROR, "PullMessage", "$G $Q")
		c.Takes(30*time.Second, func() { c.expect(mqv2.Code_PROXY_TIMEOUT, "PullMessage", "$G $Q") })
		c.expect(mqv2.Code_ILLEGAL_OFFSET, "PullMessage", "$G $Q offset:-1")
		c.expect(mqv2.Code_ILLEGAL_FILTER_EXPRESSION, "PullMessage", `$G $Q filter_expression{type:SQL expression:"("}`)
	})
}

func TestOffsets(t *testing.T) {
	run(t, nil, func(c *client) {
		c.expect(mqv2.Code_ILLEGAL_OFFSET, "UpdateOffset", "$G $Q offset:-1")
		c.expect(mqv2.Code_OK, "UpdateOffset", "$G $Q offset:4")
		c.A.One(code.UpdateConsumerOffset, "consumerGroup=g", "topic=t", "queueId=1", "commitOffset=4")
		for rc, row := range map[code.Request][3]string{
			code.QueryConsumerOffset: {"GetOffset", "$G", "setZeroIfNotFound=false"},
			code.GetMinOffset:        {"QueryOffset", "query_offset_policy:BEGINNING", "timestamp="},
			code.GetMaxOffset:        {"QueryOffset", "query_offset_policy:END timestamp{}", "timestamp="},
			code.SearchOffsetByTimestamp: {
				"QueryOffset", "query_offset_policy:TIMESTAMP timestamp{seconds:2}", "timestamp=2000",
			},
		} {
			c.A.On(rc, fake.Answer(fake.Fields{"offset": "12"}, ""), fake.Refuse(code.QueryNotFound))
			c.open(row[0], "$Q "+row[1]).is("$OK offset:12")
			c.A.One(rc, "topic=t", "queueId=1", row[2])
			c.expect(mqv2.Code_OFFSET_NOT_FOUND, row[0], "$Q "+row[1])
		}
		c.expect(mqv2.Code_BAD_REQUEST, "QueryOffset", "$Q query_offset_policy:TIMESTAMP")
		c.expect(mqv2.Code_BAD_REQUEST, "QueryOffset", "$Q query_offset_policy:7 timestamp{}")
	})
}

func TestADeliveryLargerThanTheBuffersIsMadeAlone(t *testing.T) {
	big := fake.Record(message.Draft{Topic: "t", Body: make([]byte, 200_000)}, 1)
	run(t, fake.Keys{"proxyBufferBytes": "100000"}, func(c *client) {
		c.A.On(code.PopMessage, popped(big))
		first := c.open(receive, "$G $Q")
		c.expect(mqv2.Code_TOO_MANY_REQUESTS, receive, "$G $Q")
		first.delivers(1)
		c.open(receive, "$G $Q").delivers(1)
	})
}

func TestEachMemberPopsWithItsOwnFilterOnItsOwnConnection(t *testing.T) {
	run(t, nil, func(c *client) {
		c.A.On(code.PopMessage, popped(record(1, "TAGS", "paid")))
		filters, conns := map[string]string{"old": "paid", "new": "paid||refunded"}, map[string]any{}
		for id, tags := range filters {
			c.with("x-mq-client-id", id).
				join(fmt.Sprintf(`settings{subscription{$G subscriptions{$T expression{expression:%q}}}}`, tags))
			conns[id] = c.lastHeartbeat().Conn
		}
		check.Equal(c, "one connection for both", conns["old"] == conns["new"], false)
		for id, tags := range filters {
			c.with("x-mq-client-id", id).open(receive, fmt.Sprintf(`$G $Q filter_expression{expression:%q}`, tags)).
				delivers(1)
			check.Equal(c, "its own connection", c.A.One(code.PopMessage, "exp="+tags).Conn == conns[id], true)
		}
	})
}
