package messaging

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

var half = fake.Fields{"commitLogOffset": "256", "tranStateTableOffset": "7"}

func decode[T any](text string) *T {
	value := new(T)
	return check.Must(value, fastjson.Unmarshal([]byte(text), value))
}

// lastHeartbeat takes the last heartbeat. A new connection also begins with one.
func (c *client) lastHeartbeat() *fake.Request {
	c.Helper()
	beats := c.A.Take(code.HeartBeat)
	check.Equal(c, "registered", len(beats) > 0, true)
	return beats[len(beats)-1]
}

func (c *client) heartbeat() *body.HeartbeatData {
	c.Helper()
	return decode[body.HeartbeatData](c.lastHeartbeat().Body)
}

func TestRefusedSettings(t *testing.T) {
	topics := func(n int) string { return "publishing{" + strings.Repeat(`topics{name:"t"}`, n) + "}" }
	run(t, nil, func(c *client) {
		for text, want := range map[string]mqv2.Code{
			"": mqv2.Code_UNRECOGNIZED_CLIENT_TYPE,
			"client_type:LITE_PUSH_CONSUMER subscription{$G}":   mqv2.Code_ILLEGAL_CONSUMER_GROUP,
			"client_type:LITE_SIMPLE_CONSUMER subscription{$G}": mqv2.Code_ILLEGAL_CONSUMER_GROUP,
			topics(4097): mqv2.Code_BAD_REQUEST,
			"subscription{$G " + strings.Repeat("subscriptions{$T}", 4097) + "}": mqv2.Code_BAD_REQUEST,
			"subscription{}":                                          mqv2.Code_ILLEGAL_CONSUMER_GROUP,
			"subscription{$G subscriptions{}}":                        mqv2.Code_ILLEGAL_TOPIC,
			"publishing{topics{}}":                                    mqv2.Code_ILLEGAL_TOPIC,
			`subscription{$G subscriptions{$T expression{type:SQL}}}`: mqv2.Code_ILLEGAL_FILTER_EXPRESSION,
		} {
			err := c.open("Telemetry", "settings{"+text+"}").has(want).end()
			check.Equal(c, want.String(), status.Code(err), codes.InvalidArgument)
		}
		c.A.Count(code.HeartBeat, 0)
		c.join("settings{" + topics(4096) + "}")
		check.Equal(c, "producer groups", len(c.heartbeat().ProducerDataSet), 4096)

		ch := c.s.sessions["me"].currentChannel()
		ch.sentTo = make([]string, maxTopics-1)
		ch.addTopic("last")
		ch.addTopic("beyond")
		check.Equal(c, "topics of transactions", len(ch.sentTo), maxTopics)
	})
}

func TestAConsumerIsRegisteredWhileItsStreamIsOpen(t *testing.T) {
	for kind, want := range map[string]body.ConsumeType{
		"PUSH_CONSUMER": body.ConsumePop, "PULL_CONSUMER": body.ConsumeActively,
	} {
		run(t, nil, func(c *client) {
			s := c.join(`settings{client_type:` + kind +
				` subscription{$G subscriptions{$T expression{expression:"x"}}}}`)
			beat := c.lastHeartbeat()
			data := decode[body.HeartbeatData](beat.Body)
			group := data.ConsumerDataSet[0]
			check.Equal(c, "heartbeat", fmt.Sprintln(data.ClientID, group.GroupName, group.ConsumeType,
				group.SubscriptionDataSet[0].SubString, beat.Language), fmt.Sprintln("me g", want, "x RUST"))
			c.Pass(time.Minute)
			c.A.Count(code.HeartBeat, 3)
			c.B.Count(code.HeartBeat, 0)
			c.expect(mqv2.Code_OK, "Heartbeat", "")

			check.NoError(c, s.CloseSend())
			check.NoError(c, s.end())
			c.A.One(code.UnregisterClient, "clientID=me", "consumerGroup=g", "castorLost=")
			check.Equal(c, "connected", beat.Conn.Alive(), false)
		})
	}
}

func TestBrokersLearnOfTheFirstReceiveOfASimpleConsumer(t *testing.T) {
	run(t, nil, func(c *client) {
		const simple = `settings{client_type:SIMPLE_CONSUMER subscription{$G subscriptions{$T}
			subscriptions{topic{name:"wide"}}}}`
		c.A.On(code.PopMessage, popped(record(1)))
		c.join(simple)
		c.B.Take(code.HeartBeat)
		c.A.Take(code.HeartBeat)
		c.Pass(registerInterval)
		c.B.One(code.HeartBeat, "castorUncalled=true")
		c.open(receive, `$G $Q`).delivers(1)
		c.Pass(time.Millisecond)
		c.B.One(code.HeartBeat, "castorUncalled=")
		c.join(simple)
		c.B.Take(code.HeartBeat)
		c.Pass(registerInterval)
		c.B.One(code.HeartBeat, "castorUncalled=")
	})
}

func TestBrokersLearnThatAConsumerWasLost(t *testing.T) {
	run(t, nil, func(c *client) {
		mortal, kill := c.within(time.Hour)
		mortal.join(consumer)
		kill()
		c.Pass(time.Second)
		c.A.One(code.UnregisterClient, "consumerGroup=g", "castorLost=true")
	})
}

func TestANewStreamReplacesTheOld(t *testing.T) {
	run(t, nil, func(c *client) {
		old := c.join(producer)
		first := c.lastHeartbeat().Conn
		c.join(producer)
		second := c.lastHeartbeat().Conn
		check.Equal(c, "the old link is open", first.Alive(), false)
		old.write(producer)
		check.NoError(c, old.CloseSend())
		check.NoError(c, old.has(mqv2.Code_OK).end())
		c.expect(mqv2.Code_OK, "Heartbeat", "")
		check.Equal(c, "the new link is open", second.Alive(), true)
		c.A.Count(code.UnregisterClient, 0)
	})
}

func TestSettingsAreSentWhenAskedOrChanged(t *testing.T) {
	run(t, nil, func(c *client) {
		const warning = "a FIFO topic is consumed without order"
		c.SetTopic("t", "FIFO", fake.Queues("a", 1, 1))
		s := c.join(`settings{subscription{$G subscriptions{$T} subscriptions{topic{name:"missing"}}
			subscriptions{topic{name:"wide"}} subscriptions{topic{name:"wide"}}}}`)
		c.Pass(time.Minute)
		check.Equal(c, "warnings", c.Logged(warning), 1)
		c.A.On(code.GetSubscriptionGroupConfig, fake.Answer(nil, `{"consumeMessageOrderly":true}`))
		c.Takes(20*time.Second, func() {
			check.Equal(c, "ordered", s.command().GetSettings().GetSubscription().GetFifo(), true)
		})
		check.Equal(c, "warnings", c.Logged(warning), 1)
		c.A.On(code.GetSubscriptionGroupConfig, fake.Answer(nil, `{"retryMaxTimes":8}`))
		for range 2 {
			s.write(consumer)
			check.Equal(c, "attempts", s.command().GetSettings().BackoffPolicy.MaxAttempts, 9)
		}
	})
}

func TestOnlyTheNewestSettingsStayCharged(t *testing.T) {
	run(t, nil, func(c *client) {
		s := c.join(producer)
		charged := c.s.Requests.Used()
		check.Equal(c, "charged", charged, 9+4*fieldSize)
		for _, text := range []string{consumer, `thread_stack_trace{nonce:"unasked"}`, producer, "status{}"} {
			s.write(text)
		}
		c.Pass(0)
		check.Equal(c, "charged later", c.s.Requests.Used(), charged)
	})
}

func TestTransactionChecksReachTheProducer(t *testing.T) {
	run(t, nil, func(c *client) {
		s := c.join(producer)
		conn := c.lastHeartbeat().Conn
		ask := func(rc code.Request, h fake.Fields, text string, succeeds bool) {
			c.Helper()
			err := (<-fake.Ask(conn, rc, h, text)).Err()
			check.Equal(c, fmt.Sprint(rc, err), err == nil, succeeds)
			c.Pass(0)
		}
		ask(code.NotifyConsumerIDsChanged, nil, "", false)
		ask(code.GetConsumerRunningInfo, nil, "", false)
		ask(code.ConsumeMessageDirectly, nil, "damaged", false)
		ask(code.CheckTransactionState, half, "damaged", false)
		ask(code.CheckTransactionState, fake.Fields{"commitLogOffset": "x"}, record(1), false)
		taken := int(c.s.Unread.Limit) - eventSize - len(record(1))
		c.s.Unread.Take(owner, taken+1)
		ask(code.CheckTransactionState, half, record(1), false)
		c.s.Unread.Release(owner, 1)
		ask(code.CheckTransactionState, half, record(2), true)
		c.s.Unread.Release(owner, taken)
		got := s.command().GetRecoverOrphanedTransactionCommand()
		check.Equal(c, "transaction", got.TransactionId, "256:7:a")
		check.Equal(c, "offset", got.Message.SystemProperties.GetQueueOffset(), 2)
	})
}

func TestQuestionsToAConsumer(t *testing.T) {
	run(t, nil, func(c *client) {
		s := c.join(`settings{user_agent{version:"5.0"} subscription{$G subscriptions{$T}}}`)
		conn, withStack := c.lastHeartbeat().Conn, fake.Fields{"jstackEnable": "true"}
		info := func(reply *remoting.Reply) string {
			info := decode[body.ConsumerRunningInfo](string(reply.Body))
			return fmt.Sprint(info.Properties["PROP_CLIENT_VERSION"], " ",
				info.SubscriptionSet[0].Topic, " ", info.Jstack)
		}
		check.Equal(c, "info", info(<-fake.Ask(conn, code.GetConsumerRunningInfo, nil, "")), "5.0 t ")
		reply := fake.Ask(conn, code.GetConsumerRunningInfo, withStack, "")
		nonce := s.command().GetPrintThreadStackTraceCommand().Nonce
		s.write(fmt.Sprintf(`thread_stack_trace{nonce:%q thread_stack_trace:"stack"}`, nonce))
		check.Equal(c, "info", info(<-reply), "5.0 t stack")

		for outcome, want := range map[string]string{
			"OK": "CR_SUCCESS", "FAILED_TO_CONSUME_MESSAGE": "CR_LATER", "UNSUPPORTED": "CR_RETURN_NULL",
		} {
			reply = fake.Ask(conn, code.ConsumeMessageDirectly, nil, record(1))
			question := s.command().GetVerifyMessageCommand()
			c.Pass(7 * ms)
			s.write(fmt.Sprintf(`status{code:OK} verify_message_result{nonce:%q}`, nonce))
			s.write(fmt.Sprintf(`status{code:%s message:"why"} verify_message_result{nonce:%q}`,
				outcome, question.Nonce))
			result := decode[body.ConsumeMessageDirectlyResult](string((<-reply).Body))
			check.Equal(c, outcome, fmt.Sprintln(result.ConsumeResult, result.Remark, result.SpentTimeMills),
				fmt.Sprintln(want, "why", 7))
		}
		for _, rc := range []code.Request{code.ConsumeMessageDirectly, code.GetConsumerRunningInfo} {
			c.Takes(5*time.Second, func() {
				answer := <-fake.Ask(conn, rc, withStack, record(1))
				check.Equal(c, "unanswered", code.Response(answer.Code), code.SystemBusy)
			})
		}
		check.Equal(c, "open questions", len(c.s.sessions["me"].currentChannel().questions), 0)

		fake.Ask(conn, code.GetConsumerRunningInfo, withStack, "")
		c.stop()
		c.Takes(0, c.StopCluster)
	})
}

func TestAStreamThatIsNotReadIsClosed(t *testing.T) {
	run(t, nil, func(c *client) {
		c.join(producer)
		conn := c.lastHeartbeat().Conn
		for range 2 {
			fake.Ask(conn, code.CheckTransactionState, half,
				fake.Record(message.Draft{Topic: "t", Body: make([]byte, 200_000)}, 1))
			c.Pass(0)
		}
		c.Pass(30*time.Second - 1)
		check.Equal(c, "clients", c.s.Clients(), 1)
		c.Pass(1)
		check.Equal(c, "clients after 30 s", c.s.Clients(), 0)
	})
}

func TestSettingsWithinAMillisecondGetRisingVersions(t *testing.T) {
	run(t, nil, func(c *client) {
		const settings = `settings{client_type:SIMPLE_CONSUMER subscription{$G subscriptions{$T}}}`
		stream := c.join(settings)
		first := c.heartbeat().ConsumerDataSet[0].SubscriptionDataSet[0].SubVersion
		stream.write(settings)
		stream.command()
		check.Equal(t, "the version", c.heartbeat().ConsumerDataSet[0].SubscriptionDataSet[0].SubVersion, first+1)
	})
}
